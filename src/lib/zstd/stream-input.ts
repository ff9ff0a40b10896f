// The unread bytes of a stream, for a parser that needs a run of them in one piece. A piece of the source is valid only
// until the next is requested, so the unread rest is copied before that.

import { callLimits } from '../../base/limits/call.js';
import { transferLimits } from '../../base/limits/transfer.js';
import { returnBuffer, takeBuffer } from '../../base/node/buffers.js';
import { cutOff } from './frame-format.js';

/** Accounts for memory. `take` throws to refuse it. */
export interface MemoryAccount {
  take(bytes: number): void;
  give(bytes: number): void;
}

/** For callers without a memory budget. */
export const unaccounted: MemoryAccount = { take() {}, give() {} };

export class StreamInput {
  /** Valid until the next call that waits for the source. */
  unread: Uint8Array = new Uint8Array(0);
  #buffer: Uint8Array | undefined;
  #chargedBytes = 0;

  constructor(
    private readonly source: AsyncIterator<Uint8Array> | Iterator<Uint8Array>,
    private readonly memory: MemoryAccount,
    private readonly onRead: (hasUnread: boolean) => void = () => {},
  ) {}

  /** Waits until `count` bytes are unread. Returns false if the stream ends first. */
  async has(count: number): Promise<boolean> {
    while (this.unread.length < count) {
      if (this.unread.length > 0) this.#reserve(0);
      this.onRead(this.unread.length > 0);
      const { done, value } = await this.source.next();
      if (done) return false;
      if (this.unread.length === 0) this.unread = value;
      else this.#append(value);
    }
    return true;
  }

  /** Waits until `decode` finds a whole header at `offset`. Does not consume it. */
  async peek<T>(decode: (bytes: Uint8Array, offset: number) => T | undefined, offset = 0): Promise<T> {
    for (;;) {
      const header = decode(this.unread, offset);
      if (header !== undefined) return header;
      if (!(await this.has(this.unread.length + 1))) throw cutOff();
    }
  }

  /** Consumes the next bytes. The result is valid as long as `unread` is. */
  async take(count: number): Promise<Uint8Array> {
    if (!(await this.has(count))) throw cutOff();
    const taken = this.unread.subarray(0, count);
    this.unread = this.unread.subarray(count);
    return taken;
  }

  /** Consumes any number of bytes without buffering them. */
  async skip(count: number): Promise<void> {
    for (let rest = count; rest > 0;) {
      if (!(await this.has(1))) throw cutOff();
      rest -= (await this.take(Math.min(rest, this.unread.length))).length;
    }
  }

  async close(): Promise<void> {
    this.memory.give(this.#chargedBytes);
    if (this.#buffer !== undefined) returnBuffer(this.#buffer);
    await this.source.return?.();
  }

  #append(piece: Uint8Array): void {
    const { length } = this.unread;
    const buffer = this.#reserve(piece.length);
    buffer.set(piece, length);
    this.unread = buffer.subarray(0, length + piece.length);
  }

  /** Moves the unread bytes to the start of the buffer, and makes space for `extraBytes` after them. */
  #reserve(extraBytes: number): Uint8Array {
    const { unread } = this;
    const { length } = unread;
    const previous = this.#buffer;
    const buffer = previous && previous.length >= length + extraBytes ? previous : this.#take(length + extraBytes);
    if (unread.buffer !== buffer.buffer || unread.byteOffset !== buffer.byteOffset) buffer.set(unread);
    if (previous !== undefined && previous !== buffer) returnBuffer(previous);
    this.#buffer = buffer;
    this.unread = buffer.subarray(0, length);
    return buffer;
  }

  #take(neededBytes: number): Uint8Array {
    const capacity = neededBytes + Math.min(neededBytes, transferLimits.zstdFrameContentBytes);
    // As with messages, the first bytes are not charged.
    const chargedBytes = Math.max(0, capacity - callLimits.fastPathHeldBytesMax);
    this.memory.take(chargedBytes - this.#chargedBytes);
    this.#chargedBytes = chargedBytes;
    return takeBuffer(capacity);
  }
}
