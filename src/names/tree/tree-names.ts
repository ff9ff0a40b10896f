// Named, versioned trees. Changes use optimistic concurrency: each is one transaction, conditional on the name's row,
// and is retried on conflict. A removed version releases to the collector the blobs that its successor lacks.

import { NameLocks } from '../../base/async/name-locks.js';
import { agreedTime, type Clock } from '../../base/clock.js';
import { type BlobHash, hashesEqual } from '../../base/digest.js';
import { CairnError } from '../../base/errors.js';
import { metadataLimits } from '../../base/limits/metadata.js';
import { protocolLimits } from '../../base/limits/protocol.js';
import { boundedMap } from '../../base/memory/bounded-map.js';
import {
  checkKeepRule,
  type ExpiringVersions,
  type KeepRule,
  type ListVersionsOptions,
} from '../../base/names/keep-rule.js';
import { nameTimeOfNew, nextNameTime } from '../../base/names/name-time.js';
import { overwriteRefusal, rowCost, type Within, type WriteRules } from '../../base/names/namespace.js';
import { PruneBatches, type PruneOptions } from '../../base/names/prune-batches.js';
import { coversOmissions, mergeOmissions, omissionsFit } from '../../base/names/tree-omissions.js';
import {
  expiringVersions,
  nextVersionTime,
  surplusVersions,
  type VersionHistory,
} from '../../base/names/version-history.js';
import { checkMessage } from '../../base/names/version-message.js';
import type { Random } from '../../base/random.js';
import type { BlobStore } from '../../base/store/blob-store.js';
import { untilCommitted } from '../../meta/commit-retry.js';
import { nextKey, prefixRange, unchanged } from '../../meta/keys.js';
import type { KeyRange, KeyValue, KvStore, Operation } from '../../meta/kv.js';
import { type ListedRows, namespaceRanges, readRows, rowsIn, withinRanges } from '../../meta/within-ranges.js';
import type { RootWriter } from '../../store/gc/deletion-epoch.js';
import type { Retention } from '../../store/gc/retaining-store.js';
import { readDeletedName, recordDeletedName } from './deleted-names.js';
import {
  decodeTreeName,
  decodeVersion,
  encodeTreeName,
  encodeVersion,
  type FoundTree,
  type NamedTree,
  type TreeNameRow,
  treeNameKeys,
} from './tree-name-rows.js';
import {
  checkHost,
  checkTreeName,
  parseRemovedReference,
  parseTreeReference,
  type TreeReference,
} from './tree-reference.js';
import { type ReleasedTree, releasedTrees } from './tree-roots.js';
import { findNeighbors, followsOf, isInGap, type Neighbors, removedVersion } from './version-gaps.js';

export interface TreeNamesDeps {
  readonly store: Pick<BlobStore, 'open'>;
  readonly retention: Retention;
  readonly kv: KvStore;
  readonly clock: Clock;
  readonly random: Random;
  readonly rules: WriteRules;
}

export interface NewNamedTree
  extends Omit<NamedTree, 'version' | 'storedAt' | 'wasComplete' | 'replacedAt' | 'follows' | 'lastEdit'> {
  /** An edit becomes the name's `lastEdit`, and a replacement clears that. A rollback takes that of a recent version with its tree. */
  readonly effect?: 'edit' | 'replacement' | 'rollback' | undefined;
  /** Throws `failed_precondition` unless this is the newest version's number. 0 requires that the name is new. */
  readonly expectedVersion?: number | undefined;
}

type NewVersion = Omit<NewNamedTree, 'expectedVersion'>;

export interface DerivedTree {
  readonly version: Pick<NamedTree, 'tree' | 'itemCount' | 'fileBytes' | 'omissions'>;
  /** Must throw unless all blobs of the tree that the latest version lacks are present. */
  readonly checkBlobs: () => Promise<void>;
}

export interface ListNamesOptions extends Within {
  /** Only names that come after this one. */
  readonly after?: string | undefined;
  readonly limit: number;
}

