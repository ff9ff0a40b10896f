// What callers may say of a read.

export interface RangeOptions {
  /** Offset of the first byte wanted; 0 by default. */
  readonly start?: number;
  /** How many bytes; to the end by default. */
  readonly length?: number;
  readonly signal?: AbortSignal | undefined;
}

export interface ReadOptions extends RangeOptions {
  /** Hand out only bytes that are proven to be those of the digest, also of a range. */
  readonly verify?: boolean | undefined;
}
