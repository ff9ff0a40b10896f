// Hands a connection, from which the listener may already have read, to Node's HTTP/1.1 server.

import type { Server } from 'node:http';
import type { Socket } from 'node:net';

const parserRestorers = new WeakMap<Socket, () => void>();

export function serveHttp1(server: Server, socket: Socket): void {
  server.emit('connection', socket);
  socket.on('resume', stayPaused);
  keepParsing(socket);
}

/** Must be called as soon as Node's server gives up the connection for an upgrade. */
export function leaveHttp1(socket: Socket): void {
  socket.off('resume', stayPaused);
  parserRestorers.get(socket)?.();
}

/**
 * Node's server reads directly from the socket's handle, between the events `resume` and `pause`. A stream emits `resume` a tick
 * late, even if the next body has paused it again. New bytes would then overtake those in the stream's buffer, without backpressure.
 */
function stayPaused(this: Socket): void {
  if (this.isPaused()) this.emit('pause');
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
  const restore = () => {
    delete parser.pause;
    socket.off('close', restore);
  };
  parserRestorers.set(socket.on('close', restore), restore);
}
