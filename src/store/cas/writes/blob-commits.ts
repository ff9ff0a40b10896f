// Commits spooled blobs: a small one as a log record, a large one as a file plus a record that points to it. A blob
// becomes visible when its record is durable. A damaged copy is removed only after its replacement is durable, so a
// false damage report costs an upload, never a blob.

import { allDone } from '../../../base/async/all-done.js';
import { Listeners } from '../../../base/async/listeners.js';
import { NameLocks } from '../../../base/async/name-locks.js';
import { type BlobHash, type Digest, emptyDigest, hashKey } from '../../../base/digest.js';
import { assert, errorCode } from '../../../base/errors.js';
import { storeLimits } from '../../../base/limits/store.js';
import { TurnBudget } from '../../../base/node/turn-budget.js';
import type { BlobResult } from '../../../base/store/blob-result.js';
import type { Collectable, WriteResult } from '../../../base/store/blob-store.js';
import type { KeyRecord } from '../../../base/store/key-record-store.js';
import type { Quota } from '../../../base/store/quota.js';
import type { DiskReserve } from '../../../lib/log/disk-reserve.js';
import type { OpenFile } from '../../../lib/log/file-system.js';
import type { NewRecord, RecordPlace } from '../../../lib/log/record.js';
import type { BlobUses } from '../encoding/blob-uses.js';
import type { LargeFileName } from '../files/large-files.js';
import { closeForAll, dropFile, fileOf, type OldFilesDeps } from '../files/old-files.js';
import { isSameRow } from '../files/open-blob.js';
import {
  blobRecordBytes,
  decodeBlobRecord,
  type LargeFileRecord,
  largeBlobRecord,
  type PlacedBlob,
  rowOf,
} from '../rows/blob-records.js';
import type { BlobRow } from '../rows/blob-table.js';
import type { Catalog } from '../rows/catalog.js';
import { isPathKnown } from '../rows/table-slot.js';
import type { SyncFailure } from '../sync-failure.js';
import { BatchCommit, type BatchCommitDeps } from './batch-commit.js';
import type { CommitQueue } from './commit-queue.js';
import type { CopyCheck } from './copy-checks.js';
import { type PackedBlob, packedKindOf, packedRecordOf } from './packed-blob.js';
import { dropSpooled, type Spooled, spooledSize } from './spool.js';
import type { CommitOptions } from './write-blob.js';

export interface BlobCommitsDeps extends OldFilesDeps {
  readonly catalog: Catalog;
  readonly queue: CommitQueue;
  readonly syncFailure: SyncFailure;
  readonly reserve: DiskReserve;
  readonly quota: Quota | undefined;
  /** See `LocalStoreOptions`. */
  readonly compresses: boolean;
  readonly uses: BlobUses;
  /** See `StoreFile.allow`. */
  readonly allow: () => Promise<void>;
}

/** A new record for a blob whose content the caller has verified. */
export interface Rewrite {
  /** Decides by the blob's current row, if it has one. No other commit or delete of the blob comes between. */
  appliesTo(row: BlobRow | undefined): boolean;
  commit(row: BlobRow | undefined): Promise<void>;
}

/** A finished temporary file, and what its record says about it. */
export interface NewFile extends Omit<LargeFileRecord, 'file' | 'unsynced'> {
  readonly temporary: OpenFile;
  readonly table: Uint8Array;
  readonly isIncompressible?: boolean | undefined;
  /** See `BlobCommits.append`. */
  readonly isRewrite?: true | undefined;
  /** Called in the turn in which the file's record joins the next group commit. */
  readonly onQueued?: (() => void) | undefined;
}

/** A spooled blob in its stored form. */
type NewBlob = Spooled &
  Pick<NewFile, 'onQueued'> & {
    /** Set if this copy replaces the stored one, whose check has failed or is still running. */
    readonly replaces?: 'failed' | 'unchecked' | undefined;
  };

/** How a commit examines the copy that is stored already. */
interface StoredCopy extends Pick<BatchCommitDeps, 'isIntactNow'> {
  /** See `confirmFiles` in `missing-files.ts`. */
  confirmFile(hash: BlobHash): Promise<unknown> | undefined;
  check(hash: BlobHash, size: number): CopyCheck;
}

export class BlobCommits {
  /** The files of the new blobs that are being committed. They are on the disk, but do not count as stored yet. */
  arrivingBytes = 0;
  readonly queue: CommitQueue;
  /** Reports each blob that a write has stored as a file. */
  readonly newFiles = new Listeners<[BlobHash]>();
  readonly #waitingForSpace = new NameLocks();
  readonly #batchDeps: BatchCommitDeps;

