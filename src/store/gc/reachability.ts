// The mark phase of GC: finds which blobs are reachable, and from which root. The first query reads all roots and marks
// their blobs in memory, by root group. Later queries only apply the changes to the metadata.
//
// Marks are never removed individually. When a group loses a root, its marks may be stale, so a query that depends on
// them marks the group again from scratch. Each result is exact for one revision of the metadata. Queries must not
// overlap.

import type { Clock } from '../../base/clock.js';
import { type BlobHash, emptyDigest, hashKey } from '../../base/digest.js';
import { CairnError, errorCode } from '../../base/errors.js';
import { limits } from '../../base/limits.js';
import { changesBetween } from '../../meta/changes-between.js';
import { currentRevision } from '../../meta/current-revision.js';
import { keyText } from '../../meta/keys.js';
import type { KeyValue, KvStore, WatchBatch } from '../../meta/kv.js';
import { HashGroups } from './hash-groups.js';
import type { Root, RootKind } from './root.js';
import { RootGroups } from './root-groups.js';
import { rootRows } from './root-rows.js';

/** A group gets a new number each time it is marked from scratch. */
class MarkedGroups extends RootGroups {
  readonly #isInUse = (group: number) => this.has(group);
  readonly #blobs = new HashGroups({ keptWords: 2, isInUse: this.#isInUse });
  /** Tracked separately from plain blobs, because a file's content may have the same bytes as a tree node. */
  readonly #nodes = new HashGroups({ keptWords: 4, isInUse: this.#isInUse });
  /** By group, a root with an unreadable tree node, which may therefore reference any blob. */
  readonly unreadable = new Map<number, Root>();

  override drop(group: number): void {
    super.drop(group);
    this.unreadable.delete(group);
  }

  groupsOf(blob: BlobHash): number[] {
    return this.#blobs.groupsOf(blob);
  }

  /** Marks the blobs that are reachable from the root, and calls `onMark` with each. */
  async mark(group: number, root: Root, onMark: (blob: BlobHash) => void = () => {}): Promise<void> {
    const add = (blob: BlobHash) => {
      this.#blobs.add(blob, group);
      onMark(blob);
    };
    const enter = (node: BlobHash) => {
      add(node);
      return this.#nodes.add(node, group);
    };
    if (await root.mark({ enter, add })) return;
    // If another root has failed meanwhile, the group is dropped, and the one that it was to replace remains.
    if (this.has(group) && !this.unreadable.has(group)) this.unreadable.set(group, root);
  }
}

export interface ReachabilityDeps {
  readonly kv: KvStore;
  readonly clock: Clock;
  readonly kinds: readonly RootKind[];
}

/** Awaited periodically during a long scan of the roots. */
export type Pause = () => Promise<void>;

class Search {
  /** The reachable blobs by `hashKey`, each with a root that references it. */
  readonly reachable = new Map<string, Root>();
  readonly #wanted: ReadonlySet<string>;

  constructor(blobs: readonly BlobHash[]) {
    this.#wanted = new Set(blobs.map(hashKey));
  }

  record(blob: BlobHash, root: Root): void {
    const key = hashKey(blob);
    if (this.#wanted.has(key) && !this.reachable.has(key)) this.reachable.set(key, root);
  }
}

export class Reachability {
  #marked = new MarkedGroups();
  /** The revision for which the marks are valid; undefined while they are incomplete. */
  #revision: number | undefined;
  #isForgotten = false;

  constructor(private readonly deps: ReachabilityDeps) {}

