// Numbered files: blocks by index, each a blob of its own, with all versions that the file has had. Every write makes a version.
// Writers take turns by a compare on the file's row: who comes second puts the same blocks into the newer version.

import { NameLocks } from '../../base/async/name-locks.js';
import type { BlobStore } from '../../base/blob-store.js';
import type { Clock } from '../../base/clock.js';
import { CairnError } from '../../base/errors.js';
import { checkKeepRule, type KeepRule, nextVersionTime, unkept } from '../../base/keep-rule.js';
import type { Random } from '../../base/random.js';
import { untilCommitted } from '../../meta/commit-retry.js';
import { nextKey, prefixRange, unchanged } from '../../meta/keys.js';
import type { KeyValue, KvStore } from '../../meta/kv.js';
import type { Retention } from '../../store/gc/retaining-store.js';
import type { BlockPart } from './block-node.js';
import { blocksNeed } from './block-roots.js';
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

/** The place of a block in a file; without a block, a hole. */
export interface BlockPlace {
  readonly index: number;
  readonly block: BlockPart | undefined;
}

export interface ListBlockVersionsOptions {
  /** Only versions before this one. */
  readonly before?: number | undefined;
  readonly limit: number;
}

export interface PruneBlocksOptions {
  /** Only versions before this one. */
  readonly before?: number | undefined;
  /** Removes nothing. */
  readonly isQuestion?: boolean | undefined;
}

/** What a change makes of a file; `before` is undefined for a new one. */
type Change = (before: BlockVersion | undefined) => Promise<Pick<BlockVersion, 'tree' | 'end'>>;

export class NumberedFiles {
  readonly #deps: NumberedFilesDeps;
  readonly #turns = new NameLocks();

  constructor(deps: NumberedFilesDeps) {
    this.#deps = deps;
  }

  /** The newest version, or the one of this number. Throws `not_found` if there is none. */
  async find(ino: bigint, version?: number): Promise<BlockVersion> {
    const { row } = await this.#read(ino);
    if (version === undefined || version === row.version) return row;
    const isPossible = version >= 1 && version < row.version;
    const item = isPossible ? await this.#deps.kv.get(blockKeys.version(ino, version)) : undefined;
    if (item === undefined) throw new CairnError('not_found', `file ${ino} has no version ${version}`);
    return decodeBlockVersion(item.value);
  }

  /** All places from `start` to `end` − 1, in order, holes included. */
  async *places({ tree }: BlockVersion, start: number, end: number): AsyncGenerator<BlockPlace> {
    const { store } = this.#deps;
    let next = start;
    for await (const placed of blocksIn({ read: (hash) => readBlockNode(store, hash) }, tree, start, end)) {
      for (; next < placed.index; next++) yield { index: next, block: undefined };
      yield placed;
      next = placed.index + 1;
    }
    for (; next < end; next++) yield { index: next, block: undefined };
  }

