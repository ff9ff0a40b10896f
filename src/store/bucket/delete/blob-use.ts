// Tracks which blobs this node's clients use, for eviction. Leases must outlive the node, so on shutdown it hands them
// to the other nodes in an object of the bucket. After a node crashes, the others suspend eviction until it is back
// with its leases, or those have expired.

import { type Clock, sleep } from '../../../base/clock.js';
import type { BlobHash } from '../../../base/digest.js';
import type { ObjectStore } from '../../../lib/object-store/object-store.js';

/** How often a cache server checks whether a server that crashed is back with its leases. */
const bucketHandOverPollMilliseconds = 3000;

export interface BlobUse {
  /** Leases the blob. Called before a client learns that it exists or was stored. */
  want(hash: BlobHash): void;
  /** Records that a client of any node has stored the blob, for the LRU order. */
  onWritten(hash: BlobHash): void;
  /** Returns the blobs that this node retains, given `unusedSeconds` of a `DeletionCause`. New leases are blocked by then. */
  findUsed(blobs: readonly BlobHash[], seconds: number): readonly BlobHash[];
  /**
   * Called before a session serves clients. `others` are the sessions that honor the earlier leases. Returns this node's
   * previous session, if the node knows the leases that it granted then.
   */
  begin(session: string, others: readonly string[]): Promise<string | undefined>;
  /** Another session has ended. */
  onNodeGone(session: string): EndedSession;
  /** Encodes the leases to hand over at shutdown. Undefined if this node has none. */
  leave(): Uint8Array | undefined;
}

export interface EndedSession {
  /** Whether its leases may still last, and no running node is known to have them. */
  isUnknown(): boolean;
  inherit(handOver: Uint8Array): void;
  /** Its node has a new session, and honors the leases itself. */
  onResumed(): void;
}

/** For a process that has no clients. */
export const noUse: BlobUse = {
  want() {},
  onWritten() {},
  findUsed: () => [],
  begin: async () => undefined,
  onNodeGone: () => ({ isUnknown: () => false, inherit() {}, onResumed() {} }),
  leave: () => undefined,
};

/** Holds one hand-over object per ended session, until the other nodes have read it. */
export const leaseHandOverFolder = 'promises/';
export const leaseHandOverName = (session: string): string => leaseHandOverFolder + session;

/** Takes the place of a hand-over: see `EndedSession.onResumed`. */
const resumedMarker: Uint8Array = Buffer.from('resumed\n');

interface HandOverDeps {
  readonly objects: Pick<ObjectStore, 'get' | 'put'>;
  readonly clock: Pick<Clock, 'after'>;
  /** Ends the retries. */
  readonly signal: AbortSignal;
}

/** Takes over the leases of an ended session, as soon as its hand-over exists. Never rejects. */
export async function inheritLeases(
  { objects, clock, signal }: HandOverDeps,
  use: BlobUse,
  session: string,
): Promise<void> {
  const ended = use.onNodeGone(session);
  while (ended.isUnknown() && !signal.aborted) {
    const left = await objects.get(leaseHandOverName(session)).catch(() => undefined);
    if (left !== undefined) return Buffer.compare(left, resumedMarker) === 0 ? ended.onResumed() : ended.inherit(left);
    await sleep(clock, bucketHandOverPollMilliseconds, signal);
  }
}

/** Notifies the other nodes that this node honors the leases of its earlier session. Never rejects. */
export async function markResumed({ objects, clock, signal }: HandOverDeps, session: string): Promise<void> {
  while (!signal.aborted) {
    try {
      return await objects.put(leaseHandOverName(session), [resumedMarker], { signal });
    } catch {
      await sleep(clock, bucketHandOverPollMilliseconds, signal);
    }
  }
}
