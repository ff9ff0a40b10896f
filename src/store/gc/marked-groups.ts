// The GC marks: which root groups reference each blob.

import { type BlobHash, toHash } from '../../base/digest.js';
import type { NextFrame } from '../../lib/log/frame-file.js';
import { decodeJsonRow, encodeJsonRow } from '../../meta/json-row.js';
import { HashGroups } from './hash-groups.js';
import type { Root, RootKind } from './root.js';
import { RootGroups } from './root-groups.js';

/** A group gets a new number each time it is marked from scratch. */
export class MarkedGroups extends RootGroups {
  readonly #isInUse = (group: number) => this.has(group);
  readonly #blobs = new HashGroups({ keptWords: 2, isInUse: this.#isInUse });
  /** Tracked separately from plain blobs, because a file's content may have the same bytes as a tree node. */
  readonly #nodes = new HashGroups({ keptWords: 4, isInUse: this.#isInUse });
  /**
   * The groups with an unreadable tree node, each with a root that may therefore reference any blob, unless the nodes are
   * gone. Only the groups are saved.
   */
  readonly unreadable = new Map<number, Root | undefined>();

  /** Includes marks of dropped groups whose slots have not been reclaimed. */
  get marksCount(): number {
    return this.#blobs.size;
  }

  /** The size of the tables of marks. */
  get bytes(): number {
    return this.#blobs.bytes + this.#nodes.bytes;
  }

  override *encode(kinds: readonly RootKind[]): Generator<Uint8Array> {
    yield* super.encode(kinds);
    yield encodeJsonRow({ unreadable: [...this.unreadable.keys()] });
    yield* this.#blobs.encode();
    yield* this.#nodes.encode();
  }

  override async decode(next: NextFrame, kinds: readonly RootKind[]): Promise<void> {
    await super.decode(next, kinds);
    const { unreadable } = decodeJsonRow(await next()) as { unreadable: number[] };
    for (const group of unreadable) this.unreadable.set(group, undefined);
    await this.#blobs.decode(next);
    await this.#nodes.decode(next);
  }

  override drop(group: number): void {
    super.drop(group);
    this.unreadable.delete(group);
  }

  groupsOf(blob: BlobHash): number[] {
    return this.#blobs.groupsOf(blob);
  }

  /** Marks the blobs that are reachable from the root, and calls `onMark` with each. See `ReachabilityDeps`. */
  async mark(
    group: number,
    root: Root,
    onMark: (blob: BlobHash) => void = () => {},
    areSomeDeleted?: (nodes: readonly BlobHash[]) => boolean,
  ): Promise<void> {
    this.countRoot(group);
    const nodes: BlobHash[] = [];
    const add = (blob: BlobHash) => {
      this.#blobs.add(blob, group);
      onMark(blob);
    };
    const enter = (node: BlobHash) => {
      add(node);
      const isNew = this.#nodes.add(node, group);
      if (isNew && areSomeDeleted !== undefined) nodes.push(toHash(Uint8Array.from(node)));
      return isNew;
    };
    if (await root.mark({ enter, add })) return;
    // If another root has failed meanwhile, the group is dropped, and the one that it was to replace remains.
    if (!this.has(group) || this.unreadable.get(group) !== undefined) return;
    this.unreadable.set(group, areSomeDeleted?.(nodes) ? undefined : root);
  }
}
