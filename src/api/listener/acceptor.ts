// Accepts TCP connections, for this thread or for workers.

import { type AddressInfo, createServer, type Socket } from 'node:net';
import { connectionLimits } from '../../base/limits/connection.js';

export interface Listener {
  /** Rejects with the system error if the address cannot be bound. */
  listen(at: { readonly host: string; readonly port: number }): Promise<{ readonly port: number }>;
  readonly isListening: boolean;
  /** Stops accepting. Resolves when all accepted sockets are closed in this thread. */
  close(): Promise<void>;
}

/** With `isForOthers`, sockets start paused, so that a worker receives them unread. */
export function createListener(accept: (socket: Socket) => void, isForOthers = false): Listener {
  const options = { allowHalfOpen: true, noDelay: true, keepAlive: true, pauseOnConnect: isForOthers };
  const server = createServer(options, accept);
  server.maxConnections = connectionLimits.connectionsCountMax;
  let isListening = false;
  return {
    listen(at) {
      return new Promise((resolve, reject) => {
        server.once('error', reject);
        server.listen(at, () => {
          server.off('error', reject);
          isListening = true;
          resolve({ port: (server.address() as AddressInfo).port });
        });
      });
    },
    get isListening() {
      return isListening;
    },
    close() {
      return new Promise((resolve) => {
        server.close(() => {
          isListening = false;
          resolve();
        });
      });
    },
  };
}
