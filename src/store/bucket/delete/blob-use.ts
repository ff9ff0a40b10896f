// Tracks which blobs this node's clients use, for eviction. Leases must outlive the node, so on shutdown it hands them
// to the other nodes in an object of the bucket. After a node crashes, the others suspend eviction for a while.

import type { BlobHash } from '../../../base/digest.js';
import type { ObjectStore } from '../../../lib/object-store/object-store.js';

export interface BlobUse {
  /** Leases the blob. Called before a client learns that it exists or was stored. */
  want(hash: BlobHash): void;
  /** Returns the blobs that are leased or were used in the last `seconds`. Called after new leases are blocked. */
  findUsed(blobs: readonly BlobHash[], seconds: number): readonly BlobHash[];
  /** Called before this node serves clients. `isKnown`: other nodes already honor the earlier leases. */
  begin(isKnown: boolean): void;
  /** Another node's session has ended. Its leases are unknown until the returned function gets its hand-over. */
  onNodeGone(): (left: Uint8Array) => void;
  /** Encodes the leases to hand over at shutdown. Undefined if this node does not know all of them. */
  leave(): Uint8Array | undefined;
}

/** For a process that has no clients. */
export const noUse: BlobUse = {
  want() {},
  findUsed: () => [],
  begin() {},
  onNodeGone: () => () => {},
  leave: () => undefined,
};

/** Holds one hand-over object per ended session, until the other nodes have read it. */
export const leaseHandOverFolder = 'promises/';
export const leaseHandOverName = (session: string): string => leaseHandOverFolder + session;

/** Takes over the leases of an ended session. Never rejects: an unreadable hand-over counts as absent. */
export async function inheritLeases(use: BlobUse, objects: Pick<ObjectStore, 'get'>, session: string): Promise<void> {
  const inherit = use.onNodeGone();
  const left = await objects.get(leaseHandOverName(session)).catch(() => undefined);
  if (left !== undefined) inherit(left);
}
