// The key records of a tier. A cache key can change, so every read asks the upstream, and the local copy serves only
// while the upstream is away or inconclusive. Each response updates or removes that copy, and a removal of any keys
// suspends it: see key-copies.ts. An alias cannot change, but the upstream can lose it, so a response counts only for a few
// seconds. An alias gets a copy once the tier has hashed its blob, except that of a git-lfs object, because only the upstream
// knows its readers.

import { Batcher, type Queued } from '../base/async/batcher.js';
import { nextTurn } from '../base/clock.js';
import { type BlobHash, type Digest, emptyDigest, hashesEqual, hashKey } from '../base/digest.js';
import { protocolLimits } from '../base/limits/protocol.js';
import { tierLimits } from '../base/limits/tier.js';
import type { LfsAccess, LfsReaders } from '../base/names/lfs-access.js';
import type { BlobStore } from '../base/store/blob-store.js';
import type { KeyReadOptions, KeyRecord, KeyRecordStore, LocalKeyRecordStore } from '../base/store/key-record-store.js';
import type { UpstreamRecord } from '../client/services/tier-client.js';
import { inRunsOf } from '../client/transport/wire.js';
import { type CacheKeyName, recordKeyOf, renamedRecord, storedNameOf } from '../names/cache-key/cache-key.js';
import { emptySha256 } from '../names/cache-key/sha256-store.js';
import { decodeTarget, encodeAlias, isAlias } from '../names/cache-key/target.js';
import { confirmedRecord, stampCopy } from './key-copies.js';
import { Recent } from './recent.js';
import type { TierReads, TierReadsDeps } from './tier-reads.js';
import { type Upstream, UpstreamAway, UpstreamInconclusive, upstreamCutOff } from './upstream.js';

export interface TierKeyRecordsDeps extends Pick<TierReadsDeps, 'onLocalFailure' | 'clock'> {
  readonly upstream: Pick<Upstream, 'call' | 'contact'>;
  readonly local: LocalKeyRecordStore;
  readonly localBlobs: Pick<BlobStore, 'stat'>;
  readonly reads: Pick<TierReads, 'confirm' | 'isConfirmed'>;
}

type Value = Uint8Array | undefined;

/** An error stands for a key that has no usable copy while the upstream is away. */
type Lookup = Omit<UpstreamRecord, 'key'> | UpstreamAway;

const noReaders: LfsReaders = { repositories: [], uploaders: [] };

