// Limits of the command-line client.

const kib = 1024;
const mib = 1024 * kib;
const gib = 1024 * mib;

export const commandLimits = {
  /** Hashing threads per command. */
  hashThreadsCountMax: 8,
  /** Files up to the first size are batched into one hashing task, which is full at this many files or bytes. */
  hashTaskFileBytesMax: mib,
  hashTaskFilesCountMax: 256,
  hashTaskBytesMax: 8 * mib,
  /** Work within these limits is hashed on the main thread, unless hashing threads are already running. */
  mainThreadHashFilesCountMax: 16,
  mainThreadHashBytesMax: mib,
  /** Small directory entries that a command handles on the main thread before it starts worker threads. */
  mainThreadEntriesCountMax: 64,
  /** Files per `sync` task. A task's small files fill at most one BatchWrite. */
  syncTaskFilesCountMax: 1024,
  /** Tasks queued for each hashing thread. */
  hashTasksAheadCountMax: 3,
  /** Attempts at a file that changes while read, and rounds in which `sync` rereads files changed before upload. */
  fileReadAttemptsCountMax: 3,
  syncRoundsCountMax: 3,
  /** The paths for which a sync remembers whether they are excluded. */
  excludeCachePathsCountMax: 50_000,
  /** Timestamps are trusted only if a file is read this long after its last change, so that a new one shows. */
  fileTimeGranularityMilliseconds: 100,
  /** Assumed delay before the OS updates the timestamps of a modified memory-mapped file, if it does not report one. */
  writeDelayMillisecondsDefault: 70_000,
  /** With more files or bytes whose timestamps may hide a change, `sync` has the OS flush, with this timeout. */
  doubtfulFilesCountMax: 1000,
  doubtfulFilesBytesMax: 64 * mib,
  flushMillisecondsMax: 2000,
  /** Largest file in which `sync` caches the state of unchanged files: about five million entries. */
  syncCacheFileBytesMax: gib,
  /** Longer paths are reported, since macOS rejects them. */
  portablePathBytesMax: 1024,
  /** Debouncing of a watched directory: the quiet time that ends a burst of changes, and the longest scan delay. */
  watchQuietMilliseconds: 100,
  watchBurstMillisecondsMax: 2000,
  /** Backoff while a watch cannot reach the server. */
  watchRetryMilliseconds: { first: 200, most: 10_000 },
  /** Scan interval of a directory that cannot be watched, and of a watched one that has reported no change. */
  watchPollMilliseconds: 5000,
  watchRescanMilliseconds: 60_000,
  /** The pause between periodic scans is at least this multiple of a scan's duration. */
  watchRescanPauseFactor: 100,
  /** How often a watch stores a file that keeps changing, and how long a file must be stable to be stored sooner. */
  changingFileMilliseconds: 60_000,
  fileStableMilliseconds: 2000,
  /** Output buffered for ordering or for a slow reader before the command blocks. */
  outputBytesMax: 64 * kib,
  /** How often a pipe is polled for a reader. */
  pipeReaderPollMilliseconds: 50,
  /** A download pauses once this much waits for the write in flight. */
  unwrittenDownloadBytesMax: mib,
  /** Size of one range of a parallel download. */
  downloadPartBytes: 8 * mib,
  /** Smallest blob whose interrupted download leaves a file for the next run. */
  resumableDownloadBytesMin: mib,
  /** Ranges of one download fetched concurrently. */
  downloadJobsCountMax: 32,
  /** Patterns listed in the warning that they match nothing. */
  unmatchedPatternsShownCountMax: 10,
  /** Longest input line. The longest lines are those of a metadata export. */
  textLineBytesMax: 4 * mib,
  /** Shortest hex prefix accepted as an abbreviated digest, if it is unique. */
  digestDigitsCountMin: 8,
  /** Candidates listed when a digest prefix is ambiguous. */
  digestCandidatesCountMax: 10,
  /** Lifetime of a command-line login. */
  commandLoginSeconds: 90 * 24 * 3600,
  /** Timeout of `cairn status`: longer than the server itself waits for a leader. */
  statusMillisecondsMax: 20_000,
  /** Its timeout if the server is not ready: longer than the server's health report waits for other nodes. */
  unreadyStatusMillisecondsMax: 6000,
  /** How long it waits for the caller's rights before it sends requests that those may not allow. */
  statusCallerMilliseconds: 1000,
  /** Lines per lookup batch of `cairn missing`. */
  missingLinesCountMax: 8192,

  /** Longest request line of the go command, without its body. */
  goRequestCharactersMax: 64 * kib,
  /** Concurrent downloads and uploads of `cairn gocacheprog`, and the uploads that may wait. */
  goLookupsCountMax: 32,
  goUploadsCountMax: 8,
  goQueuedUploadsCountMax: 100_000,
  /** Largest output that it stores inside its entry, which saves a round trip. */
  goInlineOutputBytesMax: 16 * kib,
  /** Its connect and idle timeouts. A build waits for downloads, and uploads wait for the server's disk. */
  goConnectMilliseconds: 2000,
  goDownloadSilenceMilliseconds: 5000,
  goUploadSilenceMilliseconds: 15_000,
  /** Longest download, and longest wait for uploads when the go command ends. */
  goDownloadMillisecondsMax: 120_000,
  goDrainMillisecondsMax: 120_000,
  /** After this many stalled downloads, one after the other, the server counts as failed. */
  goStallsCountMax: 3,
  /** How often a running `cairn gocacheprog` shows that it is alive, and when other processes assume that it is not. */
  goRunRefreshMilliseconds: 60_000,
  goRunStaleMilliseconds: 3_600_000,
  /** Runs after which its directory is measured again, and the share of `--max-size` that trimming leaves. */
  goUsageLinesCountMax: 1000,
  goTrimTargetFraction: 0.8,

  /** Directories that a checkout keeps open, besides the ancestors of the current one. */
  openDirectoriesCountMax: 512,
  /** Bytes of tree nodes that a checkout caches between validating the tree and writing its files. */
  rememberedNodesBytesMax: 64 * mib,
  /** Blobs and bytes per BatchRead of a checkout. A batch is full when it reaches either. */
  checkoutBatchCountMax: 512,
  checkoutBatchBytesMax: mib,
  /** Paths that a checkout lists as left unchanged. Further ones are only counted. */
  keptPathsShownCountMax: 100,
  /** Longest chain of symbolic links that `cairn cat` follows. */
  followedLinksCountMax: 40,
} as const;
