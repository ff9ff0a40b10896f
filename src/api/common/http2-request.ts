// Adapts an HTTP/2 stream to the request and response interfaces of Node's HTTP/1.1 server, so that one handler serves
// both.

import type { IncomingHttpHeaders } from 'node:http';
import type { Socket } from 'node:net';
import { Readable, Writable } from 'node:stream';
import { formatHttpDate, systemClock } from '../../base/clock.js';
import { memoryLimits } from '../../base/limits/memory.js';
import { kib } from '../../base/units.js';
import { HeaderBlock, type HeaderFields } from '../../lib/http2/header-block.js';
import { errorCodes } from '../../lib/http2/protocol.js';
import type { ServerStream } from '../../lib/http2/server-stream.js';
import { requestInterrupted } from '../flow/cut-off.js';
import { RunList } from '../flow/run-list.js';
import { isTrailersOnly } from './trailers-only.js';

type Callback = (error?: Error | null) => void;

/**
 * A reader gets its backlog in portions of about this size. If it got a whole window at once, a slow reader would look fast
 * to the window's estimate, and a broken connection would lose two full windows of a resumable upload.
 */
const passedBytesMin = 256 * kib;

/** Must be called synchronously when the stream opens. */
export function requestOf(stream: ServerStream): { request: Http2Request; response: Http2Response } {
  const request = new Http2Request(stream);
  const response = new Http2Response(stream);
  stream.listen({
    data: (piece) => request.receive(piece),
    end: () => request.receiveEnd(),
    closed() {
      if (!request.complete) request.destroy(requestInterrupted());
      if (!stream.isResponseSent) response.destroy();
    },
  });
  return { request, response };
}

export class Http2Request extends Readable {
  readonly httpVersion = '2.0';
  readonly httpVersionMajor = 2;
  readonly method: string;
  url: string;
  readonly headers: IncomingHttpHeaders;
  readonly socket: Socket;
  /** Whether the whole body has arrived. */
  complete = false;
  receivedBytes = 0;
  /** Bytes that no reader has wanted yet. Unlike a Readable's buffer, this list coalesces short pieces. */
  #held = new RunList();
  /** Those that go to the reader first. */
  #older: Uint8Array[] = [];
  #heldBytes = 0;
  #isWanted = false;
  /** Bytes handed to the reader. Their flow-control credit is returned when the reader wants more. */
  #passedBytes = 0;

  constructor(readonly http2: ServerStream) {
    // Read one piece at a time.
    super({ highWaterMark: 1 });
    const { headers, socket } = http2;
    this.method = headers[':method'] ?? '';
    this.url = headers[':path'] ?? '';
    headers.host ??= headers[':authority'];
    this.headers = headers;
    this.socket = socket;
  }

  receive(piece: Buffer): void {
    this.receivedBytes += piece.length;
    if (this.destroyed) {
      this.http2.taken(piece.length);
      return;
    }
    if (piece.length === 0) return;
    // The reader owns what it gets, as with HTTP/1.1.
    const copy = Buffer.from(piece);
    if (this.#isWanted && this.#heldBytes === 0) {
      this.#pass([copy]);
      return;
    }
    this.#held.push(copy);
    this.#heldBytes += piece.length;
  }

