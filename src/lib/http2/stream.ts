// One stream of a session. Its receive window starts small, and grows once the stream has carried enough data, if the
// memory budget allows.

import type { Socket } from 'node:net';
import type { ByteBudget } from '../../base/async/byte-budget.js';
import { limits } from '../../base/limits.js';
import type { FrameWriter } from './frame-writer.js';
import type { HeaderBlock } from './header-block.js';
import { type ErrorCode, errorCodes, windowBytesMax } from './protocol.js';
import { ReceiveWindow } from './receive-window.js';
import type { RequestHeaders } from './request-headers.js';
import { OutgoingBody, type Sender } from './sender.js';
import type { ServerStream, StreamListener } from './server-stream.js';

/** The session, as its streams see it. */
export interface StreamOwner {
  readonly socket: Socket;
  readonly writer: FrameWriter;
  readonly sender: Sender;
  readonly budget: Pick<ByteBudget, 'take' | 'give'>;
  /** Sends RST_STREAM and removes the stream. */
  reset(stream: Stream, code: ErrorCode): void;
  /** Removes a stream that both sides have ended. */
  forget(stream: Stream): void;
  onException(error: unknown): void;
}

const extraWindowBytes = limits.wideStreamWindowBytes - limits.streamWindowBytes;

/** The default listener, which ignores all events. */
const noListener: StreamListener = { data: () => {}, end: () => {}, closed: () => {} };

export class Stream implements ServerStream {
  isClosed = false;
  isResponseSent = false;
  /** The whole request has been received. */
  hasEnded = false;
  readonly #owner: StreamOwner;
  readonly #body: OutgoingBody;
  readonly #window = new ReceiveWindow(limits.streamWindowBytes);
  #isWide = false;
  #takenBytes = 0;
  /** Remaining bytes according to `content-length`, if the request has one. */
  #announcedBytes: number | undefined;
  #listener = noListener;
  #receivedBytes = 0;
  /** Bytes transferred as of the last check, if the stream was waiting for the peer then. */
  #waitingAtBytes: number | undefined;

  constructor(
    owner: StreamOwner,
    readonly id: number,
    readonly headers: RequestHeaders,
  ) {
    this.#owner = owner;
    this.#body = new OutgoingBody(id, owner.sender.initialWindow, () => {
      this.isResponseSent = true;
      if (this.hasEnded) owner.forget(this);
    });
    const length = headers['content-length'];
    if (length !== undefined) this.#announcedBytes = /^\d{1,16}$/.test(length) ? Number(length) : Number.NaN;
  }

  get socket(): Socket {
    return this.#owner.socket;
  }

  listen(listener: StreamListener): void {
    this.#listener = listener;
  }

  taken(bytes: number): void {
    if (this.hasEnded || this.isClosed) return;
    this.#takenBytes += bytes;
    let more = this.#window.take(bytes);
    if (more === 0) return;
    if (!this.#isWide && this.#takenBytes >= limits.windowGrowthThresholdBytes) {
      this.#isWide = this.#owner.budget.take(extraWindowBytes, limits.unprovenBudgetBytes);
      if (this.#isWide) more += this.#window.widen(extraWindowBytes);
    }
    this.#owner.writer.windowUpdate(this.id, more);
    this.#owner.sender.schedule();
  }

  respond(head: HeaderBlock, isEnd = false): void {
    if (this.isClosed || this.#body.end !== undefined) return;
    this.#owner.writer.headers(this.id, head.bytes, isEnd);
    this.#owner.sender.schedule();
    if (!isEnd) return;
    this.#body.end = null;
    this.#body.ended();
  }

  write(bytes: Uint8Array, sent?: () => void): void {
    if (bytes.length === 0 || this.isClosed || this.#body.end !== undefined) {
      if (sent !== undefined) queueMicrotask(sent);
      return;
    }
    this.#body.pieces.push({ bytes, sent });
    this.#owner.sender.proceed(this.#body);
  }

  end(trailers: HeaderBlock | undefined, sent?: () => void): void {
    if (this.isClosed || this.#body.end !== undefined) return;
    this.#body.end = trailers ?? null;
    this.#body.sent = sent;
    this.#owner.sender.proceed(this.#body);
  }

  reset(code: ErrorCode): void {
    if (!this.isClosed) this.#owner.reset(this, code);
  }

  /** Adjusts the send window, up or down. Resets the stream with FLOW_CONTROL_ERROR on overflow. */
  widenPeer(bytes: number): void {
    this.#body.window += bytes;
    if (this.#body.window > windowBytesMax) this.reset(errorCodes.flowControlError);
    else this.#owner.sender.proceed(this.#body);
  }

  /** Charges a DATA frame to the receive window. If it does not fit, resets the stream and returns false. */
  admits(frameBytes: number): boolean {
    const isAllowed = this.#window.receive(frameBytes);
    if (!isAllowed) this.reset(errorCodes.flowControlError);
    return isAllowed;
  }

  receive(piece: Buffer): void {
    if (this.isClosed) return;
    this.#receivedBytes += piece.length;
    if (this.#announcedBytes !== undefined) this.#announcedBytes -= piece.length;
    if (this.#announcedBytes !== undefined && !(this.#announcedBytes >= 0)) this.reset(errorCodes.protocolError);
    else this.#notify('data', piece);
  }

  receiveEnd(): void {
    if (this.isClosed) return;
    if (this.#announcedBytes !== undefined && this.#announcedBytes !== 0) {
      this.reset(errorCodes.protocolError);
      return;
    }
    this.hasEnded = true;
    this.#notify('end');
    if (this.isResponseSent) this.#owner.forget(this);
  }

  /**
   * Resets the stream if it has been waiting for the peer since the last call without progress. A stream waits while
   * the peer does not read the response, or does not end a request whose response is complete.
   */
  resetIfStalled(): void {
    const movedBytes = this.#receivedBytes + this.#body.sentBytes;
    const isWaiting = this.isResponseSent || this.#body.pieces.length > 0;
    if (isWaiting && movedBytes === this.#waitingAtBytes)
      this.reset(this.isResponseSent ? errorCodes.noError : errorCodes.cancel);
    this.#waitingAtBytes = isWaiting ? movedBytes : undefined;
  }

  /** Called once, by the session. */
  close(): void {
    this.isClosed = true;
    if (this.#isWide) this.#owner.budget.give(extraWindowBytes);
    this.#owner.sender.drop(this.#body);
    this.#notify('closed');
  }

  #notify(event: keyof StreamListener, piece?: Buffer): void {
    try {
      this.#listener[event](piece!);
    } catch (error) {
      this.#owner.onException(error);
      this.reset(errorCodes.internalError);
    }
  }
}
