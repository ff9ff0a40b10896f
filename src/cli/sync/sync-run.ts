// One run of a sync: what a directory holds becomes a tree on the server. Files that are
// known are not read, and blobs that the server has are not sent. Files are sent before the
// tree's nodes, and the other nodes before the root, so that a tree that is there is whole.
//
// A run that remembers a tree first asks the server whether it has all of it: one call, during the walk. If
// so, nothing that was remembered and did not change needs to be asked for again; if not, everything is.

import type { BlobSource } from '../../base/blob-store.js';
import type { Clock } from '../../base/clock.js';
import { type BlobHash, type Digest, digestKey, hashesEqual } from '../../base/digest.js';
import { CairnError, errorCode } from '../../base/errors.js';
import { limits } from '../../base/limits.js';
import {
  type PutCalls,
  type PutItem,
  type PutManyOptions,
  type PutOutcome,
  type PutPack,
  putMany,
} from '../../client/blobs/put-many.js';
import type { CairnClient } from '../../client/cairn-client.js';
import { inRunsOf } from '../../client/transport/wire.js';
import { checkItem, type TreeItem } from '../../format/tree/tree-item.js';
import { copyFile } from '../files/changed-file.js';
import { treeTimeOf } from '../files/file-time.js';
import { readSmallFile } from '../files/small-file.js';
import type { TemporaryFile } from '../files/stdin-file.js';
import { fileChunks, unreadable } from '../terminal/file-chunks.js';
import { FileMemory, writeMemory } from './file-memory.js';
import { lookAt } from './file-stats.js';
import { isGone, keptEntries } from './kept-entries.js';
import { ReliableTimes } from './reliable-times.js';
import { type EntrySum, type Slot, SyncEntries } from './sync-entries.js';
import type { SyncReader } from './sync-reader.js';
import { type WalkedEntry, type WalkOptions, walk } from './walk.js';

export interface SyncDeps {
  readonly client: CairnClient;
  readonly clock: Clock;
  readonly signal: AbortSignal;
  readonly reader: SyncReader;
  /** The real path of the directory. */
  readonly directory: string;
  /** The file with the memory of unchanged files; undefined for none. */
  readonly memory: string | undefined;
  /** Whether the tree is to have the times of files. */
  readonly times?: boolean | undefined;
  /** For a tree that will get a name: its blobs are parts, and go with it. */
  readonly asParts?: boolean | undefined;
  /** On how many nodes of a cluster all of the tree must be. */
  readonly copiesMin?: number | undefined;
  /** How long changes of mapped files may not show in their times; by default, what the system says. */
  readonly writeDelay?: ((path: string) => number) | undefined;
  readonly isExcluded: WalkOptions['isExcluded'];
  readonly onDirectory?: WalkOptions['onDirectory'];
  /** For a watch: what is there and cannot be read stays in the tree as it was before. */
  readonly keepsUnread?: boolean | undefined;
  /** The tree before this run; by default the remembered one. */
  readonly last?: BlobHash | undefined;
  /** Files that are to stay as they were in the last tree, although they can be read. */
  readonly isResting?: ((path: string, absolute: string) => boolean) | undefined;
  /** Called for an entry that was left out of the tree. */
  onProblem(path: string, error: CairnError): void;
  onWarning(path: string, message: string): void;
  /** Called for a file in the tree that was written to while it was read. */
  onChanged(path: string): void;
  /** This many more bytes are to be read and perhaps sent (`expect`), or are done (`advance`). */
  expect(bytes: number): void;
  advance(bytes: number): void;
  /** If given, nothing is sent or remembered, and this is called for each file whose bytes would be sent. */
  readonly onPreview?: ((path: string, bytes: number) => void) | undefined;
}

export interface SyncResult extends EntrySum {
  readonly tree: BlobHash;
  /** Entries that were left out. */
  readonly problems: number;
  /** Files that were read; the digests of all others were remembered. */
  readonly filesRead: number;
  /** The different blobs that the server lacked, including nodes of the tree, and what of them was sent. */
  readonly blobsMissing: number;
  readonly blobsUploaded: number;
  readonly bytesUploaded: number;
}

