// One gRPC call on an HTTP stream: a request of one or more envelopes, and response messages that the caller pulls. An
// unread message pauses the stream (backpressure). The call ends when the status arrives, without waiting for the
// stream to close. It fails with `canceled` as soon as the signal aborts, whatever the state of the connection. It
// reports its progress to the link's meters.

import { constants, type IncomingHttpHeaders, type OutgoingHttpHeaders } from 'node:http2';
import { CairnError } from '../../base/errors.js';
import { clientLimits } from '../../base/limits/client.js';
import { connectionLimits } from '../../base/limits/connection.js';
import { transferLimits } from '../../base/limits/transfer.js';
import { freeBuffer } from '../../base/node/buffers.js';
import { kib } from '../../base/units.js';
import { hostAndProxyOf } from '../transport/address.js';
import { connectionFailure } from '../transport/connection-failure.js';
import { isWorthRestarting, type Link } from '../transport/link.js';
import { stallWatchOf } from '../transport/stall-watch.js';
import { checkStatus, isForeign, parseTrailers } from './call-status.js';
import type { CallCompression } from './compressed-envelope.js';
import { MessageReader } from './message-reader.js';
import type { RequestEnvelopes } from './request-envelopes.js';
import type { CallStream, Session } from './session.js';

/** Outside a probe, a request's waiting counts only beyond this size. Before it, the server's latency dominates. */
const linkMeasuredBytesMin = 512 * kib;

interface ClientCallDeps {
  readonly headers: OutgoingHttpHeaders;
  readonly signal: AbortSignal | undefined;
  /** The idle timeout. Undefined for calls that may be idle indefinitely. */
  readonly idleMilliseconds: number | undefined;
  /** True if the response is a stream of messages. */
  readonly isStreaming: boolean;
  /** True if the response may start with headers only. */
  readonly mayStartEmpty: boolean;
  readonly isIdempotent: boolean;
  /** See `SessionOptions.finishesResponses`. */
  readonly finishesResponse?: boolean;
  readonly link: Link;
  readonly compression: CallCompression;
}

/** An envelope of the request, and the bytes that are sent for it. */
interface Outgoing {
  readonly plain: Uint8Array;
  readonly bytes: Uint8Array;
  /** Whether the call has tried to compress it. */
  readonly wasTried: boolean;
}

export class ClientCall {
  readonly #session: Session;
  readonly #stream: CallStream;
  readonly #signal: AbortSignal | undefined;
  readonly #mayStartEmpty: boolean;
  readonly #isStreaming: boolean;
  readonly #isIdempotent: boolean;
  readonly #finishesResponse: boolean;
  readonly #link: Link;
  readonly #compression: CallCompression;
  readonly #reader = new MessageReader();
  readonly #messages: Uint8Array[] = [];
  #headers: IncomingHttpHeaders | undefined;
  #trailers: IncomingHttpHeaders | undefined;
  #hasAllBytes = false;
  #isOver = false;
  #failure: unknown;
  /** True if the call failed locally rather than in the network or the server. */
  #failedHere = false;
  /** True if the call was canceled in order to be repeated with compression. */
  #restarts = false;
  /** True after a failed write, whose bytes the socket may still hold. */
  #hasFailedWrite = false;
  /** The memory of the socket read that the latest piece came from. */
  #lastRead: ArrayBufferLike | undefined;
  #sentBytes = 0;
  /** The sent bytes that the link's meter knows of. */
  #reportedBytes = 0;
  #receivedBytes = 0;
  /** Whether the link's meters count this call as waiting, for each direction. */
  readonly #isWaiting = { up: false, down: false };
  /** Defined if a stall watch covers the call. */
  #onMoved: (() => void) | undefined;
  #wake: (() => void) | undefined;

