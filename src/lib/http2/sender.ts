// Sends response bodies, subject to flow control (RFC 9113, section 5.2) and socket backpressure. Streams take turns
// round-robin, one frame each, so that a small response does not wait for a large one.

import { nextTurn } from '../../base/clock.js';
import { connectionLimits } from '../../base/limits/connection.js';
import { TransientMap } from '../../base/memory/transient-map.js';
import { kib, mib } from '../../base/units.js';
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

/** Largest frame sent, if the peer allows it. */
const sentFrameBytesMax = 256 * kib;
/** A socket write takes no more frames once it has this many bytes. The largest read of a blob fits, with the heads of its messages. */
const socketWriteBytesMax = mib + kib;

interface Piece {
  /** The unsent remainder. */
  bytes: Uint8Array;
  readonly sent: (() => void) | undefined;
}

/** The unsent body and trailers of one response. */
export class OutgoingBody {
  readonly pieces: Piece[] = [];
  /** Trailers, or `null` to end without any. Undefined while more pieces may follow. */
  end: HeaderBlock | null | undefined;
  /** Called when the whole response has been sent. */
  sent: (() => void) | undefined;
  /** Bytes that were handed to the socket. */
  sentBytes = 0;

  constructor(
    readonly streamId: number,
    /** The stream's send window. Negative if the peer has reduced INITIAL_WINDOW_SIZE. */
    public window: number,
    /** Called when the end has been handed to the socket. */
    readonly ended: () => void,
  ) {}

  /** Whether there is anything that the stream's window allows to be sent. */
  get canSend(): boolean {
    return this.pieces.length > 0 ? this.window > 0 : this.end !== undefined;
  }
}

export class Sender {
  /** Bodies with output that their stream windows allow, in round-robin order. */
  readonly #ready = new TransientMap<OutgoingBody>();
  #isScheduled = false;
  /** The connection's send window, the largest frame, and the initial window of a stream. */
  #window = initialWindowBytes;
  #frameBytesMax = initialFrameBytesMax;
  initialWindow = initialWindowBytes;

  constructor(
    private readonly writer: FrameWriter,
    private readonly floodBudget: Pick<FloodBudget, 'refill'>,
  ) {}

  set frameBytesMax(bytes: number) {
    this.#frameBytesMax = Math.min(bytes, sentFrameBytesMax);
  }

  /** Schedules a flush for the end of this event loop turn. */
  schedule(): void {
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    nextTurn(() => this.flush());
  }

  /** Does nothing while the socket is full, so it must be called again on `drain`. */
  flush(): void {
    this.#isScheduled = false;
    if (this.writer.isFull) return;
    const isAll = this.#writeBodies();
    this.writer.send();
    if (!isAll) this.schedule();
  }

  /** Call when the body has more to send, or its window has changed. */
  proceed(body: OutgoingBody): void {
    if (body.canSend) {
      this.#ready.set(body.streamId, body);
      this.schedule();
    } else this.#ready.delete(body.streamId);
  }

  /** Discards the rest of the body. Its pieces return to their owner only when the socket has sent their first parts. */
  drop(body: OutgoingBody): void {
    this.#ready.delete(body.streamId);
    for (const { sent } of body.pieces) if (sent !== undefined) this.writer.whenWritten(sent);
    body.pieces.length = 0;
  }

  /** Applies a WINDOW_UPDATE for the connection. Throws FLOW_CONTROL_ERROR on overflow. */
  widen(bytes: number): void {
    this.#window += bytes;
    if (this.#window > windowBytesMax)
      throw new ConnectionError(errorCodes.flowControlError, 'connection window overflow');
    if (this.#ready.size > 0) this.schedule();
  }

  /** Returns true if it wrote everything that the windows allow. */
  #writeBodies(): boolean {
    let bytesLeft = socketWriteBytesMax;
    // A body that is re-added during iteration is visited again, after the others.
    for (const streamId of this.#ready.ids()) {
      const body = this.#ready.get(streamId)!;
      if (bytesLeft <= 0) return false;
      // Ending a stream needs no window.
      if (this.#window <= 0 && body.pieces.length > 0) continue;
      this.#ready.delete(body.streamId);
      bytesLeft -= this.#writeFrame(body);
      if (body.pieces.length === 0 && body.end !== undefined) this.#finish(body);
      else if (body.canSend) this.#ready.set(body.streamId, body);
    }
    return true;
  }

  /** Writes one DATA frame, if there is data or an END_STREAM to send. Returns its payload length. */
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
    this.writer.head(length, frameTypes.data, isEnd ? frameFlags.endStream : 0, streamId);
    for (let left = length; pieces.length > 0;) {
      const piece = pieces[0]!;
      if (piece.bytes.length > left) {
        if (left > 0) this.writer.payload(piece.bytes.subarray(0, left));
        piece.bytes = piece.bytes.subarray(left);
        break;
      }
      this.writer.payload(piece.bytes);
      left -= piece.bytes.length;
      if (piece.sent !== undefined) this.writer.whenSent(piece.sent);
      pieces.shift();
    }
    body.window -= length;
    body.sentBytes += length;
    this.#window -= length;
    if (pieces.length === 0 || length >= connectionLimits.windowUpdateBytesMin) this.floodBudget.refill();
    return length;
  }

  /** Ends the response after its last DATA frame, with trailers if it has any. */
  #finish({ streamId, end, ended, sent }: OutgoingBody): void {
    if (end) this.writer.headers(streamId, end.bytes, true);
    if (sent !== undefined) this.writer.whenSent(sent);
    ended();
  }
}