export function syncDirectory(deps: SyncDeps): Promise<SyncResult> {
  return new SyncRun(deps).run();
}

interface SlotItem extends PutItem {
  readonly slot: Slot | undefined;
}

interface SlotPack extends PutPack {
  readonly slots: readonly Slot[];
}

/** How long the walk may run before the connection and a Ctrl-C get their turn. */
const turnMilliseconds = 10;
const entriesBetweenLooksAtClock = 64;

class SyncRun {
  readonly #memory: FileMemory | undefined;
  readonly #reliableTimes: ReliableTimes;
  readonly #entries: SyncEntries;
  /** Files that look unchanged, but may have been written to all the same. */
  readonly #doubtful: Slot[] = [];
  #doubtfulBytes = 0;
  /** Files that were written to while they were read; what was read is in the tree. */
  readonly #changing = new Set<Slot>();
  /** Files that changed between their hashing and their sending, so that the server refused them. */
  #refused: Slot[] = [];
  readonly #unread = new Set<string>();
  readonly #missing = new Set<string>();
  #problems = 0;
  #filesRead = 0;
  #blobsUploaded = 0;
  #bytesUploaded = 0;
  /** Why the server could not be asked about the remembered tree. Ends the walk, which would be in vain. */
  #failure: { readonly error: unknown } | undefined;

  constructor(private readonly deps: SyncDeps) {
    this.#reliableTimes = new ReliableTimes(deps.clock, deps.writeDelay);
    this.#memory = deps.memory === undefined ? undefined : FileMemory.read(deps.memory, deps.directory);
    this.#entries = new SyncEntries(deps.directory, this.#memory, deps.times ?? false);
  }

