// Writes cache keys, last writer wins. Each timestamp is greater than the one that it replaces, even under clock skew.
// A write succeeds only if the blob is present, and then protects it; see `referenced-blobs.ts`.

import { allDone } from '../../base/async/all-done.js';
import { NameLocks } from '../../base/async/name-locks.js';
import type { Clock } from '../../base/clock.js';
import { type Digest, formatHash, hashesEqual } from '../../base/digest.js';
import { CairnError } from '../../base/errors.js';
import { overwriteRefusal, type WriteRules } from '../../base/names/namespace.js';
import { WholeBlobs } from '../../base/node/whole-blobs.js';
import type { BlobSource, BlobStore, NamedBlob } from '../../base/store/blob-store.js';
import type { KeyRecord, KeyRecordStore } from '../../base/store/key-record-store.js';
import { holdBlob } from '../../base/store/readable-blobs.js';
import { passingValue, type Retention } from '../../store/gc/retaining-store.js';
import {
  type CacheKey,
  type CacheKeyName,
  encodeCacheKey,
  findCacheKey,
  httpResultName,
  type KeyWrite,
  type LiveCacheKey,
  lookUpCacheKey,
  nameOfKey,
  readCacheKey,
  recordKeyOf,
  storedNameOf,
  tombstoneOf,
} from './cache-key.js';
import { keyExists, type ValueOptions } from './forwarded-calls.js';
import { type KeyCommitter, type KeyOptions, type PendingKey, putValue } from './put-value.js';
import { advanceRemovalTime } from './removal-time.js';
import type { RemovedBlobs } from './removed-blobs.js';
import type { UnneededFinder } from './unneeded-finder.js';

export interface CacheKeyWriterDeps {
  readonly keyRecords: KeyRecordStore;
  readonly store: Pick<BlobStore, 'stat' | 'write' | 'writeMany'>;
  /** Default: only the smallest values are received into memory. */
  readonly wholeBlobs?: WholeBlobs | undefined;
  readonly retention: Pick<Retention, 'commitRoot' | 'hold'>;
  /** A cache evicts its values like any standalone blob. Other servers store them as collectable blobs, which GC deletes. */
  readonly isCache?: boolean;
  /** Whether other servers also delete blobs from this store. */
  isShared(): boolean;
  /** Whether blobs and key records go into one local log. */
  readonly sharesLog?: (() => boolean) | undefined;
  /** Throws while the store refuses all writes. */
  readonly refuseWrites: () => void;
  readonly clock: Pick<Clock, 'now'>;
  readonly rules: KeyRules;
  /** Undefined for a tier. */
  readonly removedBlobs?: Pick<RemovedBlobs, 'recordKeys'> | undefined;
  /** Undefined unless the server is a cache. */
  readonly unneededFinder?: Pick<UnneededFinder, 'onRemoved' | 'onWritten'> | undefined;
}

/** What the settings of namespaces demand of cache keys. */
export interface KeyRules extends Pick<WriteRules, 'isWriteOnce'> {
  /** Whether a lookup would hit. A write-once key that misses can be written again, or it would miss forever. */
  isHit(cacheKey: LiveCacheKey): Promise<boolean>;
  /** Whether another value means the same as the key's. A write-once key then accepts it, and keeps its own. */
  isEquivalent(cacheKey: LiveCacheKey, value: Digest): Promise<boolean>;
  onWritten(cacheKey: LiveCacheKey): void;
}

const textOf = ({ namespace, key }: CacheKeyName) => `${namespace}\0${key}`;

function storedWrite(requested: KeyWrite): KeyWrite {
  const stored = storedNameOf(requested);
  return stored === requested ? requested : { ...requested, ...stored };
}

export class CacheKeyWriter implements KeyCommitter {
  /** Whether the store refused the last value, and so will probably refuse the next. */
  #isRefusing = false;
  /** The number of writes in flight, by name. */
  readonly #writers = new Map<string, number>();
  /** Serializes the writes that must not replace a value. */
  readonly #locks = new NameLocks();

  constructor(private readonly deps: CacheKeyWriterDeps) {}

  /** `putValue` on the main thread. */
  put(name: KeyWrite, value: BlobSource, options?: ValueOptions): Promise<void> {
    const { store, wholeBlobs = new WholeBlobs() } = this.deps;
    return putValue({ keys: this, store, wholeBlobs }, name, value, options);
  }

