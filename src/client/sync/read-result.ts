// The messages between a sync and its reader threads.

export interface ReadTask {
  /** NUL-separated: one string is cheaper to send to a thread than many. */
  readonly paths: string;
  /** The buffer of an earlier result's envelope, for reuse. */
  readonly buffer: ArrayBuffer | undefined;
}

/** Columnar, in file order: sending an object per file would take longer than hashing the file. */
export interface ReadResult {
  /** How many of the task's files were read; at least the first one. */
  readonly count: number;
  /** Why files could not be read, by index. */
  readonly failures: ReadonlyMap<number, string>;
  readonly hashes: Uint8Array<ArrayBuffer>;
  /** Sizes, times, inodes and devices, a column of `count` numbers each. */
  readonly numbers: Float64Array<ArrayBuffer>;
  /** Bit sets of `fileMarks`. */
  readonly marks: Uint8Array<ArrayBuffer>;
  /** The envelope of a pack with the files that are marked `packed`, in order. */
  readonly envelope: Uint8Array;
}

/** `changed` marks a file that was modified while it was read, so its bytes may be inconsistent. */
export const fileMarks = { executable: 1, readonly: 2, packed: 4, changed: 8 } as const;
