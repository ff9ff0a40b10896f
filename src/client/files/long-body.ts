// Reads large response bodies directly from the socket. Node's HTTP parser copies every piece, which costs more CPU
// than the rest of the download. The parser never sees the end of such a response, so the connection is then closed.

import type { Agent, IncomingMessage } from 'node:http';
import type { OnReadOpts, Socket } from 'node:net';
import { Readable } from 'node:stream';
import { kib, mib } from '../../base/units.js';
import { isIntercepted } from '../transport/is-intercepted.js';

/** Sockets whose data currently bypasses Node's parser. */
const readers = new WeakMap<Socket, LongBody>();
/** Read buffer of each file client connection. */
export const fileReadBytes = 256 * kib;
/** Response bodies from this size bypass Node's HTTP parser, at the cost of the connection. */
export const fileLongBodyBytesMin = 32 * mib;
/** Each of the buffers that a long response body is read into. */
export const fileLongReadBytes = mib;

/** Sockets whose data goes straight to Node's parser. An interceptor in between would keep the bytes of a reused buffer. */
const direct = new WeakSet<Socket>();

/** Call it with the socket of each request. */
export function allowDirectReads(socket: Socket): void {
  if (!isIntercepted(socket)) direct.add(socket);
}

/** Makes the agent's sockets read into our buffers. By default, Node allocates one for every read. */
export function withOwnBuffers<A extends Agent>(agent: A): A {
  const connect = agent.createConnection;
  agent.createConnection = (options, ...rest) => {
    const forParser = Buffer.allocUnsafeSlow(fileReadBytes);
    let socket: Socket | undefined;
    const reader = () => socket && readers.get(socket);
    const onread: OnReadOpts = {
      buffer: () => reader()?.nextBuffer() ?? forParser,
      callback(length, buffer) {
        const bytes = buffer.subarray(0, length) as Buffer;
        const long = reader();
        if (long === undefined) socket!.emit('data', direct.has(socket!) ? bytes : Buffer.from(bytes));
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
  const isLong = Number(length) >= fileLongBodyBytesMin && encoding === undefined && !response.complete;
  return isLong && direct.has(response.socket) ? new LongBody(response, Number(length)) : response;
}

/**
 * A Readable copies its buffered pieces into one for a reader. This one therefore buffers a single piece there, and
 * queues the others itself, where adjacent reads merge without a copy.
 */
class LongBody extends Readable {
  readonly #response: IncomingMessage;
  #left: number;
  /** The buffer for the next read. Bytes that were handed out are never overwritten. */
  #free = Buffer.alloc(0);
  readonly #queue: Buffer[] = [];
  #queuedBytes = 0;
  #wantsPiece = true;

  constructor(response: IncomingMessage, length: number) {
    super({ highWaterMark: 1 });
    this.#response = response;
    this.#left = length;
    response.once('error', (error) => this.destroy(error));
    const begun: Buffer | null = response.read();
    readers.set(response.socket, this);
    if (begun !== null) this.receive(begun);
  }

  /** Each buffer is filled to its end, by which its owner knows that no later piece uses it. */
  nextBuffer(): Buffer {
    if (this.#free.length === 0) this.#free = Buffer.allocUnsafeSlow(fileLongReadBytes);
    return this.#free;
  }

  receive(bytes: Buffer): void {
    if (bytes.buffer === this.#free.buffer) this.#free = this.#free.subarray(bytes.length);
    const length = Math.min(bytes.length, this.#left);
    if (length === 0) return;
    this.#left -= length;
    this.#queuedBytes += length;
    const start = this.#queue.at(-1)?.buffer === bytes.buffer ? this.#queue.pop()!.byteOffset : bytes.byteOffset;
    this.#queue.push(Buffer.from(bytes.buffer, start, bytes.byteOffset + length - start));
    // Buffer generously, because pausing and resuming a socket is expensive.
    if (this.#queuedBytes >= 2 * fileLongReadBytes) this.#response.socket.pause();
    this.#pushPiece();
  }

  override _read(): void {
    // `read` is still running, and would join this piece to the one that it is about to return.
    process.nextTick(() => {
      this.#wantsPiece = true;
      this.#pushPiece();
    });
  }

  #pushPiece(): void {
    const piece = this.#wantsPiece ? this.#queue.shift() : undefined;
    if (piece === undefined) return;
    this.#wantsPiece = false;
    this.#queuedBytes -= piece.length;
    if (this.#queuedBytes < 2 * fileLongReadBytes) this.#response.socket.resume();
    this.push(piece);
    if (this.#left === 0 && this.#queue.length === 0) this.push(null);
  }

  override _destroy(error: Error | null, done: (error: Error | null) => void): void {
    this.#response.destroy();
    done(error);
  }
}
