// The protocols of build tools.

const kib = 1024;
const mib = 1024 * kib;

export const gatewayLimits = {
  /** Namespaces whose look-ups are counted by themselves. */
  namespacesCountedMax: 256,
  /** Characters of such a namespace. Longer ones are counted with the others. */
  countedNamespaceCharactersMax: 256,
  /** Characters of a key, and of the namespace that it is in. */
  referenceNameCharactersMax: 2048,
  /** Keys that one request of Turborepo asks about. */
  keysRequestedCountMax: 10_000,
  /** Characters of a ByteStream resource's name. */
  resourceNameCharactersMax: 4096,
  /** What clients of the Remote Execution API are told to put into one batch: the answer with it still fits `responseBytesMax`. */
  remoteBatchBytesMax: 2 * mib - 256 * kib,
  /** Largest value of the HTTP cache that is read to see which blobs it names. */
  namingValueBytesMax: 4 * mib,
  /** Bytes that compression may add to a blob, besides as many as it has. */
  compressedOverheadBytesMax: 64 * kib,
  /** The binary logarithm of what a decompressor remembers: as much as each has to, by its specification. */
  zstdWindowLogMax: 23,
  /** Largest message that is read from a blob: a tree, a directory, the result of an action. */
  storedMessageBytesMax: 64 * mib,
  /** Its fields: enough for a tree of some 350,000 files. */
  storedMessageFieldsCountMax: 2_097_152,
  /** Directories of one tree, and about how many bytes of them one message has. */
  remoteDirectoriesCountMax: 1_000_000,
  remoteTreePageBytes: mib,
  /** Chunks of one blob: as many digests as fit into a message. */
  remoteChunksCountMax: 32_768,
  /** A blob that is spliced: as many chunks of the greatest length that SplitBlob cuts. */
  remoteSplicedBytesMax: 32_768 * 2 * mib,
  /** Distinct blobs that the result of one action names, with those in its output directories. */
  remoteOutputsCountMax: 1_000_000,
  /** Objects of one question of git-lfs. */
  lfsObjectsCountMax: 1000,
  /** Rows of such objects that are read concurrently. */
  lfsLookupsCountMax: 32,
  /** A cache waits at least so many times the duration of a scan of all aliases before it scans them again. */
  aliasScanPauseFactorMin: 16,
} as const;
