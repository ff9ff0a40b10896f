// Explicit deletes: those that a client requests, as opposed to GC and eviction. They run one batch at a time, so that
// requests that arrive meanwhile share one reachability query. Rejecting one request does not affect the others in its
// batch.

import type { Clock } from '../../base/clock.js';
import { type BlobHash, emptyDigest, formatHash, hashesEqual, hashKey } from '../../base/digest.js';
import { assert, CairnError } from '../../base/errors.js';
import { metadataLimits } from '../../base/limits/metadata.js';
import { protocolLimits } from '../../base/limits/protocol.js';
import type { BlobStore } from '../../base/store/blob-store.js';
import type { DeletionEpoch } from './deletion-epoch.js';
import type { GcBarrier } from './gc-barrier.js';
import type { Reachability } from './reachability.js';
import { describeRoot, type Root } from './root.js';
import { commitUnreachable, type SharedBlobs } from './shared-blobs.js';

/** Attempts at an explicit delete that races with writes of the same blobs, or with unresponsive servers. */
export const deletionTriesCountMax = 3;

interface DeleteRequest {
  readonly hashes: readonly BlobHash[];
  readonly force: boolean;
  /** Skips standalone blobs. */
  readonly collectableOnly?: true | undefined;
  /** Only checks whether the deletion would be refused, and deletes nothing. */
  readonly isDryRun: boolean;
  /** The number of earlier attempts, and the blobs that they deleted, by `hashKey`. */
  readonly earlier?: { readonly triesCount: number; readonly gone: ReadonlySet<string> } | undefined;
  resolve(existed: boolean[]): void;
  reject(error: unknown): void;
}

export interface ExplicitDeletesDeps {
  readonly store: Pick<BlobStore, 'stat' | 'open' | 'delete'>;
  readonly reachability: Pick<Reachability, 'find'>;
  readonly clock: Pick<Clock, 'after'>;
  readonly barrier: GcBarrier;
  readonly epoch: DeletionEpoch;
  /** Returns undefined while no other server shares the blobs. */
  readonly shared: () => SharedBlobs | undefined;
}

export class ExplicitDeletes {
  #waiting: DeleteRequest[] = [];
  /** Queued by `runExclusive`. They never reject. */
  readonly #jobs: (() => Promise<void>)[] = [];
  #isDeleting = false;
  #cancelRefresh = () => {};
  #isClosed = false;

  constructor(private readonly deps: ExplicitDeletesDeps) {}

  get isAwaited(): boolean {
    return this.#waiting.length + this.#jobs.length > 0;
  }

  /** Runs other work that queries `Reachability`, which allows only one query at a time. */
  runExclusive<T>(work: () => Promise<T>): Promise<T> {
    return new Promise((resolve, reject) => {
      this.#jobs.push(() => work().then(resolve, reject));
      if (!this.#isDeleting) void this.#drain();
    });
  }

  /** Returns for each blob whether it existed. Fails with `failed_precondition` if one of them is referenced. */
  submit(deletion: Omit<DeleteRequest, 'earlier' | 'resolve' | 'reject'>): Promise<boolean[]> {
    return new Promise((resolve, reject) => {
      this.#waiting.push({ resolve, reject, ...deletion });
      if (!this.#isDeleting) void this.#drain();
    });
  }

  /** Never rejects. */
  async #drain(): Promise<void> {
    this.#isDeleting = true;
    while (this.#waiting.length + this.#jobs.length > 0) {
      if (this.#waiting.length > 0) await this.#runBatch(this.#take());
      await this.#jobs.shift()?.();
    }
    this.#isDeleting = false;
  }

  async #runBatch(deletions: readonly DeleteRequest[]): Promise<void> {
    const shared = this.deps.shared();
    // Fail early: the reachability query would first wait for the offline servers.
    const possible = withoutRefused(deletions, shared?.refusals?.(hashesOf(deletions)));
    const allowed = await this.#rejectReferenced(possible);
    const wanted = allowed.filter(({ isDryRun, hashes }) => !isDryRun && hashes.length > 0);
    for (const { resolve } of allowed.filter((deletion) => !wanted.includes(deletion))) resolve([]);
    const twoPhase = !shared?.preparesExplicitDeletes
      ? []
      : wanted.filter(({ force, collectableOnly }) => !force && !collectableOnly);
    const others = wanted.filter((deletion) => !twoPhase.includes(deletion));
    if (shared !== undefined && twoPhase.length > 0) await this.#deleteShared(shared, twoPhase);
    if (others.length === 0) return;
    await this.deps.barrier.whileDeleting(async () => {
      const left = await this.#rejectReferenced(others);
      // Replication may have begun meanwhile, and then the delete needs the two-phase protocol.
      if (shared === undefined && this.deps.shared() !== undefined) this.#waiting.unshift(...left);
      else await this.#deleteNow(left);
    });
  }

  /** Never rejects. */
  async #deleteShared(shared: SharedBlobs, deletions: readonly DeleteRequest[]): Promise<void> {
    let left = deletions;
    try {
      const prepared = await shared.prepare(hashesOf(deletions), 'ordered');
      left = withoutRefused(deletions, prepared.refused);
      const { deleted, aborted } = await commitUnreachable(this.deps.epoch, prepared, async () => {
        left = await this.#rejectReferenced(left);
        return hashesOf(left);
      });
      const [deletedKeys, abortedKeys] = [new Set(deleted.map(hashKey)), new Set(aborted.map(hashKey))];
      for (const deletion of left) this.#settle(deletion, deletedKeys, abortedKeys);
    } catch (error) {
      for (const { reject } of left) reject(error);
    }
  }

