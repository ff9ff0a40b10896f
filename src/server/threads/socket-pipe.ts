// Passes accepted connections from the listening thread to a worker. Node cannot move a socket between threads, but its
// cluster module passes descriptors between processes over an IPC pipe, and both ends of that pipe can be in one
// process. These internals are undocumented, so only this file uses them. The sender keeps its descriptor open until
// the receiver acknowledges the connection, since not every system keeps a descriptor alive while it is in flight.

import { rm } from 'node:fs/promises';
import { createServer, Socket, type SocketConstructorOpts } from 'node:net';
import { join } from 'node:path';
import { assert, CairnError } from '../../base/errors.js';
import { makeSocketDirectory } from './socket-directory.js';

/** Node's internal handle of a Unix domain socket. Its methods return 0, or a system error number. */
interface PipeHandle {
  /** The connection that arrived with the last read. */
  pendingHandle?: object | null;
  onread: () => void;
  open(fd: number): number;
  connect(request: object, path: string): number;
  readStart(): number;
  writeUtf8String(request: object, text: string, sent?: object): number;
  unref(): void;
  close(): void;
}

interface Bindings {
  readonly newPipe: () => PipeHandle;
  readonly newConnectRequest: (done: (status: number) => void) => object;
  readonly newWriteRequest: () => object;
  /** The size of the last read; negative at the end of the stream. */
  readonly bytesRead: () => number;
}

/** Returns undefined if this Node lacks the bindings, or denies access to them. */
function loadBindings(): Bindings | undefined {
  const { binding } = process as unknown as { binding?(name: string): Record<string, never> };
  type Make = new (kind?: number) => object;
  try {
    const { Pipe, PipeConnectWrap, constants } = binding!('pipe_wrap') as Record<string, unknown>;
    const { WriteWrap, streamBaseState, kReadBytesOrError } = binding!('stream_wrap') as Record<string, unknown>;
    const { IPC } = constants as { readonly IPC: number };
    const state = streamBaseState as Int32Array;
    assert(
      state instanceof Int32Array && typeof WriteWrap === 'function',
      'Node has the bindings of its cluster module',
    );
    return {
      newPipe: () => new (Pipe as Make)(IPC) as PipeHandle,
      newConnectRequest: (done) => Object.assign(new (PipeConnectWrap as Make)(), { oncomplete: done }),
      newWriteRequest: () => Object.assign(new (WriteWrap as Make)(), { oncomplete: () => {} }),
      bytesRead: () => state[kReadBytesOrError as number]!,
    };
  } catch {
    return undefined;
  }
}

let loaded: Bindings | undefined | 'not loaded' = 'not loaded';

export function canPassSockets(): boolean {
  if (loaded === 'not loaded') loaded = loadBindings();
  return loaded !== undefined;
}

/** Throws `unimplemented` if this Node cannot pass connections. */
function bindings(): Bindings {
  if (!canPassSockets() || loaded === undefined || loaded === 'not loaded') {
    throw new CairnError(
      'unimplemented',
      'this version of Node cannot pass connections to other threads: pass --workers 0',
    );
  }
  return loaded;
}

export interface SocketPipe {
  /** The path for `receiveSockets`. */
  readonly path: string;
  /** Resolves when the receiver has connected. */
  readonly sender: Promise<SocketSender>;
  /** Removes the path, so that no receiver can connect any more. */
  close(): Promise<void>;
}

/** Opens a pipe for passing connections to one other thread. `data` is the server's data directory. */
export async function openSocketPipe(data: string): Promise<SocketPipe> {
  bindings();
  const directory = await makeSocketDirectory(data);
  const path = join(directory, 'sockets');
  const server = createServer({ pauseOnConnect: true });
  const sender = new Promise<SocketSender>((resolve) => {
    server.once('connection', (socket) => resolve(new SocketSender(socket)));
  });
  await new Promise<void>((resolve, reject) => server.once('error', reject).listen(path, resolve));
  return {
    path,
    sender,
    async close() {
      server.close();
      await rm(directory, { recursive: true, force: true });
    },
  };
}

export class SocketSender {
  /** The socket that owns the pipe's descriptor. It must stay referenced, since the descriptor closes with it. */
  readonly #accepted: Socket;
  readonly #pipe: PipeHandle;
  /** Connections that were sent but not yet acknowledged, oldest first. */
  readonly #unacknowledged: Socket[] = [];

  constructor(accepted: Socket) {
    const { newPipe, bytesRead } = bindings();
    this.#accepted = accepted;
    this.#pipe = newPipe();
    this.#pipe.open(handleOf(accepted).fd);
    this.#pipe.onread = () => {
      // The receiver acknowledges each connection with one byte.
      for (let left = bytesRead(); left > 0; left--) this.#unacknowledged.shift()?.destroy();
    };
    this.#pipe.readStart();
  }

  /** Sends an unread connection with a tag below 128. On failure, destroys the connection and returns false. */
  send(socket: Socket, tag: number): boolean {
    // If an error closes the connection in the meantime, the receiver sees it.
    socket.on('error', () => {});
    const error = this.#pipe.writeUtf8String(bindings().newWriteRequest(), String.fromCharCode(tag), handleOf(socket));
    if (error === 0) this.#unacknowledged.push(socket);
    else socket.destroy();
    return error === 0;
  }

  /** Call this when the receiver has died. Closes the pipe and all unacknowledged connections. */
  close(): void {
    // Both handles have the same descriptor. A second close could hit a file that another thread has opened meanwhile.
    this.#accepted.unref();
    this.#pipe.close();
    for (const socket of this.#unacknowledged.splice(0)) socket.destroy();
  }

  /** Lets the process end while the pipe is open. */
  unref(): void {
    this.#accepted.unref();
    this.#pipe.unref();
  }
}

/**
 * Resolves once it has connected to the sender, and rejects with `unavailable` if there is none at `path`. `receive` is
 * then called with each connection and its tag. The socket is undefined if the connection was lost, for example because
 * the process ran out of descriptors.
 */
export function receiveSockets(
  path: string,
  receive: (socket: Socket | undefined, tag: number) => void,
): Promise<void> {
  const { newPipe, newConnectRequest, newWriteRequest, bytesRead } = bindings();
  const pipe = newPipe();
  // The byte that was read is the tag.
  pipe.onread = (buffer?: ArrayBuffer) => {
    const handle = pipe.pendingHandle ?? undefined;
    pipe.pendingHandle = null;
    if (bytesRead() <= 0) return;
    // The system never coalesces a byte that carries a descriptor with the bytes after it.
    assert(bytesRead() === 1 && buffer !== undefined, 'connections come one at a time');
    pipe.writeUtf8String(newWriteRequest(), '.');
    receive(handle && new Socket({ handle, allowHalfOpen: true } as SocketConstructorOpts), new Uint8Array(buffer)[0]!);
  };
  return new Promise((resolve, reject) => {
    const request = newConnectRequest((status) => {
      if (status === 0) {
        pipe.readStart();
        resolve();
      } else {
        reject(new CairnError('unavailable', `cannot connect to the socket pipe at ${path}`));
      }
    });
    pipe.connect(request, path);
  });
}

/** Node's internal handle of a socket. */
function handleOf(socket: Socket): { readonly fd: number } {
  return (socket as unknown as { readonly _handle: { readonly fd: number } })._handle;
}