  /** For blocks that are going to be written into this file. The caller releases it. */
  newBlocks(ino: bigint): NewBlocks {
    checkIno(ino);
    return new NewBlocks(this.#deps);
  }

  /** Puts the block at its place, or at the end, and returns where it is. */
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

  /** Appends the blocks in order, in one version, and returns where the first one is. */
  async append(ino: bigint, blocks: readonly BlockPart[], added: NewBlocks): Promise<number> {
    const { end } = await this.#change(ino, added, async (before) => {
      const start = before?.end ?? 0;
      if (start + blocks.length > blockIndexEnd) throw beyondEnd();
      const placed = blocks.map((block, at): PlacedBlock => ({ index: start + at, block }));
      return { tree: await withBlocks(added, before?.tree, placed), end: start + blocks.length };
    });
    return end - blocks.length;
  }

  /** Has the file end before the block `end`: what lies behind goes, or a hole comes. Throws `not_found` if there is no such file. */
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

  /** The newest first. Throws `not_found` if there is no such file. */
  async versions(ino: bigint, { before, limit }: ListBlockVersionsOptions): Promise<BlockVersion[]> {
    await this.#read(ino);
    const after = before === undefined ? undefined : blockKeys.version(ino, before);
    const { items } = await this.#deps.kv.range(prefixRange(blockKeys.versions(ino)), { after, limit });
    return items.map(({ value }) => decodeBlockVersion(value));
  }

  countVersions(ino: bigint): Promise<number> {
    return this.#deps.kv.count(prefixRange(blockKeys.versions(ino)));
  }

  /**
   * Removes versions that the rule does not keep, the newest of them first, and returns them. If they are as many as
   * `prunedPerTxnCountMax`, there may be more. The newest of all stays.
   */
  async prune(ino: bigint, rule: KeepRule, { before, isQuestion }: PruneBlocksOptions = {}): Promise<BlockVersion[]> {
    checkKeepRule(rule);
    const { kv, store, retention } = this.#deps;
    const { item } = await this.#read(ino);
    const pruned = await unkept(this.#allVersions(ino), rule, before);
    if (isQuestion || pruned.length === 0) return pruned;
    // Writers only add newer versions. But the file may have been deleted, and written again with the same version numbers.
    const { succeeded } = await kv.txn({
      compares: [{ key: item.key, target: 'createRevision', is: '=', value: item.createRevision }],
      success: pruned.map(({ version }) => ({ kind: 'delete', range: { start: blockKeys.version(ino, version) } })),
    });
    if (!succeeded) throw noFile(ino);
    const roots = pruned.map(({ tree }) => tree.blob);
    retention.release(blocksNeed(store, roots));
    return pruned;
  }

  /** The newest version of each file whose number is greater than `after`, in order of the numbers. */
  async list(after: bigint, limit: number): Promise<BlockVersion[]> {
    const { items } = await this.#deps.kv.range(prefixRange(blockKeys.files()), {
      after: blockKeys.file(after),
      limit,
    });
    return items.map(({ value }) => decodeBlockVersion(value));
  }

  /** Deletes the file with all its versions; the newest goes last, so an interruption leaves a whole file. `not_found` if there is none. */
  async remove(ino: bigint): Promise<void> {
    const { kv, store, retention } = this.#deps;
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
      retention.release(blocksNeed(store, roots));
      return more ? 'more' : 'removed';
    };
    await this.#turns.hold(`${ino}`, async () => {
      while ((await untilCommitted(this.#deps, removePage)) === 'more');
    });
  }

  async *#allVersions(ino: bigint): AsyncGenerator<BlockVersion> {
    let after: Uint8Array | undefined;
    for (let more = true; more; ) {
      const page = await this.#deps.kv.range(prefixRange(blockKeys.versions(ino)), { after });
      for (const { value } of page.items) yield decodeBlockVersion(value);
      after = page.items.at(-1)?.key;
      more = page.more;
    }
  }

  #change(ino: bigint, added: NewBlocks, change: Change): Promise<BlockVersion> {
    const { kv, retention, clock } = this.#deps;
    const key = blockKeys.file(ino);
    const attempt = async (): Promise<BlockVersion | undefined> => {
      const found = await kv.get(key);
      const before = found && decodeBlockVersion(found.value);
      const after = await change(before).catch(async (error: unknown) => {
        // Nodes of a version that is no longer the newest may be gone.
        if ((await kv.get(key))?.revision === found?.revision) throw error;
      });
      if (after === undefined) return undefined;
      const version = (before?.version ?? 0) + 1;
      const latest = { ...after, ino, version, storedAt: nextVersionTime(clock.now(), before?.storedAt) };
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
    // Only writers on other servers are left to be faster.
    return this.#turns.hold(`${ino}`, () => untilCommitted(this.#deps, attempt));
  }

  async #read(ino: bigint): Promise<{ readonly item: KeyValue; readonly row: BlockVersion }> {
    checkIno(ino);
    const item = await this.#deps.kv.get(blockKeys.file(ino));
    if (item === undefined) throw noFile(ino);
    return { item, row: decodeBlockVersion(item.value) };
  }
}

/** Clients that forget to say which file say 0, and would all write into one. */
function checkIno(ino: bigint): void {
  if (ino === 0n) throw new CairnError('invalid_argument', 'which file? Its number, `ino`, is 0 or missing');
}

function noFile(ino: bigint): CairnError {
  return new CairnError('not_found', `there is no file ${ino}`);
}

function beyondEnd(): CairnError {
  return new CairnError('out_of_range', `a file has room for ${blockIndexEnd} blocks`);
}
