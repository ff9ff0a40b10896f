// Detects that a node's store was rolled back: by a restored VM snapshot, an old copy of the data directory, or a clone
// that ran in its place. The store has a generation counter, and the metadata records its highest value. The node
// increments it at startup, at shutdown, and every `generationMilliseconds` while the store changes: first on disk,
// then in the metadata. A store with a lower generation than the recorded one stops being a replica until it is
// backfilled (`lost-store.ts`).
//
// A copy taken in the last interval before a crash has the right generation, and is indistinguishable from the crashed
// store. So after an unclean shutdown a node compares all its partitions with the other replicas.

import { type Clock, sleep } from '../../../base/clock.js';
import { decodeJsonRow, encodeJsonRow } from '../../../meta/json-row.js';
import { textKey, unchanged } from '../../../meta/keys.js';
import type { KeyValue, KvStore } from '../../../meta/kv.js';
import { demoteStore } from './lost-store.js';

/** How often a changing store increments its generation, and the timeout of the last increment at shutdown. */
export const generationMilliseconds = 1000;
const generationCloseMillisecondsMax = 1000;

export interface GenerationRecord {
  readonly clusterId: string;
  readonly generation: number;
  /** The node shut down cleanly, with no comparison outstanding. */
  readonly isClean: boolean;
  /** The store has been a replica in this cluster, so it has no pre-existing blobs. */
  readonly isReplica: boolean;
}

/** A file in the data directory. Calls must not overlap. */
export interface GenerationFile {
  /** Undefined if the file is missing or damaged. */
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
  /** A store whose log has lost records counts as rolled back, whatever its file says. */
  readonly hasLostRecords: boolean;
  onRolledBack(generations: { readonly found: number; readonly expected: number }): void;
  /** Called for the first of a series of failures to increment the generation. */
  onFailed(error: unknown): void;
}

export interface WatchedStore {
  changesCount(): number;
  isReplica(): boolean;
}

interface GenerationRow {
  readonly store: string;
  readonly cluster?: string;
  readonly generation: number;
}

/** Not under `cluster/`, where every change makes all nodes decode the map again. */
export const generationsPrefix = 'retain/generations/';

export class StoreGeneration {
  /** Whether the store may lack recent changes although its generation is current. */
  readonly needsComparison: boolean;
  readonly #key: Uint8Array;
  readonly #stopping = new AbortController();
  #generation: number;
  #isReplica: boolean;
  #isFailing = false;
  #isClosed = false;
  #running: Promise<void> | undefined;
  #writing: Promise<void> = Promise.resolve();

  private constructor(
    private readonly deps: StoreGenerationDeps,
    found: GenerationRecord | undefined,
    remembered: number,
  ) {
    this.#key = textKey(generationsPrefix + deps.nodeId);
    this.#generation = deps.hasLostRecords ? 0 : (found?.generation ?? 0);
    this.#isReplica = found?.isReplica ?? false;
    // A higher generation means that the metadata was rolled back, and may have lost stale marks.
    this.needsComparison = found !== undefined && (!found.isClean || found.generation > remembered);
  }

  /** Call after `recordStoreId` and before serving peers. Fails on metadata errors, but not on a full disk. */
  static async open(deps: StoreGenerationDeps): Promise<StoreGeneration> {
    const [record, row] = await Promise.all([deps.file.read(), deps.kv.get(textKey(generationsPrefix + deps.nodeId))]);
    const found = record?.clusterId === deps.clusterId ? record : undefined;
    const generation = new StoreGeneration(deps, found, rememberedIn(row, deps));
    await generation.#check(row);
    await generation.#attempt(() => generation.#increment(row, false));
    return generation;
  }

  get isReplica(): boolean {
    return this.#isReplica;
  }

  /** Call this once the node has registered, which a clone of a running node cannot do. */
  start(store: WatchedStore): void {
    this.#running = this.#run(store);
  }

  /** Call this after the last change to the store. Times out quickly if the metadata is unreachable. Never rejects. */
  async close(isClean: boolean): Promise<void> {
    if (this.#running === undefined) return;
    this.#stopping.abort();
    const done = new AbortController();
    const closing = this.#running.then(() => this.#attempt(() => this.#step(true, isClean)));
    void closing.then(() => done.abort());
    await sleep(this.deps.clock, generationCloseMillisecondsMax, done.signal);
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
      await this.#attempt(() => this.#step(count !== counted || isNewReplica || this.#isFailing, false));
      counted = count;
      await sleep(this.deps.clock, generationMilliseconds, signal);
    }
  }

  /** Checks an idle store, too: a VM can be restored together with its memory. */
  async #step(hasChanged: boolean, isClean: boolean): Promise<void> {
    const row = await this.deps.kv.get(this.#key);
    if ((await this.#check(row)) || hasChanged) await this.#increment(row, isClean);
  }

  /** Returns whether the store was rolled back. */
  async #check(row: KeyValue | undefined): Promise<boolean> {
    const { kv, nodeId, storeId, onRolledBack } = this.deps;
    const expected = rememberedIn(row, this.deps);
    if (this.#generation >= expected) return false;
    await demoteStore(kv, nodeId, `${storeId} at generation ${expected}`);
    onRolledBack({ found: this.#generation, expected });
    this.#generation = expected;
    return true;
  }

  async #increment(row: KeyValue | undefined, isClean: boolean): Promise<void> {
    const { kv, file, clusterId, storeId } = this.deps;
    // The data directory may belong to another process by now.
    if (this.#isClosed) return;
    const generation = this.#generation + 1;
    this.#writing = file.write({ clusterId, generation, isClean, isReplica: this.#isReplica });
    await this.#writing;
    this.#generation = generation;
    const value = encodeJsonRow({ version: 1, store: storeId, cluster: clusterId, generation });
    await kv.txn({ compares: [unchanged(this.#key, row)], success: [{ kind: 'put', key: this.#key, value }] });
  }

  async #attempt(work: () => Promise<void>): Promise<void> {
    try {
      await work();
      this.#isFailing = false;
    } catch (error) {
      if (!this.#isFailing && !this.#stopping.signal.aborted) this.deps.onFailed(error);
      this.#isFailing = true;
    }
  }
}

/**
 * Returns 0 if the row belongs to another store, a case that `recordStoreId` has handled, or was written before an import
 * changed the cluster id, like the file that `open` then ignores.
 */
function rememberedIn(row: KeyValue | undefined, { storeId, clusterId }: StoreGenerationDeps): number {
  if (row === undefined) return 0;
  const { store, cluster = clusterId, generation } = decodeJsonRow(row.value) as GenerationRow;
  return store === storeId && cluster === clusterId ? generation : 0;
}
