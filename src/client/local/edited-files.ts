// Reads a large file that has probably been edited only once, for both its digest and its delta. That pass takes longer
// than a hash alone, so a command stops trying after the first file that turns out to be unchanged, or entirely new.

import { hashesEqual } from '../../base/digest.js';
import { orFallBack } from '../delta/fall-back.js';
import type { DirectoryClient } from '../directory-client.js';
import type { BaseInput, ComparedBlob } from '../transport/delta-calls.js';
import { type FileStats, sameStats, statFile } from './file-stats.js';

export interface EditedFile extends Pick<ComparedBlob, 'digest'> {
  readonly compared: ComparedBlob;
  readonly stats: FileStats;
  /** The file was written to while it was read. */
  readonly hasChanged: boolean;
}

export class EditedFiles {
  #pays = true;

  constructor(
    private readonly deps: { readonly client: Pick<DirectoryClient, 'compareFile'>; readonly signal: AbortSignal },
  ) {}

  get pays(): boolean {
    return this.#pays;
  }

  /** Returns undefined if the caller must hash the file, which also reports any error. Throws only `canceled`. */
  async read(path: string, like: BaseInput | undefined): Promise<EditedFile | undefined> {
    return this.#pays && like !== undefined ? orFallBack(this.#read(path, like), this.deps.signal) : undefined;
  }

  async #read(path: string, like: BaseInput): Promise<EditedFile | undefined> {
    const { client, signal } = this.deps;
    const before = statFile(path);
    const compared = await client.compareFile(path, like, { signal });
    if (compared === undefined) return undefined;
    const { digest, plan } = compared;
    this.#pays = plan !== undefined && !hashesEqual(plan.base!.hash, digest.hash);
    const stats = statFile(path);
    return { digest, compared, stats, hasChanged: digest.size !== stats.size || !sameStats(before, stats) };
  }
}
