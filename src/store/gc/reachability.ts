// The mark phase of GC: finds which blobs are reachable, and from which root. The first query loads the saved marks, or
// else reads all roots and marks their blobs in memory, by root group. Later queries only apply the metadata's changes.
//
// Marks are never removed individually. When a group loses a root, its marks may be stale, so a query that depends on
// them marks the group again from scratch, or drops it if the changes have deleted all its roots. For trees, that also
// records a graph of the nodes, which later queries use instead. Each result is exact for one revision of the metadata.
// Queries must not overlap.

import type { Clock } from '../../base/clock.js';
import { type BlobHash, emptyDigest, hashKey } from '../../base/digest.js';
import { CairnError, errorCode } from '../../base/errors.js';
import { fileLimits } from '../../base/limits/file.js';
import { metadataLimits } from '../../base/limits/metadata.js';
import { changesBetween } from '../../meta/changes-between.js';
import { currentRevision } from '../../meta/current-revision.js';
import { keyText } from '../../meta/keys.js';
import type { KeyValue, KvEvent, KvStore } from '../../meta/kv.js';
import { MarkedGroups } from './marked-groups.js';
import { CallbackMarks } from './marks.js';
import { describeRoot, type Root, type RootKind } from './root.js';
import { type RootRowsOptions, rootRows } from './root-rows.js';

/** Changes that GC replays concurrently. On a bucket, each new root may cost a request. */
const replayedChangesCountMax = 256;

export interface MarksAt {
  readonly marked: MarkedGroups;
  /** The revision for which the marks are complete. */
  readonly revision: number;
}

export interface MarksStorage {
  /** Undefined unless there are intact marks from this metadata's history. Throws if the metadata is unavailable. */
  load(): Promise<MarksAt | undefined>;
  /** Returns the revision that it has recorded. The marks must not change meanwhile. `signal` ends the wait for the stamp. */
  save(marks: MarksAt, signal?: AbortSignal): Promise<number>;
  remove(): Promise<void>;
}

export interface ReachabilityDeps {
  readonly kv: KvStore;
  readonly clock: Clock;
  readonly kinds: readonly RootKind[];
  /** Without it, each process marks all roots. */
  readonly file?: MarksStorage | undefined;
  /**
   * Whether the store knows that some of these tree nodes were deleted, and that all others are intact. Only a client brings
   * such a node back, so its root protects only the blobs that are still reachable.
   */
  readonly areSomeDeleted?: ((nodes: readonly BlobHash[]) => boolean) | undefined;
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
  /** False from `forget` until the next save. */
  #trustsFile = true;
  /** Whether the file has these marks, and the next start can do without older history. */
  #isSaved = false;
  #hasReplayFailed = false;

  constructor(private readonly deps: ReachabilityDeps) {}

