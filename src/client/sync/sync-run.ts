// One sync run: stores a directory as a tree. Cached files are not read, and blobs that the server has are not
// uploaded. Files are uploaded before tree nodes, and the root last, so an existing root implies a complete tree.
//
// If the stat cache names a tree, one call checks during the walk that the server still has all of it. If so, unchanged
// files need no further query; otherwise every file is queried. A checkout replaces the files of that tree without asking,
// so the cache names a tree only once it is safe from GC.

import type { Clock } from '../../base/clock.js';
import { type BlobHash, type Digest, digestKey, hashesEqual } from '../../base/digest.js';
import { CairnError, errorCode } from '../../base/errors.js';
import { clientLimits } from '../../base/limits/client.js';
import { commandLimits } from '../../base/limits/command.js';
import { protocolLimits } from '../../base/limits/protocol.js';
import { formatPath } from '../../base/text/escape-controls.js';
import { mib } from '../../base/units.js';
import { inFolder } from '../../format/tree/folder-reader.js';
import { checkItem, type TreeItem } from '../../format/tree/tree-item.js';
import { isDenied } from '../blobs/negotiate.js';
import { type PutItem, type PutManyOptions, type PutOutcome, type PutPack, putMany } from '../blobs/put-many.js';
import type { DirectoryClient } from '../directory-client.js';
import { copyFile, type TemporaryFile } from '../local/copy-file.js';
import { type EditedFile, EditedFiles } from '../local/edited-files.js';
import { unreadable } from '../local/file-chunks.js';
import { fileItem } from '../local/file-item.js';
import { statFile } from '../local/file-stats.js';
import { treeTimeOf } from '../local/file-time.js';
import { ReliableTimes } from '../local/reliable-times.js';
import type { ReuseOptions } from '../transport/delta-calls.js';
import { replicationCodes } from '../transport/error-codes.js';
import { inRunsOf } from '../transport/wire.js';
import { refuseMisreadExcludes } from './check-excludes.js';
import { CheckedOutFiles } from './checked-out-files.js';
import { dryRunCalls } from './dry-run-calls.js';
import { KeptEntries } from './kept-entries.js';
import { mayBeUnfinished, untilQuiet, wasRewritten } from './rewritten-file.js';
import { StatCache, writeStatCache } from './stat-cache.js';
import { SyncBases, type SyncBasesDeps } from './sync-bases.js';
import { type EntrySum, type Slot, SyncEntries } from './sync-entries.js';
import type { Excludes } from './sync-excludes.js';
import type { SyncReader } from './sync-reader.js';
import { type WalkedEntry, type WalkOptions, walk } from './walk.js';

/** With more files or bytes whose timestamps may hide a change, `sync` has the OS flush. */
export const doubtfulFilesCountMax = 1000;
const doubtfulFilesBytesMax = 64 * mib;

