// The GC marks: which root groups reference each blob.

import { type BlobHash, toHash } from '../../base/digest.js';
import { boundedMap } from '../../base/memory/bounded-map.js';
import type { NextFrame } from '../../lib/log/frame-file.js';
import { decodeJsonRow, encodeJsonRow } from '../../meta/json-row.js';
import { keyName } from '../../meta/keys.js';
import type { KeyValue } from '../../meta/kv.js';
import { HashGroups } from './hash-groups.js';
import { NodeGraph } from './node-graph.js';
import type { Marks, Root, RootKind } from './root.js';
import { RootGroups } from './root-groups.js';

/** The total `size` of the node graphs, which is about 64 MiB. The least recently used ones are dropped. */
const nodeGraphsSizeMax = 4_000_000;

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
  /** They are not saved. A group has its graph from before its first mark, so a graph that was dropped never returns. */
  readonly #graphs = boundedMap<number, { readonly graph: NodeGraph }>(nodeGraphsSizeMax, ({ graph }) => graph.size);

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
    this.#graphs.delete(group);
  }

  /** Like `begin`, and records a graph of the group's nodes if its kind allows that. */
  beginWithGraph(kind: RootKind, prefix: string): number {
    const group = this.begin(kind, prefix);
    if (kind.nodeOf !== undefined) this.#graphs.set(group, { graph: new NodeGraph() });
    return group;
  }

  /** Undefined if only marking the group again can tell what it references, or if that is due. */
  graphOf(group: number): Pick<NodeGraph, 'reaches'> | undefined {
    const graph = this.#graphs.get(group)?.graph;
    return graph === undefined || this.unreadable.has(group) || graph.isMostlyStale ? undefined : graph;
  }

  /** Call this with each deleted or replaced root, in the order of the changes. */
  recordDeleted(group: number, key: Uint8Array): void {
    this.#graphs.peek(group)?.graph.deleteRoot(keyName(key));
  }

  #changeGraph(group: number, change: (graph: NodeGraph) => void): void {
    const graph = this.#graphs.peek(group)?.graph;
    if (graph === undefined) return;
    change(graph);
    // The map measures only a new value.
    this.#graphs.set(group, { graph });
  }

  groupsOf(blob: BlobHash): number[] {
    return this.#blobs.groupsOf(blob);
  }

  /** Marks the blobs that are reachable from the row's root, and calls `onMark` with each. See `ReachabilityDeps`. */
  async mark(
    group: number,
    item: KeyValue,
    onMark: (blob: BlobHash, root: Root) => void = () => {},
    areSomeDeleted?: (nodes: readonly BlobHash[]) => boolean,
  ): Promise<void> {
    const kind = this.kindOf(group);
    const root = kind.root(item);
    this.countRoot(group);
    this.#changeGraph(group, (graph) => graph.setRoot(keyName(item.key), kind.nodeOf!(item)));
    const link: Marks['link'] = this.#graphs.has(group)
      ? (...references) => this.#changeGraph(group, (graph) => graph.link(...references))
      : undefined;
    const nodes: BlobHash[] = [];
    const add = (blob: BlobHash) => {
      this.#blobs.add(blob, group);
      onMark(blob, root);
    };
    const enter = (node: BlobHash) => {
      add(node);
      const isNew = this.#nodes.add(node, group);
      if (isNew && areSomeDeleted !== undefined) nodes.push(toHash(Uint8Array.from(node)));
      return isNew;
    };
    if (await root.mark({ enter, add, link })) return;
    // If another root has failed meanwhile, the group is dropped, and the one that it was to replace remains.
    if (!this.has(group) || this.unreadable.get(group) !== undefined) return;
    this.unreadable.set(group, areSomeDeleted?.(nodes) ? undefined : root);
  }
}
