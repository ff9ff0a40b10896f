// An in-memory index from git-lfs objects to their repositories, at about 40 bytes per object. The first lookup reads all
// rows, and a watch keeps the index current. When the watch ends, the index is dropped, and the next lookup reads the rows
// again or fails. So an object never counts as unrecorded because the metadata is unavailable.

import { Listeners } from '../../base/async/listeners.js';
import type { BlobHash } from '../../base/digest.js';
import { currentRevision } from '../../meta/current-revision.js';
import { prefixRange, textKey } from '../../meta/keys.js';
import type { KeyValue, KvStore } from '../../meta/kv.js';
import { rowsIn } from '../../meta/within-ranges.js';
import { HashNumbers } from '../../store/gc/hash-set.js';
import type { LfsFilter } from './lfs-filter.js';
import { decodeLfsKey, decodeLfsObject, lfsPrefix } from './lfs-rows.js';

export interface LfsIndexDeps {
  readonly kv: Pick<KvStore, 'range' | 'watch'>;
  /** Receives every recorded object. */
  readonly filter: LfsFilter;
  /** Called when the watch fails. */
  readonly onFailed: (error: unknown) => void;
}

const range = prefixRange(textKey(lfsPrefix));

export class LfsIndex {
  readonly #stopping = new AbortController();
  readonly #changed = new Listeners();
  #table: Promise<Table> | undefined;
  #revision = 0;

  constructor(private readonly deps: LfsIndexDeps) {}

  async repositoriesOf(oids: readonly BlobHash[]): Promise<(readonly string[])[]> {
    this.#table ??= this.#load().catch((error: unknown) => {
      this.#drop();
      throw error;
    });
    const table = await this.#table;
    return oids.map((oid) => table.get(oid));
  }

  /** Resolves when lookups reflect this revision, which must have changed the row of an object. */
  reached(revision: number): Promise<void> {
    return new Promise((resolve) => {
      const check = () => {
        if (this.#table !== undefined && this.#revision < revision) return;
        stop();
        resolve();
      };
      const stop = this.#changed.add(check);
      check();
    });
  }

  close(): void {
    this.#stopping.abort();
  }

  async #load(): Promise<Table> {
    const { kv, filter } = this.deps;
    const table = new Table(filter);
    const revision = await currentRevision(kv);
    const snapshot: Pick<KvStore, 'range'> = { range: (keys, options) => kv.range(keys, { revision, ...options }) };
    for await (const row of rowsIn(snapshot, range)) table.add(row);
    this.#advance(revision);
    filter.setComplete(true);
    void this.#follow(table);
    return table;
  }

  /** Never rejects. */
  async #follow(table: Table): Promise<void> {
    const { kv, onFailed } = this.deps;
    const { signal } = this.#stopping;
    try {
      for await (const batch of kv.watch(range, { from: this.#revision + 1, signal, endsWhenCutOff: true })) {
        for (const event of batch.events) {
          if (event.kind === 'put') table.add(event.item);
          else table.remove(event.key);
        }
        this.#advance(batch.revision);
      }
    } catch (error) {
      if (!signal.aborted) onFailed(error);
    }
    this.#drop();
  }

  #advance(revision: number): void {
    this.#revision = revision;
    this.#changed.emit();
  }

  #drop(): void {
    this.deps.filter.setComplete(false);
    this.#table = undefined;
    this.#advance(0);
  }
}

/** Objects share few distinct sets of repositories, so each stores only the number of its set. */
class Table {
  readonly #setOfObject = new HashNumbers();
  readonly #sets: (readonly string[])[] = [[]];
  /** By the JSON of the set. */
  readonly #setNumbers = new Map<string, number>();
  /** By the repository's hash in the keys. */
  readonly #names = new Map<string, string>();

  constructor(private readonly filter: LfsFilter) {}

  get(oid: BlobHash): readonly string[] {
    return this.#sets[this.#setOfObject.get(oid) ?? 0]!;
  }

  add(row: KeyValue): void {
    const key = decodeLfsKey(row.key);
    if (key === undefined) return;
    const name = this.#names.getOrInsertComputed(key.repositoryHash, () => decodeLfsObject(row.value).repository);
    this.filter.add(key.oid);
    this.#set(key.oid, [...this.#without(key.oid, name), name].sort());
  }

  remove(rowKey: Uint8Array): void {
    const key = decodeLfsKey(rowKey);
    if (key !== undefined) this.#set(key.oid, this.#without(key.oid, this.#names.get(key.repositoryHash)));
  }

  #without(oid: BlobHash, name: string | undefined): string[] {
    return this.get(oid).filter((other) => other !== name);
  }

  #set(oid: BlobHash, names: readonly string[]): void {
    const text = JSON.stringify(names);
    if (!this.#setNumbers.has(text)) this.#setNumbers.set(text, this.#sets.push(names) - 1);
    this.#setOfObject.set(oid, this.#setNumbers.get(text)!);
  }
}
