// Deletes files, using optimistic concurrency and group commit. A file with a grace period becomes one of the `DeletedFiles`.
//
// Files uploaded together share a counter shard and are often deleted together. So deletions queue behind the in-flight
// transaction of their shard and share the next one, but succeed or fail individually. After repeated conflicts,
// the first deletion is retried alone, so that one frequently changing file cannot fail the others.

import { setImmediate as nextTurn } from 'node:timers/promises';
import { agreedTime, type Clock } from '../../base/clock.js';
import type { BlobHash } from '../../base/digest.js';
import { errorCode } from '../../base/errors.js';
import { metadataLimits } from '../../base/limits/metadata.js';
import { rowCost, type WriteRules } from '../../base/names/namespace.js';
import { graceAfterDelete } from '../../base/names/version-history.js';
import { localState, readChecked } from '../../meta/commit-retry.js';
import { prefixRange, unchanged } from '../../meta/keys.js';
import type { KvStore, Operation, ReadOptions } from '../../meta/kv.js';
import { readRows } from '../../meta/within-ranges.js';
import type { DeletedFiles } from './deleted-files.js';
import { deletedKeys, putsOfDeleted } from './deleted-rows.js';
import { type CountsRow, countsOfFile, hasNegativeCount, readCounts, sumCounts } from './file-counts.js';
import { fileNotFound } from './file-info.js';
import { countsRowOf, decodeVersionRow, encodeCounts, type FileRow, fileInfo, fileKeys } from './file-rows.js';
import type { FoundFile } from './put-versions.js';
import type { Condition, VersionAdder } from './version-adder.js';

/** Files deleted per transaction. Each uses up to five of `kvOperationsCountMax`. */
const filesDeletedPerTxnCountMax = 25;
/** Most conflicts are on the counters, with another server's deletions, so the whole batch is worth a retry. */
const batchAttemptsCountMax = 3;

export interface FileRemoverDeps {
  readonly kv: KvStore;
  readonly clock: Pick<Clock, 'now' | 'agreed'>;
  readonly rules: Pick<WriteRules, 'onFreed' | 'keepRuleOf'>;
  readonly deleted: Pick<DeletedFiles, 'purge'>;
  readonly adder: Pick<VersionAdder, 'change'>;
  readonly find: (fileId: string, options?: ReadOptions) => Promise<FoundFile | undefined>;
  /** Called with the manifests of the deleted versions. */
  readonly release: (manifests: readonly BlobHash[]) => void;
}

export interface DeleteOptions {
  readonly when?: Condition | undefined;
  /** The versions get no grace period. */
  readonly purges?: boolean | undefined;
}

interface Removed {
  readonly row: FileRow;
  /** The key of the row that stands for the file until its version rows are deleted, if there were too many. */
  readonly unfinished?: Uint8Array;
}

/** A queued deletion. Settling it removes it from the queue. */
interface Removal extends DeleteOptions {
  readonly fileId: string;
  /** The row that the caller has read, until an attempt has used it. */
  known: FoundFile | undefined;
  resolve(removed: Removed): void;
  reject(error: unknown): void;
}

interface AllowedRemoval extends FoundFile {
  readonly removal: Removal;
}

export class FileRemover {
  /** One FIFO queue per counter shard. The limit on concurrent requests bounds their length. */
  readonly #waiting = new Map<string, Set<Removal>>();

  constructor(private readonly deps: FileRemoverDeps) {}

  /** Throws `not_found` if there is no such file. `known` saves a read, and may be outdated. */
  async delete(fileId: string, options: DeleteOptions, known?: FoundFile): Promise<void> {
    const { row, unfinished } = await this.#enqueue(fileId, options, known);
    this.deps.rules.onFreed?.(row.name, rowCost(row.bytes, row.versions));
    if (unfinished !== undefined) await this.deps.deleted.purge(unfinished);
  }

  /** Returns false, and deletes nothing, if the file is gone or has another name or latest version by now. */
  deleteUnchanged(found: FoundFile): Promise<boolean> {
    const { fileId, name, latest } = found.row;
    const when: Condition = (current) => {
      if (current?.name !== name || current.version !== latest.version) throw fileNotFound(fileId);
    };
    return this.delete(fileId, { when }, found).then(
      () => true,
      (error: unknown) => (errorCode(error) === 'not_found' ? false : Promise.reject(error)),
    );
  }

  #enqueue(fileId: string, { when, purges }: DeleteOptions, known: FoundFile | undefined): Promise<Removed> {
    const countsRow = countsRowOf(fileId);
    const waiting = this.#waiting.get(countsRow) ?? new Set();
    return new Promise((resolve, reject) => {
      const removal: Removal = {
        fileId,
        when,
        purges,
        known,
        resolve: (removed) => waiting.delete(removal) && resolve(removed),
        reject: (error) => waiting.delete(removal) && reject(error),
      };
      waiting.add(removal);
      if (!this.#waiting.has(countsRow)) void this.#removeAll(countsRow, waiting);
    });
  }

