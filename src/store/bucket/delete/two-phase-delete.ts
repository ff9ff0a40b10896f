// Two-phase delete of blobs that several nodes share. It ensures that no node reports a blob as present to a client after
// another node has deleted it.
//   1. Prepare: the initiator writes a pending delete to the commit log. A node that has applied it neither stores the
//      blobs nor lets a client rely on them.
//   2. Vote: every ready session replies with the blobs that its clients rely on, which are retained.
//   3. Commit: one transaction deletes the rest and removes the pending delete. Abort only removes the pending delete.
// A node that is alone skips the first two steps, on condition that the roster of ready sessions is unchanged at the
// commit.
//
// Marking reachable blobs takes time, so a client that wants a prepared blob need not wait for it: the blob is
// withdrawn from the delete.
//
// A conversion neither vetoes a delete nor undoes it. A node starts none for a prepared blob, and votes only after those
// in flight have ended, so they precede the delete in the commit log.

import { type BlobHash, hashKey } from '../../../base/digest.js';
import { assert, CairnError, errorCode } from '../../../base/errors.js';
import { bucketLimits } from '../../../base/limits/bucket.js';
import { prefixRange, present, textKey } from '../../../meta/keys.js';
import type { Compare, Operation } from '../../../meta/kv.js';
import {
  commitLogPrefix,
  type DeleteTerms,
  encodePendingDelete,
  pendingDeleteKey,
  rosterKey,
  voteKey,
} from '../format/commit-log-rows.js';
import type { CommitLog } from '../log/commit-log.js';
import type { CommitWriter } from '../log/commit-writer.js';
import type { Access, PendingDelete } from '../log/pending-deletes.js';
import type { SessionChanges } from '../log/session-changes.js';

export interface TwoPhaseDeleteDeps {
  readonly commitLog: CommitLog;
  readonly changes: SessionChanges;
  readonly writer: CommitWriter;
  readonly session: string;
  /** Whether this node is storing the blob or key record right now. */
  readonly isStoring: (hash: BlobHash) => boolean;
  /** Resolves when the conversions of these blobs that are being committed have ended. Undefined if there are none. */
  readonly whenConverted: (hashes: readonly BlobHash[]) => Promise<unknown> | undefined;
  /** Returns the collectable blobs that this node's clients hold. Called once no new hold can be taken on them. */
  readonly findHeld: (blobs: readonly BlobHash[], areStandalone?: boolean) => Promise<readonly BlobHash[]>;
  /** Returns the blobs that this node's clients have leased, or used in the last `seconds`. */
  readonly findUsed: (blobs: readonly BlobHash[], seconds: number) => readonly BlobHash[];
}

/** A prepared delete. Its blobs are blocked until `commit`, which must be called. */
export interface OpenDelete {
  /** Whether the blob may still be deleted. */
  has(hash: BlobHash): boolean;
  /**
   * Commits the delete for the candidates that `has` allows, and retains the rest. Returns the deleted blobs.
   * `isDeletable` is called after the last vote, including the votes of nodes that have joined since the prepare.
   */
  commit(candidates: readonly BlobHash[], isDeletable?: (hash: BlobHash) => boolean): Promise<BlobHash[]>;
}

const revisionIs = (key: Uint8Array, value: number): Compare => ({ key, target: 'revision', is: '=', value });

export class TwoPhaseDelete {
  #count = 0;

  constructor(private readonly deps: TwoPhaseDeleteDeps) {}

  /** Votes on another node's pending delete, whose blobs are already blocked here. Never rejects. */
  async vote({ id, terms, blobs }: PendingDelete): Promise<void> {
    const { commitLog, changes, session } = this.deps;
    while (commitLog.pendingDeletes.get(id) !== undefined) {
      try {
        const retained = await this.#findRetained(terms, [...blobs.values()]);
        await changes.make({
          compares: [present(pendingDeleteKey(id))],
          success: [{ kind: 'put', key: voteKey(id, session), value: Buffer.concat(retained) }],
        });
        return;
      } catch (error) {
        // Retry only while the metadata is unavailable and this session lasts.
        if (errorCode(error) !== 'unavailable' || commitLog.hasEnded) return;
      }
      // A store that is closing fails every read immediately, so a retry without a pause would block the event loop.
      await commitLog.until(() => false, bucketLimits.bucketRetryMilliseconds.first).catch(() => {});
    }
  }

