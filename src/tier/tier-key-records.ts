// The key records of a tier. A cache key can change, so every read asks the upstream, and the local copy serves only
// while the upstream is away or inconclusive. Each response updates or removes that copy. An alias cannot change,
// but the upstream can lose it, so its copy serves only for a few seconds after a response.

import { Batcher, type Queued } from '../base/async/batcher.js';
import type { BlobStore } from '../base/blob-store.js';
import { nextTurn } from '../base/clock.js';
import { type BlobHash, hashesEqual, hashKey } from '../base/digest.js';
import type { KeyReadOptions, KeyRecord, KeyRecordStore, LocalKeyRecordStore } from '../base/key-record-store.js';
import { limits } from '../base/limits.js';
import { inRunsOf } from '../client/transport/wire.js';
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
}

type Value = Uint8Array | undefined;

/** An error stands for a key that has no usable copy while the upstream is away. */
type Lookup = Value | UpstreamAway;

/** What the upstream has under a key. */
interface Stored {
  readonly key: BlobHash;
  readonly value: Value;
}

export class TierKeyRecords implements KeyRecordStore {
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
      bytes && this.#isConfirmed({ key, bytes }) ? bytes : this.#lookups.add(key);
    const lookups = await Promise.all(keys.map((key, index) => read(key, copies[index])));
    return lookups.map((lookup) => {
      if (!(lookup instanceof UpstreamAway)) return lookup;
      if (options?.provesAbsence) throw lookup;
      return undefined;
    });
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
        for (const [index, same] of run.entries()) for (const { resolve } of same) resolve(values[index]);
      },
      (error: unknown) => {
        // One key can fail the call, and the others must not be served stale because of it.
        if (error instanceof UpstreamInconclusive && run.length > 1) for (const same of run) this.#settle([same]);
        else for (const { reject } of run.flat()) reject(error);
      },
    );
  }

  async #lookUp(keys: readonly BlobHash[]): Promise<Lookup[]> {
    const { upstream, local, reads, aliases, confirmedAliases } = this.deps;
    let values: Value[];
    let isCutOff: boolean;
    try {
      ({ values, isCutOff } = await upstream.call(({ tier }) => tier.readKeys(keys)));
    } catch (error) {
      if (error instanceof UpstreamAway) return this.#readCopies(keys, error);
      const [copy] = error instanceof UpstreamInconclusive && keys.length === 1 ? await local.read(keys) : [];
      if (copy !== undefined) return [copy];
      throw error;
    }
    const copies = await local.read(keys);
    const trusted = keys.flatMap((key, index): Stored[] => {
      const [value, copy] = [values[index], copies[index]];
      if (value === undefined) return isCutOff ? [] : [{ key, value }];
      const blob = decodeTarget(value);
      reads.confirm(blob);
      if (!isAlias(value)) return [{ key, value }];
      confirmedAliases.set(blob.hash, hashKey(key));
      if (copy === undefined || !hashesEqual(decodeTarget(copy).hash, blob.hash)) aliases.add(key, blob.hash);
      return [];
    });
    await this.#copy(trusted);
    if (!isCutOff) return values;
    return (await this.#readCopies(keys, upstreamCutOff())).map((copy, index) => values[index] ?? copy);
  }

  /** Like the upstream, serves a record only if it can also serve the record's blob. */
  async #readCopies(keys: readonly BlobHash[], away: UpstreamAway): Promise<Lookup[]> {
    const { local, localBlobs } = this.deps;
    const copies = await local.read(keys);
    const stats = (await localBlobs.stat(copies.flatMap((copy) => (copy ? [decodeTarget(copy).hash] : [])))).values();
    return copies.map((copy) => (copy && stats.next().value ? copy : away));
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

  async #send(keyRecords: readonly KeyRecord[]): Promise<void> {
    const { upstream, confirmedAliases } = this.deps;
    for (const run of inRunsOf(keyRecords, limits.keyRecordsInResponseCountMax)) {
      const values = await upstream.call(({ tier }) => tier.writeKeys(run));
      const stored = run.map(({ key }, index) => ({ key, value: values[index] }));
      for (const { key, value } of stored) {
        if (value && isAlias(value)) confirmedAliases.set(decodeTarget(value).hash, hashKey(key));
      }
      await this.#copy(stored);
    }
  }

  written(key: BlobHash, signal: AbortSignal): Promise<void> {
    return this.deps.local.written(key, signal);
  }

  /** Makes the local records equal to the upstream's. */
  async #copy(records: readonly Stored[]): Promise<void> {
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
