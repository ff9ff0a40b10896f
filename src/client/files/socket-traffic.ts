// Counts the bytes that the sockets of a connection pool have moved, including HTTP headers.

import type { Socket } from 'node:net';
import type { Traffic } from '../transport/connect-options.js';
import { totalTraffic } from '../transport/link.js';

export class SocketTraffic {
  readonly #open = new Set<Socket>();
  #closed: Traffic = { sentBytes: 0, receivedBytes: 0 };

  /** Idempotent. */
  add(socket: Socket): void {
    if (this.#open.has(socket)) return;
    this.#open.add(socket);
    socket.once('close', () => {
      this.#open.delete(socket);
      this.#closed = totalTraffic([this.#closed, trafficOf(socket)]);
    });
  }

  total(): Traffic {
    return totalTraffic([this.#closed, ...[...this.#open].map(trafficOf)]);
  }
}

function trafficOf({ bytesWritten, bytesRead }: Socket): Traffic {
  return { sentBytes: bytesWritten, receivedBytes: bytesRead };
}
