// The commands that people type, on the machine where they type them.

const kib = 1024;
const mib = 1024 * kib;
const gib = 1024 * mib;

export const commandLimits = {
  /** Threads that hash files for one command. */
  hashThreadsCountMax: 8,
  /** Files up to this size are hashed together in one task. The count or the bytes reached first end the task. */
  hashTaskFileBytesMax: mib,
  hashTaskFilesCountMax: 256,
  hashTaskBytesMax: 8 * mib,
  /** Work within these limits is hashed on the main thread, unless hashing threads already run. */
  hashHereFilesCountMax: 16,
  hashHereBytesMax: mib,
  /** Entries of a directory that one command handles on the main thread, if they are small, before it starts others. */
  entriesHereCountMax: 64,
  /** Files that `sync` reads in one task; its small files fill at most one BatchWrite. */
  syncTaskFilesCountMax: 1024,
  /** Tasks handed to each hashing thread ahead of time. */
  hashTasksAheadCountMax: 3,
  /**
   * Attempts at reading a file that changes while it is read, and rounds
   * in which `sync` reads files again that changed before they were sent.
   */
  fileReadAttemptsCountMax: 3,
  syncRoundsCountMax: 3,
  /** Time that must pass between a file's last change and its reading: a later change then gives the file another time. */
  fileTimeGranularityMilliseconds: 100,
  /** How late the system may update the times of a memory-mapped file after a change, where it does not tell. */
  writeDelayMillisecondsDefault: 70_000,
  /**
   * Files that look unchanged but may not be, and their bytes, beyond which
   * the system is asked to write out its buffers; and the time it may take.
   */
  doubtfulFilesCountMax: 1000,
  doubtfulFilesBytesMax: 64 * mib,
  writeOutMillisecondsMax: 2000,
  /** Largest file in which `sync` remembers unchanged files: some five million of them. */
  memoryFileBytesMax: gib,
  /** Longer paths are reported: macOS does not accept them. */
  portablePathBytesMax: 1024,
  /** Quiet time that ends a burst of changes to a watched directory, and how long a burst may delay the next scan. */
  watchQuietMilliseconds: 100,
  watchBurstMillisecondsMax: 2000,
  /** Waits between attempts to reach a server that went away; they double. */
  watchRetryMilliseconds: { first: 200, most: 10_000 },
  /** Time between scans of a directory that cannot be watched, and of a watched one that has reported no change. */
  watchPollMilliseconds: 5000,
  watchRescanMilliseconds: 60_000,
  /** Such scans take at most one part in this many of the time. */
  watchRescanRestFactor: 100,
  /** How often a watch stores a file that keeps changing, and how long the file must be unchanged to be stored sooner. */
  restlessFileMilliseconds: 60_000,
  fileRestMilliseconds: 2000,
  /** Output held back to keep its order, or for a slow reader, before the command waits. */
  outputBytesMax: 64 * kib,
  /** Time between checks whether a pipe has a reader. */
  pipeReaderPollMilliseconds: 50,
  /** Bytes of one part of a download in parts. */
  downloadPartBytes: 8 * mib,
  /** Parts of one download fetched at once. */
  downloadJobsCountMax: 32,
  /** Patterns listed in the message that they match nothing. */
  idlePatternsShownCountMax: 10,
  /** One line of text that a command is given; the longest are those of an export of metadata. */
  textLineBytesMax: 4 * mib,
  /** Fewest hexadecimal digits that can name a blob, if no other blob begins with them. */
  digestDigitsCountMin: 8,
  /** Blobs listed when several begin with the given digits. */
  digestCandidatesCountMax: 10,
  /** Seconds that a login by command lasts. */
  commandLoginSeconds: 90 * 24 * 3600,
  /** How long `cairn status` waits for a slow answer: longer than the server itself waits for a leader. */
  statusMillisecondsMax: 20_000,
  /** The same for a server that is not ready: longer than the server waits for other nodes in a health report. */
  unreadyStatusMillisecondsMax: 6000,
  /** Lines that `cairn missing` looks up together. */
  missingLinesCountMax: 8192,

  /** Directories that a checkout holds open at once, besides those on the path to the current one. */
  openDirectoriesCountMax: 512,
  /** Bytes of a tree's nodes that a checkout remembers between checking the tree and writing its files. */
  rememberedNodesBytesMax: 64 * mib,
  /** Blobs that a checkout asks for in one BatchRead. The count or the bytes reached first end the batch. */
  checkoutBatchCountMax: 512,
  checkoutBatchBytesMax: mib,
  /** Paths left unchanged that a checkout lists; it only counts further ones. */
  keptPathsShownCountMax: 100,
  /** Symbolic links that `cairn cat` follows, one after the other. */
  followedLinksCountMax: 40,
} as const;
