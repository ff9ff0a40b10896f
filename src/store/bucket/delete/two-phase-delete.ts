// Deletes blobs that several nodes share. The removal is announced; from then on nobody is told that the blobs are there who would rely
// on it, and nobody stores them. Each node that answers questions agrees, and names the blobs that its clients count on. Then one
// commit deletes the others, and ends the removal. A node that is alone needs nobody's consent, as long as no other begins to answer.
//
// To find out which parts are needed takes time. Whoever wants one of them meanwhile need not wait: it is taken out of the removal.

import { type BlobHash, hashKey } from '../../../base/digest.js';
import { CairnError, errorCode } from '../../../base/errors.js';
import { limits } from '../../../base/limits.js';
import { prefixRange, present, textKey } from '../../../meta/keys.js';
import type { Compare, Operation } from '../../../meta/kv.js';
import {
  consentKey,
  encodeRemoval,
  orderPrefix,
  type RemovalTerms,
  removalKey,
  rosterKey,
} from '../format/commit-log-rows.js';
import type { SharedOrder } from '../log/commit-log.js';
import type { CommitWriter } from '../log/commit-writer.js';
import type { Concerned, Removal } from '../log/pending-deletes.js';
import type { OwnChanges } from '../log/session-changes.js';

export interface RemovalsDeps {
  readonly order: SharedOrder;
  readonly changes: OwnChanges;
  readonly writer: CommitWriter;
  readonly session: string;
  /** Whether this node is storing the blob just now. */
  readonly isStoring: (hash: BlobHash) => boolean;
  /** Those of the parts that clients of this node count on. Asked when nobody can begin to any more. */
  readonly findHeld: (parts: readonly BlobHash[]) => Promise<readonly BlobHash[]>;
  /** Those of the blobs that clients of this node have used within so many seconds, or were told to count on. */
  readonly findUsed: (blobs: readonly BlobHash[], seconds: number) => readonly BlobHash[];
}

/** Blobs that are held back until `end`, which must be called. */
export interface OpenRemoval {
  /** Whether the blob may still go. */
  has(hash: BlobHash): boolean;
  /** Deletes these, as far as they may go, and spares the others. Returns what was there, and is deleted. */
  end(going: readonly BlobHash[]): Promise<BlobHash[]>;
}

const revisionIs = (key: Uint8Array, value: number): Compare => ({ key, target: 'revision', is: '=', value });

export class Removals {
  readonly #deps: RemovalsDeps;
  #count = 0;

  constructor(deps: RemovalsDeps) {
    this.#deps = deps;
  }

  /** Answers another node's removal, whose blobs are held back already. Never rejects. */
  async consent({ id, terms, blobs }: Removal): Promise<void> {
    const { order, changes, session } = this.#deps;
    while (order.leaving.get(id) !== undefined) {
      try {
        const kept = await this.#countedOn(terms, [...blobs.values()]);
        await changes.make({
          compares: [present(removalKey(id))],
          success: [{ kind: 'put', key: consentKey(id, session), value: Buffer.concat(kept) }],
        });
        return;
      } catch (error) {
        // The metadata is away, or this session is over.
        if (errorCode(error) !== 'unavailable' || order.isOver) return;
      }
    }
  }

