// The one migration of stored data: a pass over the key records, which brings two old forms into the present one.
//
//   - A Bazel result under the name of its protocol is copied to the name that all protocols share. Releases up to 0.3.0
//     stored every result so, and those up to 0.11.0 some that came from a tier.
//   - A blob that 0.2.0 to 0.4.0 stored unchecked, as the value of a key `…/cas/HASH`, gets its SHA-256 alias.
//
// Each step can be repeated. The old records stay, so that a concurrent scan of the keys, as by a backup or GC, misses no value.
// The position is in the metadata, so that any server can continue the pass. Until it has reached a record, a lookup misses.

import { createHash } from 'node:crypto';
import { concurrently } from '../../base/async/concurrently.js';
import { type BlobHash, type Digest, hashesEqual, hashHex, parseHash } from '../../base/digest.js';
import { errorCode } from '../../base/errors.js';
import { storeLimits } from '../../base/limits/store.js';
import { blobPieces } from '../../base/store/blob-pieces.js';
import type { NamedBlobs } from '../../base/store/blob-store.js';
import type { KeyRecordStore, ListedKeyRecord } from '../../base/store/key-record-store.js';
import type { Task } from '../../base/tasks/task.js';
import type { TaskRunner } from '../../base/tasks/task-runner.js';
import { decodeJsonRow, encodeJsonRow } from '../../meta/json-row.js';
import { textKey, unchanged } from '../../meta/keys.js';
import type { KvStore } from '../../meta/kv.js';
import { type CacheKeyName, decodeCacheKey, type LiveCacheKey, storedNameOf } from './cache-key.js';
import type { CacheKeyWriter } from './cache-key-writer.js';
import { encodeAlias } from './target.js';

const progressKey = textKey('retain/key-migration');
/** How soon the pass begins after another server has asked for it, or the last node has been upgraded. */
const pollMilliseconds = 60_000;
/** Records that are migrated concurrently, and so share their syncs. */
const migrationConcurrencyMax = 64;

interface Progress {
  /** The last record key that the pass has covered, in hex. */
  readonly after?: string | undefined;
  readonly done?: boolean;
}

export interface KeyMigrationDeps {
  readonly kv: Pick<KvStore, 'get' | 'txn'>;
  readonly keyRecords: KeyRecordStore & {
    /** Lists the records of the whole deployment. An empty page marks the end. */
    list(after: BlobHash | undefined, limit: number): Promise<readonly ListedKeyRecord[]>;
  };
  /** Its reads must lease nothing. */
  readonly store: Pick<NamedBlobs, 'stat' | 'open'>;
  readonly keyWriter: Pick<CacheKeyWriter, 'adopt'>;
  /** Whether no server writes the old forms any more. */
  mayRun(): Promise<boolean>;
  onMigrated(keysCount: number): void;
}

/** Call this after an import of key records. Returns whether they need the pass, which then begins again. */
export async function requestMigration(
  kv: Pick<KvStore, 'txn'>,
  imported: readonly ListedKeyRecord[],
): Promise<boolean> {
  if (oldKeysIn(imported).length === 0) return false;
  await kv.txn({ success: [{ kind: 'put', key: progressKey, value: encodeJsonRow({}) }] });
  return true;
}

/** For an import while no server runs. */
export async function forgetMigration(kv: Pick<KvStore, 'txn'>): Promise<void> {
  await kv.txn({ success: [{ kind: 'delete', range: { start: progressKey } }] });
}

export class KeyMigration {
  /** Of the 256 ranges of record keys. */
  #rangesLeft = 0;

  constructor(private readonly deps: KeyMigrationDeps) {}

  /** `isDue` must hold on one server. */
  start(tasks: TaskRunner, isDue: () => boolean): Task {
    const task = tasks.add({
      name: 'key-migration',
      intervalMilliseconds: pollMilliseconds,
      isDue,
      backlog: () => this.#rangesLeft,
      run: (running) => this.run(running.pacer('urgent'), running.signal),
    });
    task.wake();
    return task;
  }

  /** Continues the pass to its end, unless it must wait for the upgrade of a node. */
  async run(pace: () => Promise<void>, signal?: AbortSignal): Promise<void> {
    const { kv, keyRecords, mayRun, onMigrated } = this.deps;
    let count = 0;
    for (;;) {
      const row = await kv.get(progressKey);
      const { after, done } = (row ? decodeJsonRow(row.value) : {}) as Progress;
      if (done) break;
      const from = after === undefined ? undefined : parseHash(after);
      this.#rangesLeft = 256 - (from?.[0] ?? 0);
      if (!(await mayRun())) return;
      const page = await keyRecords.list(from, storeLimits.keyRecordsListedCountMax);
      // A store without keys needs no row.
      if (page.length === 0 && row === undefined) break;
      await pace();
      const oldKeys = oldKeysIn(page);
      const migrated = await concurrently(oldKeys, migrationConcurrencyMax, signal, (each) =>
        this.#migrate(each, pace),
      );
      count += migrated.filter(Boolean).length;
      const next: Progress = page.length === 0 ? { done: true } : { after: hashHex(page.at(-1)!.key) };
      // If an import has reset the row meanwhile, the loop begins again.
      await kv.txn({
        compares: [unchanged(progressKey, row)],
        success: [{ kind: 'put', key: progressKey, value: encodeJsonRow(next) }],
      });
    }
    this.#rangesLeft = 0;
    if (count > 0) onMigrated(count);
  }

  /** Returns whether the key's value is now found without it. */
  async #migrate(cacheKey: LiveCacheKey, pace: () => Promise<void>): Promise<boolean> {
    const claimed = claimedSha256Of(cacheKey);
    if (claimed !== undefined) return this.#addAlias(claimed, cacheKey.blob, pace);
    const [value] = await this.deps.store.stat([cacheKey.blob.hash]);
    return value !== undefined && this.deps.keyWriter.adopt(cacheKey);
  }

  async #addAlias(claimed: BlobHash, blob: Digest, pace: () => Promise<void>): Promise<boolean> {
    const { keyRecords, store } = this.deps;
    if ((await keyRecords.read([claimed]))[0] !== undefined) return false;
    const sha256 = createHash('sha256');
    try {
      const handle = await store.open(blob.hash);
      if (handle === undefined) return false;
      try {
        for await (const piece of blobPieces(handle)) {
          sha256.update(piece);
          await pace();
        }
      } finally {
        await handle.close();
      }
    } catch (error) {
      if (errorCode(error) === 'corrupt') return false;
      throw error;
    }
    if (!hashesEqual(sha256.digest(), claimed)) return false;
    await keyRecords.write([{ key: claimed, bytes: encodeAlias(blob) }]);
    return true;
  }
}

function oldKeysIn(records: readonly ListedKeyRecord[]): LiveCacheKey[] {
  return records
    .map(({ bytes }) => bytes && decodeCacheKey(bytes))
    .filter((cacheKey): cacheKey is LiveCacheKey => cacheKey?.blob !== undefined)
    .filter((cacheKey) => storedNameOf(cacheKey) !== cacheKey || claimedSha256Of(cacheKey) !== undefined);
}

function claimedSha256Of({ namespace, key }: CacheKeyName): BlobHash | undefined {
  const [, hex] = /^http\/(?:.*\/)?cas\/([\da-f]{64})$/.exec(`${namespace}/${key}`) ?? [];
  return hex === undefined ? undefined : parseHash(hex);
}
