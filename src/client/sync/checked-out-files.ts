// Lets a sync trust the record of the directory's last checkout, so that it does not read the files that were just written.

import type { FileItem } from '../../format/tree/tree-item.js';
import { statFile } from '../local/file-stats.js';
import { checkoutRecordPath, StatCache, type StatCacheEntry } from './stat-cache.js';

export class CheckedOutFiles {
  /** Read on first use, since most runs find every file in their own cache. */
  #read: { readonly record: StatCache | undefined } | undefined;

  /** `directory` is a real path. */
  constructor(private readonly directory: string) {}

  /** Returns the file's entry if its attributes prove that it is unchanged. Call it with ascending paths. */
  find(path: string, absolute: string): (StatCacheEntry & { readonly item: FileItem }) | undefined {
    this.#read ??= { record: StatCache.read(checkoutRecordPath(this.directory), this.directory) };
    const { record } = this.#read;
    const index = record?.find(path);
    if (record === undefined || index === undefined || !record.isReliable(index)) return undefined;
    try {
      if (!record.isSameFile(index, statFile(absolute))) return undefined;
    } catch {
      // The code that reads the file will report why.
      return undefined;
    }
    const { item, ...rest } = record.entry(index);
    return item.kind === 'file' ? { item, ...rest } : undefined;
  }
}