  async run(): Promise<SyncResult> {
    const check = this.#checkRemembered();
    check.catch((error: unknown) => {
      this.#failure = { error };
    });
    try {
      await this.#put(this.#readItems(this.#walk()));
      await this.#putDoubtful();
      const hasRemembered = await check;
      if (!hasRemembered) await this.#put(this.#rememberedItems());
      await this.#putRefused();
      await this.#keepUnread();
      const remembered = hasRemembered && this.#entries.areRemembered() ? this.#memory?.tree : undefined;
      const tree = remembered ?? (await this.#putTree());
      this.#remember(tree);
      for (const { path, item } of this.#changing) if (item !== undefined) this.deps.onChanged(path);
      return this.#result(tree);
    } catch (error) {
      // What was read so far need not be read again by the next run.
      this.#remember(undefined);
      throw error;
    }
  }

  /** Whether the server has all of the remembered tree. */
  async #checkRemembered(): Promise<boolean> {
    const tree = this.#memory?.tree;
    const { client, signal, asParts, copiesMin } = this.deps;
    // A tree may be whole, and still have too few copies of some of it.
    if (tree === undefined || copiesMin !== undefined) return false;
    try {
      return (await client.checkTree(tree, { signal, asParts })).complete;
    } catch (error) {
      // The root is gone or is not a tree, or the server does not know trees.
      if (['not_found', 'invalid_argument', 'unimplemented'].includes(errorCode(error))) return false;
      throw error;
    }
  }

  /** Takes in what the directory holds, and yields the files that must be read, in runs. */
  async *#walk(): AsyncGenerator<readonly Slot[]> {
    const { directory, clock, signal, isExcluded, onDirectory, onWarning } = this.deps;
    const onProblem = (path: string, error: CairnError) => this.#problem(path, error);
    let turnEnds = clock.monotonic() + turnMilliseconds;
    let lookedAt = 0;
    let found: Slot[] = [];
    for (const entry of walk(directory, { isExcluded, onDirectory, onProblem, onWarning })) {
      const slot = this.#takeIn(entry);
      if (slot !== undefined) found.push(slot);
      if (++lookedAt % entriesBetweenLooksAtClock !== 0) continue;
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

  /** Takes in an entry. Returns its slot if it is a file that must be read now. */
  #takeIn(entry: WalkedEntry): Slot | undefined {
    const { path } = entry;
    const before = this.#memory?.find(path);
    const absolute = `${this.deps.directory}/${path}`;
    const isFile = entry.kind === 'file';
    const looksUnchanged = before !== undefined && this.#looksUnchanged(before, entry, absolute);
    if (looksUnchanged && (!isFile || this.#memory!.isReliable(before))) {
      this.#entries.add(before);
      return undefined;
    }
    if (isFile && this.deps.last !== undefined && this.deps.isResting?.(path, absolute)) {
      this.#unread.add(path);
      return undefined;
    }
    if (!this.#isAllowed(isFile ? { kind: 'directory', path } : entry)) return undefined;
    const item = isFile ? undefined : entry;
    const slot: Slot = { path, absolute, item, stats: undefined, isReliable: false, before };
    this.#entries.add(slot);
    if (!isFile) return undefined;
    if (!looksUnchanged) return slot;
    this.#doubtful.push(slot);
    this.#doubtfulBytes += this.#memory!.sizeOf(before);
    return undefined;
  }

  #looksUnchanged(before: number, entry: WalkedEntry, absolute: string): boolean {
    if (!this.#memory!.isUnchanged(before, entry)) return false;
    if (entry.kind !== 'file') return true;
    try {
      return this.#memory!.isSameFile(before, lookAt(absolute));
    } catch {
      // The code that reads the file will report why.
      return false;
    }
  }

  #isAllowed(item: TreeItem): boolean {
    try {
      checkItem(item);
      return true;
    } catch (error) {
      if (!(error instanceof CairnError)) throw error;
      this.#problem(item.path, error);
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
        const { digest, stats, isPacked, hasChanged } = outcome;
        this.#filesRead++;
        this.deps.expect(digest.size);
        const { executable, readonly, mtime } = stats;
        const modifiedAt = this.deps.times ? treeTimeOf(slot.absolute, mtime) : undefined;
        slot.item = { kind: 'file', path: slot.path, digest, executable, readonly, modifiedAt };
        slot.stats = hasChanged ? undefined : stats;
        slot.isReliable = !hasChanged && this.#reliableTimes.has(stats, slot.absolute);
        if (hasChanged) this.#changing.add(slot);
        else this.#changing.delete(slot);
        if (isPacked) {
          slots.push(slot);
          digests.push(digest);
        } else yield putItem(slot, digest);
      }
      if (slots.length > 0) yield { slots, pack: { digests, envelope } };
    }
  }

  *#rememberedItems(): Generator<SlotItem> {
    for (const slot of this.#entries.rememberedFiles()) yield putItem(slot, slot.item.digest);
  }

  async #put(items: Iterable<SlotItem | SlotPack> | AsyncIterable<SlotItem | SlotPack>): Promise<void> {
    const { client, signal, asParts, copiesMin, advance, onPreview } = this.deps;
    const options: PutManyOptions<SlotItem, SlotPack> = {
      ...{ signal, asParts, copiesMin },
      onMissing: (digest) => this.#missing.add(digestKey(digest)),
      onOutcome: ({ slot, digest }, outcome) => this.#settle(slot, digest, outcome),
      onPackOutcome: ({ slots, pack }, index, outcome) => this.#settle(slots[index], pack.digests[index]!, outcome),
      onPackEnd: ({ pack }) => this.deps.reader.recycle(pack.envelope),
      onSent: advance,
    };
    const { uploadedCount, uploadedBytes } = await (onPreview === undefined
      ? client.putMany(items, options)
      : putMany(askingAlone(client, { asParts, copiesMin }), items, options));
    this.#blobsUploaded += uploadedCount;
    this.#bytesUploaded += uploadedBytes;
  }

