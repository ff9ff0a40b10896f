// Keeps the cache keys of each namespace within what its names leave of its quota, by deleting the least recently used.
// It refuses and delays no write. In a cache, keys count their stored bytes, as the size limit does, and the blobs of
// the other keys are reserved: eviction skips them, so that a flood from one team cannot evict another's.
//
// A pass scans all keys, because they are stored in hash order. Between passes, the keys that this server writes are
// added to the totals. A pass starts when a total exceeds its quota, or when the totals are needed and are old.

import type { Clock } from '../../base/clock.js';
import type { BlobHash } from '../../base/digest.js';
import { accessLimits } from '../../base/limits/access.js';
import { gatewayLimits } from '../../base/limits/gateway.js';
import { taskLimits } from '../../base/limits/task.js';
import type { EntryLimit } from '../../base/names/cache-entry.js';
import {
  covers,
  type NamespaceQuota,
  type NamespaceSettings,
  type QuotaEvictions,
  quotaSettingsOf,
  quotasOf,
} from '../../base/names/namespace.js';
import type { BlobSizes, SizedBlob } from '../../base/store/blob-sizes.js';
import { HashSet } from '../../store/gc/hash-set.js';
import { type LiveCacheKey, nameOfKey } from '../cache-key/cache-key.js';
import type { ForEachPage, KeyReader, KeyScan } from '../cache-key/key-scan.js';
import type { Namespaces } from '../cache-key/namespaces.js';
import type { NameQuotas } from './name-quotas.js';
import type { NamespaceCatalog } from './namespace-catalog.js';

/** The least that a cache key counts in a quota. */
const quotaKeyBytesMin = 128;
/** The share of a quota above which names count as crowding out the cache keys. */
const quotaCrowdedFraction = 0.9;
/** After a pass over the cache keys, the next one waits this many times as long as it took. */
const quotaPassPauseFactor = 2;
/** A namespace over its quota is trimmed to this share of its quota, so that the next write does not exceed it again. */
const quotaTrimFraction = 0.9;
/** The share of a cache that all quotas together can reserve. */
const quotaReservedFraction = 0.8;
/** Writes of cache keys whose outputs are being counted. Further ones are left to the next count. */
const quotaPendingKeysCountMax = 1024;

export interface KeyQuotasDeps {
  readonly catalog: Pick<NamespaceCatalog, 'all'>;
  readonly names: Pick<NameQuotas, 'bytesOf' | 'estimateOf'>;
  readonly keys: Pick<Namespaces, 'find' | 'blobsOf' | 'delete'>;
  readonly clock: Pick<Clock, 'now' | 'monotonic'>;
  readonly scan: Pick<KeyScan, 'add' | 'wake' | 'hurry'>;
  /** The time since the blob's last use. */
  idleSeconds(blob: BlobHash): number;
  /** Undefined unless the server is a cache. */
  readonly cacheBytesMax: number | undefined;
  /** Without it, a blob counts with its full size. */
  readonly sizes: BlobSizes | undefined;
  /** Throws during maintenance. */
  refuseWrites(): void;
  onTrimmed(namespace: string, keysCount: number): void;
}

export interface KeyUsage {
  /** 0 for a `*`. */
  readonly bytes: number;
  readonly evicted: QuotaEvictions | undefined;
}

export interface QuotaEstimate extends NamespaceQuota, Pick<KeyUsage, 'evicted'> {
  /** By names and keys. Undefined before the first pass, and for a `*`. */
  readonly usedBytes: number | undefined;
}

/** The distinct blobs of a namespace's keys. */
class Share {
  bytes = 0;
  readonly reserved = new HashSet();
  readonly #others = new HashSet();

  constructor(
    readonly quotaBytes: number,
    private readonly reservedBytesMax: number,
  ) {}