  async begin(requested: KeyWrite, options: KeyOptions): Promise<PendingKey> {
    const { retention, isCache } = this.deps;
    const name = storedWrite(requested);
    if (options.mustBeNew) await this.#refuseExisting(name);
    this.deps.refuseWrites();
    const isValue = isCache ? options.isValue : undefined;
    const uncount = this.#count(name);
    let record: KeyRecord | undefined;
    let release: (() => void) | undefined;
    // A worker may exit at any time, so `close` can precede the lock.
    const closed = options.mustBeNew ? Promise.withResolvers<void>() : undefined;
    const hold = ({ hash }: Digest) => {
      release ??= retention.hold(passingValue(hash));
    };
    return {
      storage: { collectable: isCache === false || undefined, isValue },
      hold,
      earlyRecord: async (value) => {
        record = await this.#earlyRecord(name, value, options.details);
        // This write has won. A later one waits until the value is there, because it would take the key for a miss.
        if (record && closed) void this.#locks.hold(textOf(name), () => closed.promise);
        return record;
      },
      commit: async (value) => {
        hold(value);
        await (record
          ? this.#confirm(name, value, record, isValue)
          : this.set(requested, value, { ...options, isValue }));
      },
      close() {
        release?.();
        closed?.resolve();
        uncount();
      },
    };
  }

