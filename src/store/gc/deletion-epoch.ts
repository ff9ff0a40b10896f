// Keeps a row that needs blobs from being stored by one server while another deletes them, where several servers have the same
// blobs. Who deletes first has the blobs count as missing, then writes this row anew, and then looks at all roots once more. Who
// stores a root does so on condition that the row is as it was before its blobs were looked for. So either the root is seen, or
// its blobs are looked for again, and found missing. It does not matter how long a server was frozen in between.

import { textKey } from '../../meta/keys.js';
import type { Compare, KvStore } from '../../meta/kv.js';

const key = textKey('retain/epoch');

/** Where roots are stored. */
export type RootWriter = Pick<KvStore, 'txn'>;

/** A root was not stored, because blobs may have been deleted since they were looked for. */
export class EpochOver extends Error {}

export class DeletionEpoch {
  readonly #kv: Pick<KvStore, 'get' | 'txn'>;
  #revision = 0;
  #changesCount = 0;

  constructor(kv: Pick<KvStore, 'get' | 'txn'>) {
    this.#kv = kv;
  }

  /** Names the epoch. The present one may be another, if another server has begun it, or etcd was restored. */
  get revision(): number {
    return this.#revision;
  }

  /** Grows with each change of `revision`. */
  get changesCount(): number {
    return this.#changesCount;
  }

  #adopt(revision: number): void {
    if (revision !== this.#revision) this.#changesCount++;
    this.#revision = revision;
  }

  async begin(): Promise<void> {
    const { revision } = await this.#kv.txn({ success: [{ kind: 'put', key, value: new Uint8Array(0) }] });
    this.#adopt(revision);
  }

  /** Transactions fail with `EpochOver` when the epoch is another than this. */
  writerIn(revision: number): RootWriter {
    const isSame: Compare = { key, target: 'revision', is: '=', value: revision };
    return {
      txn: async (txn) => {
        const result = await this.#kv.txn({ ...txn, compares: [...(txn.compares ?? []), isSame] });
        if (result.succeeded) return result;
        // An outdated read only costs another attempt, since the compare decides.
        this.#adopt((await this.#kv.get(key))?.revision ?? 0);
        if (this.#revision !== revision) throw new EpochOver();
        return result;
      },
    };
  }
}
