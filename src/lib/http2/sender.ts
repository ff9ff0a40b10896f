// Sends the bodies of answers as fast as windows and the socket allow (RFC 9113, section 5.2): a frame of each stream in turn, so
// that a small answer does not wait for a large one.

import { nextTurn } from '../../base/clock.js';
import { limits } from '../../base/limits.js';
import type { FloodBudget } from './flood-budget.js';
import type { FrameWriter } from './frame-writer.js';
import type { HeaderBlock } from './header-block.js';
import {
  ConnectionError,
  errorCodes,
  frameFlags,
  frameTypes,
  initialFrameBytesMax,
  initialWindowBytes,
  windowBytesMax,
} from './protocol.js';

interface Piece {
  /** What is left of it. */
  bytes: Uint8Array;
  readonly sent: (() => void) | undefined;
}

/** What one stream has to send behind the head of its answer. */
export class OutgoingBody {
  readonly pieces: Piece[] = [];
  /** What follows the pieces: trailers, or nothing but the end (`null`). Undefined while there may be more pieces. */
  end: HeaderBlock | null | undefined;
  /** Called when all of it has left. */
  sent: (() => void) | undefined;
  /** Bytes that were handed to the socket. */
  sentBytes = 0;

  constructor(
    readonly streamId: number,
    /** How many bytes the peer takes for this stream now. Below zero when it has taken back what it had allowed. */
    public window: number,
    /** Called when the end has been handed to the socket. */
    readonly ended: () => void,
  ) {}

  /** Whether there is something that the stream's own window lets through. */
  get canSend(): boolean {
    return this.pieces.length > 0 ? this.window > 0 : this.end !== undefined;
  }
}

export class Sender {
  readonly #writer: FrameWriter;
  readonly #patience: Pick<FloodBudget, 'regain'>;
  /** Those that can send as far as their own windows go. */
  readonly #ready = new Set<OutgoingBody>();
  #isScheduled = false;
  /** What the peer takes on all streams together, in one frame, and on a new stream. */
  #window = initialWindowBytes;
  #frameBytesMax = initialFrameBytesMax;
  initialWindow = initialWindowBytes;

  constructor(writer: FrameWriter, patience: Pick<FloodBudget, 'regain'>) {
    this.#writer = writer;
    this.#patience = patience;
  }

  set frameBytesMax(bytes: number) {
    this.#frameBytesMax = Math.min(bytes, limits.sentFrameBytesMax);
  }

  /** Has everything sent that was written in this turn of the event loop. */
  schedule(): void {
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    nextTurn(() => this.flush());
  }

  /** To be called again when the socket drains: a full one gets nothing more. */
  flush(): void {
    this.#isScheduled = false;
    if (this.#writer.isFull) return;
    const isAll = this.#writeBodies();
    this.#writer.send();
    if (!isAll) this.schedule();
  }

  /** To be called when the body has more to send, or its window has changed. */
  proceed(body: OutgoingBody): void {
    if (body.canSend) {
      this.#ready.add(body);
      this.schedule();
    } else this.#ready.delete(body);
  }

  /** Forgets the body. Its pieces are their owner's again. */
  drop(body: OutgoingBody): void {
    this.#ready.delete(body);
    for (const { sent } of body.pieces) if (sent !== undefined) nextTurn(sent);
    body.pieces.length = 0;
  }

  /** `flowControlError` when the window grows too large. */
  widen(bytes: number): void {
    this.#window += bytes;
    if (this.#window > windowBytesMax)
      throw new ConnectionError(errorCodes.flowControlError, 'the window is too large');
    if (this.#ready.size > 0) this.schedule();
  }

  /** Returns whether that was all that the windows let through. */
  #writeBodies(): boolean {
    let room = limits.socketWriteBytesMax;
    // A body that is added again while it is its turn comes once more, behind the others.
    for (const body of this.#ready) {
      if (room <= 0) return false;
      // Ends need no window.
      if (this.#window <= 0 && body.pieces.length > 0) continue;
      this.#ready.delete(body);
      room -= this.#writeFrame(body);
      if (body.pieces.length === 0 && body.end !== undefined) this.#finish(body);
      else if (body.canSend) this.#ready.add(body);
    }
    return true;
  }

  /** Writes a frame of DATA from as many pieces as it may hold, if there are any or it is to say the end. Returns its length. */
  #writeFrame(body: OutgoingBody): number {
    const { pieces, streamId, end } = body;
    if (pieces.length === 0 && end !== null) return 0;
    const most = Math.min(body.window, this.#window, this.#frameBytesMax);
    let length = 0;
    for (const { bytes } of pieces) {
      length += bytes.length;
      if (length > most) break;
    }
    const isEnd = end === null && (pieces.length === 0 || length <= most);
    if (pieces.length > 0) length = Math.min(length, most);
    this.#writer.head(length, frameTypes.data, isEnd ? frameFlags.endStream : 0, streamId);
    for (let left = length; pieces.length > 0; ) {
      const piece = pieces[0]!;
      if (piece.bytes.length > left) {
        if (left > 0) this.#writer.payload(piece.bytes.subarray(0, left));
        piece.bytes = piece.bytes.subarray(left);
        break;
      }
      this.#writer.payload(piece.bytes);
      left -= piece.bytes.length;
      if (piece.sent !== undefined) this.#writer.whenSent(piece.sent);
      pieces.shift();
    }
    body.window -= length;
    body.sentBytes += length;
    this.#window -= length;
    if (pieces.length === 0 || length >= limits.windowUpdateBytesMin) this.#patience.regain();
    return length;
  }

  /** Everything has been written but the trailers. */
  #finish({ streamId, end, ended, sent }: OutgoingBody): void {
    if (end) this.#writer.headers(streamId, end.bytes, true);
    if (sent !== undefined) this.#writer.whenSent(sent);
    ended();
  }
}
