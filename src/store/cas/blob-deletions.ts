// Deletes blobs and key records in two steps: it hides the row, then appends a tombstone to the log.

import { allDone } from '../../base/async/all-done.js';
import type { BlobHash } from '../../base/digest.js';
import type { DiskReserve } from '../../lib/log/disk-reserve.js';
import type { Exemptions } from './exempt-blobs.js';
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
  readonly #deletes = new CommitQueue();

  /** `commits` is the queue that writers of the same blobs and key records use. */
  constructor(
    private readonly deps: BlobDeletionsDeps,
    private readonly commits: CommitQueue,
  ) {}

  /** Returns for each hash whether it existed and was deleted. */
  delete(hashes: readonly BlobHash[], exemptions: Exemptions): Promise<boolean[]> {
    return allDone<boolean[]>(hashes.map((hash) => this.#delete(hash, exemptions)));
  }

  async #delete(hash: BlobHash, { isExempt, isHeld }: Exemptions): Promise<boolean> {
    if (isEmptyBlob(hash)) return false;
    const { log, catalog } = this.deps;
    await log.waitForSpace();
    const isAbsent = () => {
      const row = catalog.find(hash);
      return row === undefined || isExempt(row);
    };
    let deleted = false;
    // `run` waits for a concurrent delete of the blob, so that this call does not return before the tombstone is
    // durable.
    await this.#deletes.run(hash, isAbsent, async () => {
      deleted = await this.#deletePresent(hash, isAbsent, isHeld);
    });
    return deleted;
  }

  /** Returns false if the blob has meanwhile been deleted or has become exempt. */
  async #deletePresent(hash: BlobHash, isAbsent: () => boolean, isHeld: Exemptions['isHeld']): Promise<boolean> {
    const { catalog, files, reserve } = this.deps;
    let row: BlobRow;
    let name: LargeFileName | undefined;
    do {
      await this.#settle(hash);
      if (isAbsent()) return false;
      row = catalog.find(hash)!;
      if (row.large) name = await fileOf(this.deps, hash, row);
      // Repeat if compaction has moved the blob meanwhile, or an upload has replaced a damaged copy.
    } while (!isSameRow(catalog.find(hash), row) || this.commits.settled(hash) !== undefined);
    // Hide the blob and queue its tombstone without yielding. Otherwise a new record could come between, and the
    // tombstone would delete it.
    catalog.hide(hash, row);
    // Checked after hiding the blob, so that no new hold can be taken on it.
    if (isHeld?.(hash)) {
      catalog.restore(hash);
      return false;
    }
    const closed = row.large || row.encoding === 'chunked' ? closeForAll(this.deps, hash) : undefined;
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
      if (row.large) files.markOrphaned();
      throw error;
    }
    await closed;
    // Its chunks are freed only after a write to the metadata.
    if (row.encoding === 'chunked') await reserve.lendRest();
    if (row.large) await dropFile(this.deps, name, row);
    return true;
  }

  /** Appends the tombstone of a hidden blob. A retry must not append it if the blob has been stored again since. */
  async #appendTombstone(hash: BlobHash, isFirst: boolean): Promise<void> {
    const { log, catalog } = this.deps;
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

  /** Waits until no commit of the blob is in flight. A tombstone after its record would delete what was just stored. */
  async #settle(hash: BlobHash): Promise<void> {
    for (let other = this.commits.settled(hash); other !== undefined; other = this.commits.settled(hash)) await other;
  }
}
