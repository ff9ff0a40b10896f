// The JSON listing of one directory of a tree.

import { dateAt } from '../../../base/clock.js';
import { formatHash } from '../../../base/digest.js';
import { callLimits } from '../../../base/limits/call.js';
import { listDirectoryItems } from '../../../format/tree/list-directory.js';
import type { TreeItem } from '../../../format/tree/tree-item.js';
import type { TreeReader } from '../../../format/tree/tree-reader.js';

/** Entries of a directory that are listed over plain HTTP. */
export const treeListingCountMax = 10_000;

export interface TreeListing {
  readonly entries: readonly ListedEntry[];
  /** Whether the listing was truncated. */
  readonly goesOn: boolean;
}

interface ListedEntry {
  readonly name: string;
  readonly kind: TreeItem['kind'];
  readonly digest?: string;
  readonly size?: number;
  readonly executable?: true;
  readonly readonly?: true;
  /** RFC 3339, with milliseconds. */
  readonly modifiedAt?: string;
  readonly target?: string;
}

/** Sorted by the bytes of the names, with a directory sorting as `name/`. Subdirectories are not read. */
export async function listDirectory(reader: TreeReader, directory: string): Promise<TreeListing> {
  const entries: ListedEntry[] = [];
  let freeBytes = callLimits.responseBytesMax;
  for await (const item of listDirectoryItems(reader, directory)) {
    const entry = toEntry(item, directory);
    freeBytes -= Buffer.byteLength(JSON.stringify(entry)) + 1;
    if (entries.length === treeListingCountMax || freeBytes < 0) return { entries, goesOn: true };
    entries.push(entry);
  }
  return { entries, goesOn: false };
}

function toEntry(item: TreeItem, directory: string): ListedEntry {
  const name = directory === '' ? item.path : item.path.slice(directory.length + 1);
  const { kind } = item;
  if (item.kind === 'symlink') return { name, kind, target: item.target };
  if (item.kind === 'directory') return { name, kind };
  const { digest, executable, readonly, modifiedAt } = item;
  return {
    name,
    kind,
    digest: formatHash(digest.hash),
    size: digest.size,
    ...(executable && { executable }),
    ...(readonly && { readonly }),
    ...(modifiedAt !== undefined && { modifiedAt: dateAt(modifiedAt).toISOString() }),
  };
}