type RemovedVersion = ReleasedTree & Pick<NamedTree, 'fileBytes'>;

interface Removal {
  readonly success: readonly Operation[];
  readonly removed: readonly RemovedVersion[];
}

const resolvedReferencesCountMax = 256;
/** A rollback to an older version than these keeps the latest one's `lastEdit`. */
const rollbackVersionsCountMax = 256;

export class TreeNames {
  readonly #batches: PruneBatches<NamedTree>;
  readonly #edits = new NameLocks();
  /** A query engine reads thousands of ranges below one date, or below one removed number. */
  readonly #neighbors = boundedMap<string, Promise<Neighbors>>(resolvedReferencesCountMax);

  constructor(private readonly deps: TreeNamesDeps) {
    this.#batches = new PruneBatches(deps.clock);
  }

  /**
   * Durably adds the tree as the name's next version. Adds none if the newest version is already this tree, so a client
   * can safely retry; that version then gains the omissions. `checkBlobs` must throw unless all blobs of the tree are
   * present.
   */
  async set({ expectedVersion, ...added }: NewNamedTree, checkBlobs: () => Promise<void>): Promise<NamedTree> {
    checkVersion(added);
    return this.deps.retention.commitRoot(checkBlobs, (writer) =>
      untilCommitted(this.deps, async () =>
        this.#add(await this.#readExpected(added.name, expectedVersion), added, writer),
      ),
    );
  }

  /**
   * Like `set`, for a tree that `derive` makes from the latest version, or from none. It is called again if the name changes
   * meanwhile, so the new version may rely on the blobs of the one that it was given. Returns its last result too. With
   * `addsEqual`, it adds a version even if the tree stays the same.
   */
  async edit<Derived extends DerivedTree>(
    {
      expectedVersion,
      addsEqual,
      ...added
    }: Omit<NewNamedTree, 'tree' | 'itemCount' | 'fileBytes'> & { readonly addsEqual: boolean },
    derive: (latest: NamedTree | undefined) => Promise<Derived>,
  ): Promise<{ readonly named: NamedTree; readonly derived: Derived }> {
    checkVersion(added);
    const attempt = async () => {
      const found = await this.#readExpected(added.name, expectedVersion);
      // A keep rule may have removed the version that this attempt was reading.
      const unlessChanged = async (error: unknown) => {
        if ((await this.deps.kv.get(treeNameKeys.name(added.name)))?.revision === found?.revision) throw error;
        return undefined;
      };
      const derived = await derive(found && decodeTreeName(found.value).latest).catch(unlessChanged);
      if (derived === undefined) return undefined;
      const add = (writer: RootWriter) => this.#add(found, { ...added, ...derived.version }, writer, addsEqual);
      // If the row has changed, the commit fails too.
      const named = await this.deps.retention.commitRoot(() => derived.checkBlobs().catch(unlessChanged), add);
      return named && { named, derived };
    };
    // The edits of one node take turns, so that only those of different nodes repeat their work.
    return this.#edits.hold(added.name, () => untilCommitted(this.deps, attempt));
  }

  /**
   * Throws `no_space` if a version of this size would exceed a quota, and returns whether its size matters. A tree with
   * the size of the latest version passes, since an unchanged tree adds no version.
   */
  async checkQuota(name: string, fileBytes: number | undefined): Promise<boolean> {
    checkTreeName(name);
    const { kv, rules } = this.deps;
    const reservation = rules.reserve(name);
    const isBounded = reservation !== undefined || rules.checkSize !== undefined;
    if (!isBounded || fileBytes === undefined) return isBounded;
    const found = await kv.get(treeNameKeys.name(name));
    if ((found && decodeTreeName(found.value).latest.fileBytes) === fileBytes) return true;
    await reservation?.growTo(rowCost(fileBytes));
    reservation?.release();
    rules.checkSize?.(fileBytes);
    return true;
  }

