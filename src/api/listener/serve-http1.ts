// Hands a connection, from which the listener may already have read, to Node's HTTP/1.1 server.

import type { Server } from 'node:http';
import type { Socket } from 'node:net';

export function serveHttp1(server: Server, socket: Socket): void {
  server.emit('connection', socket);
  keepParsing(socket);
}

/**
 * While responses wait, also those of the GET fast path, Node pauses the socket and its parser. TLS still delivers the records
 * that it has read, and a paused parser then fails the connection with HPE_PAUSED. Pausing the socket is enough to bound the queue.
 */
function keepParsing(socket: Socket & { encrypted?: boolean; parser?: { pause?(): void } }): void {
  const { encrypted, parser } = socket;
  if (!encrypted || !parser) return;
  parser.pause = () => {};
  // Node reuses its parsers.
  socket.once('close', () => delete parser.pause);
}
