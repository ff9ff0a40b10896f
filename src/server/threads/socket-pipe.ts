// Passes accepted connections from the thread that listens to a thread that serves them. Node cannot move a socket between
// threads, but its cluster module moves them between processes, over a special kind of local socket. Both ends of that may as
// well be in one process. Node documents none of this, so only this file uses it. The sender keeps its descriptor of a
// connection until the receiver says that it has its own, since not every system keeps a descriptor that is under way.

import { rm } from 'node:fs/promises';
import { createServer, Socket, type SocketConstructorOpts } from 'node:net';
import { join } from 'node:path';
import { assert, CairnError } from '../../base/errors.js';
import { makeSocketDirectory } from './socket-directory.js';

/** Node's internal handle of a local socket. Its methods answer 0, or an error number of the system. */
interface PipeHandle {
  /** The connection that came with the bytes that were read just now. */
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
  /** How many bytes were read just now; below 0 when no more will come. */
  readonly bytesRead: () => number;
}

/** Undefined where this Node does not have these bindings, or does not let us use them. */
function loadBindings(): Bindings | undefined {
  const { binding } = process as unknown as { binding?(name: string): Record<string, never> };
  type Make = new (kind?: number) => object;
  try {
    const { Pipe, PipeConnectWrap, constants } = binding!('pipe_wrap') as Record<string, unknown>;
    const { WriteWrap, streamBaseState, kReadBytesOrError } = binding!('stream_wrap') as Record<string, unknown>;
    const { IPC } = constants as { readonly IPC: number };
    const state = streamBaseState as Int32Array;
    assert(state instanceof Int32Array && typeof WriteWrap === 'function', 'Node has what its cluster needs');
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

/** `unimplemented` where connections cannot be passed on. */
function bindings(): Bindings {
  if (!canPassSockets() || loaded === undefined || loaded === 'not loaded') {
    throw new CairnError('unimplemented', 'this Node cannot pass connections to other threads: say --workers 0');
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

/** Opens a pipe for connections to one other thread. `data` is the data directory of the server. */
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
  /** The socket that owns the pipe's descriptor. It is kept here, since the descriptor closes with it. */
  readonly #accepted: Socket;
  readonly #pipe: PipeHandle;
  /** Connections that were sent, and are not known to have been received; the earliest first. */
  readonly #underWay: Socket[] = [];

  constructor(accepted: Socket) {
    const { newPipe, bytesRead } = bindings();
    this.#accepted = accepted;
    this.#pipe = newPipe();
    this.#pipe.open(handleOf(accepted).fd);
    this.#pipe.onread = () => {
      // The receiver sends a byte for each connection that it has.
      for (let left = bytesRead(); left > 0; left--) this.#underWay.shift()?.destroy();
    };
    this.#pipe.readStart();
  }

  /** Sends a connection of which nothing was read, with a number below 128. When that fails, destroys it and answers false. */
  send(socket: Socket, note: number): boolean {
    // The receiver learns of an error that closes the connection meanwhile.
    socket.on('error', () => {});
    const error = this.#pipe.writeUtf8String(bindings().newWriteRequest(), String.fromCharCode(note), handleOf(socket));
    if (error === 0) this.#underWay.push(socket);
    else socket.destroy();
    return error === 0;
  }

  /** Call it when the receiver has died. Closes the pipe, and the connections that the receiver had not taken. */
  close(): void {
    // Both handles have the same descriptor. A second close could hit a file that another thread has opened meanwhile.
    this.#accepted.unref();
    this.#pipe.close();
    for (const socket of this.#underWay.splice(0)) socket.destroy();
  }

  /** Lets the process end while the pipe is open. */
  unref(): void {
    this.#accepted.unref();
    this.#pipe.unref();
  }
}

/**
 * Resolves when it has connected to the sender. From then on `receive` is called with each connection and its number, and
 * without the connection when that was lost, as when the process has no descriptor left for it. `unavailable` when there is no
 * sender at the path.
 */
export function receiveSockets(
  path: string,
  receive: (socket: Socket | undefined, note: number) => void,
): Promise<void> {
  const { newPipe, newConnectRequest, newWriteRequest, bytesRead } = bindings();
  const pipe = newPipe();
  // The byte that was read is the number.
  pipe.onread = (buffer?: ArrayBuffer) => {
    const handle = pipe.pendingHandle ?? undefined;
    pipe.pendingHandle = null;
    if (bytesRead() <= 0) return;
    // The system never delivers a byte that carries a descriptor together with the bytes behind it.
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
        reject(new CairnError('unavailable', `nobody hands out connections at ${path}`));
      }
    });
    pipe.connect(request, path);
  });
}

/** Node's internal handle of a socket. */
function handleOf(socket: Socket): { readonly fd: number } {
  return (socket as unknown as { readonly _handle: { readonly fd: number } })._handle;
}
