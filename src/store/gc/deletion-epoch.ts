// A fencing token that stops one server from committing a GC root while another deletes the root's blobs.
//   - The deleter hides the candidates, advances the epoch by rewriting its row, and then scans the roots again.
//   - A writer commits a root only if the epoch is unchanged since it checked that the root's blobs exist.
// So either the deleter sees the root, or the writer checks its blobs again and finds them missing. This does not
// depend on timing: either server may pause for any length of time.

import { textKey } from '../../meta/keys.js';
import type { Compare, KvStore } from '../../meta/kv.js';

const key = textKey('retain/epoch');

export type RootWriter = Pick<KvStore, 'txn'>;

/** A root was not committed, because its blobs may have been deleted since they were checked. */
export class EpochChanged extends Error {}

export class DeletionEpoch {
  #revision = 0;
  #changesCount = 0;

  constructor(private readonly kv: Pick<KvStore, 'get' | 'txn'>) {}

  /** The last known epoch. It is outdated if another server has advanced the epoch, or etcd was restored. */
  get revision(): number {
    return this.#revision;
  }

  get changesCount(): number {
    return this.#changesCount;
  }

  #adopt(revision: number): void {
    if (revision !== this.#revision) this.#changesCount++;
    this.#revision = revision;
  }

  async advance(): Promise<void> {
    const { revision } = await this.kv.txn({ success: [{ kind: 'put', key, value: new Uint8Array(0) }] });
    this.#adopt(revision);
  }

  /** Returns a writer whose transactions throw `EpochChanged` unless the epoch is still `revision`. */
  writerIn(revision: number): RootWriter {
    const isSame: Compare = { key, target: 'revision', is: '=', value: revision };
    return {
      txn: async (txn) => {
        const result = await this.kv.txn({ ...txn, compares: [...(txn.compares ?? []), isSame] });
        if (result.succeeded) return result;
        // A stale read only costs another attempt, since the compare decides.
        this.#adopt((await this.kv.get(key))?.revision ?? 0);
        if (this.#revision !== revision) throw new EpochChanged();
        return result;
      },
    };
  }
}
