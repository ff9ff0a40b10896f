// Recognizes the sockets of interceptors such as nock and msw, which an application's tests put between the client and its server.
// Such a socket confirms a write while it still holds the bytes, connects only after it has seen a request, and cannot carry HTTP/2.

import { Socket } from 'node:net';

/** Interceptors replace `write` in a subclass, or Node's internal write method on the instance. */
export function isIntercepted(socket: Socket): boolean {
  return Object.getPrototypeOf(socket).write !== Socket.prototype.write || Object.hasOwn(socket, '_writeGeneric');
}
