// The read buffer of a scan. Sequential reading costs one read per window, and large payloads are skipped without being
// read.

import { storeLimits } from '../../base/limits/store.js';
import type { OpenFile } from './file-system.js';

export class ScanWindow {
  readonly #file: OpenFile;
  readonly #buffer: Uint8Array;
  #start = 0;
  #end = 0;
  /** Nothing is read from here on: the end that the caller gave, or the end of the file once a read has met it. */
  #limit: number;

  /** `buffer` must have `scanWindowBytes`. */
  constructor(file: OpenFile, start: number, end: number, buffer?: Uint8Array) {
    this.#file = file;
    this.#buffer = buffer ?? new Uint8Array(Math.max(0, Math.min(storeLimits.scanWindowBytes, end - start)));
    this.#limit = end;
  }

  /** Whether the window has `bytes` bytes from a position on, or all that there are. */
  covers(position: number, bytes: number): boolean {
    return position >= this.#start && Math.min(position + bytes, this.#limit) <= this.#end;
  }

  /** Moves the window so that it begins at a position. */
  async moveTo(position: number, bytesMax = Infinity): Promise<void> {
    this.#start = position;
    this.#end = position;
    const wanted = Math.min(bytesMax, this.#buffer.length, this.#limit - position);
    if (wanted <= 0) return;
    const got = await this.#file.read(this.#buffer.subarray(0, wanted), position);
    this.#end = position + got;
    if (got < wanted) this.#limit = this.#end;
  }

  /** At most `length` bytes from a position that the window covers. A view: it changes when the window moves. */
  bytes(position: number, length: number): Uint8Array {
    const at = position - this.#start;
    return this.#buffer.subarray(at, Math.min(at + length, this.#end - this.#start));
  }
}