  /** Throws `unavailable` if the session has already closed. */
  constructor(session: Session, deps: ClientCallDeps) {
    const { headers, signal, idleMilliseconds, isStreaming, mayStartEmpty } = deps;
    this.#session = session;
    this.#signal = signal;
    this.#mayStartEmpty = mayStartEmpty;
    this.#isStreaming = isStreaming;
    this.#isIdempotent = deps.isIdempotent;
    this.#finishesResponse = deps.finishesResponse === true;
    this.#link = deps.link;
    this.#compression = deps.compression;
    const stream = requestOn(session, headers);
    this.#stream = stream;
    signal?.addEventListener('abort', this.#abort);
    // Deno may emit the first data before the headers. Until they come, assume the encoding that the call has asked for.
    this.#reader.encoding = deps.compression.headers['grpc-accept-encoding'] === 'zstd' ? 'zstd' : 'gzip';
    stream.on('response', (received: IncomingHttpHeaders) => {
      this.#headers = received;
      this.#reader.encoding = received['grpc-encoding'] === 'zstd' ? 'zstd' : 'gzip';
      this.#awaken();
    });
    stream.on('trailers', (received: IncomingHttpHeaders) => {
      this.#trailers = received;
      this.#endIfComplete();
    });
    stream.on('data', (piece: Buffer) => this.#take(piece));
    stream.on('end', () => {
      this.#hasAllBytes = true;
      this.#endIfComplete();
      // Node emits any trailers right after `end`.
      setImmediate(() => this.#end());
    });
    stream.on('error', (error: Error) => {
      this.#failure ??= error;
    });
    stream.on('close', () => this.#end());
    if (idleMilliseconds === undefined) return;
    stream.setTimeout(idleMilliseconds);
    stream.on('timeout', () => {
      // No timeout if the stall is local: the caller is not reading, or its source is producing nothing.
      const isLocalStall = this.#messages.length > 0 || (!stream.writableEnded && stream.writableLength === 0);
      // On a slow link, a call may wait behind the other calls of its operation.
      if (isLocalStall || stallWatchOf(signal)?.allowsIdle(idleMilliseconds)) stream.setTimeout(idleMilliseconds);
      else this.#fail(new CairnError('timeout', `${hostAndProxyOf(session.address)} is not responding`));
    });
  }

  /** True if the server refused the stream, and so has not started the call. */
  get wasRefused(): boolean {
    return this.#headers === undefined && this.#stream.rstCode === constants.NGHTTP2_REFUSED_STREAM;
  }

  /** True if the response completed but an intermediary dropped the trailers that carry the status. */
  get lacksTrailers(): boolean {
    const headers = this.#headers;
    if (headers === undefined || this.#failure !== undefined || this.#stream.rstCode) return false;
    const hasTrailers = this.#trailers !== undefined || headers['grpc-status'] !== undefined;
    return Number(headers[':status']) === 505 || (this.#hasAllBytes && !isForeign(headers) && !hasTrailers);
  }

  /** True if the call failed only because of its choice of compression, and can safely be repeated. */
  get needsOtherCompression(): boolean {
    return this.#restarts;
  }

  /** True if a new call would get its response with a more suitable compression. */
  isOutdated(): boolean {
    return !this.#finishesResponse && this.#compression.isResponseOutdated();
  }

  /** If the envelope source throws, the call ends and `next` throws the same error. */
  send(envelopes: Uint8Array | RequestEnvelopes): void {
    const watch = stallWatchOf(this.#signal);
    this.#onMoved = watch && (() => watch.moved(envelopes, this.#sentBytes + this.#receivedBytes));
    const isShort = envelopes instanceof Uint8Array && envelopes.length <= connectionLimits.streamWindowBytes;
    if (isShort && this.#compression.headers['grpc-encoding'] === undefined) {
      this.#link.sentBytes += envelopes.length;
      this.#stream.end(envelopes);
    } else void this.#sendAll(envelopes);
  }

  /** Resolves when a unary response is complete or a stream's first message arrives. Rejects on an earlier failure. */
  async begins(): Promise<void> {
    while (!this.#isOver && !(this.#isStreaming && this.#messages.length > 0)) {
      if (this.#mayStartEmpty && this.#headers !== undefined) return;
      await this.#nextEvent();
    }
    if (!this.#isStreaming || this.#messages.length === 0) this.#checkEnd();
  }

  /** Returns the next message, or undefined after the last one if the call succeeded. */
  async next(): Promise<Uint8Array | undefined> {
    for (;;) {
      const message = this.#messages.shift();
      if (message !== undefined) {
        if (this.#messages.length === 0) this.#stream.resume();
        this.#observeResponse();
        return message;
      }
      if (this.#isOver) return this.#checkEnd();
      await this.#nextEvent();
    }
  }

  async only(): Promise<Uint8Array> {
    const message = await this.next();
    if (message !== undefined) return message;
    throw new CairnError('internal', 'the response has no message');
  }

  /** Cancels the call and discards the rest of the response. */
  giveUp(): void {
    if (this.#isOver) return;
    this.#isOver = true;
    this.#messages.length = 0;
    this.#session.giveUp(this.#stream);
    // Node frees a stream that has closed normally only once it has been read. Until then it keeps the process alive.
    this.#stream.resume();
    this.#release();
  }

  #checkEnd(): undefined {
    if (this.#signal?.aborted) throw new CairnError('canceled', 'canceled', { cause: this.#signal.reason });
    if (this.#failedHere) throw this.#failure;
    // Trailers can arrive before the preceding data is read. If that data was lost, ignore an OK status.
    const trailers = this.#hasAllBytes || this.#trailers?.['grpc-status'] !== '0' ? this.#trailers : undefined;
    const headers = { ...this.#headers, ...trailers };
    checkStatus({ headers, failure: this.#session.failure ?? this.#failure, address: this.#session.address });
    if (this.#reader.isInside) throw new CairnError('internal', 'the response ended in the middle of a message');
    return undefined;
  }

  /** Node is done with a socket read when it delivers the next, but other streams may have unread pieces of it. */
  #freeLastRead({ buffer }: Buffer): void {
    const last = this.#lastRead;
    this.#lastRead = buffer;
    if (last === undefined || last === buffer || !this.#session.ownsReads(this.#stream)) return;
    freeBuffer(new Uint8Array(last));
  }

  #take(piece: Buffer): void {
    this.#freeLastRead(piece);
    // A change to compression discards what is in flight, so the window must not grow just before it.
    if (this.#link.mode !== 'auto' || !this.#link.down.seemsSlow) this.#session.recordRead(piece.length);
    this.#receivedBytes += piece.length;
    this.#link.receivedBytes += piece.length;
    if (this.#isWaiting.down) this.#link.down.moved(piece.length);
    if (this.#isOver || (this.#headers !== undefined && isForeign(this.#headers))) return;
    this.#onMoved?.();
    try {
      this.#reader.read(piece, (message, isTrailers) => {
        if (isTrailers) this.#trailers = parseTrailers(message);
        else this.#messages.push(message);
      });
    } catch (error) {
      this.#fail(error);
      return;
    }
    this.#observeResponse();
    if (this.#messages.length === 0) return;
    if (this.#isStreaming) this.#stream.pause();
    else if (this.#messages.length > 1)
      this.#fail(new CairnError('internal', 'the server sent more than one message for a unary call'));
    this.#awaken();
  }

  /** Inside a message, the call waits for the link. Between messages, it may be waiting for the server. */
  #observeResponse(): void {
    this.#setWaiting('down', this.#reader.isInside && this.#messages.length === 0);
    const mayRestart = !this.#isStreaming && this.#isIdempotent && this.#link.compressesResponses;
    if (mayRestart && isWorthRestarting(this.#receivedBytes, this.#reader.missingBytes) && this.isOutdated()) {
      this.#restart();
    }
  }

  async #sendAll(envelopes: Uint8Array | RequestEnvelopes): Promise<void> {
    try {
      // The server has not acted on a message that is incomplete.
      if (envelopes instanceof Uint8Array) await this.#sendOne(await this.#encode(envelopes), () => true);
      else await this.#sendEach(envelopes);
      this.#stream.end();
    } catch (error) {
      this.#fail(error);
    }
  }

  /** While a compressed message is sent, the next one is read and compressed, so that a slow link does not wait for it. */
  async #sendEach(envelopes: RequestEnvelopes): Promise<void> {
    const prepare = async (index: number) => {
      const plain = await envelopes.envelope(index);
      return plain && this.#encode(plain);
    };
    envelopes.begin();
    let ahead: Promise<Outgoing | undefined> | undefined;
    for (let index = 0; !this.#isOver; index++) {
      const message = await (ahead ?? prepare(index));
      if (message === undefined || this.#isOver) break;
      const { plain, bytes } = message;
      if (bytes !== plain) envelopes.markSent(plain);
      // Until the server has accepted more than a first window, reading on could make a refused request unrepeatable.
      ahead = bytes !== plain && this.#sentBytes >= clientLimits.uploadChunkBytes ? prepare(index + 1) : undefined;
      ahead?.catch(() => {});
      await this.#sendOne(message, () => this.#isIdempotent && envelopes.canRepeat);
      if (!this.#isOver && !this.#hasFailedWrite) envelopes.markSent(plain);
    }
  }

  async #encode(plain: Uint8Array): Promise<Outgoing> {
    const encoding = this.#compression.encode(plain);
    return { plain, bytes: encoding === undefined ? plain : await encoding, wasTried: encoding !== undefined };
  }

  async #sendOne({ bytes, wasTried }: Outgoing, canRepeat: () => boolean): Promise<void> {
    const link = this.#link;
    let rest = bytes;
    const step = async () => {
      const missesCompression = !wasTried && link.compressesRequests;
      if (missesCompression && isWorthRestarting(this.#sentBytes, rest.length) && canRepeat()) this.#restart();
      if (!this.#isOver) rest = rest.subarray(await this.#sendPiece(rest));
    };
    while (rest.length > 0 && !this.#isOver) {
      await (link.probesRequests && this.#sentBytes >= connectionLimits.streamWindowBytes
        ? this.#session.probe(step)
        : step());
    }
  }

  /** Sends the start of `bytes`, and returns its length. */
  async #sendPiece(bytes: Uint8Array): Promise<number> {
    const link = this.#link;
    // A stream's first window is sent without waiting, so it reveals nothing about the link until more follows.
    const windowBytes = connectionLimits.streamWindowBytes - this.#sentBytes;
    const isObserved = this.#onMoved !== undefined || (link.mode === 'auto' && !link.up.isFast);
    const piece = isObserved ? bytes.subarray(0, windowBytes > 0 ? windowBytes : transferLimits.linkPieceBytes) : bytes;
    const isReported = piece.length > windowBytes;
    const isProbe = isReported && link.probesRequests;
    this.#setWaiting('up', isProbe || this.#sentBytes + piece.length > linkMeasuredBytesMin);
    // The callback runs even if the stream is destroyed.
    const error = await new Promise((resolve) => this.#stream.write(piece, resolve));
    if (error || this.#stream.destroyed) this.#hasFailedWrite = true;
    if (this.#isOver) return piece.length;
    this.#sentBytes += piece.length;
    link.sentBytes += piece.length;
    this.#onMoved?.();
    if (!isReported) return piece.length;
    // Socket buffers and a wide window would absorb a megabyte before a slow link shows.
    const isAcknowledged = isProbe && (await this.#session.flush());
    if (isProbe || !link.probesRequests) link.up.moved(this.#sentBytes - this.#reportedBytes, isAcknowledged);
    this.#reportedBytes = this.#sentBytes;
    this.#setWaiting('up', false);
    return piece.length;
  }

  #setWaiting(direction: 'up' | 'down', isWaiting: boolean): void {
    const waits = isWaiting && !this.#isOver;
    if (waits === this.#isWaiting[direction]) return;
    this.#isWaiting[direction] = waits;
    if (waits) this.#link[direction].beginWait();
    else this.#link[direction].endWait();
  }

  #restart(): void {
    if (this.#isOver) return;
    this.#restarts = true;
    this.#fail(new CairnError('unavailable', 'the call was interrupted in order to compress it'));
  }

  readonly #abort = () => this.giveUp();

  #fail(error: unknown): void {
    if (this.#isOver) return;
    this.#failure = error;
    this.#failedHere = true;
    this.giveUp();
  }

  /** Ends the call without waiting for the stream to close. */
  #endIfComplete(): void {
    if (this.#hasAllBytes && (this.#trailers ?? this.#headers)?.['grpc-status'] !== undefined) this.#end();
  }

  #end(): void {
    if (this.#isOver) return;
    this.#isOver = true;
    // After an early response, prefer ending the stream to resetting it, because servers limit resets. Reset only if
    // buffered data remains, which the server may never read.
    if (this.#stream.writableLength > 0) this.#session.giveUp(this.#stream);
    else if (!this.#stream.writableEnded) this.#stream.end();
    this.#release();
  }

  #release(): void {
    this.#setWaiting('up', false);
    this.#setWaiting('down', false);
    this.#signal?.removeEventListener('abort', this.#abort);
    this.#awaken();
  }

  #nextEvent(): Promise<void> {
    return new Promise((resolve) => {
      this.#wake = resolve;
    });
  }

  #awaken(): void {
    const wake = this.#wake;
    this.#wake = undefined;
    wake?.();
  }
}

function requestOn(session: Session, headers: OutgoingHttpHeaders): CallStream {
  try {
    return session.request(headers);
  } catch (error) {
    throw connectionFailure(session.failure ?? error, session.address);
  }
}
