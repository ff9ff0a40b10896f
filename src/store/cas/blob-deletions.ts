// Deletes blobs and notes: first a row is hidden, then its tombstone is written.

import { allDone } from '../../base/async/all-done.js';
import type { BlobHash } from '../../base/digest.js';
import type { DiskReserve } from '../../lib/log/disk-reserve.js';
import type { Spared } from './exempt-blobs.js';
import type { LargeFileName } from './files/large-files.js';
import { closeForAll, dropFile, fileOf, type OldFilesDeps } from './files/old-files.js';
import { isEmptyBlob, isSameRow } from './files/open-blob.js';
import { tombstoneRecord, tombstoneRecordBytes } from './rows/blob-records.js';
import type { BlobRow } from './rows/blob-table.js';
import type { Catalog } from './rows/catalog.js';
import { CommitQueue } from './writes/commit-queue.js';

export interface BlobDeletionsDeps extends OldFilesDeps {
  readonly catalog: Catalog;
  readonly reserve: DiskReserve;
}

export class BlobDeletions {
  readonly #deps: BlobDeletionsDeps;
  readonly #commits: CommitQueue;
  readonly #deletes = new CommitQueue();

  /** `commits` are those of the same blobs and notes. */
  constructor(deps: BlobDeletionsDeps, commits: CommitQueue) {
    this.#deps = deps;
    this.#commits = commits;
  }

  /** Answers for each whether it was there, and was not spared. */
  delete(hashes: readonly BlobHash[], spared: Spared): Promise<boolean[]> {
    return allDone<boolean[]>(hashes.map((hash) => this.#delete(hash, spared)));
  }

  async #delete(hash: BlobHash, { spares, isHeld }: Spared): Promise<boolean> {
    if (isEmptyBlob(hash)) return false;
    const { log, catalog } = this.#deps;
    await log.waitForRoom();
    const isAbsent = () => {
      const row = catalog.find(hash);
      return row === undefined || spares(row);
    };
    let deleted = false;
    // If another delete of the blob is under way, `run` waits for it, so that the answer is not given before the blob is gone for good.
    await this.#deletes.run(hash, isAbsent, async () => {
      deleted = await this.#deletePresent(hash, isAbsent, isHeld);
    });
    return deleted;
  }

  /** Returns false if there is nothing to delete any more: the blob is gone, or not one of those to be deleted by now. */
  async #deletePresent(hash: BlobHash, isAbsent: () => boolean, isHeld: Spared['isHeld']): Promise<boolean> {
    const { catalog, files, reserve } = this.#deps;
    let row: BlobRow;
    let name: LargeFileName | undefined;
    do {
      await this.#settle(hash);
      if (isAbsent()) return false;
      row = catalog.find(hash)!;
      if (row.large) name = await fileOf(this.#deps, hash, row);
      // Meanwhile compaction may have moved the blob, or an upload may have
      // replaced a damaged copy. Then its file must be looked up again.
    } while (!isSameRow(catalog.find(hash), row) || this.#commits.settled(hash) !== undefined);
    // Hiding the blob and queueing its tombstone must be one step. Otherwise the blob could be
    // stored again in between, and the tombstone would follow the new record and delete it.
    catalog.condemn(hash, row);
    // Asked now that nobody can find the blob any more, so that the answer stays right.
    if (isHeld?.(hash)) {
      catalog.restore(hash);
      return false;
    }
    const closed = row.large ? closeForAll(this.#deps, hash) : undefined;
    try {
      let isFirst = true;
      await reserve.spend(() => {
        const appended = this.#appendTombstone(hash, isFirst);
        isFirst = false;
        return appended;
      });
    } catch (error) {
      catalog.restore(hash);
      // If the blob was stored again meanwhile, nothing refers to its old file any more.
      if (row.large) files.leaveBehind();
      throw error;
    }
    await closed;
    if (row.large) await dropFile(this.#deps, name);
    return true;
  }

  /**
   * Writes the tombstone of a blob that has just been hidden. A second attempt comes later:
   * if the blob was stored again by then, there must be no tombstone after its new record.
   */
  async #appendTombstone(hash: BlobHash, isFirst: boolean): Promise<void> {
    const { log, catalog } = this.#deps;
    if (!isFirst) {
      await this.#settle(hash);
      if (catalog.has(hash)) {
        catalog.forget(hash);
        return;
      }
    }
    await log.append(tombstoneRecord(hash), (place) => {
      catalog.usage.addTombstone(place.segment, tombstoneRecordBytes());
      catalog.forget(hash);
    });
  }

  /** Waits until no commit of the blob is under way. A tombstone behind its record would delete what was just stored. */
  async #settle(hash: BlobHash): Promise<void> {
    for (let other = this.#commits.settled(hash); other !== undefined; other = this.#commits.settled(hash)) await other;
  }
}
