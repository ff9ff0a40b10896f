// A root is a row of the metadata that keeps blobs from being deleted. Each room defines
// for its own rows which blobs they need; this one knows nothing of files or trees.

import type { BlobHash } from '../../base/digest.js';
import type { KeyValue } from '../../meta/kv.js';

export interface RootKind {
  /** Every key that begins with it belongs to a root. */
  readonly prefix: string;
  /**
   * The prefix that a root's key shares with the other keys of its group. When one of them may need a
   * blob that is to be deleted, the whole group is read: it must be small enough for that to be quick.
   */
  groupOf(key: string): string;
  root(item: KeyValue): Root;
  /** What people know the root by; absent where that is no name of theirs. */
  holder?(item: KeyValue): Holder;
}

/** A name that people have given: all its roots lie one after the other. */
export interface Holder {
  readonly kind: 'file' | 'tree' | 'pin' | 'blocks' | 'stream' | 'lfs';
  /** The same for all roots of the name. */
  readonly id: string;
  name(): Promise<string>;
}

/** Whatever needs blobs: a root, or work under way that has no row yet. */
export interface Referrer {
  /** Marks each blob that is needed. False when a node cannot be read, so that the blobs below it are unknown. */
  mark(marks: Marks): Promise<boolean>;
}

export interface Root extends Referrer {
  /** Says for people what needs this blob. */
  describe(blob: BlobHash): Promise<string>;
}

export interface Marks {
  /** Marks a node that leads to more blobs. False when the node was entered before: what lies below it is marked already. */
  enter(node: BlobHash): boolean;
  /** `size` is given where it is known without a look at the store. */
  add(blob: BlobHash, size?: number): void;
}
