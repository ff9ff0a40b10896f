// The key records of a bucket during one session. Each is stored in a log object like a small blob. For each key, the
// last write in commit order wins.

import { allDone } from '../../base/async/all-done.js';
import type { BlobHash } from '../../base/digest.js';
import { assert, errorCode } from '../../base/errors.js';
import {
  type KeyRecord,
  type KeyRecordStore,
  type ListedKeyRecord,
  writeMissing,
} from '../../base/key-record-store.js';
import { limits } from '../../base/limits.js';
import { RecentKeyRecords } from '../cas/key-records/recent-key-records.js';
import { encodeKeyRecord } from '../cas/rows/blob-records.js';
import type { CommitQueue } from '../cas/writes/commit-queue.js';
import type { CommitLog } from './log/commit-log.js';
import type { CommitWriter } from './log/commit-writer.js';
import type { ObjectRows } from './log/object-rows.js';
import type { SessionStore } from './session-store.js';

export interface SessionKeyRecordsDeps {
  readonly commitLog: Pick<CommitLog, 'catchUp'>;
  readonly rows: ObjectRows;
  readonly store: Pick<SessionStore, 'openKeyRecord' | 'catchUp'>;
  readonly writer: Pick<CommitWriter, 'append' | 'waitForSpace'>;
  /** Announces every applied key record, and serializes the writers of a key. */
  readonly commits: CommitQueue;
}

export class SessionKeyRecords implements KeyRecordStore {
  readonly #recent = new RecentKeyRecords();

  constructor(private readonly deps: SessionKeyRecordsDeps) {}

  get count(): number {
    return this.deps.rows.catalog.usage.keyRecords;
  }

  async read(keys: readonly BlobHash[]): Promise<(Uint8Array | undefined)[]> {
    const { store, rows } = this.deps;
    const isPresent = (key: BlobHash) => {
      const row = rows.catalog.find(key);
      return row?.keyRecord === true && !row.damaged;
    };
    if (!keys.every(isPresent)) await store.catchUp();
    const keyRecords: (Uint8Array | undefined)[] = [];
    const countMax = limits.bucketKeyRecordsConcurrencyMax;
    for (let at = 0; at < keys.length; at += countMax) {
      const batch = keys.slice(at, at + countMax).map((key) => (isPresent(key) ? this.#readOne(key) : undefined));
      keyRecords.push(...(await Promise.all(batch)));
    }
    return keyRecords;
  }

  async #readOne(key: BlobHash): Promise<Uint8Array | undefined> {
    const { rows, store } = this.deps;
    const row = rows.catalog.find(key)!;
    const known = this.#recent.get(row);
    if (known !== undefined) return known;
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
    const { writer, commits } = this.deps;
    const append = async ({ key, bytes }: KeyRecord) => {
      assert(bytes.length <= limits.keyRecordBytesMax, 'the key record is within keyRecordBytesMax');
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

  keep(keyRecords: readonly KeyRecord[]): Promise<void> {
    return writeMissing(this, keyRecords);
  }

  written(key: BlobHash, signal: AbortSignal): Promise<void> {
    return this.deps.commits.announced(key, signal);
  }

  async list(after: BlobHash | undefined, limit: number): Promise<readonly ListedKeyRecord[]> {
    const { commitLog, rows } = this.deps;
    await commitLog.catchUp();
    const listed = await rows.catalog.list({ after, limit, keyRecordsOnly: true });
    const bytes = await this.read(listed.map(({ hash }) => hash));
    return listed.map(({ hash }, at) => ({ key: hash, bytes: bytes[at] }));
  }
}
