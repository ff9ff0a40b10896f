// Numbered files: versioned, sparse arrays of blocks, with one blob per block. Every write creates a version. Writers
// use optimistic concurrency on the file's row; the loser of a race reapplies its blocks to the newer version.

import { NameLocks } from '../../base/async/name-locks.js';
import { agreedTime, type Clock } from '../../base/clock.js';
import { CairnError } from '../../base/errors.js';
import {
  checkKeepRule,
  type KeepRule,
  type ListVersionsOptions,
  type PruneVersionsOptions,
} from '../../base/names/keep-rule.js';
import { PruneBatches } from '../../base/names/prune-batches.js';
import { nextVersionTime } from '../../base/names/version-history.js';
import type { Random } from '../../base/random.js';
import type { BlobStore } from '../../base/store/blob-store.js';
import { untilCommitted } from '../../meta/commit-retry.js';
import { nextKey, prefixRange, unchanged } from '../../meta/keys.js';
import type { KeyValue, KvStore } from '../../meta/kv.js';
import { rowsIn } from '../../meta/within-ranges.js';
import type { Retention } from '../../store/gc/retaining-store.js';
import type { BlockRef } from './block-node.js';
import { blocksReferrer } from './block-roots.js';
import { type BlockVersion, blockKeys, decodeBlockVersion, encodeBlockVersion } from './block-rows.js';
import { blockIndexEnd, blocksIn, type PlacedBlock, withBlocks, withoutEnd } from './block-tree.js';
import { NewBlocks } from './new-blocks.js';
import { readBlockNode } from './read-node.js';

export interface NumberedFilesDeps {
  readonly store: BlobStore;
  readonly retention: Retention;
  readonly kv: KvStore;
  readonly clock: Clock;
  readonly random: Random;
}

/** `block` is undefined for a hole. */
export interface BlockSlot {
  readonly index: number;
  readonly block: BlockRef | undefined;
}

/** Computes a file's next version. `before` is undefined for a new file. */
type Change = (before: BlockVersion | undefined) => Promise<Pick<BlockVersion, 'tree' | 'end'>>;

export class NumberedFiles {
  readonly #locks = new NameLocks();
  readonly #batches: PruneBatches<BlockVersion>;

  constructor(private readonly deps: NumberedFilesDeps) {
    this.#batches = new PruneBatches(deps.clock);
  }

  /** Finds the given version, by default the newest. Throws `not_found`. */
  async find(ino: bigint, version?: number): Promise<BlockVersion> {
    const { row } = await this.#read(ino);
    if (version === undefined || version === row.version) return row;
    const isPossible = version >= 1 && version < row.version;
    const item = isPossible ? await this.deps.kv.get(blockKeys.version(ino, version)) : undefined;
    if (item === undefined) throw new CairnError('not_found', `file ${ino} has no version ${version}`);
    return decodeBlockVersion(item.value);
  }

  /** Yields every index in [`start`, `end`) in order, including holes. */
  async *slots({ tree }: BlockVersion, start: number, end: number): AsyncGenerator<BlockSlot> {
    const { store } = this.deps;
    let next = start;
    for await (const placed of blocksIn({ read: (hash) => readBlockNode(store, hash) }, tree, start, end)) {
      for (; next < placed.index; next++) yield { index: next, block: undefined };
      yield placed;
      next = placed.index + 1;
    }
    for (; next < end; next++) yield { index: next, block: undefined };
  }

  /** Starts a set of blocks to be written to this file. The caller must release it. */
  newBlocks(ino: bigint): NewBlocks {
    checkIno(ino);
    return new NewBlocks(this.deps);
  }