  /** Returns the reachable blobs by `hashKey`, each with a root that references it. */
  async find(blobs: readonly BlobHash[]): Promise<ReadonlyMap<string, Root>> {
    const revision = await this.#bringUpToDate();
    const search = new Search(blobs);
    for (const group of [...this.#marked.unreadable.keys()]) await this.#markAgain(group, revision, { search });
    for (const blob of blobs) {
      for (const group of this.#marked.groupsOf(blob)) {
        if (!search.reachable.has(hashKey(blob))) await this.#markAgain(group, revision, { search });
      }
    }
    return search.reachable;
  }

  /** Fails with `failed_precondition` while any root is unreadable, since that root may reference any blob. */
  async findUnreachable(blobs: readonly BlobHash[], pause?: Pause): Promise<BlobHash[]> {
    const revision = await this.#bringUpToDate(pause);
    for (const group of [...this.#marked.unreadable.keys()]) await this.#markAgain(group, revision, { pause });
    const unreachable: BlobHash[] = [];
    for (const blob of blobs) {
      let groups = this.#marked.groupsOf(blob);
      while (groups.length > 0 && groups.every((group) => this.#marked.hasLostRoot(group))) {
        await this.#markAgain(groups[0]!, revision, { pause });
        groups = this.#marked.groupsOf(blob);
      }
      if (groups.length === 0) unreachable.push(blob);
    }
    for (const root of this.#marked.unreadable.values()) throw await unreadableRootError(root);
    return unreachable;
  }

  /** Discards the marks. Call this, at any time, when the metadata may have been replaced and its revisions reset. */
  forget(): void {
    this.#isForgotten = true;
  }

  async *roots(): AsyncGenerator<Root> {
    const revision = await currentRevision(this.deps.kv);
    for (const kind of this.deps.kinds)
      for await (const items of rootRows(this.deps.kv, kind.prefix, { revision }))
        yield* items.map((item) => kind.root(item));
  }

  async #bringUpToDate(pause?: Pause): Promise<number> {
    const revision = await currentRevision(this.deps.kv);
    const last = this.#isForgotten || (this.#revision ?? 0) > revision ? undefined : this.#revision;
    this.#isForgotten = false;
    if (last === revision) return revision;
    // If anything below fails, the marks are incomplete and must not be used.
    this.#revision = undefined;
    let reached = last === undefined ? undefined : await this.#follow(last, revision);
    while (reached === undefined) reached = await this.#readAll(pause);
    this.#revision = reached;
    return reached;
  }

  /** Applies changes from `last` to at least `revision`. Returns the revision reached, or undefined if compacted. */
  async #follow(last: number, revision: number): Promise<number | undefined> {
    if (last === revision) return revision;
    try {
      let reached = last;
      for await (const batch of changesBetween(this.deps.kv, this.deps.clock, last + 1, revision)) {
        await this.#take(batch);
        reached = batch.revision;
      }
      return Math.max(reached, revision);
    } catch (error) {
      if (errorCode(error) === 'out_of_range') return undefined;
      throw error;
    }
  }

  async #take({ events }: WatchBatch): Promise<void> {
    for (const event of events) {
      const isPut = event.kind === 'put';
      if (!isPut || event.item.version > 1) this.#recordLostRoot(isPut ? event.item.key : event.key);
      if (isPut) await this.#mark(event.item);
    }
  }

  /** Marks all roots, and then applies the changes made meanwhile. Returns undefined if those have been compacted. */
  async #readAll(pause?: Pause): Promise<number | undefined> {
    this.#marked = new MarkedGroups();
    let reached: number | undefined = await currentRevision(this.deps.kv);
    let followedAt = this.deps.clock.monotonic();
    for (const { prefix } of this.deps.kinds) {
      for await (const items of rootRows(this.deps.kv, prefix, { pause })) {
        await Promise.all(items.map((item) => this.#mark(item)));
        // Catch up before the history is compacted.
        if (this.deps.clock.monotonic() - followedAt < limits.kvHistoryMilliseconds / 2) continue;
        reached = await this.#follow(reached, await currentRevision(this.deps.kv));
        if (reached === undefined) return undefined;
        followedAt = this.deps.clock.monotonic();
      }
    }
    return this.#follow(reached, await currentRevision(this.deps.kv));
  }

  #groupOf(key: Uint8Array): { readonly kind: RootKind; readonly prefix: string } | undefined {
    const text = keyText(key);
    const kind = this.deps.kinds.find(({ prefix }) => text.startsWith(prefix));
    return kind && { kind, prefix: kind.groupOf(text) };
  }

  async #mark(item: KeyValue): Promise<void> {
    const found = this.#groupOf(item.key);
    if (found === undefined) return;
    let group = this.#marked.find(found.prefix);
    if (group === undefined) {
      group = this.#marked.begin(found.kind, found.prefix);
      this.#marked.keep(group);
    }
    await this.#marked.mark(group, found.kind.root(item));
  }

  #recordLostRoot(key: Uint8Array): void {
    const found = this.#groupOf(key);
    const group = found && this.#marked.find(found.prefix);
    if (group !== undefined) this.#marked.recordLostRoot(group);
  }

  /** Marks a group from scratch, and records the blobs that `search` is looking for. */
  async #markAgain(
    old: number,
    revision: number,
    { search, pause }: { readonly search?: Search; readonly pause?: Pause | undefined },
  ): Promise<void> {
    const [kind, prefix] = [this.#marked.kindOf(old), this.#marked.prefixOf(old)];
    const group = this.#marked.begin(kind, prefix);
    let isEmpty = true;
    try {
      for await (const items of rootRows(this.deps.kv, prefix, { revision, pause })) {
        isEmpty = false;
        const roots = items.map((item) => kind.root(item));
        await Promise.all(roots.map((root) => this.#marked.mark(group, root, (blob) => search?.record(blob, root))));
      }
    } catch (error) {
      this.#marked.drop(group);
      throw error;
    }
    this.#marked.drop(old);
    this.#marked.keep(group);
    if (isEmpty) this.#marked.drop(group);
  }
}

async function unreadableRootError(root: Root): Promise<CairnError> {
  const what = await root.describe(emptyDigest.hash);
  const message = `${what} is not fully readable, so it may reference any blob: store it again, or delete it`;
  return new CairnError('failed_precondition', message);
}
