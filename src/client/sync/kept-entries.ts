// A watch and a named sync carry over entries from the previous tree while they exist but are unreadable. If they were omitted, a
// `checkout --delete` of the new tree would delete them.

import { lstatSync } from 'node:fs';
import { type BlobHash, digestKey } from '../../base/digest.js';
import { errorCode, errorReason } from '../../base/errors.js';
import { systemCode } from '../../base/node/system-error.js';
import { folderReader } from '../../format/tree/folder-reader.js';
import { ancestorsOf, type TreeItem } from '../../format/tree/tree-item.js';
import { TreeReader } from '../../format/tree/tree-reader.js';
import { treeSource } from '../blobs/tree-source.js';
import type { DirectoryClient } from '../directory-client.js';
import type { Excludes } from './sync-excludes.js';

export interface KeptEntriesDeps {
  readonly client: DirectoryClient;
  readonly signal: AbortSignal;
  readonly directory: string;
  readonly excludes: Excludes | undefined;
  readonly asParts?: boolean | undefined;
  /** All paths are relative to this folder of the tree, and an empty one stands for the folder's contents. */
  readonly into?: string | undefined;
}

export class KeptEntries {
  readonly #paths = new Set<string>();
  readonly #lacking = new Set<string>();

  constructor(private readonly deps: KeptEntriesDeps) {}

  /** The unreadable paths for which no content has been kept. */
  get lackingPaths(): string[] {
    return [...this.#lacking];
  }

  /** For a file that is readable, but is not read in this run. */
  addResting(path: string): void {
    this.#paths.add(path);
  }

  /** `cause` is the file system's error. Returns false, and keeps nothing, if the path no longer exists. */
  addUnreadable(path: string, cause: unknown): boolean {
    if (isGone(`${this.deps.directory}/${path}`)) return false;
    this.#paths.add(path);
    // A link that cannot be followed has no content to miss.
    if (!['ENOENT', 'ELOOP'].includes(systemCode(cause) ?? '')) this.#lacking.add(path);
    return true;
  }

  /** Returns the tree's entries at and below the added paths, except excluded ones, and files whose blobs the server lacks. */
  async takeFrom(tree: BlobHash | undefined): Promise<TreeItem[]> {
    if (this.#paths.size === 0 || tree === undefined) return [];
    const { client, signal, excludes, asParts } = this.deps;
    const items = (await this.#read(tree)).filter(
      ({ path, kind }) => !excludes?.isExcluded(path, kind === 'directory'),
    );
    const digests = items.flatMap((item) => (item.kind === 'file' ? [item.digest] : []));
    const missing = new Set((await client.missing(digests, { signal, asParts })).map(digestKey));
    const kept = items.filter((item) => item.kind !== 'file' || !missing.has(digestKey(item.digest)));
    for (const { path } of kept) for (const each of [path, ...ancestorsOf(path)]) this.#lacking.delete(each);
    return kept;
  }

  async #read(tree: BlobHash): Promise<TreeItem[]> {
    const { client, signal, into = '' } = this.deps;
    const items: TreeItem[] = [];
    try {
      const reader = folderReader(await TreeReader.open(treeSource(client, signal), tree), into);
      for (const path of this.#paths) for await (const item of reader.items({ path })) items.push(item);
    } catch (error) {
      // The tree, or one of its nodes, was deleted.
      if (errorCode(error) !== 'not_found' && errorReason(error) !== 'content_lost') throw error;
    }
    return items;
  }
}

/** Whether the path no longer exists. False if it is merely unreadable. */
export function isGone(path: string): boolean {
  try {
    return lstatSync(path, { throwIfNoEntry: false }) === undefined;
  } catch {
    return false;
  }
}