  /** Throws `failed_precondition` unless the name has the expected version. */
  async #readExpected(name: string, expectedVersion: number | undefined): Promise<KeyValue | undefined> {
    const found = await this.deps.kv.get(treeNameKeys.name(name));
    const newest = found === undefined ? 0 : decodeTreeName(found.value).latest.version;
    if (expectedVersion !== undefined && expectedVersion !== newest) throw otherVersion(name, expectedVersion, newest);
    return found;
  }

  /** Returns undefined if the name's row is no longer `found`. */
  async #add(
    found: KeyValue | undefined,
    { effect, ...added }: NewVersion,
    writer: RootWriter,
    addsEqual = false,
  ): Promise<NamedTree | undefined> {
    const { clock, rules } = this.deps;
    const { name, tree, omissions } = added;
    const row = found && decodeTreeName(found.value);
    const deleted = row ? undefined : await readDeletedName(this.deps.kv, name);
    const commit = (latest: NamedTree, last: number, namedAt: number | undefined) =>
      writer.txn({
        compares: [unchanged(treeNameKeys.name(name), found), ...(deleted ? [deleted.compare] : [])],
        success: [
          { kind: 'put', key: treeNameKeys.name(name), value: encodeTreeName({ latest, last, namedAt }) },
          { kind: 'put', key: treeNameKeys.version(name, latest.version), value: encodeVersion(latest) },
        ],
      });
    if (row !== undefined && !addsEqual && hashesEqual(row.latest.tree, tree)) {
      const stored = row.latest.omissions;
      if (omissions === undefined || coversOmissions(stored, omissions) || rules.isWriteOnce(name)) return row.latest;
      const wasComplete = (omissions.incomplete && isComplete(row.latest)) || undefined;
      // A version that was complete stays readable.
      const merged = mergeOmissions(stored, wasComplete ? { ...omissions, unreadPaths: undefined } : omissions);
      const amended = { ...row.latest, omissions: merged, wasComplete };
      return (await commit(amended, row.last, row.namedAt)).succeeded ? amended : undefined;
    }
    if (row !== undefined && rules.isWriteOnce(name)) throw overwriteRefusal(`the tree ${JSON.stringify(name)}`);
    const version = (row ?? deleted)!.last + 1;
    const storedAt = nextVersionTime(agreedTime(clock).now, row?.latest.storedAt);
    const earlier = effect === 'rollback' && row ? await this.#recentVersionWith(name, tree) : undefined;
    const lastEdit =
      effect === 'edit' ? version : effect === 'replacement' ? undefined : (earlier ?? row?.latest)?.lastEdit;
    const latest = { ...added, version, storedAt, lastEdit, follows: row && followsOf(row) };
    const namedAt = row && nameTimeOfNew(latest.storedAt, latestOf(row));
    const { succeeded } = await rules.charge(name, rowCost(added.fileBytes), () => commit(latest, version, namedAt));
    return succeeded ? latest : undefined;
  }

  async #recentVersionWith(name: string, tree: BlobHash): Promise<NamedTree | undefined> {
    const range = prefixRange(treeNameKeys.versions(name));
    const items = await readRows(this.deps.kv, range, { limit: rollbackVersionsCountMax });
    return items
      .values()
      .map(({ value }) => decodeVersion(value))
      .find((each) => hashesEqual(each.tree, tree));
  }

  /**
   * Resolves `docs`, `docs@3` or `docs@2026-01-05`. Throws `not_found`, with a reason if the reference may have
   * resolved earlier. With `older`, a date whose version was removed gives the one before.
   */
  async find(text: string, inGap?: 'older'): Promise<FoundTree> {
    const reference = parseTreeReference(text);
    const { name, version, before } = reference;
    const { row, item: nameItem } = await this.#read(name);
    if (version !== undefined) {
      const item = await this.deps.kv.get(treeNameKeys.version(name, version));
      if (item !== undefined) return decodeVersion(item.value);
      if (version > row.last) throw noVersion(name, `version ${version}`);
      // A working copy may have the only copy of a deleted tree, so its client must tell that from a prune.
      const reason = version <= (await readDeletedName(this.deps.kv, name)).last ? 'tree_deleted' : undefined;
      throw removedVersion(`${text} was removed`, await this.#neighborsOf(reference, nameItem), reason);
    }
    if (before === undefined) return latestOf(row);
    const neighbors = await this.#neighborsOf(reference, nameItem);
    const [{ older }, day] = [neighbors, text.slice(name.length + 1)];
    if (inGap !== 'older' && isInGap(neighbors, row, before))
      throw removedVersion(`the version of ${name} on ${day} was removed${older ? '' : ', if it had one'}`, neighbors);
    if (older === undefined) throw noVersion(name, `version on or before ${day}`);
    return older.version === row.latest.version ? latestOf(row) : older;
  }

  #neighborsOf(reference: TreeReference, nameItem: KeyValue): Promise<Neighbors> {
    // Adding or removing a version rewrites the name's row.
    const key = JSON.stringify([nameItem.revision, reference]);
    const finding = this.#neighbors.get(key) ?? findNeighbors(this.#versions(reference.name), reference);
    this.#neighbors.set(key, finding);
    return finding.catch((error: unknown) => {
      this.#neighbors.delete(key);
      throw error;
    });
  }

  /** Lists the newest version of each name, sorted by the bytes of the name. */
  async list({ after, limit, within }: ListNamesOptions): Promise<FoundTree[]> {
    const from = after === undefined ? undefined : treeNameKeys.name(after);
    const items = await readRows(this.#names(within), prefixRange(treeNameKeys.names()), { after: from, limit });
    return items.map(({ value }) => latestOf(decodeTreeName(value)));
  }

  count({ within }: Within = {}): Promise<number> {
    return this.#names(within).count(prefixRange(treeNameKeys.names()));
  }

  #names(within: Within['within']): ListedRows {
    return withinRanges(
      this.deps.kv,
      within?.flatMap((namespace) => namespaceRanges(treeNameKeys.name, namespace)),
    );
  }

  /** Lists versions, newest first. Throws `not_found` if there is no such name. */
  async versions(name: string, { before, limit }: ListVersionsOptions): Promise<NamedTree[]> {
    checkTreeName(name);
    await this.#read(name);
    const after = before === undefined ? undefined : treeNameKeys.version(name, before);
    const items = await readRows(this.deps.kv, prefixRange(treeNameKeys.versions(name)), { after, limit });
    return items.map(({ value }) => decodeVersion(value));
  }

  countVersions(name: string): Promise<number> {
    return this.deps.kv.count(prefixRange(treeNameKeys.versions(name)));
  }

  /** Removes a name with all its versions, or one version given by number. Throws `not_found`. */
  async remove(text: string): Promise<void> {
    const { name, version } = parseRemovedReference(text);
    await untilCommitted(this.deps, async () => {
      const { item, row } = await this.#read(name);
      const { success, removed } = version === undefined ? await this.#allOf(row) : await this.#oneOf(row, version);
      return this.#commit(name, item, success, removed);
    });
  }

  /**
   * Removes and returns the versions that the rule does not keep, newest first. The newest complete version stays. If
   * the result has `prunedPerTxnCountMax` items, call again for more. Throws `not_found` if there is no such name.
   */
  async prune(name: string, rule: KeepRule, options: PruneOptions = {}): Promise<NamedTree[]> {
    checkTreeName(name);
    checkKeepRule(rule);
    return untilCommitted(this.deps, async () => {
      const { item, row } = await this.#read(name);
      const remove = async (pruned: readonly NamedTree[]) => {
        await this.#recordReplaced(pruned);
        const deletions = pruned.map(({ version }) => {
          return { kind: 'delete', range: { start: treeNameKeys.version(name, version) } } as const;
        });
        // Rewrite the unchanged row to advance its revision, so that concurrent changes conflict.
        const again = { kind: 'put', key: item.key, value: item.value } as const;
        return this.#commit(name, item, [again, ...deletions], await this.#withHeirs(pruned, row.latest));
      };
      return this.#batches.prune({ id: name, revision: item.revision, remove, ...this.history(name) }, rule, options);
    });
  }

  /** Empty if there is no such name. */
  history(name: string): VersionHistory<NamedTree> {
    return { newestFirst: this.#versions(name), isComplete };
  }

  /** The name's versions that its namespace's rule will remove after a grace period. Undefined if there are none. */
  async expiring(name: string): Promise<ExpiringVersions | undefined> {
    const [rule, now] = [this.deps.rules.keepRuleOf(name), agreedTime(this.deps.clock).now];
    return rule && expiringVersions(surplusVersions(this.history(name), rule, now), now);
  }

  async #allOf({ latest: { name }, last }: TreeNameRow): Promise<Removal> {
    const { kv } = this.deps;
    // If one transaction cannot delete all versions, start with the oldest, so that an interruption keeps the newest.
    let from = 1;
    for (; last - from >= metadataLimits.kvDeletedCountMax; from += metadataLimits.kvDeletedCountMax) {
      const range = rangeOfVersions(name, from, from + metadataLimits.kvDeletedCountMax - 1);
      const removed = await this.#removedIn(range);
      await kv.txn({ success: [{ kind: 'delete', range }] });
      this.#release(name, removed);
    }
    const range = rangeOfVersions(name, from, last);
    return {
      success: [
        { kind: 'delete', range: { start: treeNameKeys.name(name) } },
        { kind: 'delete', range },
        ...(await recordDeletedName(kv, name, last)),
      ],
      removed: await this.#removedIn(range),
    };
  }

  async #oneOf(row: TreeNameRow, version: number): Promise<Removal> {
    const { name } = row.latest;
    const key = treeNameKeys.version(name, version);
    const item = await this.deps.kv.get(key);
    if (item === undefined) throw noVersion(name, `version ${version}`);
    const removed = [decodeVersion(item.value)];
    await this.#recordReplaced(removed);
    const [newest, second] = await this.versions(name, { limit: 2 });
    const left = newest?.version === version ? second : newest;
    const namedAt = left === newest ? row.namedAt : nextNameTime(agreedTime(this.deps.clock).now, latestOf(row));
    const nameKey = treeNameKeys.name(name);
    const ofName: Operation[] =
      left === undefined
        ? [{ kind: 'delete', range: { start: nameKey } }, ...(await recordDeletedName(this.deps.kv, name, row.last))]
        : [{ kind: 'put', key: nameKey, value: encodeTreeName({ latest: left, last: row.last, namedAt }) }];
    return {
      success: [{ kind: 'delete', range: { start: key } }, ...ofName],
      removed: await this.#withHeirs(removed, left),
    };
  }

  /** A version's heir is the one with the next number, or else the `latest` that stays. */
  #withHeirs(removed: readonly NamedTree[], latest: NamedTree | undefined): Promise<RemovedVersion[]> {
    const byNumber = new Map(removed.map((each) => [each.version, each]));
    const find = async (name: string, version: number) => {
      const item = await this.deps.kv.get(treeNameKeys.version(name, version));
      return item && decodeVersion(item.value);
    };
    return Promise.all(
      removed.map(async ({ name, version, tree, fileBytes }) => {
        const heir = byNumber.get(version + 1) ?? (await find(name, version + 1)) ?? latest;
        return { tree, fileBytes, heir: heir?.tree };
      }),
    );
  }

  /**
   * Copies the time of each version that is about to be removed into its predecessor, if that stays. These rows would not
   * fit into the removal's transaction, and are true without it.
   */
  async #recordReplaced(removed: readonly NamedTree[]): Promise<void> {
    const { kv } = this.deps;
    const numbers = new Set(removed.map(({ version }) => version));
    const record = async ({ name, version, storedAt }: NamedTree) => {
      const item = await kv.get(treeNameKeys.version(name, version - 1));
      if (item === undefined) return;
      const older = decodeVersion(item.value);
      // A time in the wrong order comes from a wrong clock.
      if (older.replacedAt !== undefined || storedAt < older.storedAt) return;
      const value = encodeVersion({ ...older, replacedAt: storedAt });
      // A concurrent removal of that row must not be undone.
      await kv.txn({ compares: [unchanged(item.key, item)], success: [{ kind: 'put', key: item.key, value }] });
    };
    await Promise.all(removed.filter(({ version }) => !numbers.has(version - 1)).map(record));
  }

  /** Returns the new revision, or undefined if the name has changed. */
  async #commit(
    name: string,
    read: KeyValue | undefined,
    success: readonly Operation[],
    removed: readonly RemovedVersion[],
  ): Promise<number | undefined> {
    const compares = [unchanged(treeNameKeys.name(name), read)];
    const { succeeded, revision } = await this.deps.kv.txn({ compares, success });
    if (!succeeded) return undefined;
    this.#release(name, removed);
    return revision;
  }

  #release(name: string, removed: readonly RemovedVersion[]): void {
    const { store, retention, rules } = this.deps;
    const bytes = removed.reduce((sum, { fileBytes }) => sum + rowCost(fileBytes), 0);
    rules.onFreed?.(name, bytes);
    if (removed.length > 0) retention.release(releasedTrees(store, removed));
  }

  async #removedIn(range: KeyRange): Promise<RemovedVersion[]> {
    const removed: RemovedVersion[] = [];
    for await (const { tree, fileBytes } of this.#versionsIn(range)) removed.push({ tree, fileBytes });
    return removed;
  }

  async #read(name: string): Promise<{ readonly item: KeyValue; readonly row: TreeNameRow }> {
    const item = await this.deps.kv.get(treeNameKeys.name(name));
    if (item !== undefined) return { item, row: decodeTreeName(item.value) };
    const message = `tree ${JSON.stringify(name)} not found`;
    const { last } = await readDeletedName(this.deps.kv, name);
    if (last === 0) throw new CairnError('not_found', message);
    throw new CairnError('not_found', `${message}: it was deleted`, { reason: 'tree_deleted' });
  }

  #versions(name: string): AsyncGenerator<NamedTree> {
    return this.#versionsIn(prefixRange(treeNameKeys.versions(name)));
  }

  async *#versionsIn(range: KeyRange): AsyncGenerator<NamedTree> {
    for await (const { value } of rowsIn(this.deps.kv, range)) yield decodeVersion(value);
  }
}

