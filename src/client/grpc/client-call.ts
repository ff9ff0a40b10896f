// One gRPC call on an HTTP stream: a request of one or many envelopes, and the messages of its answer, which the caller takes
// one by one. The server is held back while a message waits to be taken. The call ends with the server's status, without
// waiting for the stream to close, or with `canceled` as soon as the signal is aborted, whatever the connection does.

import { setMaxListeners } from 'node:events';
import { constants, type IncomingHttpHeaders, type OutgoingHttpHeaders } from 'node:http2';
import { CairnError } from '../../base/errors.js';
import { connectionFailure } from '../transport/connection-failure.js';
import { checkStatus, isForeign, parseTrailers } from './call-status.js';
import { MessageReader } from './message-reader.js';
import type { RequestEnvelopes } from './request-envelopes.js';
import type { CallStream, Session } from './session.js';

interface ClientCallDeps {
  readonly headers: OutgoingHttpHeaders;
  readonly signal: AbortSignal | undefined;
  /** How long nothing may move before the call is given up; undefined if silence only means that there is no news. */
  readonly silenceMilliseconds: number | undefined;
  /** Whether the answer may have more than one message. */
  readonly isMany: boolean;
  /** Whether it may begin without one. */
  readonly mayBeginSilently: boolean;
}

export class ClientCall {
  readonly #session: Session;
  readonly #stream: CallStream;
  readonly #signal: AbortSignal | undefined;
  readonly #mayBeginSilently: boolean;
  readonly #isMany: boolean;
  readonly #reader = new MessageReader();
  readonly #messages: Uint8Array[] = [];
  #headers: IncomingHttpHeaders | undefined;
  #trailers: IncomingHttpHeaders | undefined;
  #hasAllBytes = false;
  #isOver = false;
  #failure: unknown;
  /** Whether the call failed at this end, not on its way. */
  #failedHere = false;
  /** Wakes the method that waits for the next event. */
  #wake: (() => void) | undefined;

