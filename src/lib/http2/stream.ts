// One stream of a session. Its receive window starts small, and follows the link as far as the memory budget allows.

import type { Socket } from 'node:net';
import type { ByteBudget } from '../../base/async/byte-budget.js';
import type { Clock } from '../../base/clock.js';
import { connectionLimits } from '../../base/limits/connection.js';
import { memoryLimits } from '../../base/limits/memory.js';
import { WindowEstimate } from '../../base/network/window-estimate.js';
import { mib } from '../../base/units.js';
import type { FrameWriter } from './frame-writer.js';
import type { HeaderBlock } from './header-block.js';
import type { Overdraft } from './overdraft.js';
import { type ErrorCode, errorCodes, windowBytesMax } from './protocol.js';
import { ReceiveWindow } from './receive-window.js';
import type { RequestHeaders } from './request-headers.js';
import { OutgoingBody, type Sender } from './sender.js';
import type { ServerStream, StreamListener } from './server-stream.js';

/** The share of `streamBudgetBytes` open to windows above the base size, so that other streams can still reach that. */
const largeWindowsBudgetBytes = 24 * mib;

/** The session, as its streams see it. */
export interface StreamOwner {
  readonly socket: Socket;
  readonly writer: FrameWriter;
  readonly sender: Sender;
  readonly budget: Pick<ByteBudget, 'take' | 'give'>;
  readonly overdraft: Overdraft;
  readonly clock: Pick<Clock, 'monotonic'>;
  /** The time in which the peer has acknowledged the server's SETTINGS. */
  roundTripMilliseconds: number | undefined;
  /** Sends RST_STREAM and removes the stream. */
  reset(stream: Stream, code: ErrorCode): void;
  /** Call when the whole response has been handed to the connection. */
  responded(stream: Stream): void;
  /** Removes a stream that both sides have ended. */
  forget(stream: Stream): void;
  onException(error: unknown): void;
}

/** The default listener, which ignores all events. */
const noListener: StreamListener = { data: () => {}, end: () => {}, closed: () => {} };

export class Stream implements ServerStream {
  isClosed = false;
  isResponseSent = false;
  /** The whole request has been received. */
  hasEnded = false;
  readonly #owner: StreamOwner;
  readonly #body: OutgoingBody;
  readonly #window = new ReceiveWindow(connectionLimits.streamWindowBytes);
  #estimate: WindowEstimate | undefined;
  /** Remaining bytes according to `content-length`, if the request has one. */
  #announcedBytes: number | undefined;
  #listener = noListener;
  #receivedBytes = 0;
  #unconsumedBytes = 0;
  /** The unconsumed bytes beyond the window. */
  #overdrawnBytes = 0;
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
      owner.responded(this);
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
    if (this.isClosed) return;
    if (!this.hasEnded) this.#reopen(bytes);
    this.#addUnconsumed(-bytes);
  }

  #addUnconsumed(bytes: number): void {
    this.#unconsumedBytes += bytes;
    const change = Math.max(0, this.#unconsumedBytes - this.#window.size) - this.#overdrawnBytes;
    if (change === 0) return;
    this.#overdrawnBytes += change;
    this.#owner.overdraft.add(change);
  }

  #reopen(bytes: number): void {
    const { clock, roundTripMilliseconds, writer, sender } = this.#owner;
    let more = this.#window.take(bytes);
    // Most requests end before their first WINDOW_UPDATE.
    if (more === 0 && this.#estimate === undefined) return;
    const consumed = this.#estimate === undefined ? more : bytes;
    this.#estimate ??= new WindowEstimate(clock, connectionLimits.baseStreamWindowBytes);
    this.#estimate.consumed(consumed, roundTripMilliseconds ?? 0);
    // The rest of a request that has its response is discarded, and gets no large window.
    more += this.#grow(
      Math.min(this.#estimate.bytes, this.#body.end === undefined ? Infinity : connectionLimits.baseStreamWindowBytes),
    );
    if (more === 0) return;
    writer.windowUpdate(this.id, more);
    sender.schedule();
  }

  /** Doubles the window while the estimate and the budget allow it. Returns the increment. */
  #grow(bytesMax: number): number {
    let more = 0;
    for (let { size } = this.#window; 2 * size <= bytesMax; size *= 2) {
      const share =
        size < connectionLimits.baseStreamWindowBytes ? memoryLimits.unprovenBudgetBytes : largeWindowsBudgetBytes;
      if (!this.#owner.budget.take(size, share)) break;
      more += this.#window.widen(size);
    }
    return more;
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
    const isAllowed = this.#window.receive(frameBytes, this.#owner.overdraft.bytesFor(this.id));
    if (isAllowed) this.#addUnconsumed(frameBytes);
    else this.reset(errorCodes.flowControlError);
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
    this.#owner.overdraft.ended(this.id);
    if (this.#receivedBytes > connectionLimits.streamWindowBytes && this.#body.end === undefined)
      this.#owner.overdraft.needed();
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
    this.#addUnconsumed(-this.#unconsumedBytes);
    this.#owner.overdraft.ended(this.id);
    const grantedBytes = this.#window.size - connectionLimits.streamWindowBytes;
    if (grantedBytes > 0) this.#owner.budget.give(grantedBytes);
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