export interface SyncDeps extends Pick<SyncBasesDeps, 'like' | 'name' | 'into'>, ReuseOptions {
  readonly client: DirectoryClient;
  readonly clock: Clock;
  readonly signal: AbortSignal;
  readonly reader: SyncReader;
  /** The real path of the directory. */
  readonly directory: string;
  /** Path of the stat cache; undefined to use none. */
  readonly memory: string | undefined;
  /** Whether the tree records modification times. */
  readonly times?: boolean | undefined;
  /** Store the blobs as collectable, for a tree that will be named. */
  readonly asParts?: boolean | undefined;
  /** For a named sync: the latest version that it may replace. 0 requires a new name. */
  readonly expectedVersion?: number | undefined;
  /** For a named sync: refuses it if others have changed the name, or the folder `into`, since the directory's version. */
  readonly ifUnmoved?: boolean | undefined;
  /** For a named sync: allows it to drop the edits of others, and to empty or halve what it replaces. */
  readonly replace?: boolean | undefined;
  /** For a named sync: the most entries that it may remove. */
  readonly maxRemoved?: number | undefined;
  readonly message?: string | undefined;
  /** Minimum number of durable replicas of each blob. */
  readonly copiesMin?: number | undefined;
  /** How long mmap writes may leave timestamps unchanged; by default derived from the kernel's settings. */
  readonly writeDelay?: ((path: string) => number) | undefined;
  readonly excludes: Excludes | undefined;
  readonly followsLinks?: WalkOptions['followsLinks'];
  readonly onDirectory?: WalkOptions['onDirectory'];
  /** For a watch and a named sync: unreadable entries keep their state from the previous tree. */
  readonly keepsUnread?: boolean | undefined;
  /** The tree whose entries they keep, unless there is `last`. By default it is the cached one. */
  readonly keptFrom?: BlobHash | undefined;
  /** The previous tree; by default the cached one. */
  readonly last?: BlobHash | undefined;
  /** The `changedPaths` of the previous tree. */
  readonly lastChangedPaths?: readonly string[] | undefined;
  /** The files that a program may still be rewriting, although they only seem to grow. */
  readonly unfinishedPaths?: ReadonlySet<string> | undefined;
  /** Selects readable files that keep their state from the previous tree. */
  readonly isResting?: ((path: string, absolute: string) => boolean) | undefined;
  /** Gets each file that the cache does not know, before it is read. */
  readonly refuseNewFile?: ((path: string) => Promise<void>) | undefined;
  /** Called for an entry that was left out of the tree. */
  onProblem(path: string, error: CairnError): void;
  onWarning(path: string, message: string): void;
  /** Called for a file in the tree that was written to while it was read. */
  onChanged(path: string): void;
  /** Progress: adds bytes to the total (`expect`) or to the completed amount (`advance`). */
  expect(bytes: number): void;
  advance(bytes: number): void;
  /** Makes this a dry run, which uploads and caches nothing. Called for each file that would be uploaded. */
  readonly onPreview?: ((path: string, bytes: number) => void) | undefined;
  /** Called for each node of the tree, unless the server has them all from the last sync. */
  readonly onNode?: ((digest: Digest, bytes: Uint8Array) => void) | undefined;
}

export interface SyncResult extends EntrySum {
  /** With `into`, a run's own tree has only that folder. */
  readonly tree: BlobHash;
  /** Entries that were left out. */
  readonly problems: number;
  /** The paths of those entries. */
  readonly skippedPaths: readonly string[];
  /** Those of them that could not be read, and of which the tree has no earlier content either. */
  readonly unreadPaths: readonly string[];
  /** The files of the tree that a program rewrote while they were read, so that each may mix two states. */
  readonly changedPaths: readonly string[];
  /** Files that were read; all other digests came from the cache. */
  readonly filesRead: number;
  /** Distinct blobs that the server lacked, including tree nodes. */
  readonly blobsMissing: number;
  readonly blobsUploaded: number;
  readonly bytesUploaded: number;
}

export function syncDirectory(deps: SyncDeps): Promise<SyncResult> {
  return syncAndPublish(deps, async (result) => ({ result })).then(({ result }) => result);
}

interface Published {
  readonly result: SyncResult;
  /** The version's tree, or else the run's own. They differ with `into`, where GC soon takes the latter. */
  readonly storedTree?: BlobHash | undefined;
}

/** `items` yields the directory's entries. */
type Publish<T> = (result: SyncResult, items: () => Iterable<TreeItem>) => Promise<T>;

/** The run succeeds only if `publish` does, which gives a tree of collectable blobs its name. */
export function syncAndPublish<T extends Published>(deps: SyncDeps, publish: Publish<T>): Promise<T> {
  return new SyncRun(deps).run(publish);
}

interface SlotItem extends PutItem {
  readonly slot: Slot | undefined;
}

interface SlotPack extends PutPack {
  readonly slots: readonly Slot[];
}