  /** Never rejects. */
  async #removeAll(countsRow: string, waiting: Set<Removal>): Promise<void> {
    this.#waiting.set(countsRow, waiting);
    // Deletions that arrive in the same turn of the event loop share the first transaction.
    await nextTurn();
    while (waiting.size > 0) {
      let tries = 0;
      let taken: Removal[] = [];
      try {
        await this.deps.adder.change(async () => {
          const isFirst = ++tries === 1;
          taken = take(waiting, tries <= batchAttemptsCountMax ? filesDeletedPerTxnCountMax : 1);
          const [files, counts] = await Promise.all([
            this.#readAllowed(taken, isFirst),
            readCounts(this.deps.kv, taken[0]!.fileId, isFirst ? localState : undefined),
          ]);
          return (await this.#remove(files, counts)) || undefined;
        });
      } catch (error) {
        for (const { reject } of taken) reject(error);
      }
    }
    this.#waiting.delete(countsRow);
  }

  /** Rejects the removals that fail their checks, and leaves queued those that exceed the transaction's limit. */
  async #readAllowed(removals: readonly Removal[], isFirst: boolean): Promise<AllowedRemoval[]> {
    const read = async (removal: Removal): Promise<AllowedRemoval[]> => {
      const { known } = removal;
      removal.known = undefined;
      const find = async (options?: ReadOptions) =>
        (options?.stale && known) || this.deps.find(removal.fileId, options);
      const check = (found: FoundFile | undefined) => {
        if (found === undefined) throw fileNotFound(removal.fileId);
        removal.when?.(fileInfo(found.row, found.row.latest));
        return [{ ...found, removal }];
      };
      try {
        return await (isFirst ? readChecked(find, check) : find().then(check));
      } catch (error) {
        removal.reject(error);
        return [];
      }
    };
    let versions = 0;
    const names = new Set<string>();
    return (await Promise.all(removals.map(read))).flat().filter(({ row }, at) => {
      // An outdated row may have the name of another file, and a transaction must not write a key twice.
      if (names.has(row.name)) return false;
      names.add(row.name);
      versions += row.versions;
      return at === 0 || versions <= metadataLimits.kvDeletedCountMax;
    });
  }

  /** Returns false if a file or the counters changed since they were read. */
  async #remove(files: readonly AllowedRemoval[], counts: CountsRow): Promise<boolean> {
    if (files.length === 0) return true;
    const { kv, release } = this.deps;
    const left = files.map(({ row }) => countsOfFile(row, -1)).reduce(sumCounts, counts.counts);
    if (hasNegativeCount(left)) return false;
    const plans = await Promise.all(files.map((file) => this.#plan(file)));
    const { succeeded } = await kv.txn({
      compares: [...files.map(({ item }) => unchanged(item.key, item)), unchanged(counts.key, counts.item)],
      success: [
        ...plans.flatMap(({ operations }) => operations),
        { kind: 'put', key: counts.key, value: encodeCounts(left) },
      ],
    });
    if (!succeeded) return false;
    release(plans.flatMap(({ manifests = [] }) => manifests));
    for (const [at, { removal }] of files.entries()) removal.resolve(plans[at]!);
    return true;
  }

  /** `manifests` are those of the version rows that the operations delete. */
  async #plan({
    row,
    removal,
  }: AllowedRemoval): Promise<Removed & { operations: Operation[]; manifests?: BlobHash[] }> {
    const { kv, clock, rules } = this.deps;
    const { fileId, name, versions, latest } = row;
    const deleteOf = (start: Uint8Array): Operation => ({ kind: 'delete', range: { start } });
    const own = [deleteOf(fileKeys.byId(fileId)), deleteOf(fileKeys.byName(name))];
    const grace = removal.purges ? 0 : graceAfterDelete(versions, rules.keepRuleOf(name));
    const { now } = agreedTime(clock);
    // Only the delete of a file with this name raises the number, so the condition on the file's row covers it.
    if (grace > 0) {
      const used = await kv.get(deletedKeys.numberOf(name));
      return { row, operations: [...own, ...putsOfDeleted(row, now, now + grace, used)] };
    }
    if (versions > metadataLimits.kvDeletedCountMax)
      return {
        row,
        operations: [...own, ...putsOfDeleted(row, now, 0, undefined)],
        unfinished: deletedKeys.file(row, now),
      };
    // Prefer a point delete: a range delete scans for keys, which blocks all other transactions.
    if (versions === 1)
      return {
        row,
        operations: [...own, deleteOf(fileKeys.version(fileId, latest.version))],
        manifests: [latest.manifest.root],
      };
    const range = prefixRange(fileKeys.versions(fileId));
    const manifests = (await readRows(kv, range)).map(({ value }) => decodeVersionRow(value).manifest.root);
    return { row, operations: [...own, { kind: 'delete', range }], manifests };
  }
}

/** Takes from the front of the queue, stopping before a second removal of the same file. */
function take(waiting: Iterable<Removal>, countMax: number): Removal[] {
  const taken = new Map<string, Removal>();
  for (const removal of waiting) {
    if (taken.size === countMax || taken.has(removal.fileId)) break;
    taken.set(removal.fileId, removal);
  }
  return [...taken.values()];
}
