// Shared limits of the command-line client.

import { mib } from '../units.js';

export const commandLimits = {
  /** Hashing threads per command. */
  hashThreadsCountMax: 8,
  /** Files up to the first size are batched into one hashing task, which is full at this many files or bytes. */
  hashTaskFileBytesMax: mib,
  hashTaskFilesCountMax: 256,
  hashTaskBytesMax: 8 * mib,
  /** Up to this many bytes are hashed on the main thread, unless hashing threads are already running. */
  mainThreadHashBytesMax: mib,
  /** Files per `sync` task. A task's small files fill at most one BatchWrite. */
  syncTaskFilesCountMax: 1024,
  /** Tasks queued for each hashing thread. */
  hashTasksAheadCountMax: 3,
  /** Size of one range of a parallel download. */
  downloadPartBytes: 8 * mib,
  /** Timeout of `cairn status`: longer than the server itself waits for a leader. */
  statusMillisecondsMax: 20_000,
  /** Timeout of `cairn status` if the server is not ready: longer than a health report waits for other nodes. */
  unreadyStatusMillisecondsMax: 6000,
  /** Concurrent downloads of `cairn gocacheprog`. */
  goLookupsCountMax: 32,
  /** Idle timeout of a download of `cairn gocacheprog`, for which a build waits. */
  goDownloadSilenceMilliseconds: 5000,
  /** Longest download of `cairn gocacheprog`. */
  goDownloadMillisecondsMax: 120_000,
  /** Longest chain of symbolic links that `cairn cat` follows. */
  followedLinksCountMax: 40,
  /** Most links through which `--follow-links` enters one directory. */
  linksToDirectoryCountMax: 1000,
} as const;