/** How long the walk may block the event loop. */
const turnMilliseconds = 10;
const entriesPerClockCheck = 64;
const linkAdvice = '; "cairn sync --follow-links" stores what it leads to, and "cairn cache save" keeps any link';

class SyncRun {
  readonly #memory: StatCache | undefined;
  readonly #reliableTimes: ReliableTimes;
  readonly #entries: SyncEntries;
  readonly #last: BlobHash | undefined;
  readonly #bases: SyncBases;
  /** Large files of the last run whose stats have changed. */
  readonly #edited: Slot[] = [];
  readonly #checkedOut: CheckedOutFiles | undefined;
  /** Files whose stats are unchanged but not reliable. */
  readonly #doubtful: Slot[] = [];
  #doubtfulBytes = 0;
  /** Files that were written to while they were read; what was read is in the tree. */
  readonly #changing = new Set<Slot>();
  /** Files whose writers may only have paused while they were read. */
  readonly #suspects = new Set<Slot>();
  /** Files that changed between hashing and upload, and were rejected by the server. */
  #refused: Slot[] = [];
  /** The files that followed links lead to, by the path of the link. */
  readonly #realPaths = new Map<string, string>();
  readonly #kept: KeptEntries;
  readonly #missing = new Set<string>();
  readonly #skippedPaths: string[] = [];
  readonly #changedPaths: string[] = [];
  #filesRead = 0;
  #blobsUploaded = 0;
  #bytesUploaded = 0;
  /** The error of the check of the cached tree. It aborts the walk early. */
  #failure: { readonly error: unknown } | undefined;

  constructor(private readonly deps: SyncDeps) {
    this.#reliableTimes = new ReliableTimes(deps.clock, deps.writeDelay);
    this.#memory = deps.memory === undefined ? undefined : StatCache.read(deps.memory, deps.directory);
    this.#checkedOut = deps.memory === undefined ? undefined : new CheckedOutFiles(deps.directory);
    this.#entries = new SyncEntries((path) => this.#absolute(path), this.#memory, deps.times ?? false);
    this.#last = deps.last ?? (this.#memory?.storedFolder === (deps.into ?? '') ? this.#memory.storedTree : undefined);
    this.#bases = new SyncBases({ ...deps, last: this.#last });
    this.#kept = new KeptEntries(deps);
  }

