// Passes accepted connections from the listening thread to a worker, over a message port that carries nothing else. Node
// closes the connections that are still in a port when its thread ends.

import type { Socket } from 'node:net';
import type { MessagePort } from 'node:worker_threads';

interface PassedSocket {
  readonly socket: Socket;
  /** The index of the listen address. */
  readonly address: number;
}

/** Node's internal handle of a socket. Its descriptor is negative once it has been closed or transferred. */
interface Handle {
  readonly fd: number;
  close(): void;
}

/** The connection must be unread. On failure, closes it and returns false. */
export function sendSocket(port: MessagePort, socket: Socket, address: number): boolean {
  const handle = Reflect.get(socket, '_handle') as Handle;
  try {
    port.postMessage({ socket, address } satisfies PassedSocket, [socket]);
  } catch {
    socket.destroy();
    return false;
  }
  if (handle.fd < 0) return true;
  // Node duplicates the descriptor. If the process has none left, Node reports nothing, and never closes the original.
  handle.close();
  return false;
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