  async #findRetained({ kind, unusedSeconds }: DeleteTerms, hashes: readonly BlobHash[]): Promise<BlobHash[]> {
    const stored = hashes.filter(this.deps.isStoring);
    const converting = this.deps.whenConverted(hashes);
    if (converting !== undefined) await converting;
    if (kind === 'all') return [];
    if (kind === 'unused')
      return [...stored, ...this.deps.findUsed(hashes, unusedSeconds), ...(await this.deps.findHeld(hashes, true))];
    return kind === 'ordered' ? stored : [...stored, ...(await this.deps.findHeld(hashes))];
  }

  /**
   * Undefined if no pending delete blocks this access to the blobs; the caller must then read their rows without
   * yielding. Otherwise withdraws them from the deletes that allow it, and resolves when none blocks them.
   */
  untilReleased(hashes: readonly BlobHash[], from: Access): Promise<void> | undefined {
    const isBlocked = this.deps.commitLog.pendingDeletes.blocking(hashes, from).length > 0;
    return isBlocked ? this.#awaitRelease(hashes, from) : undefined;
  }

  /** Like `untilReleased` for a caller that would rely on the blob, but leaves the deletes as they are. */
  untilDecided(hash: BlobHash): Promise<void> | undefined {
    const { commitLog } = this.deps;
    const isReleased = () => commitLog.pendingDeletes.blocking([hash], 'rely').length === 0;
    return isReleased() ? undefined : commitLog.until(isReleased, bucketLimits.bucketPendingDeleteTimeoutMilliseconds);
  }

  async #awaitRelease(hashes: readonly BlobHash[], from: Access): Promise<void> {
    const { commitLog } = this.deps;
    for (const pending of commitLog.pendingDeletes.blocking(hashes, from)) {
      if (pending.terms.kind !== 'all') await this.#withdrawBlobs(pending, hashes);
    }
    const isReleased = () => commitLog.pendingDeletes.blocking(hashes, from).length === 0;
    await commitLog.until(isReleased, bucketLimits.bucketPendingDeleteTimeoutMilliseconds);
  }

  async #withdrawBlobs(pending: PendingDelete, hashes: readonly BlobHash[]): Promise<void> {
    const { changes, session } = this.deps;
    const { id, terms, blobs, revision } = pending;
    // This node's own deletes have a local entry and one in the commit log. The local entry is authoritative.
    const isLocal = id.includes(`${session}/`);
    if (isLocal && pending.isDecided) return;
    const left = new Map(blobs);
    for (const hash of hashes) left.delete(hashKey(hash));
    if (isLocal) {
      pending.blobs = left;
      return;
    }
    const value = encodePendingDelete(terms, [...left.values()]);
    // Compare-and-swap: if another node has changed the row, the caller checks again.
    await changes.make({
      compares: [revisionIs(pendingDeleteKey(id), revision)],
      success: [{ kind: 'put', key: pendingDeleteKey(id), value }],
    });
  }

  /** Prepares a delete and collects the votes. Fails with `unavailable` if a node does not vote in time. */
  async prepare(terms: DeleteTerms, hashes: readonly BlobHash[]): Promise<OpenDelete> {
    const { commitLog, session } = this.deps;
    const id = `${session}/${++this.#count}`;
    const local = commitLog.pendingDeletes.begin({ id: `own/${id}`, terms }, hashes);
    const roster = commitLog.ready.every((name) => name === session) ? commitLog.rosterRevision : undefined;
    try {
      if (roster === undefined) await this.#announce(id, local);
      for (const hash of await this.#findRetained(terms, hashes)) local.blobs.delete(hashKey(hash));
      return {
        has: (hash) => local.blobs.has(hashKey(hash)),
        commit: (candidates, isDeletable = () => true) =>
          this.#end(id, local, roster, () => candidates.filter(isDeletable)).finally(() =>
            commitLog.endLocalDelete(local.id),
          ),
      };
    } catch (error) {
      commitLog.endLocalDelete(local.id);
      if (roster === undefined) void this.#abort(id);
      throw error;
    }
  }

  /** Publishes the pending delete and waits for all votes. On failure the caller must call `#abort`. */
  async #announce(id: string, local: PendingDelete): Promise<void> {
    const { commitLog, changes } = this.deps;
    const value = encodePendingDelete(local.terms, [...local.blobs.values()]);
    await changes.make({ success: [{ kind: 'put', key: pendingDeleteKey(id), value }] });
    const hasAllVotes = () => commitLog.pendingDeletes.get(id)?.awaited.size === 0;
    await commitLog.until(hasAllVotes, bucketLimits.bucketPendingDeleteTimeoutMilliseconds);
  }

  /** Unblocks the blobs on all nodes, after this session's earlier changes have settled for good. Never rejects. */
  async #abort(id: string): Promise<void> {
    const { commitLog, changes } = this.deps;
    while (!commitLog.hasEnded) {
      const isDone = await changes.make({ success: endOfDelete(id) }).then(
        () => true,
        () => false,
      );
      if (isDone) return;
      // Pause, since the metadata may refuse every change immediately, as when it is full.
      await commitLog.until(() => false, bucketLimits.bucketRetryMilliseconds.most).catch(() => {});
    }
  }

  async #end(
    id: string,
    local: PendingDelete,
    roster: number | undefined,
    candidates: () => readonly BlobHash[],
  ): Promise<BlobHash[]> {
    if (roster !== undefined) {
      const deleted = await this.#commit(local, local, candidates(), {
        compares: [revisionIs(rosterKey, roster)],
        success: [],
      });
      if (deleted !== undefined) return deleted;
      // Another session has become ready, so votes are needed after all.
      local.isDecided = false;
    }
    const { commitLog } = this.deps;
    try {
      if (roster !== undefined) await this.#announce(id, local);
      for (;;) {
        const announced = commitLog.pendingDeletes.get(id);
        if (announced === undefined) break;
        const { revision } = announced;
        const compares = [revisionIs(pendingDeleteKey(id), revision)];
        const deleted = await this.#commit(local, announced, candidates(), { compares, success: endOfDelete(id) });
        if (deleted !== undefined) return deleted;
        // Another node has withdrawn a blob.
        await commitLog.until(() => commitLog.pendingDeletes.get(id)?.revision !== revision);
      }
    } catch (error) {
      void this.#abort(id);
      throw error;
    }
    throw new CairnError('unavailable', 'the deletion was interrupted; try again');
  }

  /** Deletes the candidates that no node has retained or withdrawn. Undefined if a compare failed. */
  async #commit(
    local: PendingDelete,
    announced: PendingDelete,
    candidates: readonly BlobHash[],
    change: { readonly compares: readonly Compare[]; readonly success: readonly Operation[] },
  ): Promise<BlobHash[] | undefined> {
    const { commitLog, writer, changes } = this.deps;
    // From here on, no blob can be withdrawn.
    local.isDecided = true;
    announced.isDecided = true;
    const left = candidates.filter((hash) => local.blobs.has(hashKey(hash)) && announced.blobs.has(hashKey(hash)));
    if (left.length === 0) {
      if (change.success.length > 0 && !(await changes.make(change))) return undefined;
      return [];
    }
    assert(announced.awaited.size === 0, 'a delete commits only after every ready session has voted');
    assert(commitLog.pendingDeletes.get(local.id) === local, 'this node blocks the blobs until their delete has ended');
    const items = left.map((hash) => ({ entry: { kind: 'deleted', hash } as const }));
    const applied = await writer.commit(items, change);
    return applied && left.filter((_, i) => applied[i]!.wasPresent);
  }
}

function endOfDelete(id: string): Operation[] {
  return [
    { kind: 'delete', range: { start: pendingDeleteKey(id) } },
    { kind: 'delete', range: prefixRange(textKey(`${commitLogPrefix}said/${id}/`)) },
  ];
}
