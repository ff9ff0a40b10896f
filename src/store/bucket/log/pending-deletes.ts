// This node's view of the pending deletes (see `delete/two-phase-delete.ts`). While a blob is prepared for deletion,
// the node neither stores it nor lets a client rely on it.

import { type BlobHash, hashKey } from '../../../base/digest.js';
import type { DeleteTerms } from '../format/commit-log-rows.js';

/** `read` only wants the current bytes. `rely` stores a blob or expects it to stay. */
export type Access = 'read' | 'rely';

export interface PendingDelete {
  readonly id: string;
  readonly terms: DeleteTerms;
  /** The blobs that may still be deleted, by `hashKey`. Votes and withdrawals remove entries. */
  blobs: Map<string, BlobHash>;
  /** The revision of its metadata row. */
  revision: number;
  /** The sessions that have not voted yet. */
  readonly awaited: Set<string>;
  /** Set when the commit starts. No blob can be withdrawn afterwards. */
  isDecided: boolean;
}

export class PendingDeletes {
  readonly #deletes = new Map<string, PendingDelete>();

  begin(
    pending: Pick<PendingDelete, 'id' | 'terms'> & Partial<Pick<PendingDelete, 'revision'>>,
    hashes: readonly BlobHash[],
    awaited: Iterable<string> = [],
  ): PendingDelete {
    const begun: PendingDelete = {
      revision: 0,
      isDecided: false,
      ...pending,
      blobs: new Map(hashes.map((hash) => [hashKey(hash), hash])),
      awaited: new Set(awaited),
    };
    this.#deletes.set(pending.id, begun);
    return begun;
  }

  get(id: string): PendingDelete | undefined {
    return this.#deletes.get(id);
  }

  /** Records a session's vote, which retains the given blobs. */
  recordVote(id: string, session: string, retained: readonly BlobHash[]): void {
    const pending = this.#deletes.get(id);
    for (const hash of retained) pending?.blobs.delete(hashKey(hash));
    pending?.awaited.delete(session);
  }

  /** An ended session has no clients, so its vote is no longer needed. */
  sessionEnded(session: string): void {
    for (const { awaited } of this.#deletes.values()) awaited.delete(session);
  }

  end(id: string): void {
    this.#deletes.delete(id);
  }

  /** The pending deletes that block this kind of access to any of the blobs. */
  blocking(hashes: readonly BlobHash[], from: Access): PendingDelete[] {
    if (this.#deletes.size === 0) return [];
    const keys = hashes.map(hashKey);
    // Reachability checks must be able to read blobs that are prepared for deletion.
    const letsRead = ({ kind }: DeleteTerms) => kind === 'parts' || kind === 'ordered';
    return [...this.#deletes.values()].filter(
      ({ terms, blobs }) => (from === 'rely' || !letsRead(terms)) && keys.some((key) => blobs.has(key)),
    );
  }
}
