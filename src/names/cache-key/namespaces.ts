// Lists, measures and clears the namespaces of cache keys. Key records are stored in hash order, so each of these scans
// all of them. Clearing deletes every key as a client would, so lookups, replicas and backups need to know nothing of it.

import { allDone } from '../../base/async/all-done.js';
import { concurrently } from '../../base/async/concurrently.js';
import { throwIfCanceled } from '../../base/async/interruptible.js';
import { Semaphore } from '../../base/async/semaphore.js';
import type { Clock } from '../../base/clock.js';
import { type BlobHash, type Digest, hashHex, toDigest } from '../../base/digest.js';
import { callLimits } from '../../base/limits/call.js';
import { gatewayLimits } from '../../base/limits/gateway.js';
import { protocolLimits } from '../../base/limits/protocol.js';
import { isWithin, type NamespaceSettings, type Within } from '../../base/names/namespace.js';
import type { BlobStore } from '../../base/store/blob-store.js';
import type { KeyRecordStore, ListedKeyRecord } from '../../base/store/key-record-store.js';
import {
  asKeyOf,
  type CacheKeyName,
  decodeCacheKey,
  innerNamespaceOf,
  type LiveCacheKey,
  nameOfKey,
  type Removal,
  readCacheKey,
  storedNameOf,
  tombstoneOf,
} from './cache-key.js';
import type { ForEachPage } from './key-scan.js';
import { NamespaceTally } from './namespace-tally.js';
import { advanceRemovalTime } from './removal-time.js';
import type { RemovedBlobs } from './removed-blobs.js';

export interface NamespacesDeps {
  readonly keyRecords: Pick<KeyRecordStore, 'read' | 'write'> & {
    /** Lists the records of the whole deployment after a key. An empty result marks the end. */
    list(after: BlobHash | undefined, limit: number): Promise<readonly ListedKeyRecord[]>;
  };
  readonly store: Pick<BlobStore, 'stat'>;
  readonly clock: Pick<Clock, 'now'>;
  /** Returns the blobs that a key's value names, such as the outputs of an action. Must not count as their use. */
  outputsOf(cacheKey: LiveCacheKey): Promise<readonly BlobHash[]>;
  /** Undefined for a tier. */
  readonly removedBlobs: Pick<RemovedBlobs, 'recordKeys'> | undefined;
  /** Called for each key that `delete` has deleted. */
  onRemoved(cacheKey: LiveCacheKey): Promise<void>;
}

export interface ScanOptions {
  readonly signal?: AbortSignal | undefined;
}

interface ClearOptions extends ScanOptions {
  /** Spares the keys that were written at this time or later, in Unix milliseconds. */
  readonly before?: number | undefined;
}

export interface MeasureOptions extends Within {
  /** Gives the inner namespaces with these settings rows of their own: see `innerNamespaceOf`. */
  readonly splitBy?: readonly NamespaceSettings[] | undefined;
}

export class Namespaces {
  constructor(private readonly deps: NamespacesDeps) {}