  async run<T extends Published>(publish: Publish<T>): Promise<T> {
    const check = this.#checkRemembered();
    check.catch((error: unknown) => {
      this.#failure = { error };
    });
    try {
      await this.#put(this.#readItems(this.#walk()));
      if (this.#entries.knownCount > 0) await this.#put(this.#knownItems());
      if (this.#edited.length > 0) await this.#put(this.#editedItems());
      await this.#putDoubtful();
      const hasRemembered = await check;
      if (!hasRemembered) await this.#put(this.#rememberedItems());
      await this.#putRefused();
      await this.#keepUnread();
      const remembered = hasRemembered && this.#entries.areRemembered() ? this.#memory?.tree : undefined;
      const tree = remembered ?? (await this.#putTree());
      await this.#refuseEvicted(tree);
      await this.#reportChanging();
      const published = await publish(this.#result(tree), () => this.#entries.items());
      this.#remember(published.storedTree ?? tree);
      return published;
    } catch (error) {
      // Cache the progress so far for the next run.
      this.#remember(undefined);
      throw error;
    }
  }

  /** A cache may evict the first files of a tree to admit the last. A named tree is checked when it gets its name. */
  async #refuseEvicted(tree: BlobHash): Promise<void> {
    const { client, signal, asParts, onPreview } = this.deps;
    if (asParts || onPreview !== undefined || this.#blobsUploaded === 0) return;
    try {
      if (!(await client.isCache({ signal })) || (await client.checkTree(tree, { signal, asParts: true })).complete)
        return;
    } catch (error) {
      if (errorCode(error) === 'permission_denied') return;
      if (errorCode(error) !== 'not_found') throw error;
    }
    throw new CairnError(
      'no_space',
      'the cache evicted part of the tree during the sync: enlarge the cache, or sync less',
    );
  }

  /** Whether the server has all of the cached tree. */
  async #checkRemembered(): Promise<boolean> {
    const tree = this.#memory?.tree;
    const { client, signal, asParts, copiesMin, into } = this.deps;
    // A complete tree may still have too few replicas of some blobs.
    if (tree === undefined || copiesMin !== undefined || into !== undefined) return false;
    try {
      return (await client.checkTree(tree, { signal, asParts })).complete;
    } catch (error) {
      // The root is missing or not a tree, or the caller may not ask.
      if (['not_found', 'invalid_argument'].includes(errorCode(error)) || isDenied(error)) return false;
      throw error;
    }
  }

  /** Records the directory's entries, and yields batches of the files that must be read. */
  async *#walk(): AsyncGenerator<readonly Slot[]> {
    const { directory, clock, signal, excludes, followsLinks, onDirectory, onWarning, refuseNewFile } = this.deps;
    if (excludes !== undefined) await refuseMisreadExcludes({ excludes, directory, followsLinks, signal });
    const onProblem = (path: string, error: CairnError) => this.#problem(path, error);
    let turnEnds = clock.monotonic() + turnMilliseconds;
    let visited = 0;
    let found: Slot[] = [];
    const options = { isExcluded: excludes?.isExcluded, followsLinks, onDirectory, onProblem, onWarning };
    for (const entry of walk(directory, options)) {
      const slot = this.#takeIn(entry);
      if (slot !== undefined) found.push(slot);
      if (refuseNewFile && slot !== undefined && slot.before === undefined) await refuseNewFile(slot.path);
      if (++visited % entriesPerClockCheck !== 0) continue;
      if (found.length > 0) yield found;
      found = [];
      if (clock.monotonic() < turnEnds) continue;
      await new Promise((resolve) => setImmediate(resolve));
      if (signal.aborted) throw new CairnError('canceled', 'canceled');
      if (this.#failure !== undefined) throw this.#failure.error;
      turnEnds = clock.monotonic() + turnMilliseconds;
    }
    yield found;
  }

  /** Records an entry. Returns its slot if it is a file that must be read now. */
  #takeIn(entry: WalkedEntry): Slot | undefined {
    const { path } = entry;
    const before = this.#memory?.find(path);
    const isFile = entry.kind === 'file';
    if (isFile && entry.realPath !== undefined) this.#realPaths.set(path, entry.realPath);
    const absolute = this.#absolute(path);
    const looksUnchanged = before !== undefined && this.#looksUnchanged(before, entry, absolute);
    if (looksUnchanged && (!isFile || this.#memory!.isReliable(before))) {
      this.#entries.add(before);
      return undefined;
    }
    if (isFile && this.deps.last !== undefined && this.deps.isResting?.(path, absolute)) {
      this.#kept.addResting(path);
      return undefined;
    }
    if (!this.#isAllowed(isFile ? { kind: 'directory', path } : entry)) return undefined;
    const item = isFile ? undefined : entry;
    const slot: Slot = { path, absolute, item, stats: undefined, isReliable: false, before };
    this.#entries.add(slot);
    if (!isFile) return undefined;
    const lastSize = this.#lastSizeOf(slot);
    const checkedOut = this.#checkedOut?.find(path, absolute);
    if (checkedOut !== undefined) this.#entries.markKnown(slot, checkedOut);
    else if (looksUnchanged) {
      this.#doubtful.push(slot);
      this.#doubtfulBytes += lastSize;
    } else if (lastSize >= protocolLimits.editedBlobBytesMin && !this.deps.onPreview) this.#edited.push(slot);
    else return slot;
    return undefined;
  }

  #lastSizeOf({ before }: Slot): number {
    return before !== undefined && this.#memory!.isFile(before) ? this.#memory!.sizeOf(before) : 0;
  }

  #absolute(path: string): string {
    return this.#realPaths.get(path) ?? `${this.deps.directory}/${path}`;
  }

  #looksUnchanged(before: number, entry: WalkedEntry, absolute: string): boolean {
    if (!this.#memory!.isUnchanged(before, entry)) return false;
    if (entry.kind !== 'file') return true;
    try {
      return this.#memory!.isSameFile(before, statFile(absolute));
    } catch {
      // The code that reads the file will report why.
      return false;
    }
  }

  #isAllowed(item: TreeItem): boolean {
    try {
      checkItem(inFolder(this.deps.into ?? '', item));
      return true;
    } catch (error) {
      if (!(error instanceof CairnError)) throw error;
      const advice = item.kind === 'symlink' ? linkAdvice : '';
      this.#problem(item.path, new CairnError(error.code, error.message + advice));
      return false;
    }
  }

  async *#readItems(
    runs: Iterable<readonly Slot[]> | AsyncIterable<readonly Slot[]>,
  ): AsyncGenerator<SlotItem | SlotPack> {
    const { reader, signal } = this.deps;
    for await (const { outcomes, envelope } of reader.read(runs, signal)) {
      const slots: Slot[] = [];
      const digests: Digest[] = [];
      for (const outcome of outcomes) {
        const slot = outcome.file;
        if (outcome.error !== undefined) {
          this.#leaveOut(slot, outcome.error);
          continue;
        }
        const { digest, isPacked } = outcome;
        this.#recordRead(slot, outcome);
        if (isPacked) {
          slots.push(slot);
          digests.push(digest);
        } else yield this.#putItem(slot, digest);
      }
      if (slots.length > 0) yield { slots, pack: { digests, envelope } };
    }
  }