  /** Resolves a request, or retries all of it if one of its blobs is in `aborted`. Both sets hold `hashKey`s. */
  #settle(deletion: DeleteRequest, gone: ReadonlySet<string>, aborted: ReadonlySet<string>): void {
    const { hashes, earlier, resolve, reject } = deletion;
    const left = hashes.find((hash) => aborted.has(hashKey(hash)));
    const goneByNow = new Set([...gone, ...(earlier?.gone ?? [])]);
    const triesCount = 1 + (earlier?.triesCount ?? 0);
    if (left === undefined) resolve(hashes.map((hash) => goneByNow.has(hashKey(hash))));
    else if (triesCount < deletionTriesCountMax) {
      this.#waiting.push({ ...deletion, earlier: { triesCount, gone: goneByNow } });
    } else
      reject(
        new CairnError(
          'conflict',
          `${formatHash(left)} was not deleted: it was written again, or too few servers responded`,
        ),
      );
  }

  #take(): DeleteRequest[] {
    let blobs = 0;
    const end = this.#waiting.findIndex(({ hashes }, at) => {
      blobs += hashes.length;
      return at > 0 && blobs > protocolLimits.batchItemsCountMax;
    });
    return this.#waiting.splice(0, end < 0 ? this.#waiting.length : end);
  }

  async #deleteNow(deletions: readonly DeleteRequest[]): Promise<void> {
    assert(this.deps.barrier.excludesCommits, 'no root is committed during a delete');
    await Promise.all(
      deletions.map(({ hashes, collectableOnly, resolve, reject }) =>
        this.deps.store.delete(hashes, { collectableOnly }).then(resolve, reject),
      ),
    );
  }

  /** Rejects the deletions that are not allowed, and returns the others. */
  async #rejectReferenced(deletions: readonly DeleteRequest[]): Promise<DeleteRequest[]> {
    const unforced = deletions.filter(({ force }) => !force);
    if (unforced.length === 0) return [...deletions];
    const refused = new Set<DeleteRequest>();
    const refuse = (deletion: DeleteRequest, error: unknown) => {
      refused.add(deletion);
      deletion.reject(error);
    };
    try {
      const roots = await this.deps.reachability.find(await this.#presentIn(unforced, refuse));
      this.scheduleRefresh();
      for (const deletion of unforced) {
        const blobs = deletion.hashes.filter((hash) => roots.has(hashKey(hash)));
        if (blobs.length > 0) refuse(deletion, await refusal(blobs, roots.get(hashKey(blobs[0]!))!));
      }
    } catch (error) {
      for (const deletion of unforced) refuse(deletion, error);
    }
    return deletions.filter((deletion) => !refused.has(deletion));
  }

  /** Returns the deletable blobs. A failed lookup rejects only the request that it belongs to. */
  async #presentIn(
    deletions: readonly DeleteRequest[],
    refuse: (deletion: DeleteRequest, error: unknown) => void,
  ): Promise<BlobHash[]> {
    try {
      return await this.#present(hashesOf(deletions));
    } catch (error) {
      if (deletions.length === 1) throw error;
    }
    const found = deletions.map((deletion) =>
      this.#present(deletion.hashes).catch((error: unknown) => {
        refuse(deletion, error);
        return [];
      }),
    );
    return (await Promise.all(found)).flat();
  }

  /**
   * Schedules an empty query before the metadata compacts its change history. While the history reaches back to the
   * last query, `Reachability` reads only the changes instead of all roots.
   */
  scheduleRefresh(): void {
    this.#cancelRefresh();
    if (this.#isClosed) return;
    this.#cancelRefresh = this.deps.clock.after(metadataLimits.kvHistoryMilliseconds / 2, () => {
      this.submit({ hashes: [], force: false, isDryRun: false }).catch(() => {});
    });
  }

  /** Filters out missing blobs, and the empty blob, which cannot be deleted. */
  async #present(hashes: readonly BlobHash[]): Promise<BlobHash[]> {
    const stats = await this.deps.store.stat(hashes);
    const exists = await Promise.all(hashes.map((hash, i) => stats[i] !== undefined || this.#isDamaged(hash)));
    return hashes.filter((hash, i) => exists[i] && !hashesEqual(hash, emptyDigest.hash));
  }

  /** `stat` reports a damaged blob as missing, but it may still be partly readable, and can be deleted. */
  async #isDamaged(hash: BlobHash): Promise<boolean> {
    try {
      const handle = await this.deps.store.open(hash, { isInspection: true });
      await handle?.close();
      return handle !== undefined;
    } catch {
      return true;
    }
  }

  close(): void {
    this.#isClosed = true;
    this.#cancelRefresh();
  }
}

function hashesOf(deletions: readonly DeleteRequest[]): BlobHash[] {
  return deletions.flatMap(({ hashes }) => hashes);
}

/** Rejects the requests that contain a refused blob, and returns the others. */
function withoutRefused(
  deletions: readonly DeleteRequest[],
  refused: ReadonlyMap<string, CairnError> = new Map(),
): readonly DeleteRequest[] {
  return deletions.filter(({ hashes, reject }) => {
    const blob = hashes.find((hash) => refused.has(hashKey(hash)));
    if (blob !== undefined) reject(refused.get(hashKey(blob)));
    return blob === undefined;
  });
}

async function refusal(blobs: readonly BlobHash[], root: Root): Promise<CairnError> {
  const [first] = blobs as [BlobHash];
  const others = blobs.length === 1 ? '' : `, and ${blobs.length - 1} more of these blobs are referenced`;
  const message = `${formatHash(first)} is referenced by ${await describeRoot(root, first)}${others}: use force to delete it`;
  return new CairnError('failed_precondition', message);
}
