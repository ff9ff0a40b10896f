// The key records of a tier. A cache key can change, so every read asks the upstream, and the local copy serves only
// while the upstream is away. Each response updates or removes that copy. An alias cannot change, so a local one is
// used as it is.

import { Batcher, type Queued } from '../base/async/batcher.js';
import { type Clock, nextTurn } from '../base/clock.js';
import { type BlobHash, hashKey } from '../base/digest.js';
import type { KeyRecord, KeyRecordStore, LocalKeyRecordStore } from '../base/key-record-store.js';
import { limits } from '../base/limits.js';
import { inRunsOf } from '../client/transport/wire.js';
import { decodeTarget, isAlias } from '../names/cache-key/target.js';
import { Recent } from './recent.js';
import type { TierReads, TierReadsDeps } from './tier-reads.js';
import type { TierStore } from './tier-store.js';
import type { UnverifiedAliases } from './unverified-aliases.js';
import { type Upstream, UpstreamAway } from './upstream.js';

export interface TierKeyRecordsDeps extends Pick<TierReadsDeps, 'onLocalFailure'> {
  readonly upstream: Pick<Upstream, 'call'>;
  readonly local: LocalKeyRecordStore;
  readonly reads: Pick<TierReads, 'confirm'>;
  readonly store: Pick<TierStore, 'settled'>;
  readonly aliases: Pick<UnverifiedAliases, 'add'>;
  readonly clock: Pick<Clock, 'monotonic'>;
}

type Value = Uint8Array | undefined;

export class TierKeyRecords implements KeyRecordStore {
  /** The lookups of one event loop turn share a call. None joins a call in flight, whose response could be stale. */
  readonly #lookups = new Batcher<BlobHash, Value>({
    select: (queue) => queue,
    schedule: nextTurn,
    run: async (batch) => this.#lookUpAll(batch),
  });
  /** The aliases that the upstream has just acknowledged. */
  readonly #sent: Recent<true>;

  constructor(private readonly deps: TierKeyRecordsDeps) {
    this.#sent = new Recent(deps.clock, limits.upstreamPresenceMilliseconds);
  }

  async read(keys: readonly BlobHash[]): Promise<Value[]> {
    const copies = await this.deps.local.read(keys);
    return Promise.all(copies.map((copy, index) => (copy && isAlias(copy) ? copy : this.#lookups.add(keys[index]!))));
  }

  #lookUpAll(batch: readonly Queued<BlobHash, Value>[]): void {
    const byKey = new Map<string, Queued<BlobHash, Value>[]>();
    for (const lookup of batch) {
      const key = hashKey(lookup.request);
      const same = byKey.get(key) ?? [];
      same.push(lookup);
      byKey.set(key, same);
    }
    for (const run of inRunsOf([...byKey.values()], limits.keyRecordsInResponseCountMax)) {
      this.#lookUp(run.map(([first]) => first!.request)).then(
        (values) => {
          for (const [index, same] of run.entries()) for (const { resolve } of same) resolve(values[index]);
        },
        (error: unknown) => {
          for (const { reject } of run.flat()) reject(error);
        },
      );
    }
  }

  async #lookUp(keys: readonly BlobHash[]): Promise<Value[]> {
    const { upstream, local, reads, aliases } = this.deps;
    let values: Value[];
    try {
      values = await upstream.call(({ tier }) => tier.readKeys(keys));
    } catch (error) {
      if (error instanceof UpstreamAway) return local.read(keys);
      throw error;
    }
    for (const [index, value] of values.entries()) {
      if (value === undefined) continue;
      reads.confirm(decodeTarget(value));
      if (isAlias(value)) aliases.add(keys[index]!, decodeTarget(value).hash);
    }
    const cacheKeys = keys.map((key, index) => ({ key, value: values[index] }));
    await this.#copy(cacheKeys.filter(({ value }) => value === undefined || !isAlias(value)));
    return values;
  }

  async write(keyRecords: readonly KeyRecord[]): Promise<void> {
    const { upstream, store } = this.deps;
    // The upstream verifies an alias against its blob, which the caller may be writing concurrently.
    await Promise.resolve();
    await store.settled(keyRecords.map(({ bytes }) => decodeTarget(bytes).hash));
    const send = async (run: readonly KeyRecord[]) => {
      const values = await upstream.call(({ tier }) => tier.writeKeys(run));
      const stored = run.map(({ key }, index) => ({ key, value: values[index] }));
      for (const { key, value } of stored) if (value && isAlias(value)) this.#sent.set(key, true);
      await this.#copy(stored);
    };
    for (const run of inRunsOf(keyRecords, limits.keyRecordsInResponseCountMax)) await send(run);
  }

  /** A local copy does not show that the upstream still has the record. */
  keep(keyRecords: readonly KeyRecord[]): Promise<void> {
    return this.write(keyRecords.filter(({ key }) => this.#sent.get(key) === undefined));
  }

  written(key: BlobHash, signal: AbortSignal): Promise<void> {
    return this.deps.local.written(key, signal);
  }

  /** Makes the local records equal to the upstream's. */
  async #copy(records: readonly { readonly key: BlobHash; readonly value: Value }[]): Promise<void> {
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
