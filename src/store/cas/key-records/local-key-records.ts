// The key records of the local store. Each is a log record with a row like a blob's, so it is replayed, indexed,
// compacted and quarantined in the same way. Unlike a blob it is mutable, so writes of one key are serialized, and
// compaction waits for them.

import { allDone } from '../../../base/async/all-done.js';
import { Listeners } from '../../../base/async/listeners.js';
import { type BlobHash, type Digest, toDigest } from '../../../base/digest.js';
import { assert } from '../../../base/errors.js';
import { storeLimits } from '../../../base/limits/store.js';
import {
  type FoundKeyRecord,
  type KeyRecord,
  type LocalKeyRecordStore,
  writeMissing,
} from '../../../base/store/key-record-store.js';
import type { DiskReserve } from '../../../lib/log/disk-reserve.js';
import type { Log } from '../../../lib/log/log.js';
import type { Exemptions } from '../exempt-blobs.js';
import type { BlobLocator } from '../files/open-blob.js';
import { encodeKeyRecord } from '../rows/blob-records.js';
import type { BlobRow } from '../rows/blob-table.js';
import type { Catalog } from '../rows/catalog.js';
import { hashBeforeRange } from '../scrub-record.js';
import type { SpaceGate } from '../space-gate.js';
import type { SyncFailure } from '../sync-failure.js';
import { CommitQueue } from '../writes/commit-queue.js';
import { KeyRecordReader } from './key-record-reader.js';
import type { RecentKeyRecords } from './recent-key-records.js';

export interface LocalKeyRecordsDeps {
  readonly log: Log;
  readonly gate?: SpaceGate | undefined;
  readonly catalog: Catalog;
  readonly commits: CommitQueue;
  readonly syncFailure: SyncFailure;
  readonly reserve: DiskReserve;
  /** See `StoreFile.allow`. */
  readonly allow: () => Promise<void>;
  readonly recentKeyRecords: RecentKeyRecords;
  /** Must also find the rows of key records. */
  readonly locator: BlobLocator;
  /** Runs a write that `close` waits for. Fails if the store is closed. */
  run<T>(write: () => Promise<T>): Promise<T>;
  /** Deletes rows by the same path as blobs. */
  deleteRows(keys: readonly BlobHash[], exemptions: Exemptions): Promise<boolean[]>;
}

type Replaces = Parameters<LocalKeyRecordStore['write']>[1];

export class LocalKeyRecords implements LocalKeyRecordStore {
  readonly #listeners = new Listeners<[Digest]>();
  /** Callers waiting for a key record; separate from those waiting for blobs. */
  readonly #waiting = new CommitQueue();
  readonly #reader: KeyRecordReader;
  /** Bypasses the cache, so that listing and scrubbing read the disk. */
  readonly #uncachedReader: KeyRecordReader;

  constructor(private readonly deps: LocalKeyRecordsDeps) {
    this.#reader = new KeyRecordReader(deps.locator, deps.recentKeyRecords);
    this.#uncachedReader = new KeyRecordReader(deps.locator);
  }

  read(keys: readonly BlobHash[]): Promise<(Uint8Array | undefined)[]> {
    return this.#reader.read(keys);
  }

  readNow(key: BlobHash, bytesMin?: number): Uint8Array | undefined {
    return this.#reader.readNow(key, bytesMin);
  }

  async write(keyRecords: readonly KeyRecord[], replaces?: Replaces): Promise<void> {
    await this.deps.run(async () => {
      const { reserve, gate, allow, log } = this.deps;
      if (reserve.isFull) await (gate?.makeFree(0) ?? reserve.refill());
      await allow();
      await log.waitForSpace();
      await allDone(keyRecords.map((keyRecord) => this.#write(keyRecord, replaces)));
    });
  }

  keep(keyRecords: readonly KeyRecord[]): Promise<void> {
    return writeMissing(this, keyRecords);
  }

  #write(keyRecord: KeyRecord, replaces: Replaces): Promise<boolean> {
    const { key, bytes } = keyRecord;
    assert(bytes.length <= storeLimits.keyRecordBytesMax, 'the key record is within keyRecordBytesMax');
    const { log, catalog, commits, syncFailure, reserve, recentKeyRecords } = this.deps;
    const append = async () => {
      syncFailure.refuseWrites();
      reserve.refuseWhenFull();
      if (replaces !== undefined) {
        const [known] = await this.#reader.read([key]);
        if (known !== undefined && !replaces(known, keyRecord)) return;
      }
      await log.append(encodeKeyRecord(key, bytes), ({ segment, offset }) => {
        catalog.place(key, { size: bytes.length, segment, offset, large: false, keyRecord: true });
        recentKeyRecords.growFor(this.count);
        recentKeyRecords.set({ segment, offset }, bytes);
        const written = toDigest(key, bytes.length);
        this.#listeners.emit(written);
        this.#waiting.announce(written);
      });
    };
    return commits.run(key, () => false, append);
  }

  written(key: BlobHash, signal: AbortSignal): Promise<void> {
    return this.#waiting.announced(key, signal);
  }

  onWritten(listener: (keyRecord: Digest) => void): void {
    this.#listeners.add(listener);
  }

  get count(): number {
    return this.deps.catalog.usage.keyRecords;
  }

  async list(after: BlobHash | undefined, limit: number, end?: BlobHash): Promise<FoundKeyRecord[]> {
    const { catalog } = this.deps;
    const keys = (await catalog.list({ after, limit, end, keyRecordsOnly: true })).map(({ hash }) => hash);
    // Take the versions first, so that a concurrent write cannot pass for the version that was read.
    const versions = keys.map((key) => versionOf(catalog.find(key)));
    const bytes = await this.#uncachedReader.read(keys);
    return keys.map((key, index) => ({ key, bytes: bytes[index], version: versions[index]! }));
  }

  delete(keys: readonly BlobHash[]): Promise<boolean[]> {
    return this.deps.deleteRows(keys, { isExempt: (row) => !row.keyRecord });
  }

  async drop(keyRecords: readonly FoundKeyRecord[], isHeld: (key: BlobHash) => boolean): Promise<number> {
    const versions = new Set(keyRecords.map(({ version }) => version));
    const keys = keyRecords.map(({ key }) => key);
    const isExempt = (row: BlobRow) => !row.keyRecord || !versions.has(versionOf(row));
    return (await this.deps.deleteRows(keys, { isExempt, isHeld })).filter((existed) => existed).length;
  }

  /** Reads the key records whose keys start with this byte, which quarantines the damaged ones. */
  async check(firstByte: number): Promise<void> {
    const end = hashBeforeRange(firstByte + 1);
    for (let after = hashBeforeRange(firstByte); ;) {
      const keyRecords = await this.list(after, storeLimits.keyRecordsListedCountMax, end);
      const last = keyRecords.at(-1);
      if (last === undefined || last.key[0] !== firstByte || keyRecords.length < storeLimits.keyRecordsListedCountMax)
        return;
      after = last.key;
    }
  }
}

/** Log records are immutable, so a location identifies a version. */
function versionOf(row: BlobRow | undefined): string {
  return row === undefined ? '' : `${row.segment}/${row.offset}`;
}
