// An answer over HTTP/1.1 that survives being the last of its connection while the client still sends. Node closes both directions
// at once then, and the bytes that still arrive have the system throw the answer away. Here the server's own direction is closed,
// and the other when the request is over, or nothing has come for long. `linger` may end it earlier.

import { ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import { limits } from '../../base/limits.js';

export class PatientResponse extends ServerResponse {
  /** Node calls this when the answer is sent, and `destroySoon` right after it if the connection ends. */
  override detachSocket(socket: Socket): void {
    super.detachSocket(socket);
    const request = this.req;
    if (request.complete) return;
    socket.destroySoon = () => {
      // Back to the method of its class.
      delete (socket as Partial<Socket>).destroySoon;
      if (request.complete) {
        socket.destroySoon();
        return;
      }
      socket.end();
      // Node destroys a socket whose time is over.
      socket.setTimeout(limits.stalledBodyMillisecondsMax);
      request.once('close', () => socket.destroySoon());
    };
  }
}