  /** A scan of its own, without pauses. */
  scan(options: ScanOptions = {}): ForEachPage {
    return async (visit) => {
      for await (const records of this.#pages(options)) await visit(records);
    };
  }

  /** Yields the keys of a namespace whose values exist, in no useful order. A page may be empty. */
  async *keys(namespace: string, options: ScanOptions = {}): AsyncGenerator<LiveCacheKey[]> {
    for await (const page of this.#pages(options)) {
      const own = liveKeysIn(page).flatMap((cacheKey) => asKeyOf(namespace, cacheKey) ?? []);
      yield await this.#withValues(own);
    }
  }

  /** Returns the selected keys whose values exist. By default it scans by itself, without pauses. */
  async find(isSelected: (key: CacheKeyName) => boolean, forEachPage = this.scan()): Promise<LiveCacheKey[]> {
    const found: LiveCacheKey[] = [];
    await forEachPage(async (records) => {
      found.push(...(await this.#withValues(liveKeysIn(records).filter(isSelected))));
    });
    return found;
  }

  /** The key's value, and the existing blobs that it names, each once. */
  async blobsOf(cacheKey: LiveCacheKey): Promise<Digest[]> {
    const blobs = [cacheKey.blob];
    const outputs = await this.deps.outputsOf(cacheKey);
    for (let at = 0; at < outputs.length; at += callLimits.lookupSliceCountMax) {
      const slice = outputs.slice(at, at + callLimits.lookupSliceCountMax);
      const stats = await this.deps.store.stat(slice);
      for (const [index, stat] of stats.entries()) if (stat) blobs.push(toDigest(slice[index]!, stat.size));
    }
    return blobs.length === 1 ? blobs : [...new Map(blobs.map((blob) => [hashHex(blob.hash), blob])).values()];
  }

  /** The key's value and the blobs that it names, whether or not they exist. */
  async neededBy(cacheKey: LiveCacheKey): Promise<BlobHash[]> {
    return [cacheKey.blob.hash, ...(await this.deps.outputsOf(cacheKey))];
  }

  /** Visits what `neededBy` returns for all keys. */
  async forEachNeeded(
    forEachPage: ForEachPage,
    visit: (blob: BlobHash, cacheKey: LiveCacheKey) => void,
  ): Promise<void> {
    await forEachPage((records) =>
      forEachKey(liveKeysIn(records), async (cacheKey) => {
        for (const blob of await this.neededBy(cacheKey)) visit(blob, cacheKey);
      }),
    );
  }

  /** Takes about 80 bytes of memory per blob. */
  async measure(forEachPage: ForEachPage, { within, splitBy = [] }: MeasureOptions = {}): Promise<NamespaceTally> {
    const tally = new NamespaceTally();
    const add = async (cacheKey: LiveCacheKey) => {
      const namespace = innerNamespaceOf(splitBy, cacheKey) ?? cacheKey.namespace;
      tally.addKey(namespace);
      for (const { hash, size } of await this.blobsOf(cacheKey)) tally.addBlob(namespace, hash, size);
    };
    await forEachPage(async (records) => {
      const page = liveKeysIn(records).filter((cacheKey) => isWithin(within, nameOfKey(cacheKey)));
      await forEachKey(await this.#withValues(page), add);
    });
    return tally;
  }

  /**
   * Deletes every key that the namespace had when the call began, and yields the running count of those that had a value.
   * The keys are gone for all servers once the generator has finished. Keys that are written meanwhile may stay.
   */
  async *clear(
    namespace: string,
    { before = Number.POSITIVE_INFINITY, ...options }: ClearOptions = {},
  ): AsyncGenerator<number> {
    let count = 0;
    for await (const page of this.#pages(options)) {
      // A key without a value is deleted too, because an upload of the same bytes would revive it.
      const doomed = liveKeysIn(page).filter(
        (cacheKey) => cacheKey.writtenAt < before && asKeyOf(namespace, cacheKey) !== undefined,
      );
      count += (await this.#withValues(doomed)).length;
      await this.delete(doomed, { cause: 'deleted' });
      // `KeyMigration` may have copied one of them to a position that this scan has passed.
      const copied = doomed.filter((each) => storedNameOf(each) !== each);
      const copies = await Promise.all(copied.map((each) => readCacheKey(this.deps.keyRecords, storedNameOf(each))));
      await this.delete(
        copies.filter((copy): copy is LiveCacheKey => copy !== undefined && copy.writtenAt < before),
        { cause: 'deleted' },
      );
      yield count;
    }
    await advanceRemovalTime(this.deps.keyRecords, this.deps.clock);
  }

  async delete(cacheKeys: readonly LiveCacheKey[], removal: Removal): Promise<void> {
    const { keyRecords, clock, removedBlobs } = this.deps;
    const write = async (some: readonly LiveCacheKey[]) => {
      // A quota evicts keys all the time. Nobody has asked for their content to go.
      const areBlobsRecorded = removal.cause === 'deleted' && (await removedBlobs?.recordKeys(some));
      await keyRecords.write(some.map((each) => tombstoneOf(each, clock.now(), removal, areBlobsRecorded)));
    };
    const writes = new Semaphore(gatewayLimits.namespaceReadsCountMax);
    const written: Promise<void>[] = [];
    for (let at = 0; at < cacheKeys.length; at += protocolLimits.keyRecordsInResponseCountMax) {
      const some = cacheKeys.slice(at, at + protocolLimits.keyRecordsInResponseCountMax);
      written.push(writes.run(() => write(some)));
    }
    await allDone(written);
    await forEachKey(cacheKeys, (cacheKey) => this.deps.onRemoved(cacheKey));
  }

  async #withValues(cacheKeys: readonly LiveCacheKey[]): Promise<LiveCacheKey[]> {
    if (cacheKeys.length === 0) return [];
    const stats = await this.deps.store.stat(cacheKeys.map(({ blob }) => blob.hash));
    return cacheKeys.filter((_, index) => stats[index] !== undefined);
  }

  async *#pages({ signal }: ScanOptions): AsyncGenerator<readonly ListedKeyRecord[]> {
    for (let after: BlobHash | undefined; ;) {
      throwIfCanceled(signal);
      const records = await this.deps.keyRecords.list(after, gatewayLimits.namespacePageCountMax);
      if (records.length === 0) return;
      after = records.at(-1)!.key;
      yield records;
    }
  }
}

async function forEachKey(
  cacheKeys: readonly LiveCacheKey[],
  read: (cacheKey: LiveCacheKey) => Promise<void>,
): Promise<void> {
  await concurrently(cacheKeys, gatewayLimits.namespaceReadsCountMax, undefined, read);
}

function liveKeysIn(records: readonly ListedKeyRecord[]): LiveCacheKey[] {
  const cacheKeys = records.map(({ bytes }) => bytes && decodeCacheKey(bytes));
  return cacheKeys.flatMap((cacheKey) => (cacheKey?.blob ? [{ ...cacheKey, blob: cacheKey.blob }] : []));
}
