// Why blobs shared by several servers are being deleted. The cause decides on what grounds a server may veto the
// delete.

export type DeletionCause =
  /** Garbage collection: the blobs are collectable and unreachable. */
  | 'unneeded'
  /** An explicit delete. */
  | 'ordered'
  /** Cache eviction. Blobs that are leased, or were used within the last `unusedSeconds`, are retained. */
  | { readonly unusedSeconds: number };