export class TierKeyRecords implements KeyRecordStore, LfsAccess {
  /** The lookups of one event loop turn share a call. None joins a call in flight, whose response could be stale. */
  readonly #lookups = new Batcher<BlobHash, Lookup>({
    select: (queue) => queue,
    schedule: nextTurn,
    run: async (batch) => this.#lookUpAll(batch),
  });

  readonly isRemote = true;
  /** By SHA-256, the blob and the readers that the upstream has just reported. */
  readonly #aliases: Recent<Digest>;
  readonly #readers: Recent<Pick<UpstreamRecord, 'readers'>>;

  constructor(private readonly deps: TierKeyRecordsDeps) {
    this.#aliases = new Recent(deps.clock, tierLimits.upstreamPresenceMilliseconds);
    this.#readers = new Recent(deps.clock, tierLimits.upstreamPresenceMilliseconds);
  }

  /** The time of the upstream's last removal of keys, as far as the tier knows; 0 if it knows of none. */
  get removedAt(): number {
    return this.deps.upstream.contact.info.keysRemovedAt ?? 0;
  }

  async read(keys: readonly BlobHash[], options?: KeyReadOptions): Promise<Value[]> {
    const read = (key: BlobHash) => {
      const blob = this.confirmedAlias(key);
      return blob ? { value: encodeAlias(blob) } : this.#lookups.add(key);
    };
    const lookups = await Promise.all(keys.map(read));
    return lookups.map((lookup) => {
      if (!(lookup instanceof UpstreamAway)) return lookup.value;
      if (options?.provesAbsence) throw lookup;
      return undefined;
    });
  }

  mayBeRecorded(): boolean {
    return true;
  }

  /** An object without an alias has no readers. */
  readersOf(oids: readonly BlobHash[]): Promise<(LfsReaders | undefined)[]> {
    const readersOf = async (oid: BlobHash) => {
      if (hashesEqual(oid, emptySha256)) return undefined;
      const reported = this.#readers.get(oid);
      if (reported !== undefined) return reported.readers;
      const lookup = await this.#lookups.add(oid);
      if (lookup instanceof UpstreamAway) throw lookup;
      return lookup.value === undefined ? noReaders : lookup.readers;
    };
    return Promise.all(oids.map(readersOf));
  }

  async addUploader(key: BlobHash, uploader: string): Promise<void> {
    const [bytes] = await this.read([key]);
    if (bytes !== undefined) await this.#send([{ key, bytes }], uploader);
  }

  /** The blob of an alias that the upstream has just reported, unless it is a git-lfs object. */
  confirmedAlias(sha256: BlobHash): Digest | undefined {
    const blob = this.#aliases.get(sha256);
    return blob && this.deps.reads.isConfirmed(blob.hash) && !this.#readers.last(sha256)?.readers ? blob : undefined;
  }

  /** The blob of an alias that the tier has verified. */
  async verifiedAlias(sha256: BlobHash): Promise<Digest | undefined> {
    if (hashesEqual(sha256, emptySha256)) return emptyDigest;
    const [copy] = await this.deps.local.read([sha256]);
    return copy && isAlias(copy) ? decodeTarget(copy) : undefined;
  }

  /** The blob that a key or an alias had when the tier saw it last. */
  async lastTarget(key: BlobHash): Promise<Digest | undefined> {
    const [copy] = await this.deps.local.read([key]);
    return copy ? decodeTarget(copy) : this.#aliases.last(key);
  }

  /** Records that the upstream has this blob, but not which callers may read it. */
  confirmAlias(sha256: BlobHash, blob: Digest): void {
    this.#aliases.set(sha256, blob);
    this.deps.reads.confirm(blob);
  }

  /** Stores the copies of aliases that the tier has verified, if the upstream last reported them without readers. */
  async keepVerified(aliases: readonly { readonly sha256: BlobHash; readonly blob: Digest }[]): Promise<void> {
    const isPublic = (reported: Pick<UpstreamRecord, 'readers'> | undefined) => reported && !reported.readers;
    const kept = aliases.filter(({ sha256 }) => isPublic(this.#readers.last(sha256)));
    await this.#copy(kept.map(({ sha256, blob }) => ({ key: sha256, value: encodeAlias(blob) })));
  }

  /** Stores the copy of an alias whose blob is no secret, whatever the upstream has reported. */
  keepWellKnown(sha256: BlobHash, blob: Digest): Promise<void> {
    return this.#copy([{ key: sha256, value: encodeAlias(blob) }]);
  }

  /**
   * Takes what the upstream has just reported. A record without a value is absent there. For cache keys, pass `removedAt` as it
   * was before the request, because a response can be older than a removal that the tier has learned of meanwhile.
   */
  async learn(records: readonly UpstreamRecord[], removedAt = 0): Promise<void> {
    const changes = records.flatMap(({ key, value, readers }): UpstreamRecord[] => {
      if (value === undefined) this.#aliases.delete(key);
      else this.deps.reads.confirm(decodeTarget(value));
      if (value === undefined || !isAlias(value)) return [{ key, value: value && stampCopy(value, removedAt) }];
      this.#aliases.set(key, decodeTarget(value));
      this.#readers.set(key, { readers });
      return readers ? [{ key, value: undefined }] : [];
    });
    await this.#copy(changes);
  }

  #lookUpAll(batch: readonly Queued<BlobHash, Lookup>[]): void {
    const byKey = new Map<string, Queued<BlobHash, Lookup>[]>();
    for (const lookup of batch) {
      const key = hashKey(lookup.request);
      const same = byKey.get(key) ?? [];
      same.push(lookup);
      byKey.set(key, same);
    }
    for (const run of inRunsOf([...byKey.values()], protocolLimits.keyRecordsInResponseCountMax)) {
      this.#settle(run);
    }
  }

  /** Each element of `run` has the lookups of one key. */
  #settle(run: readonly Queued<BlobHash, Lookup>[][]): void {
    this.#lookUp(run.map(([first]) => first!.request)).then(
      (values) => {
        for (const [index, same] of run.entries()) for (const { resolve } of same) resolve(values[index]!);
      },
      (error: unknown) => {
        // One key can fail the call, and the others must not be served stale because of it.
        if (error instanceof UpstreamInconclusive && run.length > 1) for (const same of run) this.#settle([same]);
        else for (const { reject } of run.flat()) reject(error);
      },
    );
  }

  async #lookUp(keys: readonly BlobHash[]): Promise<Lookup[]> {
    const { upstream } = this.deps;
    const { removedAt } = this;
    let records: UpstreamRecord[];
    let isCutOff: boolean;
    try {
      ({ records, isCutOff } = await upstream.call(({ tier }) => tier.readKeys(keys)));
    } catch (error) {
      if (error instanceof UpstreamAway) return this.#readCopies(keys, error);
      const [copy] =
        error instanceof UpstreamInconclusive && keys.length === 1 ? await this.#confirmedCopies(keys) : [];
      if (copy !== undefined) return [{ value: copy }];
      throw error;
    }
    await this.learn(isCutOff ? records.filter(({ value }) => value !== undefined) : records, removedAt);
    if (!isCutOff) return records;
    return (await this.#readCopies(keys, upstreamCutOff())).map((copy, index) =>
      records[index]!.value ? records[index]! : copy,
    );
  }

  /** Like the upstream, serves a record only if it can also serve the record's blob. */
  async #readCopies(keys: readonly BlobHash[], away: UpstreamAway): Promise<Lookup[]> {
    const { localBlobs } = this.deps;
    const copies = await this.#confirmedCopies(keys);
    const stats = (await localBlobs.stat(copies.flatMap((copy) => (copy ? [decodeTarget(copy).hash] : [])))).values();
    return copies.map((copy) => (copy && stats.next().value ? { value: copy } : away));
  }

  async #confirmedCopies(keys: readonly BlobHash[]): Promise<Value[]> {
    return (await this.deps.local.read(keys)).map((copy) => copy && confirmedRecord(copy, this.removedAt));
  }

  /** The upstream must have the records' blobs. */
  write(keyRecords: readonly KeyRecord[]): Promise<void> {
    return this.#send(keyRecords);
  }

  keep(keyRecords: readonly KeyRecord[]): Promise<void> {
    return this.#send(keyRecords);
  }

  async #send(keyRecords: readonly KeyRecord[], uploader?: string): Promise<void> {
    const { upstream } = this.deps;
    for (const run of inRunsOf(keyRecords, protocolLimits.keyRecordsInResponseCountMax)) {
      const { removedAt } = this;
      await this.learn(await upstream.call(({ tier }) => tier.writeKeys(run, uploader)), removedAt);
    }
  }

  written(key: BlobHash, signal: AbortSignal): Promise<void> {
    return this.deps.local.written(key, signal);
  }

  /** Makes the local records equal to the upstream's. */
  async #copy(records: readonly UpstreamRecord[]): Promise<void> {
    const { local, onLocalFailure } = this.deps;
    const copies = await local.read(records.map(({ key }) => key));
    const changed = records.filter(({ value }, index) => !isSame(value, copies[index]));
    const gone = changed.filter(({ value }) => value === undefined).map(({ key }) => key);
    const newer = changed.flatMap(({ key, value }) => (value ? [{ key, bytes: value }] : []));
    if (newer.length > 0) {
      await local.write(newer).catch((error: unknown) => {
        onLocalFailure(error);
        // A full disk still allows deletions, and no copy is better than an outdated one.
        gone.push(...newer.map(({ key }) => key));
      });
    }
    if (gone.length > 0) await local.delete(gone).catch(onLocalFailure);
  }
}

/**
 * What to `learn` from the upstream's value of a key, or from its miss. An action result has a name in each protocol. Its
 * copy is under the name that they share, as on the upstream.
 */
export function recordOfKey(name: CacheKeyName, value: Value): UpstreamRecord {
  const stored = storedNameOf(name);
  return { key: recordKeyOf(stored), value: value && stored !== name ? renamedRecord(value, stored) : value };
}

function isSame(a: Value, b: Value): boolean {
  return a === undefined || b === undefined ? a === b : Buffer.compare(a, b) === 0;
}