  #settle(slot: Slot | undefined, digest: Digest, outcome: PutOutcome): void {
    if (outcome.status === 'present') this.deps.advance(digest.size);
    if (outcome.status === 'uploaded' && slot !== undefined) this.deps.onPreview?.(slot.path, digest.size);
    if (outcome.status !== 'failed') return;
    // A tree cannot do without any of its nodes.
    if (slot === undefined) throw outcome.error;
    const { error } = outcome;
    if (error.code === 'digest_mismatch') this.#refused.push(slot);
    else this.#leaveOut(slot, error);
  }

  /** If there is much to read again, the system first writes its changes to the disk, so that times are reliable next time. */
  async #putDoubtful(): Promise<void> {
    const files = this.#doubtful;
    if (files.length > limits.doubtfulFilesCountMax || this.#doubtfulBytes > limits.doubtfulFilesBytesMax) {
      await this.#reliableTimes.writeOut(this.deps.directory);
    }
    await this.#put(this.#readItems(inRunsOf(files, limits.syncTaskFilesCountMax)));
  }

  async #putRefused(): Promise<void> {
    for (let round = 1; round < limits.syncRoundsCountMax && this.#refused.length > 0; round++) {
      await this.#put(this.#readItems([this.#refused.splice(0)]));
    }
    for (const slot of this.#refused.splice(0)) await this.#putCopy(slot);
    for (const slot of this.#refused) this.#leaveOut(slot, unreadable(slot.path, 'not even a copy of it holds still'));
  }

  /** Sends a copy of a file that keeps changing for as long as its hashing and its sending take. */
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
      slot.absolute = copy.path;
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
    const { client, last = this.#memory?.tree, signal, isExcluded } = this.deps;
    if (this.#unread.size === 0 || last === undefined) return;
    const kept = await keptEntries(client, last, this.#unread, signal);
    this.#entries.insert(kept.filter(({ path, kind }) => !isExcluded?.(path, kind === 'directory')));
  }

  async #putTree(): Promise<BlobHash> {
    // Loaded here, because most runs find the tree that they remember.
    const { buildTree } = await import('../../format/tree/build-tree.js');
    const nodes: SlotItem[] = [];
    const { digest: root } = await buildTree(this.#entries.items(), (digest, bytes) => {
      nodes.push({ slot: undefined, digest, open: () => bytes });
    });
    const last = nodes.pop()!;
    await this.#put(nodes);
    await this.#put([last]);
    return root.hash;
  }

  #remember(tree: BlobHash | undefined): void {
    const { memory, directory, times: hasTimes = false, onWarning, onPreview } = this.deps;
    if (onPreview !== undefined) return;
    const isOther =
      tree !== undefined && !(isSameTree(tree, this.#memory?.tree) && this.#memory?.hasTimes === hasTimes);
    const isNews = this.#filesRead > 0 || isOther;
    if (memory === undefined || !isNews) return;
    const entries = [...this.#entries];
    // A run that was broken off has not reached these entries. A whole run would have seen that they are gone.
    if (tree === undefined && this.#memory !== undefined)
      for (const index of this.#memory.rest()) entries.push(this.#memory.entry(index));
    try {
      writeMemory(memory, { directory, tree, hasTimes, entries });
    } catch (error) {
      onWarning(memory, `cannot remember which files are unchanged: ${String(error)}`);
    }
  }

  #result(tree: BlobHash): SyncResult {
    return {
      tree,
      ...this.#entries.sum(),
      problems: this.#problems,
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
    // An error without a cause means that the entry can be read, but cannot stand in a tree.
    if (this.deps.keepsUnread && error.cause !== undefined) {
      if (isGone(`${this.deps.directory}/${path}`)) return;
      this.#unread.add(path);
    }
    this.#problems++;
    this.deps.onProblem(path, error);
  }
}

/** Only asks what is missing, and counts that as sent. */
function askingAlone(client: CairnClient, wishes: Pick<SyncDeps, 'asParts' | 'copiesMin'>): PutCalls {
  return {
    missing: (digests, signal) => client.missing(digests, { signal, ...wishes }),
    batchWrite: async ({ digests }) => digests.map(() => false),
    upload: async () => false,
    concurrency: async () => 1,
  };
}

function putItem(slot: Slot, digest: Digest): SlotItem {
  return { slot, digest, open: () => openFile(slot, digest) };
}

function openFile({ absolute, path }: Slot, digest: Digest): BlobSource {
  if (digest.size > limits.batchedBlobBytesMax) return fileChunks(absolute, digest.size);
  try {
    return readSmallFile(absolute, digest.size);
  } catch (error) {
    throw unreadable(path, error);
  }
}

function isSameTree(a: BlobHash, b: BlobHash | undefined): boolean {
  return b !== undefined && hashesEqual(a, b);
}
