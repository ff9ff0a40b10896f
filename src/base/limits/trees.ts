// Directory trees.

const kib = 1024;

export const treesLimits = {
  /** Bytes of one name and of a whole path in a tree: what Linux file systems accept. Targets of links are limited like paths. */
  treeNameBytesMax: 255,
  treePathBytesMax: 4096,
  /** Bytes of one node of a tree. At most `packedBlobBytesMax` and `batchedBlobBytesMax`: nodes stay small blobs. */
  treeNodeBytesMax: 64 * kib,
  /** Levels of a tree, its leaves included. */
  treeHeightMax: 32,
  /** Nodes one reader of a tree keeps decoded. */
  treeNodesKeptCountMax: 64,
  /** Nodes that one reader of a tree requests at once, ahead of the items it yields. */
  treeNodesAheadCountMax: 32,
  /** Nodes whose position in the tree a client remembers, and fetched nodes it keeps that have not been asked for yet. */
  treePlacesKeptCountMax: 16_384,
  treeNodesFetchedCountMax: 128,
  /** Digests that `treeBlobs` gathers before it yields them. */
  treeBlobsBatchCountMax: 4096,
  /** Characters of a path in an error message. */
  treeMessagePathCharactersMax: 512,
  /** Digests of missing blobs that CheckTree names. */
  treeMissingCountMax: 1000,
  /** Missing or damaged blobs of one tree whose paths `fsck` looks up. */
  fsckPathsCountMax: 100,
  /** Trees that are remembered as complete. */
  completeTreesCountMax: 1024,
  /** Names looked up to find a path in a tree, including those of links on the way. */
  treePathStepsCountMax: 1024,
  /** Entries of a directory that are listed over plain HTTP. */
  treeListingCountMax: 10_000,
  /** Files of an archive that are opened, and whose first pieces are read, ahead of the one being sent. */
  archiveFilesAheadCountMax: 16,
  /** Small pieces of an archive are gathered up to this size before they are sent. */
  archivePieceBytes: 64 * kib,
} as const;
