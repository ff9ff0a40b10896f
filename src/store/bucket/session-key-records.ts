// The key records of a bucket during one session. Each is stored in a log object like a small blob. For each key, the
// last write in commit order wins. Reads try memory, then the key index, and then the object.
//
// Stale records are dropped by the two-phase delete, with their keys as the hashes. A read or a write of a prepared key
// withdraws it from the delete, and a write in flight vetoes it.

import { allDone } from '../../base/async/all-done.js';
import { concurrently } from '../../base/async/concurrently.js';
import { type BlobHash, hashKey } from '../../base/digest.js';
import { assert, errorCode } from '../../base/errors.js';
import { bucketLimits } from '../../base/limits/bucket.js';
import { storeLimits } from '../../base/limits/store.js';
import {
  type FoundKeyRecord,
  type KeyReadOptions,
  type KeyRecord,
  type KeyRecordStore,
  writeMissing,
} from '../../base/store/key-record-store.js';
import { RecentKeyRecords } from '../cas/key-records/recent-key-records.js';
import { encodeKeyRecord } from '../cas/rows/blob-records.js';
import type { CommitQueue } from '../cas/writes/commit-queue.js';
import type { TwoPhaseDelete } from './delete/two-phase-delete.js';
import type { KeyIndex } from './keys/key-index.js';
import type { CommitLog } from './log/commit-log.js';
import type { CommitWriter } from './log/commit-writer.js';
import type { GenerationFence } from './log/generation-fence.js';
import type { ObjectRows, Placed } from './log/object-rows.js';
import type { SessionStore } from './session-store.js';

/** Concurrent reads per call of key records that the key index lacks. */
const bucketKeyRecordsConcurrencyMax = 32;

export interface SessionKeyRecordsDeps {
  readonly commitLog: CommitLog;
  readonly fence: Pick<GenerationFence, 'isTrusted'>;
  readonly twoPhaseDelete: Pick<TwoPhaseDelete, 'prepare' | 'untilReleased'>;
  readonly rows: ObjectRows;
  readonly keyIndex: Pick<KeyIndex, 'read' | 'copy'> | undefined;
  readonly store: Pick<SessionStore, 'openKeyRecord' | 'catchUp' | 'hasLease' | 'isCutOff' | 'refuseOutdatedMiss'>;
  readonly writer: Pick<CommitWriter, 'append' | 'waitForSpace' | 'settle'>;
  /** Announces every applied key record, and serializes the writers of a key. */
  readonly commits: CommitQueue;
}

/** A key's index in its call, and its row. */
interface Lookup extends Pick<Placed, 'row'> {
  readonly at: number;
}

export class SessionKeyRecords implements KeyRecordStore {
  readonly #recent = new RecentKeyRecords();

  constructor(private readonly deps: SessionKeyRecordsDeps) {}

  /** Infinite while the count is unknown. */
  get count(): number {
    const { isLoading, usage } = this.deps.rows.catalog;
    return isLoading ? Number.POSITIVE_INFINITY : usage.keyRecords;
  }

  async read(keys: readonly BlobHash[], options?: KeyReadOptions): Promise<(Uint8Array | undefined)[]> {
    const { store, twoPhaseDelete } = this.deps;
    if (options?.missesIfCutOff && !store.hasLease) {
      if (await store.isCutOff()) return keys.map(() => undefined);
      await store.catchUp();
    }
    await twoPhaseDelete.untilReleased(keys, 'rely');
    const values = await this.#read(keys);
    if (values.includes(undefined)) store.refuseOutdatedMiss();
    return values;
  }

