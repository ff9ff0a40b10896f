// Takes WebSocket handshakes from Node's HTTP/1.1 server. A request for any other upgrade, such as the `h2c` that curl and Java
// offer, is an ordinary request. Node 20 gives up the connection for those too, so it gets them again without `Upgrade`.

import type { IncomingMessage, Server, ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import type { Clock } from '../../base/clock.js';
import { connectionLimits } from '../../base/limits/connection.js';
import { leaveHttp1, serveHttp1 } from './serve-http1.js';

/** Node drops the headers after the first thousand. Without its Content-Length, a request's body would pass for a request. */
const repeatedHeadersCountMax = 500;

export interface UpgradeDeps {
  readonly clock: Clock;
  takes(request: IncomingMessage): boolean;
  /** Takes ownership of the request's socket, which is not being read. */
  serve(request: IncomingMessage): Promise<void>;
  /** The connection's last response, unless it has been sent. */
  unsentResponseOf(socket: Socket): ServerResponse | undefined;
  onException(error: unknown): void;
}

export function serveUpgrades(server: Server, deps: UpgradeDeps): void {
  // Node asks this from 22.21 and 24.9 on.
  Object.assign(server, { shouldUpgradeCallback: deps.takes });
  server.on('upgrade', (request: IncomingMessage, _socket, head: Buffer) => {
    upgrade(request, head).catch((error) => {
      deps.onException(error);
      request.socket.destroy();
    });
  });

  async function upgrade(request: IncomingMessage, head: Buffer): Promise<void> {
    const { socket } = request;
    const isTaken = deps.takes(request);
    leaveHttp1(socket);
    if (request.rawHeaders.length > 2 * repeatedHeadersCountMax) socket.destroy();
    socket.on('error', ignore).unshift(isTaken ? head : Buffer.concat([withoutUpgrade(request), head]));
    await earlierResponses(socket);
    if (socket.destroyed) return;
    if (isTaken) return deps.serve(request);
    serveHttp1(server, socket.off('error', ignore).setTimeout(0));
    socket.resume();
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

function ignore(): void {}

function withoutUpgrade({ method, url, httpVersion, rawHeaders }: IncomingMessage): Buffer {
  let text = `${method} ${url} HTTP/${httpVersion}\r\n`;
  for (let i = 0; i < rawHeaders.length; i += 2) {
    if (rawHeaders[i]!.toLowerCase() !== 'upgrade') text += `${rawHeaders[i]}: ${rawHeaders[i + 1]}\r\n`;
  }
  return Buffer.from(`${text}\r\n`, 'latin1');
}
