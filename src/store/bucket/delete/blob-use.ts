// What clients of this node use of the blobs, so that others can go. What they were promised has to outlive the node: when it stops, it
// leaves that to the others, in an object of the bucket. After a node that has died, the others let nothing go for a while.

import type { BlobHash } from '../../../base/digest.js';
import type { ObjectStore } from '../../../lib/object-store/object-store.js';

export interface BlobUse {
  /** Called before a client is told that the blob is there, or stored: from now on it stays for a while. */
  want(hash: BlobHash): void;
  /** Those that were used within so many seconds, or are still to stay. Asked when nobody can begin to want them. */
  findUsed(blobs: readonly BlobHash[], seconds: number): readonly BlobHash[];
  /** Called before this node answers clients. `isKnown`: other nodes mind what was promised before it started. */
  begin(isKnown: boolean): void;
  /** Another node is gone. Nobody knows what its clients count on, until the returned function is called with what it has left. */
  onNodeGone(): (left: Uint8Array) => void;
  /** What the others have to mind when this node stops. Undefined if it does not know all of it itself. */
  leave(): Uint8Array | undefined;
}

/** Nobody relies on what this process says. */
export const noUse: BlobUse = {
  want() {},
  findUsed: () => [],
  begin() {},
  onNodeGone: () => () => {},
  leave: () => undefined,
};

/** There is one object for each session that has left something, until its successors have read it. */
export const leftUseFolder = 'promises/';
export const leftUseName = (session: string): string => leftUseFolder + session;

/** Never rejects: what cannot be read was not left. */
export async function inheritUse(use: BlobUse, objects: Pick<ObjectStore, 'get'>, session: string): Promise<void> {
  const inherit = use.onNodeGone();
  const left = await objects.get(leftUseName(session)).catch(() => undefined);
  if (left !== undefined) inherit(left);
}