  receiveEnd(): void {
    this.complete = true;
    if (this.#heldBytes === 0) this.push(null);
  }

  override _read(): void {
    this.#grant();
    if (this.#heldBytes === 0) return;
    if (this.#older.length === 0) [this.#older, this.#held] = [[...this.#held.runs], new RunList()];
    let [count, bytes] = [0, 0];
    while (count < this.#older.length && bytes < passedBytesMin) bytes += this.#older[count++]!.length;
    this.#heldBytes -= bytes;
    this.#pass(this.#older.splice(0, count));
    if (this.complete && this.#heldBytes === 0) this.push(null);
  }

  #pass(runs: readonly Uint8Array[]): void {
    for (const run of runs) {
      this.#passedBytes += run.length;
      // True if a listener has consumed the piece synchronously.
      this.#isWanted = this.push(run);
    }
    if (this.#isWanted) this.#grant();
  }

  /** Returns the flow-control credit for everything that the reader has consumed. */
  #grant(): void {
    this.http2.taken(this.#passedBytes);
    this.#passedBytes = 0;
    this.#isWanted = true;
  }

  /** As in HTTP/1.1, the error is emitted only if there is a listener. */
  override _destroy(error: Error | null, callback: Callback): void {
    // Let the client keep sending; the bytes are discarded.
    this.http2.taken(this.#heldBytes + this.#passedBytes);
    callback(this.listenerCount('error') === 0 ? null : error);
  }
}

/** Connection-specific headers, which HTTP/2 forbids. */
const http1Headers = new Set(['connection', 'keep-alive', 'transfer-encoding']);

type Headers = Readonly<Record<string, string | number | readonly string[] | undefined>>;

export class Http2Response extends Writable {
  statusCode = 200;
  headersSent = false;
  /** Whether the headers have gRPC metadata, which a Trailers-Only response would turn into trailers. */
  hasMetadata = false;
  readonly #headers: Record<string, HeaderFields[string]> = {};
  #trailers: HeaderBlock | undefined;
  /** Whether the headers have been sent. `headersSent` only means that they are final. */
  #hasBegun = false;
  /** Whether a short write was acknowledged to the writer before it was sent. */
  #isAhead = false;

  constructor(readonly http2: ServerStream) {
    super();
  }

  setHeader(name: string, value: string | number | readonly string[]): this {
    const lowerCase = name.toLowerCase();
    if (!http1Headers.has(lowerCase)) this.#headers[lowerCase] = value;
    return this;
  }

  /** The headers are sent with the first write, with the end, or by `flushHeaders`. */
  writeHead(status: number, headers: Headers = {}): this {
    this.statusCode = status;
    this.headersSent = true;
    for (const [name, value] of Object.entries(headers)) if (value !== undefined) this.setHeader(name, value);
    return this;
  }

  flushHeaders(): void {
    if (!this.#hasBegun) this.#begin(false);
  }

  writeContinue(): void {
    this.http2.respond(new HeaderBlock({ ':status': 100 }));
  }

  addTrailers(trailers: Headers): void {
    const fields = Object.entries(trailers).filter(([, value]) => value !== undefined) as [string, string][];
    if (fields.length > 0) this.#trailers = new HeaderBlock(Object.fromEntries(fields));
  }

  #begin(isEnd: boolean): void {
    this.#hasBegun = true;
    this.headersSent = true;
    const date = formatHttpDate(systemClock.now());
    this.http2.respond(new HeaderBlock({ ':status': this.statusCode, date, ...this.#headers }), isEnd);
  }

  override _write(bytes: Uint8Array, _encoding: string, callback: Callback): void {
    this.flushHeaders();
    if (bytes.length < memoryLimits.freedBufferBytesMin && !this.#isAhead) {
      // Acknowledge early, so that a small response and its end are sent together. The writer may then reuse its
      // memory, so the stream gets a copy.
      this.#isAhead = true;
      this.http2.write(Buffer.from(bytes), () => {
        this.#isAhead = false;
      });
      callback();
      return;
    }
    // A write to a destroyed response must not appear to succeed.
    this.http2.write(bytes, () => callback(this.destroyed ? requestInterrupted() : null));
  }

  override _final(callback: Callback): void {
    const trailers = this.#trailers?.fields;
    const isOneFrame = trailers === undefined || (!this.hasMetadata && isTrailersOnly(trailers));
    if (!this.#hasBegun && isOneFrame) {
      Object.assign(this.#headers, trailers);
      this.#begin(true);
      callback();
      return;
    }
    this.flushHeaders();
    this.http2.end(this.#trailers, callback);
  }

  override _destroy(error: Error | null, callback: Callback): void {
    if (!this.http2.isResponseSent) this.http2.reset(errorCodes.internalError);
    callback(error);
  }
}