  constructor(
    private readonly deps: BlobCommitsDeps,
    private readonly stored: StoredCopy,
    private readonly writeKeyRecord: (keyRecord: KeyRecord) => Promise<void>,
  ) {
    this.queue = deps.queue;
    this.#batchDeps = {
      ...deps,
      turns: new TurnBudget(storeLimits.writeSliceCountMax),
      appear: (blob, place, collectable) => this.#appear(blob.digest, place, packedKindOf(blob, collectable)),
      isIntactNow: stored.isIntactNow,
      commitOne: (blob, collectable) => this.#commit({ ...blob, kind: 'packed' }, collectable),
    };
  }

  /** See `Committer.commit`. */
  async commit(
    blobs: readonly Spooled[],
    { collectable, keyRecord, packs, signal }: CommitOptions,
  ): Promise<BlobResult[]> {
    const [first] = blobs;
    if (first?.kind === 'large') {
      return [
        await (keyRecord ? this.#commitWithKeyRecord(first, collectable, keyRecord) : this.#commit(first, collectable)),
      ];
    }
    const packed = blobs.filter((blob) => blob.kind === 'packed');
    if (collectable || packed.some(({ digest, bytes }) => bytes.length < digest.size)) await this.deps.allow();
    return new BatchCommit(this.#batchDeps, packed, collectable).run({ packs, signal });
  }

  async #commitWithKeyRecord(spooled: Spooled, collectable: Collectable | undefined, keyRecord: KeyRecord) {
    let writing: Promise<void> | undefined;
    const onQueued = () => {
      writing = this.writeKeyRecord(keyRecord);
      // If the blob fails too, the caller gets that error.
      writing.catch(() => {});
    };
    const result = await this.#commit({ ...spooled, onQueued }, collectable);
    // A blob that was stored already has appended no record.
    await (writing ?? this.writeKeyRecord(keyRecord));
    return result;
  }

  /** The general path, for one blob. It waits for eviction, and for other writers of the blob. */
  async #commit(spooled: NewBlob, collectable: Collectable | undefined): Promise<WriteResult> {
    const { digest } = spooled;
    const { files, quota } = this.deps;
    try {
      if (digest.size === 0) return this.result(emptyDigest, true);
      if (collectable || spooledSize(spooled) < digest.size) await this.deps.allow();
      const confirming = this.stored.confirmFile(digest.hash);
      if (confirming !== undefined) await confirming;
      const reused = this.#reusedRow(digest.hash, collectable);
      const replaces = reused && (await this.#reasonToReplace(spooled, reused));
      const blob: NewBlob = replaces ? { replaces, ...spooled } : spooled;
      const wasPresent = replaces !== undefined && this.#isPresent(digest.hash, collectable);
      await this.deps.log.waitForSpace();
      this.deps.syncFailure.refuseWrites();
      // The fast path does not yield between this check and taking the space.
      const mayWait =
        quota !== undefined && (!quota.hasSpace(spooledSize(spooled)) || this.queue.settled(digest.hash) !== undefined);
      const existed = await (mayWait
        ? this.#commitAfterEviction(blob, collectable, quota)
        : this.#commitUnlessStored(blob, collectable, quota));
      if (!existed) return this.result(digest, wasPresent);
      if (replaces === undefined) {
        await dropSpooled(files.temporary, spooled);
        return this.result(digest, true);
      }
    } catch (error) {
      await dropSpooled(files.temporary, spooled);
      throw error;
    }
    // The unchecked copy's path has become known meanwhile, so the next attempt waits for the check.
    return this.#commit(spooled, collectable);
  }

  #isPresent(hash: BlobHash, collectable: Collectable | undefined): boolean {
    return collectable ? this.deps.catalog.hasIntact(hash) : this.deps.catalog.hasStandalone(hash);
  }

  /** The copy that a write keeps in place of its own bytes, if there is one. */
  #reusedRow(hash: BlobHash, collectable: Collectable | undefined): BlobRow | undefined {
    return this.#isPresent(hash, collectable) ? this.deps.catalog.find(hash) : this.#promotableRow(hash);
  }

  /**
   * Undefined if the copy has proved intact or been quarantined. Waits for a slow check if the file's path is known, or if a second
   * copy does not fit.
   */
  async #reasonToReplace(spooled: Spooled, row: BlobRow): Promise<NewBlob['replaces']> {
    const { catalog, reserve, quota } = this.deps;
    const { hash } = spooled.digest;
    const { result, resultInTime } = this.stored.check(hash, row.size);
    const mustWait = () =>
      isPathKnown(catalog.find(hash) ?? row) || reserve.isFull || quota?.hasSpace(spooledSize(spooled)) === false;
    const isIntact = (await resultInTime) ?? (mustWait() ? await result : undefined);
    if (isIntact || !catalog.hasIntact(hash)) return undefined;
    return isIntact === undefined ? 'unchecked' : 'failed';
  }

  /** Writers of the same blob take turns, so that the cache makes space for it once. */
  #commitAfterEviction(spooled: NewBlob, collectable: Collectable | undefined, quota: Quota): Promise<boolean> {
    const { hash } = spooled.digest;
    const size = spooledSize(spooled);
    return this.#waitingForSpace.hold(hashKey(hash), async () => {
      while (this.queue.settled(hash) !== undefined) await this.queue.settled(hash);
      if (!spooled.replaces && this.#reusedRow(hash, collectable))
        return this.#commitUnlessStored(spooled, collectable, quota);
      await quota.takeAfterEviction(size);
      try {
        return await this.#commitUnlessStored(spooled, collectable, undefined);
      } finally {
        quota.settle(size);
      }
    });
  }

  /** Returns whether the blob was stored already. A caller that has reserved the space passes no `quota`. */
  #commitUnlessStored(
    spooled: NewBlob,
    collectable: Collectable | undefined,
    quota: Quota | undefined,
  ): Promise<boolean> {
    const { hash } = spooled.digest;
    const keepsCopy = () => {
      if (spooled.replaces) return spooled.replaces === 'unchecked' && this.#promotableRow(hash) !== undefined;
      return collectable ? this.deps.catalog.hasIntact(hash) : this.#hasStandalone(hash);
    };
    return this.queue.run(hash, keepsCopy, () =>
      this.#commitNew(spooled, this.#staysCollectable(hash) ? collectable : undefined, quota),
    );
  }

  #hasStandalone(hash: BlobHash): boolean {
    this.deps.quota?.want(hash);
    return this.deps.catalog.hasStandalone(hash);
  }

  result(digest: Digest, existed: boolean): WriteResult {
    return { digest, existed, durability: this.deps.durability };
  }

  /** A collectable write that repairs a damaged standalone blob must leave it standalone, safe from GC. */
  #staysCollectable(hash: BlobHash): boolean {
    const replaced = this.deps.catalog.find(hash);
    return replaced === undefined || replaced.collectable !== undefined;
  }

  async #commitNew(spooled: NewBlob, collectable: Collectable | undefined, quota: Quota | undefined): Promise<void> {
    const { syncFailure, reserve } = this.deps;
    const { hash } = spooled.digest;
    const size = spooledSize(spooled);
    syncFailure.refuseWrites();
    reserve.refuseWhenFull();
    if (
      spooled.kind === 'large' &&
      !spooled.replaces &&
      this.#promotableRow(hash) &&
      (await this.promoteInPlace(hash))
    ) {
      return dropSpooled(this.deps.files.temporary, spooled);
    }
    quota?.take(size);
    const fileBytes = spooled.kind === 'large' ? size : 0;
    this.arrivingBytes += fileBytes;
    try {
      await (spooled.kind === 'packed'
        ? this.#commitPacked(spooled, collectable)
        : this.commitFile(spooled.digest, {
            temporary: spooled.file,
            table: spooled.table,
            storedSize: spooled.storedSize,
            isIncompressible: spooled.isIncompressible,
            onQueued: spooled.onQueued,
            collectable,
            isMovable: spooled.storedSize === undefined || undefined,
          }));
    } finally {
      this.arrivingBytes -= fileBytes;
      quota?.settle(size);
    }
  }

  async #commitPacked(blob: PackedBlob, collectable: Collectable | undefined): Promise<void> {
    const { hash } = blob.digest;
    // The copy that this one replaces may have a file.
    const replaced = this.deps.catalog.find(hash)?.large ? await this.#replacedFile(hash) : undefined;
    const record = packedRecordOf(blob, collectable);
    await this.deps.log.append(record, (place) => this.#appear(blob.digest, place, packedKindOf(blob, collectable)));
    await this.#retire(hash, replaced);
  }

  /** Runs in log order, when the blob's record is durable. */
  #appear(digest: Digest, { segment, offset }: RecordPlace, kind: Omit<BlobRow, 'size' | 'segment' | 'offset'>): void {
    if (!kind.collectable) this.deps.quota?.want(digest.hash);
    if (kind.collectable !== 'chunk') this.deps.uses.touch(digest.hash);
    this.deps.catalog.place(digest.hash, { size: digest.size, segment, offset, ...kind });
    if (!kind.collectable) this.queue.announce(digest);
    if (kind.large) this.newFiles.emit(digest.hash);
  }

  /** Returns whether the rewrite applied. */
  async rewrite(hash: BlobHash, { appliesTo, commit }: Rewrite): Promise<boolean> {
    const { log, catalog, syncFailure } = this.deps;
    await log.waitForSpace();
    syncFailure.refuseWrites();
    const isSkipped = () => !appliesTo(catalog.find(hash));
    return !(await this.queue.run(hash, isSkipped, () => commit(catalog.find(hash))));
  }

  /** Within a commit: appends a record that refers to no file, and removes the file of the blob's old record. */
  async commitRecord(hash: BlobHash, record: NewRecord, isRewrite: true | undefined): Promise<void> {
    const replaced = await this.#replacedFile(hash);
    await this.append(record, isRewrite);
    await this.#retire(hash, replaced);
  }

  /** Within a commit: makes a collectable blob standalone without replacing its file, if its path may be known. */
  async promoteInPlace(hash: BlobHash): Promise<boolean> {
    const row = this.#promotableRow(hash);
    if (row === undefined) return false;
    const record = await this.changedFileRecord(row, { collectable: undefined }).catch((error: unknown) => {
      // The caller's copy replaces a damaged one.
      if (errorCode(error) !== 'corrupt') throw error;
    });
    if (record !== undefined) await this.append(record, undefined);
    return record !== undefined;
  }

  #promotableRow(hash: BlobHash): BlobRow | undefined {
    const row = this.deps.catalog.find(hash);
    return row !== undefined && !row.damaged && isPathKnown(row) ? row : undefined;
  }

  /** Returns a new record for the file that a row refers to. */
  async changedFileRecord(row: BlobRow, change: Partial<LargeFileRecord>): Promise<NewRecord> {
    const record = await this.deps.log.openRecord(row, blobRecordBytes(row));
    try {
      const blob = decodeBlobRecord(record);
      assert(blob?.kind === 'large', 'the row of a file points to its record');
      const table = await record.read({ start: 0, end: record.payloadBytes });
      return largeBlobRecord(blob.digest, { ...blob, ...change }, table);
    } finally {
      await record.close();
    }
  }

  /** Within a commit: takes over the temporary file, appends its record, and removes the file of the blob's old record. */
  async commitFile(
    digest: Digest,
    { temporary, table, isRewrite, isIncompressible, onQueued, ...about }: NewFile,
  ): Promise<void> {
    const { log, catalog, files, durability, lagging, syncFailure } = this.deps;
    // A record that outlives its unsynced file loses the blob, so a file that replaces another copy is always synced.
    // So is a compressed file: recovery verifies an unsynced file as a plain one.
    const lazily = durability === 'memory' && !catalog.has(digest.hash) && about.storedSize === undefined;
    const replaced = await this.#replacedFile(digest.hash);
    const name = await files.adopt(temporary, digest.hash);
    try {
      // Until its record is durable the file is an orphan, so its bytes and its name may become durable in any order.
      const syncs = lazily ? [] : [() => temporary.sync(), () => files.syncDirectory(digest.hash)];
      await allDone(syncs.map((sync) => syncFailure.guard(sync))).finally(() => temporary.close());
      syncFailure.refuseWrites();
      if (lazily) lagging.addUnsynced(name);
      const record = largeBlobRecord(digest, { ...about, file: name.file, unsynced: lazily }, table);
      const appending = this.append(record, isRewrite, isIncompressible);
      onQueued?.();
      await appending;
    } catch (error) {
      lagging.forgetUnsynced(name);
      // The record may be in the log nevertheless, so keep the file. Recovery removes it if it is an orphan.
      if (errorCode(error) === 'storage' || log.hasRejectedTail) files.markOrphaned();
      else await files.removeWhenUnused(name);
      throw error;
    }
    await this.#retire(digest.hash, replaced);
  }

  /** Within a commit: appends a blob's record. A rewrite is no use of the blob, and grants no lease. */
  append(record: NewRecord, isRewrite: true | undefined, isIncompressible = false): Promise<void> {
    const blob = decodeBlobRecord({ ...record, payloadBytes: record.payload.length }) as PlacedBlob;
    return this.deps.log.append(record, (place) => {
      const row: BlobRow = { ...rowOf(blob, place), ...(isIncompressible && { encoding: 'incompressible' }) };
      if (isRewrite) this.deps.catalog.place(blob.digest.hash, row);
      else this.#appear(blob.digest, place, row);
    });
  }

  /** The file of the copy that a commit replaces. No `name` if its record is unreadable. */
  async #replacedFile(hash: BlobHash): Promise<ReplacedFile | undefined> {
    const row = this.deps.catalog.find(hash);
    return row?.large ? { row, name: await fileOf(this.deps, hash, row).catch(() => undefined) } : undefined;
  }

  async #retire(hash: BlobHash, replaced: ReplacedFile | undefined): Promise<void> {
    if (replaced === undefined) return;
    assert(!isSameRow(this.deps.catalog.find(hash), replaced.row), 'a file is removed only after its row is replaced');
    await closeForAll(this.deps, hash);
    // If this fails, the next recovery removes the old file.
    await dropFile(this.deps, replaced.name, replaced.row).catch(() => {});
  }
}

interface ReplacedFile {
  readonly row: BlobRow;
  readonly name: LargeFileName | undefined;
}
