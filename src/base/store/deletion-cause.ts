// Why blobs shared by several servers are being deleted. The cause decides on what grounds a server may veto the
// delete.

export type DeletionCause =
  /** Garbage collection: the blobs are collectable and unreachable. */
  | 'unneeded'
  /** An explicit delete. */
  | 'ordered'
  /**
   * Cache eviction. A server retains a blob that it has leased, unless it breaks leases. It also retains a blob that was
   * used within one lease period plus `unusedSeconds`, which is negative if a full cache evicts more recent blobs. That
   * is sent as an unsigned 32-bit number.
   */
  | { readonly unusedSeconds: number };
