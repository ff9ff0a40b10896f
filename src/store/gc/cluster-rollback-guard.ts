// Extends one node's rollback guard to all nodes that share its database. Any node can delete the replicas of the others,
// but one that is new, or that was down since before the backup, cannot notice a restore. So a node that does
// notice writes a row, and all nodes distrust the metadata while that row exists.

import type { CairnError } from '../../base/errors.js';
import { keyText, textKey } from '../../meta/keys.js';
import type { KvStore } from '../../meta/kv.js';
import { type MetadataRollbackGuard, rollbackRefusal } from './known-metadata.js';

export const rolledBackKey: Uint8Array = textKey('retain/rolled-back');

export interface ClusterRollbackGuardDeps {
  readonly own: MetadataRollbackGuard;
  readonly kv: Pick<KvStore, 'get' | 'txn'>;
  readonly nodeId: string;
}

/** See `MetadataRollbackGuard` for the methods. */
export class ClusterRollbackGuard {
  #refusal: CairnError | undefined;
  /** A process writes the row once, so that it does not undo an operator's `trust` on another node. */
  #hasWrittenRow = false;

  constructor(private readonly deps: ClusterRollbackGuardDeps) {}

  get refusal(): CairnError | undefined {
    return this.deps.own.refusal ?? this.#refusal;
  }

  async check(): Promise<void> {
    const { own, kv, nodeId } = this.deps;
    try {
      await own.check();
    } finally {
      if (own.refusal !== undefined && !this.#hasWrittenRow) {
        await kv.txn({ success: [{ kind: 'put', key: rolledBackKey, value: textKey(nodeId) }] });
        this.#hasWrittenRow = true;
      }
    }
    await this.#checkRow();
  }

  async verify(): Promise<void> {
    await this.deps.own.verify();
    await this.#checkRow();
  }

  async trust(): Promise<void> {
    await this.deps.kv.txn({ success: [{ kind: 'delete', range: { start: rolledBackKey } }] });
    await this.deps.own.trust();
    this.#refusal = undefined;
    this.#hasWrittenRow = false;
  }

  async #checkRow(): Promise<void> {
    const row = await this.deps.kv.get(rolledBackKey);
    this.#refusal = row && rollbackRefusal(`was rolled back or replaced since ${keyText(row.value)} last used it`);
    if (this.#refusal !== undefined) throw this.#refusal;
  }
}