  /** Writes the block at `index`, or appends it if `index` is undefined. Returns its index. */
  async write(ino: bigint, index: number | undefined, bytes: Uint8Array): Promise<number> {
    if (index !== undefined && index >= blockIndexEnd) throw beyondEnd();
    const added = this.newBlocks(ino);
    try {
      const block = await added.add(bytes);
      if (index === undefined) return await this.append(ino, [block], added);
      await this.#change(ino, added, async (before) => ({
        tree: await withBlocks(added, before?.tree, [{ index, block }]),
        end: Math.max(before?.end ?? 0, index + 1),
      }));
      return index;
    } finally {
      added.release();
    }
  }

  /** Appends the blocks as one version, and returns the index of the first. */
  async append(ino: bigint, blocks: readonly BlockRef[], added: NewBlocks): Promise<number> {
    const { end } = await this.#change(ino, added, async (before) => {
      const start = before?.end ?? 0;
      if (start + blocks.length > blockIndexEnd) throw beyondEnd();
      const placed = blocks.map((block, at): PlacedBlock => ({ index: start + at, block }));
      return { tree: await withBlocks(added, before?.tree, placed), end: start + blocks.length };
    });
    return end - blocks.length;
  }

  /** Sets the file's length to `end` blocks, dropping blocks or adding a hole. Throws `not_found`. */
  async truncate(ino: bigint, end: number): Promise<BlockVersion> {
    if (end > blockIndexEnd) throw beyondEnd();
    const added = this.newBlocks(ino);
    try {
      return await this.#change(ino, added, async (before) => {
        if (before === undefined) throw noFile(ino);
        return { tree: await withoutEnd(added, before.tree, end), end };
      });
    } finally {
      added.release();
    }
  }

  /** Lists versions, newest first. Throws `not_found` if there is no such file. */
  async versions(ino: bigint, { before, limit }: ListVersionsOptions): Promise<BlockVersion[]> {
    await this.#read(ino);
    const after = before === undefined ? undefined : blockKeys.version(ino, before);
    const { items } = await this.deps.kv.range(prefixRange(blockKeys.versions(ino)), { after, limit });
    return items.map(({ value }) => decodeBlockVersion(value));
  }

  countVersions(ino: bigint): Promise<number> {
    return this.deps.kv.count(prefixRange(blockKeys.versions(ino)));
  }

  /**
   * Removes and returns the versions that the rule does not keep, newest first. Always keeps the newest version. If the
   * result has `prunedPerTxnCountMax` items, call again for more.
   */
  async prune(ino: bigint, rule: KeepRule, options: PruneVersionsOptions = {}): Promise<BlockVersion[]> {
    checkKeepRule(rule);
    const { kv, store, retention } = this.deps;
    const { item } = await this.#read(ino);
    const remove = async (pruned: readonly BlockVersion[]) => {
      // Writers only add newer versions, but the file may have been deleted and recreated with the same version numbers.
      const { succeeded } = await kv.txn({
        compares: [{ key: item.key, target: 'createRevision', is: '=', value: item.createRevision }],
        success: pruned.map(({ version }) => ({ kind: 'delete', range: { start: blockKeys.version(ino, version) } })),
      });
      if (!succeeded) throw noFile(ino);
      const roots = pruned.map(({ tree }) => tree.blob);
      retention.release(blocksReferrer(store, roots));
      return item.revision;
    };
    const history = { id: `${ino}`, revision: item.revision, newestFirst: this.#allVersions(ino), remove };
    return (await this.#batches.prune(history, rule, options))!;
  }

  /** Lists the newest version of each file whose number is above `after`, sorted by number. */
  async list(after: bigint, limit: number): Promise<BlockVersion[]> {
    const { items } = await this.deps.kv.range(prefixRange(blockKeys.files()), {
      after: blockKeys.file(after),
      limit,
    });
    return items.map(({ value }) => decodeBlockVersion(value));
  }

  /** Deletes all versions, the newest last, so that an interruption leaves a readable file. Throws `not_found`. */
  async remove(ino: bigint): Promise<void> {
    const { kv, store, retention } = this.deps;
    const removePage = async (): Promise<'removed' | 'more' | undefined> => {
      const { item, row } = await this.#read(ino);
      const newest = blockKeys.version(ino, row.version);
      const { items, more } = await kv.range(prefixRange(blockKeys.versions(ino)), { after: newest });
      const end = nextKey(items.at(-1)?.key ?? newest);
      const ranges = more ? [{ start: nextKey(newest), end }] : [{ start: newest, end }, { start: item.key }];
      const { succeeded } = await kv.txn({
        compares: [unchanged(item.key, item)],
        success: ranges.map((range) => ({ kind: 'delete', range })),
      });
      if (!succeeded) return undefined;
      const roots = [row, ...items.map(({ value }) => decodeBlockVersion(value))].map(({ tree }) => tree.blob);
      retention.release(blocksReferrer(store, roots));
      return more ? 'more' : 'removed';
    };
    await this.#locks.hold(`${ino}`, async () => {
      while ((await untilCommitted(this.deps, removePage)) === 'more');
    });
  }

  async *#allVersions(ino: bigint): AsyncGenerator<BlockVersion> {
    const range = prefixRange(blockKeys.versions(ino));
    for await (const { value } of rowsIn(this.deps.kv, range)) yield decodeBlockVersion(value);
  }

  #change(ino: bigint, added: NewBlocks, change: Change): Promise<BlockVersion> {
    const { kv, retention, clock } = this.deps;
    const key = blockKeys.file(ino);
    const attempt = async (): Promise<BlockVersion | undefined> => {
      const found = await kv.get(key);
      const before = found && decodeBlockVersion(found.value);
      const after = await change(before).catch(async (error: unknown) => {
        // If a newer version was committed, the nodes of this one may have been garbage-collected: retry.
        if ((await kv.get(key))?.revision === found?.revision) throw error;
      });
      if (after === undefined) return undefined;
      const version = (before?.version ?? 0) + 1;
      const latest = { ...after, ino, version, storedAt: nextVersionTime(agreedTime(clock).now, before?.storedAt) };
      const value = encodeBlockVersion(latest);
      const { succeeded } = await retention.commitRoot(
        () => added.refuseDeleted(),
        (writer) =>
          writer.txn({
            compares: [unchanged(key, found)],
            success: [
              { kind: 'put', key, value },
              { kind: 'put', key: blockKeys.version(ino, version), value },
            ],
          }),
      );
      return succeeded ? latest : undefined;
    };
    // The lock serializes local writers, so only writers on other servers can cause a retry.
    return this.#locks.hold(`${ino}`, () => untilCommitted(this.deps, attempt));
  }

  async #read(ino: bigint): Promise<{ readonly item: KeyValue; readonly row: BlockVersion }> {
    checkIno(ino);
    const item = await this.deps.kv.get(blockKeys.file(ino));
    if (item === undefined) throw noFile(ino);
    return { item, row: decodeBlockVersion(item.value) };
  }
}

/** Rejects 0, the protobuf default: all clients that omit `ino` would write to the same file. */
function checkIno(ino: bigint): void {
  if (ino === 0n) throw new CairnError('invalid_argument', 'ino (the file number) is required and must not be 0');
}

function noFile(ino: bigint): CairnError {
  return new CairnError('not_found', `file ${ino} not found`);
}

function beyondEnd(): CairnError {
  return new CairnError('out_of_range', `a file can have at most ${blockIndexEnd} blocks`);
}