  async *#editedItems(): AsyncGenerator<SlotItem | SlotPack> {
    const edited = new EditedFiles(this.deps);
    const unread: Slot[] = [];
    for (const slot of this.#edited) {
      const read = await edited.read(slot.absolute, await this.#bases.findAt(slot.path));
      if (read === undefined) unread.push(slot);
      else {
        this.#recordRead(slot, read);
        yield { ...this.#putItem(slot, read.digest), compared: read.compared };
      }
    }
    yield* this.#readItems(inRunsOf(unread, commandLimits.syncTaskFilesCountMax));
  }

  #recordRead(slot: Slot, { digest, stats, hasChanged }: Omit<EditedFile, 'compared'>): void {
    this.#filesRead++;
    this.deps.expect(digest.size);
    const { executable, readonly, mtime } = stats;
    const modifiedAt = this.deps.times ? treeTimeOf(slot.absolute, mtime) : undefined;
    slot.item = { kind: 'file', path: slot.path, digest, executable, readonly, modifiedAt };
    slot.stats = hasChanged ? undefined : stats;
    slot.isReliable = !hasChanged && this.#reliableTimes.has(stats, slot.absolute);
    if (hasChanged) this.#changing.add(slot);
    else this.#changing.delete(slot);
    if (this.deps.unfinishedPaths?.has(slot.path) || mayBeUnfinished(digest, this.#lastSizeOf(slot)))
      this.#suspects.add(slot);
  }

  *#knownItems(): Generator<SlotItem> {
    for (const slot of this.#entries.knownFiles()) {
      this.deps.expect(slot.item.digest.size);
      yield this.#putItem(slot, slot.item.digest);
    }
  }

  *#rememberedItems(): Generator<SlotItem> {
    for (const slot of this.#entries.rememberedFiles()) yield this.#putItem(slot, slot.item.digest);
  }

  #putItem(slot: Slot, digest: Digest): SlotItem {
    const { absolute, path } = slot;
    return { slot, like: () => this.#bases.find({ path, digest }), ...fileItem(absolute, path, digest) };
  }

  async #put(items: Iterable<SlotItem | SlotPack> | AsyncIterable<SlotItem | SlotPack>): Promise<void> {
    const { client, signal, asParts, copiesMin, advance, onPreview } = this.deps;
    const options: PutManyOptions<SlotItem, SlotPack> = {
      signal,
      asParts,
      copiesMin,
      onMissing: (digest) => this.#missing.add(digestKey(digest)),
      onOutcome: ({ slot, digest }, outcome) => this.#settle(slot, digest, outcome),
      onPackOutcome: ({ slots, pack }, index, outcome) => this.#settle(slots[index], pack.digests[index]!, outcome),
      onPackEnd: ({ pack }) => this.deps.reader.recycle(pack.envelope),
      onSent: advance,
      onReused: (bytes) => {
        this.deps.onReused?.(bytes);
        advance(bytes);
      },
    };
    const { uploadedCount, uploadedBytes } = await (onPreview === undefined
      ? client.putMany(items, options)
      : putMany(dryRunCalls(client, copiesMin), items, options));
    this.#blobsUploaded += uploadedCount;
    this.#bytesUploaded += uploadedBytes;
  }