function latestOf({ latest, namedAt }: TreeNameRow): FoundTree {
  return { namedAt, ...latest };
}

function checkVersion({
  name,
  host,
  message,
  omissions,
}: Pick<NamedTree, 'name' | 'host' | 'message' | 'omissions'>): void {
  checkTreeName(name);
  checkHost(host);
  checkMessage(message);
  if (omissions === undefined || omissionsFit(omissions)) return;
  const limit = `at most ${protocolLimits.treeOmissionsBytesMax} bytes`;
  throw new CairnError('invalid_argument', `the exclude patterns and omitted paths must be ${limit}`);
}

function isComplete({ omissions, wasComplete = false }: NamedTree): boolean {
  return wasComplete || !omissions?.incomplete;
}

/** Both bounds are inclusive. */
function rangeOfVersions(name: string, oldest: number, newest: number): KeyRange {
  return { start: treeNameKeys.version(name, newest), end: nextKey(treeNameKeys.version(name, oldest)) };
}

function otherVersion(name: string, expected: number, newest: number): CairnError {
  const is = newest === 0 ? 'the name does not exist' : `it is ${newest}`;
  return new CairnError(
    'failed_precondition',
    `the newest version of ${JSON.stringify(name)} is not ${expected}: ${is}`,
  );
}

function noVersion(name: string, what: string): CairnError {
  return new CairnError('not_found', `tree ${JSON.stringify(name)} has no ${what}`);
}
