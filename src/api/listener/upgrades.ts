// Takes the connections that Node's HTTP/1.1 server gives up for a WebSocket handshake.

import type { IncomingMessage, Server, ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import type { Clock } from '../../base/clock.js';
import { connectionLimits } from '../../base/limits/connection.js';
import { leaveHttp1 } from './serve-http1.js';

export interface UpgradeDeps {
  readonly clock: Clock;
  /** Takes ownership of the request's socket, which is not being read. */
  serve(request: IncomingMessage): Promise<void>;
  /** The connection's last response, unless it has been sent. */
  unsentResponseOf(socket: Socket): ServerResponse | undefined;
  onException(error: unknown): void;
}

export function serveUpgrades(server: Server, deps: UpgradeDeps): void {
  server.on('upgrade', (request: IncomingMessage, _socket, head: Buffer) => {
    upgrade(request, head).catch((error) => {
      deps.onException(error);
      request.socket.destroy();
    });
  });

  async function upgrade(request: IncomingMessage, head: Buffer): Promise<void> {
    const { socket } = request;
    leaveHttp1(socket);
    socket.on('error', () => {}).unshift(head);
    await earlierResponses(socket);
    if (!socket.destroyed) await deps.serve(request);
  }

  /** A client may have the whole of a response, and send its next request, before the handler has ended that response. */
  async function earlierResponses(socket: Socket): Promise<void> {
    const response = deps.unsentResponseOf(socket);
    if (response === undefined) return;
    const cancel = deps.clock.after(connectionLimits.firstBytesMillisecondsMax, () => socket.destroy());
    await new Promise((resolve) => response.once('close', resolve));
    cancel();
  }
}
