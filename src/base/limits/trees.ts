// Limits of directory trees.

const kib = 1024;

export const treesLimits = {
  /** Longest name and longest path in a tree, as on Linux file systems. Link targets have the limit of paths. */
  treeNameBytesMax: 255,
  treePathBytesMax: 4096,
  /** Largest tree node. At most `packedBlobBytesMax` and `batchedBlobBytesMax`, so that nodes are small blobs. */
  treeNodeBytesMax: 64 * kib,
  /** Height of a tree, including its leaves. */
  treeHeightMax: 32,
  /** Decoded nodes cached per tree reader. */
  treeNodesCachedCountMax: 64,
  /** Paths per thread whose files are remembered for range requests. */
  resolvedPathsCountMax: 4096,
  /** Nodes that a tree reader prefetches. */
  treeNodesAheadCountMax: 32,
  /** Nodes whose position in the tree a client caches, and prefetched nodes that it keeps until they are requested. */
  treePositionsCachedCountMax: 16_384,
  treeNodesFetchedCountMax: 128,
  /** Digests per batch that `treeBlobs` yields. */
  treeBlobsBatchCountMax: 4096,
  /** Characters of a path in an error message. */
  treeMessagePathCharactersMax: 512,
  /** Missing blobs that CheckTree lists. */
  treeMissingCountMax: 1000,
  /** Missing or damaged blobs of one tree whose paths `fsck` looks up. */
  fsckPathsCountMax: 100,
  /** Size of the cache of trees known to be complete. */
  completeTreesCountMax: 1024,
  /** Name lookups to resolve one path in a tree, including those for symbolic links. */
  treePathStepsCountMax: 1024,
  /** Entries of a directory that are listed over plain HTTP. */
  treeListingCountMax: 10_000,
  /** Files of an archive that are opened and prefetched ahead of the one being sent. */
  archiveFilesAheadCountMax: 16,
  /** Small pieces of an archive are coalesced up to this size before they are sent. */
  archivePieceBytes: 64 * kib,
  /** An HTML index is sorted in memory up to this many entries, and characters in their paths. */
  sortedIndexCountMax: 5000,
  sortedIndexCharactersMax: 500_000,
} as const;
