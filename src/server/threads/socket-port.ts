// Passes accepted connections from the listening thread to a worker, over a message port that carries nothing else. Node
// closes the connections that are still in a port when its thread ends.

import type { Socket } from 'node:net';
import type { MessagePort } from 'node:worker_threads';

interface PassedSocket {
  readonly socket: Socket;
  /** The index of the listen address. */
  readonly address: number;
}

/** The connection must be unread. On failure, as without a free descriptor, destroys it and returns false. */
export function sendSocket(port: MessagePort, socket: Socket, address: number): boolean {
  try {
    port.postMessage({ socket, address } satisfies PassedSocket, [socket]);
    return true;
  } catch {
    socket.destroy();
    return false;
  }
}

/** Calls `ended` once for each connection that was sent: when it has closed, or if it was lost on the way. */
export function receiveSockets(
  port: MessagePort,
  accept: (socket: Socket, address: number) => void,
  ended: () => void,
): void {
  port.on('message', ({ socket, address }: PassedSocket) => accept(socket.once('close', ended), address));
  port.on('messageerror', ended);
}
