// What the writer of a local file needs to continue the download of an earlier process.

import type { ReuseOptions } from './delta-calls.js';
import type { CallOptions } from './read-options.js';

export interface Resumption extends CallOptions, ReuseOptions {
  /** Hex digits that identify the content. */
  readonly hex: string;
  readonly size: number;
  /** Yields the content from this offset. */
  rest(start: number): AsyncIterable<Uint8Array>;
  /** Passes the whole content on, and throws `corrupt` if it is wrong. It ends the download that began at offset 0. */
  verify(pieces: AsyncIterable<Uint8Array>): AsyncIterable<Uint8Array>;
  /** Whether that download has copied bytes from a local base. */
  isDelta?(): boolean;
}
