// The messages between a sync and the threads that read its files.

export interface ReadTask {
  /** Paths with a NUL between two: one string crosses to a thread faster than many. */
  readonly paths: string;
  /** The memory of an earlier answer's envelope, to be used again. */
  readonly spare: ArrayBuffer | undefined;
}

/** One value for each file, in order: an object for each would take longer to cross than the file to hash. */
export interface ReadAnswer {
  /** How many of the task's files were read; at least the first one. */
  readonly count: number;
  /** Why files could not be read, by index. */
  readonly failures: ReadonlyMap<number, string>;
  readonly hashes: Uint8Array<ArrayBuffer>;
  /** Sizes, times, inodes and devices, a column of `count` numbers each. */
  readonly numbers: Float64Array<ArrayBuffer>;
  /** Sums of `fileMarks`. */
  readonly marks: Uint8Array<ArrayBuffer>;
  /** The envelope of a pack with the files that are marked `packed`, in order. */
  readonly envelope: Uint8Array;
}

/** A file is `changed` if it was written to while it was read: its bytes may be half of one state and half of another. */
export const fileMarks = { executable: 1, readonly: 2, packed: 4, changed: 8 } as const;
