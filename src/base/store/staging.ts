// Staging files: named, append-only byte sequences that collect the data of many requests before it becomes blobs. They
// survive restarts but have no checksums, so a caller that reads one after a restart must verify it.

import type { ByteRange } from '../range.js';

export interface Staging {
  /** Bytes appended so far. */
  readonly size: number;
  /** The bytes are durable only after `sync`. Calls must not overlap. */
  append(bytes: Uint8Array): Promise<void>;
  /** Resolves when all bytes, and the name, are durable. */
  sync(): Promise<void>;
  /** The range must be within `size`. */
  read(range: ByteRange): Promise<Uint8Array>;
  /** Idempotent. */
  close(): Promise<void>;
}

export interface StagingArea {
  /** Opens a file that is not open, truncated to `size`; undefined if shorter. It need not exist for size 0. */
  open(name: string, size: number): Promise<Staging | undefined>;
  /** In no particular order. */
  names(): Promise<string[]>;
  /** An absent name is not an error. */
  remove(name: string): Promise<void>;
}
