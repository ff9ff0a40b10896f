// A GC root is a row of the metadata that protects blobs from deletion. Each module declares which blobs its own rows
// reference; GC itself knows nothing about files or trees.

import type { BlobHash } from '../../base/digest.js';
import { formatRootLabel, type RootLabel } from '../../base/names/root-label.js';
import type { KeyValue, KvStore } from '../../meta/kv.js';

export interface RootKind {
  /** Every row with this key prefix is a root. */
  readonly prefix: string;
  /** The key prefix of the root's group. Groups must be small, because a delete may have to read a whole group. */
  groupOf(key: string): string;
  root(item: KeyValue): Root;
  /** Set if each root is one node with all that it reaches. Its `mark` must then pass each node that it reads to `link`. */
  nodeOf?(item: KeyValue): BlobHash;
  /** The user-visible name that owns the root. Absent for roots that have none. */
  holder?(item: KeyValue): Holder;
}

/** A user-visible name. Its roots are adjacent in key order. */
export interface Holder {
  readonly kind: 'file' | 'tree' | 'pin' | 'blocks' | 'stream' | 'lfs' | 'upload';
  /** The same for all roots of the name. */
  readonly id: string;
  name(): Promise<string>;
  /** Stands for further roots of the name, in rows that have no holder of their own. */
  otherRoots?(kv: Pick<KvStore, 'range'>): Root | undefined;
}

/** Anything that references blobs: a root, or a write in progress that has no root yet. */
export interface Referrer {
  /** Marks every referenced blob. Returns false if a tree node is unreadable, so that its children are unknown. */
  mark(marks: Marks): Promise<boolean>;
  /** Returns the candidates that a hold protects. If it is defined, a sweep calls it instead of `mark`. */
  select?(candidates: readonly BlobHash[]): Promise<readonly BlobHash[]>;
  /** Set in the hold of a cache value on its way to its key. Eviction waits for that hold to end. */
  readonly passingValue?: BlobHash;
}

export interface Root extends Referrer {
  /** A tree includes the path of `blob` in its label, if it has one. */
  label(blob: BlobHash): Promise<RootLabel>;
}

/** Names the root in a message. */
export async function describeRoot(root: Root, blob: BlobHash): Promise<string> {
  return formatRootLabel(await root.label(blob));
}

export interface Marks {
  /** Marks a tree node. Returns false if it was entered before, in which case its children are already marked. */
  enter(node: BlobHash): boolean;
  /** `size` is passed if it is known without a lookup in the store. */
  add(blob: BlobHash, size?: number): void;
  /** Takes all references of a node. See `RootKind.nodeOf`. */
  readonly link?: ((node: BlobHash, children: readonly BlobHash[], blobs: readonly BlobHash[]) => void) | undefined;
}