  /** Adds the blobs, at `bytesMin` or more, unless that would exceed `limit`. Returns whether it did. */
  add(blobs: readonly SizedBlob[], bytesMin = 0, limit = Number.POSITIVE_INFINITY): boolean {
    const added = blobs.filter(({ hash }) => !this.reserved.has(hash) && !this.#others.has(hash));
    const addedBytes = added.reduce((sum, { size }) => sum + size, 0);
    const bytes = this.bytes + Math.max(addedBytes, bytesMin);
    if (bytes > limit) return false;
    this.bytes = bytes;
    for (const { hash } of added) (bytes <= this.reservedBytesMax ? this.reserved : this.#others).add(hash);
    return true;
  }
}

export class KeyQuotas {
  #shares = new Map<string, Share>();
  /** A `*` has the sum of its namespaces. Each of those has its own count only as long as it has a share. */
  readonly #evicted = new Map<string, QuotaEvictions>();
  /** The shares that reserve blobs. Those of a `*` do not, because writers can create any number of them. */
  #reserving: readonly Share[] = [];
  /** The namespaces that have lost keys because their names take nearly all of the quota, and still do. */
  #crowded: readonly string[] = [];
  #isPassing = false;
  /** The keys written during the pass, which its scan may miss. Undefined if there were too many. */
  #overlapping: LiveCacheKey[] | undefined = [];
  #pendingCount = 0;
  /** When the last pass ended, when the pause after it ends, and when the next one is due. In monotonic time. */
  #passedAt = Number.NEGATIVE_INFINITY;
  #restedAt = Number.NEGATIVE_INFINITY;
  #wantedAt = Number.POSITIVE_INFINITY;
  readonly #reader: KeyReader = {
    isUrgent: true,
    dueAt: () => Math.max(this.#wantedAt, this.#restedAt),
    read: (forEachPage, pause) => this.#read(forEachPage, pause),
  };

  constructor(private readonly deps: KeyQuotasDeps) {
    deps.scan.add(this.#reader);
  }

  onWritten(cacheKey: LiveCacheKey): void {
    const quotas = quotasOf(this.deps.catalog.all, nameOfKey(cacheKey));
    if (quotas.length === 0) return;
    // A value may have no lease, so it is reserved before its writer's hold ends. The outputs that it names follow.
    for (const quota of quotas) this.#shareOf(quota).add([this.#valueOf(cacheKey)], quotaKeyBytesMin);
    if (!this.#isPassing) this.#add(cacheKey);
    else if ((this.#overlapping?.push(cacheKey) ?? 0) > quotaPendingKeysCountMax) this.#overlapping = undefined;
    if (this.#isOld()) this.#request();
  }

  onSettingsChanged(): void {
    if (this.#quotas().length > 0) this.#request();
    else [this.#shares, this.#reserving, this.#crowded] = [new Map(), [], []];
    this.#forgetEvictions();
  }

  #forgetEvictions(): void {
    const configured = new Set(this.#quotas().map(({ namespace }) => namespace));
    for (const namespace of this.#evicted.keys()) {
      if (!configured.has(namespace) && !this.#shares.has(namespace)) this.#evicted.delete(namespace);
    }
  }

  /** The namespaces whose names leave no space for cache keys, as of the last pass. Starts another if that is old. */
  crowded(): readonly string[] {
    if (this.#crowded.length > 0 && this.#isOld()) this.#request();
    return this.#crowded;
  }

  /** The blobs that eviction must skip. Waits only for the first pass. */
  async reserved(): Promise<Pick<HashSet, 'has'>> {
    if (this.#quotas().length > 0 && this.#isOld()) this.#request();
    if (!Number.isFinite(this.#passedAt)) await this.deps.scan.hurry(this.#reader);
    return { has: (blob) => this.#reserving.some(({ reserved }) => reserved.has(blob)) };
  }

  /** Waits for the pass that is running, and then for one that is wanted, without the pause between them. */
  async finishTrims(): Promise<void> {
    await this.deps.scan.hurry(this.#reader);
    this.#restedAt = Number.NEGATIVE_INFINITY;
    await this.deps.scan.hurry(this.#reader);
  }

  /** The usage of each namespace with a quota. Starts a pass, unless one has just ended. */
  async usage(): Promise<ReadonlyMap<string, KeyUsage>> {
    if (this.#quotas().length > 0 && this.deps.clock.monotonic() >= this.#restedAt && !this.#isPassing) this.#request();
    await this.deps.scan.hurry(this.#reader);
    const usageOf = (namespace: string) => ({
      bytes: this.#shares.get(namespace)?.bytes ?? 0,
      evicted: this.#evicted.get(namespace),
    });
    return new Map(
      [...this.#shares.keys(), ...this.#evicted.keys()].map((namespace) => [namespace, usageOf(namespace)]),
    );
  }

  /** The configured quotas, as of the last pass and the writes since. Starts no pass. */
  estimates(): QuotaEstimate[] {
    return this.#quotas().map(({ namespace, quotaBytes }) => {
      const share = Number.isFinite(this.#passedAt) ? this.#shares.get(namespace) : undefined;
      const usedBytes = share && share.bytes + this.deps.names.estimateOf(namespace);
      return { namespace, quotaBytes: quotaBytes!, usedBytes, evicted: this.#evicted.get(namespace) };
    });
  }

  /** The largest key with this name that a trim keeps beside others. Undefined without a quota. */
  async limitOf(name: string): Promise<Pick<EntryLimit, 'bytesMax' | 'quotaNamespace'> | undefined> {
    const limits = quotasOf(this.deps.catalog.all, name).map(async ({ namespace, quotaBytes }) => ({
      quotaNamespace: namespace,
      bytesMax: Math.floor(quotaTrimFraction * Math.max(0, quotaBytes - (await this.deps.names.bytesOf(namespace)))),
    }));
    return (await Promise.all(limits)).sort((a, b) => a.bytesMax - b.bytesMax)[0];
  }

  /** What the key counts if it shares no blob with another. */
  async bytesOf(cacheKey: LiveCacheKey): Promise<number> {
    return (await this.#blobsOf(cacheKey)).reduce((sum, { size }) => sum + size, 0);
  }

  #quotas() {
    return this.deps.catalog.all.filter(({ quotaBytes }) => quotaBytes !== undefined);
  }

  #shareOf({ namespace, quotaBytes }: NamespaceQuota): Share {
    if (!this.#shares.has(namespace)) this.#shares.set(namespace, new Share(quotaBytes, 0));
    return this.#shares.get(namespace)!;
  }

  #valueOf({ blob }: LiveCacheKey): SizedBlob {
    return { hash: blob.hash, size: this.deps.sizes?.sizeOf(blob) ?? blob.size };
  }

  async #blobsOf(cacheKey: LiveCacheKey): Promise<readonly SizedBlob[]> {
    const blobs = await this.deps.keys.blobsOf(cacheKey);
    return this.deps.sizes?.partsOf(blobs) ?? blobs;
  }

  #isOld(): boolean {
    return !this.#isPassing && this.deps.clock.monotonic() - this.#passedAt > accessLimits.quotaCountMilliseconds;
  }

  #add(cacheKey: LiveCacheKey): void {
    if (this.#pendingCount >= quotaPendingKeysCountMax) {
      this.#request();
      return;
    }
    this.#pendingCount++;
    const name = nameOfKey(cacheKey);
    const count = (blobs: readonly SizedBlob[]) => {
      for (const quota of quotasOf(this.deps.catalog.all, name)) {
        const share = this.#shareOf(quota);
        share.add(blobs);
        if (share.bytes + this.deps.names.estimateOf(quota.namespace) > share.quotaBytes) this.#request();
      }
    };
    this.#blobsOf(cacheKey)
      .then(count, () => this.#request())
      .finally(() => this.#pendingCount--);
  }

  /** Starts a pass now, or after the current scan and the pause. */
  #request(): void {
    this.#wantedAt = Number.NEGATIVE_INFINITY;
    if (!this.#isPassing) this.deps.scan.wake();
  }

  async #read(forEachPage: ForEachPage, pause: () => Promise<void>): Promise<void> {
    const { clock } = this.deps;
    const start = clock.monotonic();
    this.#wantedAt = Number.POSITIVE_INFINITY;
    this.#isPassing = true;
    this.#overlapping = [];
    try {
      await this.#pass(forEachPage, pause);
    } catch (error) {
      this.#wantedAt = Math.min(this.#wantedAt, clock.monotonic() + taskLimits.taskRetryMilliseconds);
      throw error;
    } finally {
      this.#isPassing = false;
      this.#passedAt = clock.monotonic();
      this.#restedAt = this.#passedAt + quotaPassPauseFactor * (this.#passedAt - start);
      if (this.#overlapping === undefined) this.#request();
      else for (const cacheKey of this.#overlapping) this.#add(cacheKey);
    }
  }

  async #pass(forEachPage: ForEachPage, pause: () => Promise<void>): Promise<void> {
    const { keys, names, cacheBytesMax = 0 } = this.deps;
    const all = this.#quotas();
    const quotas = all.filter(({ namespace }) => !namespace.endsWith('/*'));
    const isOutermost = (name: string) =>
      !quotas.some(({ namespace }) => namespace !== name && covers(namespace, name));
    const totalBytes = quotas.reduce((sum, each) => sum + (isOutermost(each.namespace) ? each.quotaBytes! : 0), 0);
    const reservedFraction = Math.min(1, (quotaReservedFraction * cacheBytesMax) / totalBytes);
    const found = this.#byLastUse(await keys.find((key) => quotasOf(all, nameOfKey(key)).length > 0, forEachPage));
    const shares = new Map<string, Share>();
    const failures: unknown[] = [];
    const deleted = new Set<LiveCacheKey>();
    const crowded: string[] = [];
    for (const { namespace, quotaBytes, isConfigured, members } of groupByQuota(all, found)) {
      const namedBytes = await names.bytesOf(namespace);
      const bytesMax = Math.max(0, quotaBytes - namedBytes);
      const own = members.filter((key) => !deleted.has(key));
      const fill = (limit: number) =>
        this.#fill(
          new Share(quotaBytes, isConfigured ? reservedFraction * quotaBytes : 0),
          own,
          { limit, bytesMax },
          pause,
        );
      let { share, left } = await fill(bytesMax);
      if (left.length > 0) {
        ({ share, left } = await fill(quotaTrimFraction * bytesMax));
        // A failure must not cost any namespace its reservation.
        const trimmed = await this.#trim(namespace, left).catch((error: unknown) => void failures.push(error));
        for (const key of trimmed ?? []) deleted.add(key);
      }
      const hasLostKeys = left.length > 0 || this.#crowded.includes(namespace);
      if (isConfigured && hasLostKeys && namedBytes > quotaCrowdedFraction * quotaBytes) crowded.push(namespace);
      shares.set(namespace, share);
    }
    this.#shares = shares;
    this.#reserving = quotas.map(({ namespace }) => shares.get(namespace)!);
    this.#crowded = crowded;
    this.#forgetEvictions();
    for (const key of this.#overlapping ?? []) {
      for (const quota of quotasOf(all, nameOfKey(key))) this.#shareOf(quota).add([this.#valueOf(key)]);
    }
    if (failures.length > 0) throw failures[0];
  }

  /** Sorts the most recently used keys first. A hit uses the key's value. */
  #byLastUse(keys: readonly LiveCacheKey[]): LiveCacheKey[] {
    const now = this.deps.clock.now();
    return keys
      .map((key) => ({ key, idle: this.#idleSeconds(key, now) }))
      .sort((a, b) => a.idle - b.idle || b.key.writtenAt - a.key.writtenAt)
      .map(({ key }) => key);
  }

  #idleSeconds({ blob, writtenAt }: LiveCacheKey, now: number): number {
    return Math.max(0, Math.min(this.deps.idleSeconds(blob.hash), Math.ceil((now - writtenAt) / 1000)));
  }

  /** Returns the keys if it has deleted them. */
  async #trim(namespace: string, keys: readonly LiveCacheKey[]): Promise<readonly LiveCacheKey[]> {
    if (keys.length === 0) return [];
    try {
      this.deps.refuseWrites();
    } catch {
      // Maintenance suspends the quotas.
      return [];
    }
    await this.deps.keys.delete(keys, { cause: 'quota', quota: namespace });
    const writtenAt = Float64Array.from(keys, (key) => key.writtenAt).sort()[keys.length >> 1]!;
    const ageSeconds = Math.max(0, Math.round((this.deps.clock.now() - writtenAt) / 1000));
    for (const each of new Set([
      namespace,
      quotaSettingsOf(this.deps.catalog.all, namespace)?.namespace ?? namespace,
    ])) {
      this.#evicted.set(each, { keys: keys.length + (this.#evicted.get(each)?.keys ?? 0), ageSeconds });
    }
    this.deps.onTrimmed(namespace, keys.length);
    return keys;
  }

  /** Adds keys in order until one does not fit, and returns that one and the rest. A key above `limit` may fill `bytesMax`. */
  async #fill(
    share: Share,
    keys: readonly LiveCacheKey[],
    { limit, bytesMax }: { readonly limit: number; readonly bytesMax: number },
    pause: () => Promise<void>,
  ) {
    const left: LiveCacheKey[] = [];
    for (let at = 0; at < keys.length; at += gatewayLimits.namespaceReadsCountMax) {
      await pause();
      const some = keys.slice(at, at + gatewayLimits.namespaceReadsCountMax);
      for (const [index, blobs] of (await Promise.all(some.map((key) => this.#blobsOf(key)))).entries()) {
        const isOversized = blobs.reduce((sum, { size }) => sum + size, 0) > limit;
        if (share.add(blobs, quotaKeyBytesMin, isOversized ? bytesMax : limit)) continue;
        // A key that could never fit must not take all older ones with it.
        if (isOversized) left.push(some[index]!);
        else return { share, left: left.concat(keys.slice(at + index)) };
      }
    }
    return { share, left };
  }
}

interface QuotaGroup extends NamespaceQuota {
  /** False if the quota comes from a `*`. */
  readonly isConfigured: boolean;
  readonly members: LiveCacheKey[];
}

/** Keeps the order of the keys. Inner namespaces come first, since what they lose may be enough for the outer ones. */
function groupByQuota(all: readonly NamespaceSettings[], keys: readonly LiveCacheKey[]): QuotaGroup[] {
  const groups = new Map<string, QuotaGroup>();
  for (const { namespace, quotaBytes } of all) {
    if (quotaBytes && !namespace.endsWith('/*'))
      groups.set(namespace, { namespace, quotaBytes, isConfigured: true, members: [] });
  }
  for (const key of keys) {
    for (const quota of quotasOf(all, nameOfKey(key))) {
      if (!groups.has(quota.namespace)) groups.set(quota.namespace, { ...quota, isConfigured: false, members: [] });
      groups.get(quota.namespace)!.members.push(key);
    }
  }
  return [...groups.values()].sort((a, b) => b.namespace.length - a.namespace.length);
}
