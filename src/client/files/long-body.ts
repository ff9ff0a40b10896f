// Reads large response bodies directly from the socket. Node's HTTP parser copies every piece, which costs more CPU
// than the rest of the download. The parser never sees the end of such a response, so the connection is then closed.

import type { Agent, IncomingMessage } from 'node:http';
import type { OnReadOpts, Socket } from 'node:net';
import { Readable } from 'node:stream';
import { limits } from '../../base/limits.js';

/** Sockets whose data currently bypasses Node's parser. */
const readers = new WeakMap<Socket, LongBody>();

/** Makes the agent's sockets read into our buffers. By default, Node allocates one for every read. */
export function withOwnBuffers<A extends Agent>(agent: A): A {
  const connect = agent.createConnection;
  agent.createConnection = (options, ...rest) => {
    const forParser = Buffer.allocUnsafeSlow(limits.fileReadBytes);
    let socket: Socket | undefined;
    const reader = () => socket && readers.get(socket);
    const onread: OnReadOpts = {
      buffer: () => reader()?.nextBuffer() ?? forParser,
      callback(length, buffer) {
        const bytes = buffer.subarray(0, length) as Buffer;
        const long = reader();
        if (long === undefined) socket!.emit('data', bytes);
        else long.receive(bytes);
        return true;
      },
    };
    socket = connect.call(agent, { ...options, onread }, ...rest) as Socket;
    return socket;
  };
  return agent;
}

/** Returns the body of a response that has just started on a socket of such an agent. */
export function bodyOf(response: IncomingMessage): Readable {
  const { 'content-length': length, 'content-encoding': encoding } = response.headers;
  const isLong = Number(length) >= limits.fileLongBodyBytesMin && encoding === undefined && !response.complete;
  return isLong ? new LongBody(response, Number(length)) : response;
}

class LongBody extends Readable {
  readonly #response: IncomingMessage;
  #left: number;
  /** The buffer for the next read. Bytes that were handed out are never overwritten. */
  #free = Buffer.alloc(0);

  constructor(response: IncomingMessage, length: number) {
    // Buffer generously, because pausing and resuming a socket is expensive.
    super({ highWaterMark: 4 * limits.fileReadBytes });
    this.#response = response;
    this.#left = length;
    response.once('error', (error) => this.destroy(error));
    const begun: Buffer | null = response.read();
    readers.set(response.socket, this);
    if (begun !== null) this.receive(begun);
  }

  nextBuffer(): Buffer {
    if (this.#free.length < limits.fileReadBytes / 4) this.#free = Buffer.allocUnsafeSlow(limits.fileReadBytes);
    return this.#free;
  }

  receive(bytes: Buffer): void {
    if (bytes.buffer === this.#free.buffer) this.#free = this.#free.subarray(bytes.length);
    const wanted = bytes.subarray(0, this.#left);
    this.#left -= wanted.length;
    if (!this.push(wanted)) this.#response.socket.pause();
    if (this.#left === 0) this.push(null);
  }

  override _read(): void {
    this.#response.socket.resume();
  }

  override _destroy(error: Error | null, done: (error: Error | null) => void): void {
    this.#response.destroy();
    done(error);
  }
}