  async #read(keys: readonly BlobHash[]): Promise<(Uint8Array | undefined)[]> {
    const { store, rows } = this.deps;
    const isPresent = (key: BlobHash) => {
      const row = rows.catalog.find(key);
      return row?.keyRecord === true && !row.damaged;
    };
    await rows.catalog.preload(keys);
    if (!keys.every(isPresent)) await store.catchUp();
    const values = new Array<Uint8Array | undefined>(keys.length).fill(undefined);
    const missed: Lookup[] = [];
    for (let start = 0; start < keys.length; start += storeLimits.keyRecordsPerTurnCountMax) {
      const lookups: Lookup[] = [];
      for (let at = start; at < Math.min(keys.length, start + storeLimits.keyRecordsPerTurnCountMax); at++) {
        if (!isPresent(keys[at]!)) continue;
        const row = rows.catalog.find(keys[at]!)!;
        values[at] = this.#recent.get(row);
        if (values[at] === undefined) lookups.push({ at, row });
      }
      await this.#readCopies(lookups, values);
      missed.push(...lookups.filter(({ at }) => values[at] === undefined));
    }
    // In this order, neighbors share requests.
    missed.sort((a, b) => a.row.segment - b.row.segment || a.row.offset - b.row.offset);
    await concurrently(missed, bucketKeyRecordsConcurrencyMax, undefined, async ({ at, row }) => {
      values[at] = await this.#readObject(keys[at]!, row);
    });
    return values;
  }

  /** Fills in the values that the key index has. */
  async #readCopies(lookups: readonly Lookup[], values: (Uint8Array | undefined)[]): Promise<void> {
    const { keyIndex, rows } = this.deps;
    const records = lookups.flatMap(({ at, row }) => {
      const object = rows.object(row.segment);
      return object ? [{ at, row, object }] : [];
    });
    if (keyIndex === undefined || records.length === 0) return;
    for (const [i, value] of (await keyIndex.read(records)).entries()) {
      const { at, row } = records[i]!;
      values[at] = value;
      if (value !== undefined) this.#recent.set(row, value);
    }
  }

  async #readObject(key: BlobHash, row: Placed['row']): Promise<Uint8Array | undefined> {
    const { rows, store } = this.deps;
    try {
      const handle = await store.openKeyRecord(key);
      if (handle === undefined) return undefined;
      const bytes = await handle.read({ start: 0, end: handle.digest.size }).finally(() => handle.close());
      if (rows.isAt(key, row)) this.#recent.set(row, bytes);
      return bytes;
    } catch (error) {
      // The damaged record counts as missing from now on.
      if (errorCode(error) !== 'corrupt') throw error;
      return undefined;
    }
  }

  async write(keyRecords: readonly KeyRecord[]): Promise<void> {
    const { writer, commits, twoPhaseDelete } = this.deps;
    const append = async ({ key, bytes }: KeyRecord) => {
      assert(bytes.length <= storeLimits.keyRecordBytesMax, 'the key record is within keyRecordBytesMax');
      await twoPhaseDelete.untilReleased([key], 'rely');
      await writer.waitForSpace();
      const entry = { kind: 'keyRecord', hash: key, size: bytes.length, collectable: undefined } as const;
      await writer.append({ entry, record: encodeKeyRecord(key, bytes) });
    };
    await allDone(
      keyRecords.map((keyRecord) =>
        commits.run(
          keyRecord.key,
          () => false,
          () => append(keyRecord),
        ),
      ),
    );
  }

  async keep(keyRecords: readonly KeyRecord[]): Promise<void> {
    const { twoPhaseDelete, writer } = this.deps;
    await twoPhaseDelete.untilReleased(
      keyRecords.map(({ key }) => key),
      'rely',
    );
    // A drop by this node that has failed may still take effect.
    await writer.settle();
    return writeMissing(this, keyRecords);
  }

  written(key: BlobHash, signal: AbortSignal): Promise<void> {
    return this.deps.commits.announced(key, signal);
  }

  async list(after: BlobHash | undefined, limit: number): Promise<FoundKeyRecord[]> {
    const { commitLog, rows, keyIndex } = this.deps;
    await commitLog.catchUp();
    const listed = await rows.catalog.list({ after, limit, keyRecordsOnly: true });
    const keys = listed.map(({ hash }) => hash);
    // Hash order is random across objects, so a scan would otherwise send a request for each key.
    await keyIndex?.copy(new Set((await rows.catalog.rows(keys)).flatMap((row) => (row ? [row.segment] : []))));
    // Take the versions first, so that a concurrent write cannot pass for the version that was read.
    const versions = listed.map(({ hash }) => this.#versionOf(hash) ?? '');
    const bytes = await this.#read(keys);
    return listed.map(({ hash }, at) => ({ key: hash, bytes: bytes[at], version: versions[at]! }));
  }

  /** Objects are immutable, so a location identifies a version. */
  #versionOf(key: BlobHash): string | undefined {
    const placed = this.deps.rows.placed(key);
    return placed?.row.keyRecord && `${placed.object.name}/${placed.row.offset}`;
  }

  /** False while absent blobs may come back: the bucket and the metadata differ, or a guest may be rebuilding. */
  get mayDrop(): boolean {
    const { fence, commitLog } = this.deps;
    const { difference, sessions, servers } = commitLog;
    return fence.isTrusted && difference.missing === 0 && sessions.length === servers.length;
  }

  /** See `LocalKeyRecordStore.drop`. Drops nothing unless `mayDrop`. */
  async drop(keyRecords: readonly FoundKeyRecord[], isHeld: (key: BlobHash) => boolean): Promise<number> {
    const { commitLog, twoPhaseDelete } = this.deps;
    assert(keyRecords.length <= bucketLimits.bucketDeleteBatchCountMax, 'the key records fit in one delete');
    if (!(await commitLog.recheckLostObjects())) return 0;
    const versions = new Map(keyRecords.map(({ key, version }) => [hashKey(key), version]));
    const isStale = (key: BlobHash) =>
      this.mayDrop && this.#versionOf(key) === versions.get(hashKey(key)) && !isHeld(key);
    const keys = keyRecords.map(({ key }) => key);
    const pending = await twoPhaseDelete.prepare({ kind: 'ordered', unusedSeconds: 0 }, keys);
    return (await pending.commit(keys, isStale)).length;
  }
}
