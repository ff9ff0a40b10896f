// Notices that a node's store has gone back in time: a restored VM snapshot, an old copy of the data directory, or a clone that has run
// in its place. The store has a counter, and the metadata remembers its highest value. The node increments it at its start, at its stop,
// and every `generationMilliseconds` while the store changes; first on its disk, then in the metadata. A store whose counter is lower
// than the remembered one has gone back, and loses its place as a replica until it is backfilled (`lost-store.ts`).
//
// A copy that was taken within the last interval before a crash has the right counter. It cannot be told from the store after that
// crash, so a node that did not stop cleanly compares all its partitions with the other replicas.

import { type Clock, sleep } from '../../../base/clock.js';
import { limits } from '../../../base/limits.js';
import { decodeJsonRow, encodeJsonRow } from '../../../meta/json-row.js';
import { textKey, unchanged } from '../../../meta/keys.js';
import type { KeyValue, KvStore } from '../../../meta/kv.js';
import { demoteStore } from './lost-store.js';

export interface GenerationRecord {
  readonly clusterId: string;
  readonly generation: number;
  /** The node stopped cleanly, and had no comparison left to do. */
  readonly isClean: boolean;
  /** The store has been a replica in this cluster, so it has no blobs from before it joined. */
  readonly isReplica: boolean;
}

/** In the data directory. One call at a time. */
export interface GenerationFile {
  /** Undefined if there is none, or it is damaged. */
  read(): Promise<GenerationRecord | undefined>;
  write(record: GenerationRecord): Promise<void>;
}

export interface StoreGenerationDeps {
  readonly kv: Pick<KvStore, 'get' | 'txn'>;
  readonly clock: Pick<Clock, 'after'>;
  readonly file: GenerationFile;
  readonly clusterId: string;
  readonly nodeId: string;
  readonly storeId: string;
  onRolledBack(generations: { readonly found: number; readonly expected: number }): void;
  /** Told why the counter could not be incremented, and not again until it could be. */
  onFailed(error: unknown): void;
}

export interface WatchedStore {
  /** Changes whenever the store does. */
  changesCount(): number;
  /** As `GenerationRecord.isReplica`. */
  isReplica(): boolean;
}

/** Not under `cluster/`, where every change makes all nodes read the placement's rows again. */
const prefix = 'retain/generations/';

export class StoreGeneration {
  /** Whether the store may lack recent changes without its counter showing it. */
  readonly needsComparison: boolean;
  readonly #deps: StoreGenerationDeps;
  readonly #key: Uint8Array;
  readonly #stopping = new AbortController();
  #generation: number;
  #isReplica: boolean;
  #isInTrouble = false;
  #isClosed = false;
  #running: Promise<void> | undefined;
  #writing: Promise<void> = Promise.resolve();

  private constructor(deps: StoreGenerationDeps, found: GenerationRecord | undefined, remembered: number) {
    this.#deps = deps;
    this.#key = textKey(prefix + deps.nodeId);
    this.#generation = found?.generation ?? 0;
    this.#isReplica = found?.isReplica ?? false;
    // A higher counter means that the metadata has gone back, and with it the rows that mark replicas as stale.
    this.needsComparison = found !== undefined && (!found.isClean || found.generation > remembered);
  }

  /** To be called after `recordStoreId`, and before others can ask the node for blobs. Fails as the metadata does, but not on a full disk. */
  static async open(deps: StoreGenerationDeps): Promise<StoreGeneration> {
    const [record, row] = await Promise.all([deps.file.read(), deps.kv.get(textKey(prefix + deps.nodeId))]);
    const found = record?.clusterId === deps.clusterId ? record : undefined;
    const generation = new StoreGeneration(deps, found, rememberedIn(row, deps.storeId));
    await generation.#check(row);
    await generation.#attempt(() => generation.#increment(row, false));
    return generation;
  }

  /** As `GenerationRecord.isReplica`. */
  get isReplica(): boolean {
    return this.#isReplica;
  }

  /** To be called when the node has registered, which a clone of a running node cannot. */
  start(store: WatchedStore): void {
    this.#running = this.#run(store);
  }

  /** To be called when the store changes no more. Without the metadata it gives up soon. Never rejects. */
  async close(isClean: boolean): Promise<void> {
    if (this.#running === undefined) return;
    this.#stopping.abort();
    const done = new AbortController();
    const closing = this.#running.then(() => this.#attempt(() => this.#step(true, isClean)));
    void closing.then(() => done.abort());
    await sleep(this.#deps.clock, limits.generationCloseMillisecondsMax, done.signal);
    this.#isClosed = true;
    await this.#writing.catch(() => {});
  }

  async #run(store: WatchedStore): Promise<void> {
    const { signal } = this.#stopping;
    let counted = 0;
    this.#isReplica &&= store.isReplica();
    while (!signal.aborted) {
      const count = store.changesCount();
      const isNewReplica = !this.#isReplica && store.isReplica();
      this.#isReplica ||= isNewReplica;
      await this.#attempt(() => this.#step(count !== counted || isNewReplica || this.#isInTrouble, false));
      counted = count;
      await sleep(this.#deps.clock, limits.generationMilliseconds, signal);
    }
  }

  /** Checks an idle store, too: a VM can be restored together with its memory. */
  async #step(hasChanged: boolean, isClean: boolean): Promise<void> {
    const row = await this.#deps.kv.get(this.#key);
    if ((await this.#check(row)) || hasChanged) await this.#increment(row, isClean);
  }

  /** Returns whether the store had gone back. */
  async #check(row: KeyValue | undefined): Promise<boolean> {
    const { kv, nodeId, storeId, onRolledBack } = this.#deps;
    const expected = rememberedIn(row, storeId);
    if (this.#generation >= expected) return false;
    await demoteStore(kv, nodeId, `${storeId} at generation ${expected}`);
    onRolledBack({ found: this.#generation, expected });
    this.#generation = expected;
    return true;
  }

  async #increment(row: KeyValue | undefined, isClean: boolean): Promise<void> {
    const { kv, file, clusterId, storeId } = this.#deps;
    // The data directory may belong to another process by now.
    if (this.#isClosed) return;
    const generation = this.#generation + 1;
    this.#writing = file.write({ clusterId, generation, isClean, isReplica: this.#isReplica });
    await this.#writing;
    this.#generation = generation;
    const value = encodeJsonRow({ version: 1, store: storeId, generation });
    await kv.txn({ compares: [unchanged(this.#key, row)], success: [{ kind: 'put', key: this.#key, value }] });
  }

  async #attempt(work: () => Promise<void>): Promise<void> {
    try {
      await work();
      this.#isInTrouble = false;
    } catch (error) {
      if (!this.#isInTrouble && !this.#stopping.signal.aborted) this.#deps.onFailed(error);
      this.#isInTrouble = true;
    }
  }
}

/** 0 if the row is about another store, which `recordStoreId` has dealt with. */
function rememberedIn(row: KeyValue | undefined, storeId: string): number {
  if (row === undefined) return 0;
  const { store, generation } = decodeJsonRow(row.value) as { readonly store: string; readonly generation: number };
  return store === storeId ? generation : 0;
}
