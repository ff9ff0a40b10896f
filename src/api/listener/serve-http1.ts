// Hands a connection, from which the listener may already have read, to Node's HTTP/1.1 server.

import type { Server } from 'node:http';
import type { Socket } from 'node:net';

export function serveHttp1(server: Server, socket: Socket): void {
  joinBuffered(socket);
  server.emit('connection', socket);
  keepParsing(socket);
}

/**
 * Node's parser gets buffered bytes from the stream, and new ones directly from the socket's handle. If a body paused the stream
 * between two buffered pieces, new bytes could overtake the second one.
 */
function joinBuffered(socket: Socket): void {
  const pieces: Buffer[] = [];
  for (let piece = socket.read(); piece !== null; piece = socket.read()) pieces.push(piece);
  socket.unshift(Buffer.concat(pieces));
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