  /** Returns the reachable blobs by `hashKey`, each with a root that references it. */
  async find(blobs: readonly BlobHash[]): Promise<ReadonlyMap<string, Root>> {
    const revision = await this.#bringUpToDate();
    const search = new Search(blobs);
    for (const group of [...this.#marked.unreadable.keys()]) await this.#markAgain(group, revision, { search });
    for (const blob of blobs) {
      for (const group of this.#marked.groupsOf(blob)) {
        if (search.reachable.has(hashKey(blob))) break;
        await this.#markAgain(group, revision, { search });
      }
    }
    return search.reachable;
  }

  /** Fails with `failed_precondition` while a root has a damaged node, since that root may reference any blob. */
  async findUnreachable(blobs: readonly BlobHash[], pause?: Pause): Promise<BlobHash[]> {
    const revision = await this.#bringUpToDate(pause);
    for (const group of [...this.#marked.unreadable.keys()]) await this.#markAgain(group, revision, { pause });
    const unreachable: BlobHash[] = [];
    for (const blob of blobs) {
      const groups = this.#marked.groupsOf(blob);
      const isStale = groups.every((group) => this.#marked.hasLostRoot(group));
      if (isStale && !(await this.#isStillMarked(blob, groups, revision, pause))) unreachable.push(blob);
    }
    // Each of these groups was marked by this query, so its root is known.
    for (const root of this.#marked.unreadable.values()) if (root !== undefined) throw await unreadableRootError(root);
    return unreachable;
  }

  /** Checks the groups until one of them references the blob. Marks those again that have no graph. */
  async #isStillMarked(blob: BlobHash, groups: readonly number[], revision: number, pause?: Pause): Promise<boolean> {
    for (const group of groups) {
      const graph = this.#marked.graphOf(group);
      if (graph?.reaches(blob)) return true;
      if (graph !== undefined) continue;
      const search = new Search([blob]);
      await this.#markAgain(group, revision, { search, pause });
      if (search.reachable.size > 0) return true;
    }
    return false;
  }

  /** Approximate, and 0 while the marks are incomplete. May be read at any time. */
  get marksCount(): number {
    return this.#revision === undefined || this.#isForgotten ? 0 : this.#marked.marksCount;
  }

  /** Describes a name that a query has found unreadable, and that still is. May be called at any time. */
  async findBrokenName(): Promise<string | undefined> {
    const groups = [...this.#marked.unreadable.keys()].map(
      (group) => [this.#marked.kindOf(group), this.#marked.prefixOf(group)] as const,
    );
    for (const [kind, prefix] of groups.filter(([{ holder }]) => holder !== undefined)) {
      const marks = new CallbackMarks(() => {});
      for await (const items of rootRows(this.deps.kv, prefix)) {
        for (const root of items.map((item) => kind.root(item)))
          if (!(await root.mark(marks))) return describeRoot(root, emptyDigest.hash);
      }
    }
    return undefined;
  }

  /** Yields arguments for `refresh`. May be advanced at any time. */
  staleGroups(): Iterable<readonly number[]> {
    return this.#marked.staleGroups();
  }

  /** A query that drops the marks of these groups' deleted roots, unless they are few and a graph tells them apart. */
  async refresh(groups: readonly number[]): Promise<void> {
    const revision = await this.#bringUpToDate();
    for (const group of groups) {
      if (this.#marked.hasLostRoot(group) && this.#marked.graphOf(group) === undefined)
        await this.#markAgain(group, revision, {});
    }
  }

  /** Saves the marks as of the last query, if they are complete. Must not overlap with a query. */
  async save(signal?: AbortSignal): Promise<void> {
    if (this.#revision === undefined || this.#isForgotten || this.#isSaved) return;
    const revision = await this.deps.file?.save({ marked: this.#marked, revision: this.#revision }, signal);
    // The stamp may have gone into metadata that had just been replaced.
    if (this.#isForgotten) return this.deps.file?.remove();
    this.#revision = revision ?? this.#revision;
    this.#trustsFile = true;
    this.#isSaved = true;
  }

  /** Discards the marks. Call this, at any time, when the metadata may have been replaced and its revisions reset. */
  forget(): void {
    this.#isForgotten = true;
    this.#trustsFile = false;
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
    this.#isSaved = false;
    let reached = last === undefined ? undefined : await this.#follow(last, revision);
    reached ??= await this.#resume(pause);
    while (reached === undefined) reached = await this.#readAll(pause);
    this.#revision = reached;
    return reached;
  }

  /** Loads the saved marks, and brings them up to date. Returns the revision reached, or undefined if they are unusable. */
  async #resume(pause?: Pause): Promise<number | undefined> {
    const { kv, file } = this.deps;
    if (!this.#trustsFile) return void (await file?.remove());
    this.#marked = new MarkedGroups();
    const saved = await file?.load();
    if (saved === undefined) return undefined;
    this.#marked = saved.marked;
    // The history may contain a row that cannot be marked, and that has been deleted since.
    const reached = this.#hasReplayFailed ? undefined : await this.#follow(saved.revision, await currentRevision(kv));
    this.#isSaved = reached === saved.revision;
    return reached ?? this.#readChanged(saved.revision, pause);
  }

  /**
   * Applies changes from `last` to at least `revision`. Returns the revision reached, or undefined if compacted. During a
   * scan, a deleted root may never have been marked.
   */
  async #follow(last: number, revision: number, { isScanning = false } = {}): Promise<number | undefined> {
    if (last === revision) return revision;
    try {
      let reached = last;
      const events: KvEvent[] = [];
      for await (const batch of changesBetween(this.deps.kv, this.deps.clock, last + 1, revision)) {
        for (const event of batch.events) {
          if (events.push(event) === replayedChangesCountMax) await this.#apply(events.splice(0), isScanning);
        }
        reached = batch.revision;
      }
      await this.#apply(events, isScanning);
      return Math.max(reached, revision);
    } catch (error) {
      if (errorCode(error) === 'out_of_range') return undefined;
      this.#hasReplayFailed ||= errorCode(error) !== 'unavailable';
      throw error;
    }
  }

  /** Marks the new roots concurrently. Their groups are still created in the order of the events. */
  async #apply(events: readonly KvEvent[], isScanning: boolean): Promise<void> {
    await Promise.all(
      events.map(async (event) => {
        if (event.kind === 'delete') return this.#recordLostRoot(event.key, !isScanning);
        if (event.item.version > 1) this.#recordLostRoot(event.item.key, false);
        await this.#mark(event.item);
      }),
    );
  }

  #readAll(pause?: Pause): Promise<number | undefined> {
    this.#marked = new MarkedGroups();
    return this.#scan({ pause }, (items) => Promise.all(items.map((item) => this.#mark(item))));
  }

  /** Catches up from revision `last` without the history: lists the keys of all roots, and marks only the newer ones. */
  async #readChanged(last: number, pause?: Pause): Promise<number | undefined> {
    const census = this.#marked.beginCensus();
    let isConsistent = true;
    const reached = await this.#scan({ pause, keysOnly: true }, async (items) => {
      const changed: Uint8Array[] = [];
      for (const { key, revision } of items) {
        if (revision > last) changed.push(key);
        else {
          const group = this.#marked.find(this.#groupOf(key)!.prefix);
          isConsistent &&= group !== undefined && census.count(group);
        }
      }
      while (isConsistent && changed.length > 0) {
        const rows = await Promise.all(
          changed.splice(0, fileLimits.rootsPerTurnCountMax).map((key) => this.deps.kv.get(key)),
        );
        await Promise.all(rows.map((row) => row && this.#mark(row)));
        await pause?.();
      }
    });
    census.end();
    return isConsistent ? reached : undefined;
  }

  /** Visits all roots, and then applies the changes made meanwhile. Returns undefined if those have been compacted. */
  async #scan(
    options: RootRowsOptions,
    visit: (items: readonly KeyValue[]) => Promise<unknown>,
  ): Promise<number | undefined> {
    let reached: number | undefined = await currentRevision(this.deps.kv);
    const catchUp = async (last: number) =>
      this.#follow(last, await currentRevision(this.deps.kv), { isScanning: true });
    let followedAt = this.deps.clock.monotonic();
    for (const { prefix } of this.deps.kinds) {
      for await (const items of rootRows(this.deps.kv, prefix, options)) {
        await visit(items);
        // Catch up before the history is compacted.
        if (this.deps.clock.monotonic() - followedAt < metadataLimits.kvHistoryMilliseconds / 2) continue;
        reached = await catchUp(reached);
        if (reached === undefined) return undefined;
        followedAt = this.deps.clock.monotonic();
      }
    }
    return catchUp(reached);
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
    await this.#marked.mark(group, item);
  }

  #recordLostRoot(key: Uint8Array, discounts: boolean): void {
    const found = this.#groupOf(key);
    const group = found && this.#marked.find(found.prefix);
    if (group === undefined) return;
    this.#marked.recordLostRoot(group);
    this.#marked.recordDeleted(group, key);
    if (discounts) this.#marked.discountRoot(group);
  }

  /** Marks a group from scratch, and records the blobs that `search` is looking for. */
  async #markAgain(
    old: number,
    revision: number,
    { search, pause }: { readonly search?: Search; readonly pause?: Pause | undefined },
  ): Promise<void> {
    if (!this.#marked.mayHaveRoots(old)) {
      this.#isSaved = false;
      return this.#marked.drop(old);
    }
    const [kind, prefix] = [this.#marked.kindOf(old), this.#marked.prefixOf(old)];
    const group = this.#marked.beginWithGraph(kind, prefix);
    let isEmpty = true;
    try {
      for await (const items of rootRows(this.deps.kv, prefix, { revision, pause })) {
        // One group's prefix may begin with another's.
        const roots = items.filter(({ key }) => kind.groupOf(keyText(key)) === prefix);
        isEmpty &&= roots.length === 0;
        await Promise.all(
          roots.map((item) =>
            this.#marked.mark(group, item, (blob, root) => search?.record(blob, root), this.deps.areSomeDeleted),
          ),
        );
      }
    } catch (error) {
      this.#marked.drop(group);
      throw error;
    }
    this.#isSaved = false;
    this.#marked.drop(old);
    this.#marked.keep(group);
    if (isEmpty) this.#marked.drop(group);
  }
}

async function unreadableRootError(root: Root): Promise<CairnError> {
  const what = await describeRoot(root, emptyDigest.hash);
  const message = `${what} is not fully readable, so it may reference any blob: store it again, or delete it`;
  return new CairnError('failed_precondition', message);
}
