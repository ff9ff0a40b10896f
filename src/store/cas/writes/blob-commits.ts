// Commits spooled blobs: a small one as a log record, a large one as a file plus a record that points to it. A blob
// becomes visible when its record is durable. A damaged copy is removed only after its replacement is durable, so a
// false damage report costs an upload, never a blob.

import type { WriteOptions, WriteResult } from '../../../base/blob-store.js';
import { type BlobHash, type Digest, emptyDigest } from '../../../base/digest.js';
import { errorCode } from '../../../base/errors.js';
import { checkExpected } from '../../../base/expected-blob.js';
import type { Quota } from '../../../base/quota.js';
import type { DiskReserve } from '../../../lib/log/disk-reserve.js';
import type { RecordPlace } from '../../../lib/log/record.js';
import type { LargeFileName } from '../files/large-files.js';
import { closeForAll, dropFile, fileOf, type OldFilesDeps } from '../files/old-files.js';
import { largeBlobRecord, packedBlobRecord } from '../rows/blob-records.js';
import type { BlobRow } from '../rows/blob-table.js';
import type { Catalog } from '../rows/catalog.js';
import type { NewerRecords } from '../store-file.js';
import type { SyncFailure } from '../sync-failure.js';
import { CommitQueue } from './commit-queue.js';
import { dropSpooled, type Spooled } from './spool.js';

export interface BlobCommitsDeps extends OldFilesDeps {
  readonly catalog: Catalog;
  readonly syncFailure: SyncFailure;
  readonly reserve: DiskReserve;
  readonly quota: Quota | undefined;
  /** Sets the feature bit that makes older versions, which would lose such records, refuse the directory. */
  readonly allow: (records: NewerRecords) => Promise<void>;
}

export class BlobCommits {
  readonly queue = new CommitQueue();

  constructor(private readonly deps: BlobCommitsDeps) {}

  /** Takes ownership of `spooled`. */
  async commit(spooled: Spooled, { expect, collectable }: WriteOptions): Promise<WriteResult> {
    const { digest } = spooled;
    const { catalog, files } = this.deps;
    try {
      checkExpected(expect, digest);
      if (digest.size === 0) return this.result(emptyDigest, true);
      if (collectable) await this.deps.allow('collectable');
      await this.deps.log.waitForSpace();
      const existed = await this.queue.run(
        digest.hash,
        () => (collectable ? catalog.hasIntact(digest.hash) : this.#hasStandalone(digest.hash)),
        () => this.#commitNew(spooled, collectable && this.#staysCollectable(digest.hash)),
      );
      if (existed) await dropSpooled(files.temporary, spooled);
      return this.result(digest, existed);
    } catch (error) {
      await dropSpooled(files.temporary, spooled);
      throw error;
    }
  }

  #hasStandalone(hash: BlobHash): boolean {
    this.deps.quota?.want(hash);
    return this.deps.catalog.hasStandalone(hash);
  }

  result(digest: Digest, existed: boolean): WriteResult {
    return { digest, existed, durability: this.deps.durability };
  }

  /** A collectable write that repairs a damaged standalone blob must leave it standalone, safe from GC. */
  #staysCollectable(hash: BlobHash): true | undefined {
    const replaced = this.deps.catalog.find(hash);
    return replaced === undefined || replaced.collectable === true || undefined;
  }

  async #commitNew(spooled: Spooled, collectable: true | undefined): Promise<void> {
    const { syncFailure, reserve, quota } = this.deps;
    const { size } = spooled.digest;
    syncFailure.refuseWrites();
    reserve.refuseWhenFull();
    quota?.take(size);
    try {
      await (spooled.kind === 'packed'
        ? this.#commitPacked(spooled, collectable)
        : this.#commitLarge(spooled, collectable));
    } finally {
      quota?.settle(size);
    }
  }

  #commitPacked({ digest, bytes }: Spooled & { kind: 'packed' }, collectable: true | undefined): Promise<void> {
    const record = packedBlobRecord(digest.hash, bytes, collectable);
    return this.deps.log.append(record, (place) => this.appear(digest, place, { large: false, collectable }));
  }

  /** Runs in log order, when the blob's record is durable. */
  appear(digest: Digest, { segment, offset }: RecordPlace, kind: Pick<BlobRow, 'large' | 'collectable'>): void {
    if (!kind.collectable) this.deps.quota?.want(digest.hash);
    this.deps.catalog.place(digest.hash, { size: digest.size, segment, offset, ...kind });
    if (!kind.collectable) this.queue.announce(digest);
  }

  async #commitLarge(
    { digest, file, checksums }: Spooled & { kind: 'large' },
    collectable: true | undefined,
  ): Promise<void> {
    const { log, files, durability, lagging, syncFailure } = this.deps;
    const lazily = durability === 'memory';
    if (!lazily) await syncFailure.guard(() => file.sync());
    const replaced = await this.#replacedFile(digest.hash);
    const name = await files.adopt(file, digest.hash);
    try {
      if (!lazily) await syncFailure.guard(() => files.syncDirectory(digest.hash));
      syncFailure.refuseWrites();
      if (lazily) lagging.addUnsynced(name);
      const record = largeBlobRecord(digest, { file: name.file, unsynced: lazily, collectable }, checksums);
      await log.append(record, (place) => this.appear(digest, place, { large: true, collectable }));
    } catch (error) {
      lagging.forgetUnsynced(name);
      // After a failed sync the record may or may not be in the log, so keep the file. Recovery removes it if it is an
      // orphan.
      if (errorCode(error) === 'storage') files.markOrphaned();
      else await files.removeWhenUnused(name);
      throw error;
    }
    if (replaced === undefined) return;
    await closeForAll(this.deps, digest.hash);
    // If this fails, the next recovery removes the old file.
    await dropFile(this.deps, replaced.name).catch(() => {});
  }

  /** The file of the damaged or collectable copy that a commit replaces. No `name` if its record is unreadable. */
  async #replacedFile(hash: BlobHash): Promise<{ readonly name: LargeFileName | undefined } | undefined> {
    const row = this.deps.catalog.find(hash);
    return row?.large ? { name: await fileOf(this.deps, hash, row).catch(() => undefined) } : undefined;
  }
}