  /** Throws `unavailable` if the session has ended meanwhile. */
  constructor(session: Session, deps: ClientCallDeps) {
    const { headers, signal, silenceMilliseconds, isMany, mayBeginSilently } = deps;
    this.#session = session;
    this.#signal = signal;
    this.#mayBeginSilently = mayBeginSilently;
    this.#isMany = isMany;
    const stream = requestOn(session, headers);
    this.#stream = stream;
    if (signal !== undefined) {
      // Node warns of a leak when more than ten calls listen to one signal. Here that is normal, and each stops listening.
      setMaxListeners(0, signal);
      signal.addEventListener('abort', this.#abort);
    }
    stream.on('response', (received: IncomingHttpHeaders) => {
      this.#headers = received;
      this.#awaken();
    });
    stream.on('trailers', (received: IncomingHttpHeaders) => {
      this.#trailers = received;
      this.#endWhenAnswered();
    });
    stream.on('data', (piece: Buffer) => this.#take(piece));
    stream.on('end', () => {
      this.#hasAllBytes = true;
      this.#endWhenAnswered();
      // Node reports trailers right after the end, if there are any.
      setImmediate(() => this.#end());
    });
    stream.on('error', (error: Error) => {
      this.#failure ??= error;
    });
    stream.on('close', () => this.#end());
    if (silenceMilliseconds === undefined) return;
    stream.setTimeout(silenceMilliseconds);
    stream.on('timeout', () => {
      // Nothing moves because the caller has not taken what there is, or because its source gives nothing.
      const isOurs = this.#messages.length > 0 || (!stream.writableEnded && stream.writableLength === 0);
      if (isOurs) stream.setTimeout(silenceMilliseconds);
      else this.#fail(new CairnError('timeout', `${session.address.host} does not answer`));
    });
  }

  /** Whether the server certainly has not begun with the call. */
  get wasRefused(): boolean {
    return this.#headers === undefined && this.#stream.rstCode === constants.NGHTTP2_REFUSED_STREAM;
  }

  /** Whether the answer came to its end, but the trailers with the status were lost on the way. */
  get lacksTrailers(): boolean {
    const headers = this.#headers;
    if (headers === undefined || this.#failure !== undefined || this.#stream.rstCode) return false;
    return (
      Number(headers[':status']) === 505 || (this.#hasAllBytes && !isForeign(headers) && this.#trailers === undefined)
    );
  }

  /** If the source of the envelopes throws, the call ends, and `next` throws the same error. */
  send(envelopes: Uint8Array | RequestEnvelopes): void {
    if (envelopes instanceof Uint8Array) this.#stream.end(envelopes);
    else void this.#sendAll(envelopes);
  }

  /** Resolves when the one message of an answer is whole, or the first of many is there. Rejects if the call fails first. */
  async begins(): Promise<void> {
    while (!this.#isOver && !(this.#isMany && this.#messages.length > 0)) {
      if (this.#mayBeginSilently && this.#headers !== undefined) return;
      await this.#something();
    }
    if (!this.#isMany || this.#messages.length === 0) this.#checkEnd();
  }

  /** The next message; undefined after the last, if the server has reported success. */
  async next(): Promise<Uint8Array | undefined> {
    for (;;) {
      const message = this.#messages.shift();
      if (message !== undefined) {
        if (this.#messages.length === 0) this.#stream.resume();
        return message;
      }
      if (this.#isOver) return this.#checkEnd();
      await this.#something();
    }
  }

  /** The one message of an answer. */
  async only(): Promise<Uint8Array> {
    const message = await this.next();
    if (message !== undefined) return message;
    throw new CairnError('internal', 'the server answers without a message');
  }

  /** Ends the call: the rest of the answer is not wanted. */
  giveUp(): void {
    if (this.#isOver) return;
    this.#isOver = true;
    this.#messages.length = 0;
    this.#session.giveUp(this.#stream);
    this.#release();
  }

  #checkEnd(): undefined {
    if (this.#signal?.aborted) throw new CairnError('canceled', 'canceled', { cause: this.#signal.reason });
    if (this.#failedHere) throw this.#failure;
    // The trailers may be here before what stands in front of them has been taken, and that is lost with the connection.
    const trailers = this.#hasAllBytes || this.#trailers?.['grpc-status'] !== '0' ? this.#trailers : undefined;
    const headers = { ...this.#headers, ...trailers };
    checkStatus({ headers, failure: this.#session.failure ?? this.#failure, address: this.#session.address });
    if (this.#reader.isInside) throw new CairnError('internal', 'the answer ends inside a message');
    return undefined;
  }

  #take(piece: Buffer): void {
    this.#session.noteRead();
    if (this.#headers !== undefined && isForeign(this.#headers)) return;
    try {
      this.#reader.push(piece, (message, isTrailers) => {
        if (isTrailers) this.#trailers = parseTrailers(message);
        else this.#messages.push(message);
      });
    } catch (error) {
      this.#fail(error);
      return;
    }
    if (this.#messages.length === 0) return;
    if (this.#isMany) this.#stream.pause();
    else if (this.#messages.length > 1) this.#fail(new CairnError('internal', 'the server answers more than once'));
    this.#awaken();
  }

  async #sendAll(envelopes: RequestEnvelopes): Promise<void> {
    try {
      envelopes.begin();
      for (let index = 0; ; index++) {
        const envelope = await envelopes.envelope(index);
        if (envelope === undefined || this.#isOver) break;
        // The callback always comes, even if the stream is gone.
        await new Promise<void>((resolve) => this.#stream.write(envelope, () => resolve()));
      }
      this.#stream.end();
    } catch (error) {
      this.#fail(error);
    }
  }

  readonly #abort = () => this.giveUp();

  #fail(error: unknown): void {
    if (this.#isOver) return;
    this.#failure = error;
    this.#failedHere = true;
    this.giveUp();
  }

  /** Ends the call without waiting for the stream to close. */
  #endWhenAnswered(): void {
    if (this.#hasAllBytes && (this.#trailers ?? this.#headers)?.['grpc-status'] !== undefined) this.#end();
  }

  #end(): void {
    if (this.#isOver) return;
    this.#isOver = true;
    // After an early answer there is nothing more to say. Ending the stream is no reset, of which servers accept
    // only so many; but what has been written and not sent may have no reader, and then the stream is given up.
    if (this.#stream.writableLength > 0) this.#session.giveUp(this.#stream);
    else if (!this.#stream.writableEnded) this.#stream.end();
    this.#release();
  }

  #release(): void {
    this.#signal?.removeEventListener('abort', this.#abort);
    this.#awaken();
  }

  #something(): Promise<void> {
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
