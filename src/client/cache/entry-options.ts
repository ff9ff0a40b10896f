// What the save and the restore of a cache entry share.

import type { Clock } from '../../base/clock.js';
import type { BlobClient } from '../blob-client.js';
import type { DirectoryOptions } from '../local/directory-options.js';
import type { EntryClient } from '../services/entry-client.js';
import type { ConnectOptions } from '../transport/connect-options.js';

export interface EntryDeps {
  readonly client: BlobClient;
  readonly entries: EntryClient;
  readonly clock: Clock;
  readonly settings: ConnectOptions | undefined;
  readonly signal: AbortSignal;
}

export interface EntryOptions extends Pick<DirectoryOptions, 'signal' | 'onWarning' | 'onProgress'> {
  /** The directory that the paths are relative to. Default: the working directory. */
  readonly cwd?: string | undefined;
  /** Limits the whole call. With or without it, the call throws `timeout` after 30 seconds without progress. */
  readonly totalTimeoutMilliseconds?: number | undefined;
}

export interface EntrySum {
  readonly key: string;
  /** The regular files, and their total size, in which hard links count once. */
  readonly files: number;
  readonly bytes: number;
}
