// The key records of a tier. A cache key can change, so every read asks the upstream, and the local copy serves only
// while the upstream is away or inconclusive. Each response updates or removes that copy. An alias cannot change,
// but the upstream can lose it, so its copy serves only for a few seconds after a response. The alias of a git-lfs
// object gets no copy, because only the upstream knows its readers.

import { Batcher, type Queued } from '../base/async/batcher.js';
import type { BlobStore } from '../base/blob-store.js';
import { nextTurn } from '../base/clock.js';
import { type BlobHash, hashesEqual, hashKey } from '../base/digest.js';
import type { KeyReadOptions, KeyRecord, KeyRecordStore, LocalKeyRecordStore } from '../base/key-record-store.js';
import type { LfsAccess, LfsReaders } from '../base/lfs-access.js';
import { limits } from '../base/limits.js';
import type { UpstreamRecord } from '../client/services/tier-client.js';
import { inRunsOf } from '../client/transport/wire.js';
import { emptySha256 } from '../names/cache-key/sha256-store.js';
import { decodeTarget, isAlias } from '../names/cache-key/target.js';
import type { Recent } from './recent.js';
import type { TierReads, TierReadsDeps } from './tier-reads.js';
import type { TierStore } from './tier-store.js';
import type { UnverifiedAliases } from './unverified-aliases.js';
import { type Upstream, UpstreamAway, UpstreamInconclusive, upstreamCutOff } from './upstream.js';

export interface TierKeyRecordsDeps extends Pick<TierReadsDeps, 'onLocalFailure'> {
  readonly upstream: Pick<Upstream, 'call'>;
  readonly local: LocalKeyRecordStore;
  readonly localBlobs: Pick<BlobStore, 'stat'>;
  readonly reads: Pick<TierReads, 'confirm'>;
  readonly store: Pick<TierStore, 'settled'>;
  readonly aliases: Pick<UnverifiedAliases, 'add'>;
  /** By blob, the `hashKey` of the alias that the upstream has just reported or acknowledged. */
  readonly confirmedAliases: Recent<string>;
  /** By SHA-256, what the upstream has just reported with an alias. */
  readonly reportedReaders: Recent<Pick<UpstreamRecord, 'readers'>>;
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

  constructor(private readonly deps: TierKeyRecordsDeps) {}

  async read(keys: readonly BlobHash[], options?: KeyReadOptions): Promise<Value[]> {
    const copies = await this.deps.local.read(keys);
    const read = (key: BlobHash, bytes: Value) =>
      bytes && this.#isConfirmed({ key, bytes }) ? { value: bytes } : this.#lookups.add(key);
    const lookups = await Promise.all(keys.map((key, index) => read(key, copies[index])));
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
      const reported = this.deps.reportedReaders.get(oid);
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

  /** Stores the copy of an alias that the tier has verified. */
  async keepVerified(alias: KeyRecord): Promise<void> {
    const [readers] = await this.readersOf([alias.key]).catch(() => [noReaders]);
    if (readers === undefined) await this.deps.local.keep([alias]).catch(this.deps.onLocalFailure);
  }

  #isConfirmed({ key, bytes }: KeyRecord): boolean {
    const confirmed = isAlias(bytes) ? this.deps.confirmedAliases.get(decodeTarget(bytes).hash) : undefined;
    return confirmed === hashKey(key);
  }

  #lookUpAll(batch: readonly Queued<BlobHash, Lookup>[]): void {
    const byKey = new Map<string, Queued<BlobHash, Lookup>[]>();
    for (const lookup of batch) {
      const key = hashKey(lookup.request);
      const same = byKey.get(key) ?? [];
      same.push(lookup);
      byKey.set(key, same);
    }
    for (const run of inRunsOf([...byKey.values()], limits.keyRecordsInResponseCountMax)) {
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
    const { upstream, local, reads, aliases } = this.deps;
    let records: UpstreamRecord[];
    let isCutOff: boolean;
    try {
      ({ records, isCutOff } = await upstream.call(({ tier }) => tier.readKeys(keys)));
    } catch (error) {
      if (error instanceof UpstreamAway) return this.#readCopies(keys, error);
      const [copy] = error instanceof UpstreamInconclusive && keys.length === 1 ? await local.read(keys) : [];
      if (copy !== undefined) return [{ value: copy }];
      throw error;
    }
    const copies = await local.read(keys);
    const trusted = records.flatMap(({ key, value, readers }, index): UpstreamRecord[] => {
      const copy = copies[index];
      if (value === undefined) return isCutOff ? [] : [{ key, value }];
      const blob = decodeTarget(value);
      reads.confirm(blob);
      if (!isAlias(value)) return [{ key, value }];
      if (copy === undefined || !hashesEqual(decodeTarget(copy).hash, blob.hash)) aliases.add(key, blob.hash);
      return readers ? [{ key, value: undefined }] : [];
    });
    this.#confirmAliases(records);
    await this.#copy(trusted);
    if (!isCutOff) return records;
    return (await this.#readCopies(keys, upstreamCutOff())).map((copy, index) =>
      records[index]!.value ? records[index]! : copy,
    );
  }

  /** Like the upstream, serves a record only if it can also serve the record's blob. */
  async #readCopies(keys: readonly BlobHash[], away: UpstreamAway): Promise<Lookup[]> {
    const { local, localBlobs } = this.deps;
    const copies = await local.read(keys);
    const stats = (await localBlobs.stat(copies.flatMap((copy) => (copy ? [decodeTarget(copy).hash] : [])))).values();
    return copies.map((copy) => (copy && stats.next().value ? { value: copy } : away));
  }

  #confirmAliases(records: readonly UpstreamRecord[]): void {
    for (const { key, value, readers } of records) {
      if (value === undefined || !isAlias(value)) continue;
      this.deps.confirmedAliases.set(decodeTarget(value).hash, hashKey(key));
      this.deps.reportedReaders.set(key, { readers });
    }
  }

  async write(keyRecords: readonly KeyRecord[]): Promise<void> {
    await this.#awaitBlobs(keyRecords);
    await this.#send(keyRecords);
  }

  /** A local copy alone does not show that the upstream still has the record. */
  async keep(keyRecords: readonly KeyRecord[]): Promise<void> {
    await this.#awaitBlobs(keyRecords);
    await this.#send(keyRecords.filter((record) => !this.#isConfirmed(record)));
  }

  /** The upstream checks a record against its blob, whose write the caller may start in the same turn. */
  async #awaitBlobs(keyRecords: readonly KeyRecord[]): Promise<void> {
    await Promise.resolve();
    await this.deps.store.settled(keyRecords.map(({ bytes }) => decodeTarget(bytes).hash));
  }

  async #send(keyRecords: readonly KeyRecord[], uploader?: string): Promise<void> {
    const { upstream } = this.deps;
    for (const run of inRunsOf(keyRecords, limits.keyRecordsInResponseCountMax)) {
      const stored = await upstream.call(({ tier }) => tier.writeKeys(run, uploader));
      this.#confirmAliases(stored);
      await this.#copy(stored.map(({ key, value, readers }) => ({ key, value: readers ? undefined : value })));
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

function isSame(a: Value, b: Value): boolean {
  return a === undefined || b === undefined ? a === b : Buffer.compare(a, b) === 0;
}