  #settle(slot: Slot | undefined, digest: Digest, outcome: PutOutcome): void {
    if (outcome.status === 'present') this.deps.advance(digest.size);
    if (outcome.status === 'uploaded' && slot !== undefined) this.deps.onPreview?.(slot.path, digest.size);
    if (outcome.status !== 'failed') {
      if (slot !== undefined && !this.#suspects.has(slot)) this.#entries.settle(slot);
      return;
    }
    const { error } = outcome;
    // A failed tree node fails the sync. So does a cluster's outage, which is no reason to leave a file out.
    if (slot === undefined || replicationCodes.includes(error.code)) throw error;
    if (error.code === 'digest_mismatch') this.#refused.push(slot);
    else this.#leaveOut(slot, error);
  }

  /**
   * Rereads the files with unreliable stats. If there are many, forces writeback first, so that the next run can trust
   * them.
   */
  async #putDoubtful(): Promise<void> {
    const files = this.#doubtful;
    if (files.length > doubtfulFilesCountMax || this.#doubtfulBytes > doubtfulFilesBytesMax) {
      await this.#reliableTimes.writeOut(this.deps.directory);
    }
    await this.#put(this.#readItems(inRunsOf(files, commandLimits.syncTaskFilesCountMax)));
  }

  async #putRefused(): Promise<void> {
    for (let round = 1; round < clientLimits.syncRoundsCountMax && this.#refused.length > 0; round++) {
      await this.#put(this.#readItems([this.#refused.splice(0)]));
    }
    for (const slot of this.#refused.splice(0)) await this.#putCopy(slot);
    for (const slot of this.#refused) this.#leaveOut(slot, unreadable(slot.path, 'even its temporary copy changed'));
  }

  /** Uploads a temporary copy of a file that keeps changing between hashing and upload. */
  async #putCopy(slot: Slot): Promise<void> {
    const { signal } = this.deps;
    const { absolute } = slot;
    let copy: TemporaryFile;
    try {
      copy = await copyFile(absolute, signal);
    } catch (error) {
      if (signal.aborted || !(error instanceof CairnError)) throw error;
      this.#leaveOut(slot, error);
      return;
    }
    try {
      [slot.absolute, slot.position] = [copy.path, undefined];
      await this.#put(this.#readItems([[slot]]));
      slot.stats = undefined;
      slot.isReliable = false;
      this.#changing.add(slot);
    } finally {
      slot.absolute = absolute;
      await copy.remove();
    }
  }

  async #keepUnread(): Promise<void> {
    const kept = await this.#kept.takeFrom(this.deps.last ?? this.deps.keptFrom ?? this.#last);
    if (kept.length === 0) return;
    this.#entries.insert(kept);
    const changed = new Set(this.deps.lastChangedPaths);
    for (const { path } of kept) if (changed.has(path)) this.#changedPaths.push(path);
  }

  async #reportChanging(): Promise<void> {
    const { clock, signal, unfinishedPaths, onChanged, onWarning } = this.deps;
    for (const { path, absolute, item, stats } of this.#suspects) {
      if (item === undefined || stats === undefined || (await untilQuiet(clock, absolute, stats, signal))) continue;
      onWarning(path, `${formatPath(path)} has shrunk, and a program is still writing it`);
      this.#changedPaths.push(path);
    }
    for (const slot of this.#changing) {
      const { path, absolute, item } = slot;
      if (item?.kind !== 'file') continue;
      onChanged(path);
      if (unfinishedPaths?.has(path) || (await wasRewritten(absolute, item.digest, this.#lastSizeOf(slot), signal)))
        this.#changedPaths.push(path);
    }
  }

  async #putTree(): Promise<BlobHash> {
    // Loaded lazily, because most runs find the tree unchanged.
    const { buildTree } = await import('../../format/tree/build-tree.js');
    const nodes: SlotItem[] = [];
    const { digest: root } = await buildTree(this.#entries.items(this.deps.into), (digest, bytes) => {
      this.deps.onNode?.(digest, bytes);
      nodes.push({ slot: undefined, digest, open: () => bytes });
    });
    const last = nodes.pop()!;
    await this.#put(nodes);
    await this.#put([last]);
    return root.hash;
  }

  #remember(stored: BlobHash | undefined): void {
    const { memory, directory, into, times: hasTimes = false, onWarning, onPreview } = this.deps;
    if (onPreview !== undefined) return;
    const tree = into === undefined ? stored : undefined;
    const { storedTree, storedFolder } = stored ? { storedTree: stored, storedFolder: into } : (this.#memory ?? {});
    const isOther =
      stored !== undefined && !(isSameTree(stored, this.#memory?.tree) && this.#memory?.hasTimes === hasTimes);
    const hasChanges = this.#filesRead + this.#entries.knownCount > 0 || isOther;
    if (memory === undefined || !hasChanges) return;
    // A failed run has not reached these entries, so keep them. After a complete run they are known to be deleted.
    const [own, cached] = [this.#entries, this.#memory];
    const rest = stored === undefined && cached !== undefined ? [...cached.rest()] : [];
    const { files, symlinks, emptyDirectories } = own.sum();
    const entries = {
      length: files + symlinks + emptyDirectories + rest.length,
      *[Symbol.iterator]() {
        yield* own;
        for (const index of rest) yield cached!.entry(index);
      },
    };
    try {
      writeStatCache(memory, { directory, tree, hasTimes, storedTree, storedFolder, entries });
    } catch (error) {
      onWarning(memory, `cannot write the sync cache: ${String(error)}`);
    }
  }

  #result(tree: BlobHash): SyncResult {
    return {
      tree,
      ...this.#entries.sum(),
      problems: this.#skippedPaths.length,
      skippedPaths: this.#skippedPaths,
      unreadPaths: this.#kept.lackingPaths,
      changedPaths: this.#changedPaths,
      filesRead: this.#filesRead,
      blobsMissing: this.#missing.size,
      blobsUploaded: this.#blobsUploaded,
      bytesUploaded: this.#bytesUploaded,
    };
  }

  #leaveOut(slot: Slot, error: CairnError): void {
    slot.item = undefined;
    this.#problem(slot.path, error);
  }

  #problem(path: string, error: CairnError): void {
    // An error without a cause means that the entry is readable but not allowed in a tree.
    if (this.deps.keepsUnread && error.cause !== undefined && !this.#kept.addUnreadable(path, error.cause)) return;
    this.#skippedPaths.push(path);
    this.deps.onProblem(path, error);
  }
}

function isSameTree(a: BlobHash, b: BlobHash | undefined): boolean {
  return b !== undefined && hashesEqual(a, b);
}
