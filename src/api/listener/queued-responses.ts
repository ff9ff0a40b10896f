// Pipelined HTTP/1.1 responses that wait for their turn. Node does not close them when their connection closes, so their
// handlers would keep their buffers and open blobs, and delay a shutdown.

import type { ServerResponse } from 'node:http';
import type { Socket } from 'node:net';

const queues = new WeakMap<Socket, Set<ServerResponse>>();

/** Makes a response that does not have its socket yet emit `close` if the connection closes first. */
export function closeWithConnection(response: ServerResponse): void {
  const queue = queueOf(response.req.socket);
  const leave = () => queue.delete(response);
  queue.add(response.once('socket', leave).once('close', leave));
}

function queueOf(socket: Socket): Set<ServerResponse> {
  const known = queues.get(socket);
  if (known !== undefined) return known;
  const queue = new Set<ServerResponse>();
  queues.set(socket, queue);
  socket.once('close', () => {
    for (const response of queue) response.destroy().emit('close');
  });
  return queue;
}
