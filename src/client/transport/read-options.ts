// Options for reads, and for calls in general.

export interface RangeOptions {
  /** The offset of the first byte; 0 by default. */
  readonly start?: number;
  /** The number of bytes. By default the read continues to the end. */
  readonly length?: number;
  readonly signal?: AbortSignal | undefined;
}

export interface ReadOptions extends RangeOptions {
  /** Yields only bytes that have been verified against the digest, even for a range. */
  readonly verify?: boolean | undefined;
}

export interface CallOptions {
  readonly signal?: AbortSignal | undefined;
}
