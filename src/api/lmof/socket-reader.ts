// Pull-based reads from a connection. Only the stream's own buffer reads ahead, so TCP applies backpressure to the
// peer. A connection has one reader, and reads must not overlap. Within a message, the peer must send at least
// `lmofProgressBytesMin` every `lmofProgressMillisecondsMax`.

import type { Duplex } from 'node:stream';
import type { Clock } from '../../base/clock.js';
import { CairnError } from '../../base/errors.js';
import { kib } from '../../base/units.js';
import { linger } from '../common/linger.js';

/** A message in progress must transfer this many bytes in this time, or its connection is closed. */
export const lmofProgressBytesMin = 64 * kib;
export const lmofProgressMillisecondsMax = 60_000;

export class SocketReader {
  readonly #stream: Duplex;
  readonly #clock: Clock;
  #ended = false;
  #stopped = false;
  #failure: unknown;
  #wake: () => void = () => {};
  readonly #onReadable = () => this.#wake();

  constructor(stream: Duplex, clock: Clock) {
    this.#stream = stream;
    this.#clock = clock;
    stream.on('readable', this.#onReadable);
    stream.on('end', () => this.#end());
    stream.on('close', () => this.#end());
    stream.on('error', (error) => {
      this.#failure = error;
      this.#end();
    });
  }

  /** Reads exactly `bytes`. Before the first byte, returns `idle` on timeout, and undefined at EOF or after `stop`. */
  async read(bytes: number, idleMilliseconds: number): Promise<Buffer | 'idle' | undefined> {
    const first = await this.#piece(bytes, idleMilliseconds, () => this.#ended || this.#stopped);
    if (first === undefined) return undefined;
    if (first === 'late') return 'idle';
    const pieces = [first];
    for await (const piece of this.pieces(bytes - first.length)) pieces.push(piece);
    return Buffer.concat(pieces, bytes);
  }

  /** Yields exactly `bytes` as they arrive. Throws `canceled` on early EOF, and `timeout` if the peer is too slow. */
  async *pieces(bytes: number): AsyncGenerator<Buffer, void> {
    let remaining = bytes;
    let owed = 0;
    let deadline = 0;
    while (remaining > 0) {
      if (owed <= 0) {
        owed = lmofProgressBytesMin;
        deadline = this.#clock.monotonic() + lmofProgressMillisecondsMax;
      }
      const piece = await this.#piece(remaining, deadline - this.#clock.monotonic());
      if (piece === 'late') throw new CairnError('timeout', 'the peer is sending too slowly');
      if (piece === undefined) {
        throw new CairnError('canceled', 'the connection closed in the middle of a message', { cause: this.#failure });
      }
      remaining -= piece.length;
      owed -= piece.length;
      yield piece;
    }
  }

  /** Makes `read` behave as at EOF, unless its first byte has arrived. */
  stop(): void {
    this.#stopped = true;
    this.#wake();
  }

  /** Lingering close: discards further input, and destroys the connection if that exceeds the limits of `linger`. */
  lingerClose(): void {
    if (this.#ended) return;
    let received = 0;
    this.#stream.off('readable', this.#onReadable).on('data', (piece: Buffer) => {
      received += piece.length;
    });
    const cancel = linger(
      this.#clock,
      () => received,
      () => this.#stream.destroy(),
    );
    this.#stream.once('end', cancel).once('close', cancel);
  }

  #end(): void {
    this.#ended = true;
    this.#wake();
  }

  /** Waits for data and returns at most `bytesMax` bytes; `late` on timeout, undefined at EOF. */
  async #piece(
    bytesMax: number,
    milliseconds: number,
    isOver = () => this.#ended,
  ): Promise<Buffer | 'late' | undefined> {
    let isLate = milliseconds <= 0;
    const cancel = this.#clock.after(Math.max(0, milliseconds), () => {
      isLate = true;
      this.#wake();
    });
    try {
      for (;;) {
        // `read(0)` triggers a refill without consuming anything.
        if (this.#stream.readableLength === 0) this.#stream.read(0);
        const bytes = Math.min(this.#stream.readableLength, bytesMax);
        if (bytes > 0) return this.#stream.read(bytes) as Buffer;
        if (isOver()) return undefined;
        if (isLate) return 'late';
        await new Promise<void>((resolve) => {
          this.#wake = resolve;
        });
      }
    } finally {
      cancel();
    }
  }
}