  async #countedOn({ kind, unusedSeconds }: RemovalTerms, hashes: readonly BlobHash[]): Promise<BlobHash[]> {
    if (kind === 'all') return [];
    const stored = hashes.filter(this.#deps.isStoring);
    if (kind === 'unused') return [...stored, ...this.#deps.findUsed(hashes, unusedSeconds)];
    return kind === 'ordered' ? stored : [...stored, ...(await this.#deps.findHeld(hashes))];
  }

  /** For somebody who wants these blobs to stay, or to read them: resolves when no removal holds them back any more. */
  async awaitRelease(hashes: readonly BlobHash[], from: Concerned): Promise<void> {
    const { order } = this.#deps;
    for (const removal of order.leaving.holding(hashes, from)) {
      if (removal.terms.kind !== 'all') await this.#takeOut(removal, hashes);
    }
    const isReleased = () => order.leaving.holding(hashes, from).length === 0;
    await order.until(isReleased, limits.bucketPendingDeleteTimeoutMilliseconds);
  }

  async #takeOut(removal: Removal, hashes: readonly BlobHash[]): Promise<void> {
    const { changes, session } = this.#deps;
    const { id, terms, blobs, revision } = removal;
    // This node's own removals have an entry for this node alone, and one for all; the first decides.
    const isOwn = id.includes(`${session}/`);
    if (isOwn && removal.isDecided) return;
    const left = new Map(blobs);
    for (const hash of hashes) left.delete(hashKey(hash));
    if (isOwn) {
      removal.blobs = left;
      return;
    }
    const value = encodeRemoval(terms, [...left.values()]);
    // If another node has changed it meanwhile, the caller looks again.
    await changes.make({
      compares: [revisionIs(removalKey(id), revision)],
      success: [{ kind: 'put', key: removalKey(id), value }],
    });
  }

  /** Fails with `unavailable` when a node does not agree in time. */
  async begin(terms: RemovalTerms, hashes: readonly BlobHash[]): Promise<OpenRemoval> {
    const { order, session } = this.#deps;
    const id = `${session}/${++this.#count}`;
    const own = order.leaving.begin({ id: `own/${id}`, terms }, hashes);
    const roster = order.ready.every((name) => name === session) ? order.rosterRevision : undefined;
    try {
      if (roster === undefined) await this.#announce(id, own);
      for (const hash of await this.#countedOn(terms, hashes)) own.blobs.delete(hashKey(hash));
      return {
        has: (hash) => own.blobs.has(hashKey(hash)),
        end: (going) => this.#end(id, own, roster, going).finally(() => order.endOwnRemoval(own.id)),
      };
    } catch (error) {
      order.endOwnRemoval(own.id);
      if (roster === undefined) void this.#withdraw(id);
      throw error;
    }
  }

  /** If it fails, `#withdraw` must follow. */
  async #announce(id: string, own: Removal): Promise<void> {
    const { order, changes } = this.#deps;
    const value = encodeRemoval(own.terms, [...own.blobs.values()]);
    await changes.make({ success: [{ kind: 'put', key: removalKey(id), value }] });
    const isAgreed = () => order.leaving.get(id)?.awaited.size === 0;
    await order.until(isAgreed, limits.bucketPendingDeleteTimeoutMilliseconds);
  }

  /** Lets go of the blobs, on all nodes. What this session has tried before has happened by then, or never will. Never rejects. */
  async #withdraw(id: string): Promise<void> {
    const { order, changes } = this.#deps;
    while (!order.isOver) {
      const isDone = await changes.make({ success: endOfRemoval(id) }).then(
        () => true,
        () => false,
      );
      if (isDone) return;
      // The metadata may refuse all changes at once, as when it is full.
      await order.until(() => false, limits.bucketRetryMilliseconds.most).catch(() => {});
    }
  }

  async #end(id: string, own: Removal, roster: number | undefined, going: readonly BlobHash[]): Promise<BlobHash[]> {
    if (roster !== undefined) {
      const deleted = await this.#commit(own, own, going, { compares: [revisionIs(rosterKey, roster)], success: [] });
      if (deleted !== undefined) return deleted;
      // Another node answers questions by now.
      own.isDecided = false;
    }
    const { order } = this.#deps;
    try {
      if (roster !== undefined) await this.#announce(id, own);
      for (;;) {
        const announced = order.leaving.get(id);
        if (announced === undefined) break;
        const { revision } = announced;
        const compares = [revisionIs(removalKey(id), revision)];
        const deleted = await this.#commit(own, announced, going, { compares, success: endOfRemoval(id) });
        if (deleted !== undefined) return deleted;
        // Another node has taken out a blob.
        await order.until(() => order.leaving.get(id)?.revision !== revision);
      }
    } catch (error) {
      void this.#withdraw(id);
      throw error;
    }
    throw new CairnError('unavailable', 'the deletion was broken off: try again');
  }

  /** Deletes what neither this node nor the others want to stay. Undefined if a compare did not hold. */
  async #commit(
    own: Removal,
    announced: Removal,
    going: readonly BlobHash[],
    change: { readonly compares: readonly Compare[]; readonly success: readonly Operation[] },
  ): Promise<BlobHash[] | undefined> {
    const { writer, changes } = this.#deps;
    // From this step on it is too late to take one out.
    own.isDecided = true;
    announced.isDecided = true;
    const left = going.filter((hash) => own.blobs.has(hashKey(hash)) && announced.blobs.has(hashKey(hash)));
    if (left.length === 0) {
      if (change.success.length > 0 && !(await changes.make(change))) return undefined;
      return [];
    }
    const items = left.map((hash) => ({ entry: { kind: 'deleted', hash } as const }));
    const wereThere = await writer.commit(items, change);
    return wereThere && left.filter((_, i) => wereThere[i]);
  }
}

function endOfRemoval(id: string): Operation[] {
  return [
    { kind: 'delete', range: { start: removalKey(id) } },
    { kind: 'delete', range: prefixRange(textKey(`${orderPrefix}said/${id}/`)) },
  ];
}