  /** `stored` is the caller's own value. It may just have brought back the evicted value of the key. */
  async #refuseExisting(name: CacheKeyName, stored?: Digest): Promise<void> {
    const known = await lookUpCacheKey(this.deps.keyRecords, name);
    if (known === undefined || (stored && hashesEqual(known.blob.hash, stored.hash))) return;
    if ((await this.deps.store.stat([known.blob.hash], { intent: 'hold' }))[0]) throw keyExists();
  }

  /** Counts a write in flight, until the returned function is called. */
  #count(name: CacheKeyName): () => void {
    const text = textOf(name);
    this.#writers.set(text, (this.#writers.get(text) ?? 0) + 1);
    return () => {
      const others = this.#writers.get(text)! - 1;
      if (others > 0) this.#writers.set(text, others);
      else this.#writers.delete(text);
    };
  }

  async putWhole(name: KeyWrite, value: NamedBlob, options: KeyOptions): Promise<void> {
    const { store, keyRecords } = this.deps;
    const key = await this.begin(name, options);
    const writeValue = async () => {
      const [result] = await store.writeMany([value], { areVerified: true, packs: true, ...key.storage });
      this.#isRefusing = result instanceof CairnError;
      if (result instanceof CairnError) throw result;
    };
    try {
      key.hold(value.digest);
      const record = await key.earlyRecord(value.digest);
      await allDone([writeValue(), record ? keyRecords.write([record]) : Promise.resolve()]);
      await key.commit(value.digest);
    } finally {
      key.close();
    }
  }

  /**
   * Returns the key's record if it may share one group commit with its value, as that of a new key may. If the value is
   * then refused, the key refers to a missing blob, which is a miss. A key that has a record, or another writer, is
   * written only after its value is durable.
   */
  async #earlyRecord(name: KeyWrite, value: Digest, details: CacheKey['details'] = {}): Promise<KeyRecord | undefined> {
    const { keyRecords, sharesLog, rules, refuseWrites } = this.deps;
    const recordKey = recordKeyOf(name);
    const [known] = await keyRecords.read([recordKey]);
    const isNew = known === undefined && this.#writers.get(textOf(name)) === 1;
    if (!isNew || rules.isWriteOnce(nameOfKey(name)) || this.#isRefusing || !sharesLog?.()) return undefined;
    refuseWrites();
    return this.#record(name, undefined, value, details, recordKey);
  }

  /** A delete may have missed an early record, or the record may have been dropped as stale before its value arrived. */
  async #confirm(name: KeyWrite, value: Digest, record: KeyRecord, isValue: true | undefined): Promise<void> {
    const { retention, keyRecords } = this.deps;
    await retention.commitRoot(
      () => this.#checkBlob(value, isValue),
      () => keyRecords.keep([record]),
    );
    await this.#onWritten(name, value);
  }

  /**
   * Resolves when the cache key is durable. Throws `not_found` if the blob is missing, and `already_exists` for `mustBeNew`, or for
   * a write-once key with another value.
   */
  set(requested: KeyWrite, blob: Digest, { details = {}, mustBeNew, isValue }: KeyOptions = {}): Promise<void> {
    const name = storedWrite(requested);
    const set = async () => {
      const uncount = this.#count(name);
      const replaced = await this.#set(name, blob, details, isValue).finally(uncount);
      await this.#onWritten(name, blob);
      if (replaced !== undefined) await this.deps.unneededFinder?.onRemoved(replaced);
    };
    const { keyRecords, rules } = this.deps;
    const isWriteOnce = rules.isWriteOnce(nameOfKey(name));
    if (!isWriteOnce && !mustBeNew) return set();
    return this.#locks.hold(textOf(name), async () => {
      if (mustBeNew) await this.#refuseExisting(name, blob);
      // A value that `KeyMigration` has not reached is still under the requested name.
      const stored = isWriteOnce ? await findCacheKey(keyRecords, name) : undefined;
      const found =
        stored ?? (isWriteOnce && requested !== name ? await findCacheKey(keyRecords, requested) : undefined);
      const known = found?.blob && (found as LiveCacheKey);
      if (known !== undefined && (await rules.isHit(known))) {
        if (!hashesEqual(known.blob.hash, blob.hash)) {
          if (await rules.isEquivalent(known, blob)) return;
          throw overwriteRefusal('the key');
        }
        if (stored !== undefined) return;
      }
      await set();
    });
  }

  #onWritten({ namespace, key }: CacheKeyName, blob: Digest): Promise<void> | undefined {
    const cacheKey = { namespace, key, blob, details: {}, writtenAt: this.deps.clock.now() };
    this.deps.rules.onWritten(cacheKey);
    return this.deps.unneededFinder?.onWritten(cacheKey);
  }

  /** Returns the key as it was, if it had another value. */
  async #set(
    name: KeyWrite,
    blob: Digest,
    details: CacheKey['details'],
    isValue?: true,
  ): Promise<LiveCacheKey | undefined> {
    const { keyRecords, retention, isShared, removedBlobs } = this.deps;
    const checkBlobs = () => this.#checkBlob(blob, isValue);
    let replaced: LiveCacheKey | undefined;
    let recording: Promise<boolean> | undefined;
    const write = async () => {
      const known = await findCacheKey(keyRecords, name);
      const record = this.#record(name, known, blob, details);
      replaced = known?.blob && !hashesEqual(known.blob.hash, blob.hash) ? { ...known, blob: known.blob } : undefined;
      // Concurrent, so that both can share a group commit.
      recording = replaced && removedBlobs?.recordKeys([replaced]);
      await keyRecords.write([record]);
    };
    if (isShared()) {
      // A deleter hides the blob and then scans the cache keys. Writing before checking ensures that either it sees
      // this cache key or the check fails.
      await write();
      await checkBlobs();
    } else {
      await retention.commitRoot(checkBlobs, write);
    }
    if (recording !== undefined) await recording;
    return replaced;
  }

  async #checkBlob({ hash }: Digest, isValue?: true): Promise<void> {
    const stat = await holdBlob(this.deps.store, hash, isValue && 'use');
    if (stat === undefined) throw new CairnError('not_found', `blob ${formatHash(hash)} not found`);
  }

  /**
   * For `KeyMigration`: copies a record to its stored name, and returns whether it has. The later record wins, but in a
   * write-once namespace an old one that hits does. A client's write that is in flight wins too.
   */
  adopt(old: LiveCacheKey): Promise<boolean> {
    const { keyRecords, rules, removedBlobs, unneededFinder } = this.deps;
    const name = storedWrite(old);
    const text = textOf(name);
    return this.#locks.hold(text, async () => {
      if (this.#writers.has(text)) return false;
      const known = await findCacheKey(keyRecords, name);
      const displaced = known?.blob && (known as LiveCacheKey);
      if (displaced && hashesEqual(displaced.blob.hash, old.blob.hash)) return false;
      const isLater = known === undefined || known.writtenAt < old.writtenAt;
      if (!isLater && !(displaced && rules.isWriteOnce(nameOfKey(name)) && (await rules.isHit(old)))) return false;
      if (this.#writers.has(text)) return false;
      const writtenAt = Math.max(old.writtenAt, (known?.writtenAt ?? 0) + 1);
      const record = { key: recordKeyOf(name), bytes: encodeCacheKey({ ...old, ...name, writtenAt }) };
      const uncount = this.#count(name);
      await keyRecords.write([record]).finally(uncount);
      if (displaced) await removedBlobs?.recordKeys([displaced]).then(() => unneededFinder?.onRemoved(displaced));
      // A delete since the old record was read has not seen the copy.
      return (await readCacheKey(keyRecords, old)) !== undefined || !(await this.#delete(name));
    });
  }

  /** Returns whether the key existed. Its blob remains at least until the next full GC scan. */
  async delete(name: CacheKeyName): Promise<boolean> {
    const stored = storedNameOf(name);
    let existed = false;
    // `KeyMigration` copies a value from these other names, and leaves it there too.
    for (const each of new Set([httpResultName(stored) ?? name, name, stored])) {
      if (await this.#delete(each)) existed = true;
    }
    await advanceRemovalTime(this.deps.keyRecords, this.deps.clock);
    return existed;
  }

  async #delete(name: CacheKeyName): Promise<boolean> {
    const { keyRecords, clock, removedBlobs, unneededFinder } = this.deps;
    const known = await readCacheKey(keyRecords, name);
    if (known === undefined) return false;
    const areBlobsRecorded = await removedBlobs?.recordKeys([known]);
    await keyRecords.write([tombstoneOf(known, clock.now(), { cause: 'deleted' }, areBlobsRecorded)]);
    await unneededFinder?.onRemoved(known);
    return true;
  }

  #record(
    { namespace, key, writer }: KeyWrite,
    replaced: CacheKey | undefined,
    blob: Digest,
    details: CacheKey['details'],
    recordKey = recordKeyOf({ namespace, key }),
  ): KeyRecord {
    const writtenAt = Math.max(this.deps.clock.now(), (replaced?.writtenAt ?? 0) + 1);
    const bytes = encodeCacheKey({ namespace, key, blob, details, writtenAt, writer });
    return { key: recordKey, bytes };
  }
}
