// Deletes files with all their versions, using optimistic concurrency and group commit.
//
// Files uploaded together share a counter shard and are often deleted together. So deletions queue behind the in-flight
// transaction of their shard and share the next one, but succeed or fail individually. After repeated conflicts,
// the first deletion is retried alone, so that one frequently changing file cannot fail the others.

import { setImmediate as nextTurn } from 'node:timers/promises';
import type { BlobHash } from '../../base/digest.js';
import { metadataLimits } from '../../base/limits/metadata.js';
import { rowCost, type WriteRules } from '../../base/names/namespace.js';
import { localState, readChecked } from '../../meta/commit-retry.js';
import { nextKey, prefixRange, unchanged } from '../../meta/keys.js';
import type { KeyValue, KvStore, Operation, ReadOptions } from '../../meta/kv.js';
import { type CountsRow, hasNegativeCount, readCounts, sumCounts } from './file-counts.js';
import { fileNotFound } from './file-info.js';
import { countsRowOf, decodeVersionRow, encodeCounts, type FileRow, fileInfo, fileKeys } from './file-rows.js';
import type { FoundFile } from './put-versions.js';
import type { Condition, VersionAdder } from './version-adder.js';

/** Files deleted per transaction. Each uses three of `kvOperationsCountMax`. */
const filesDeletedPerTxnCountMax = 32;
/** Most conflicts are on the counters, with another server's deletions, so the whole batch is worth a retry. */
const batchAttemptsCountMax = 3;

export interface FileRemoverDeps {
  readonly kv: KvStore;
  readonly rules: Pick<WriteRules, 'onFreed'>;
  readonly adder: Pick<VersionAdder, 'change'>;
  readonly find: (fileId: string, options?: ReadOptions) => Promise<FoundFile | undefined>;
  /** Called with the manifests of the deleted versions. */
  readonly release: (manifests: readonly BlobHash[]) => void;
}

/** A queued deletion. Settling it removes it from the queue. */
interface Removal {
  readonly fileId: string;
  readonly when: Condition | undefined;
  /** The row that the caller has read, until an attempt has used it. */
  known: FoundFile | undefined;
  resolve(row: FileRow): void;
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
  async delete(fileId: string, when?: Condition, known?: FoundFile): Promise<void> {
    const row = await this.#enqueue(fileId, when, known);
    this.deps.rules.onFreed?.(row.name, rowCost(row.bytes, row.versions));
    if (!fitsOneTxn(row)) await this.#deleteVersions(fileId);
  }

  #enqueue(fileId: string, when: Condition | undefined, known: FoundFile | undefined): Promise<FileRow> {
    const countsRow = countsRowOf(fileId);
    const waiting = this.#waiting.get(countsRow) ?? new Set();
    return new Promise((resolve, reject) => {
      const removal: Removal = {
        fileId,
        when,
        known,
        resolve: (row) => waiting.delete(removal) && resolve(row),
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
    const rows = files.map(({ row }) => row);
    const left = rows
      .map(({ versions, chunks, bytes }) => ({ files: -1, versions: -versions, chunks: -chunks, bytes: -bytes }))
      .reduce(sumCounts, counts.counts);
    if (hasNegativeCount(left)) return false;
    const manifests = await Promise.all(rows.filter(fitsOneTxn).map((row) => this.#manifestsOf(row)));
    const { succeeded } = await kv.txn({
      compares: [...files.map(({ item }) => unchanged(item.key, item)), unchanged(counts.key, counts.item)],
      success: [...rows.flatMap(deletesOf), { kind: 'put', key: counts.key, value: encodeCounts(left) }],
    });
    if (!succeeded) return false;
    release(manifests.flat());
    for (const { removal, row } of files) removal.resolve(row);
    return true;
  }

  async #manifestsOf({ fileId, versions, latest }: FileRow): Promise<BlobHash[]> {
    if (versions === 1) return [latest.manifest.root];
    const roots: BlobHash[] = [];
    let after: Uint8Array | undefined;
    for (let more = true; more;) {
      const page = await this.deps.kv.range(prefixRange(fileKeys.versions(fileId)), { after });
      roots.push(...page.items.map(manifestOf));
      after = page.items.at(-1)?.key;
      more = page.more;
    }
    return roots;
  }

  /** Deletes the version rows of a file whose own rows are already deleted, so clients cannot see them. */
  async #deleteVersions(fileId: string): Promise<void> {
    const { kv, release } = this.deps;
    for (let more = true; more;) {
      const page = await kv.range(prefixRange(fileKeys.versions(fileId)));
      const [first, last] = [page.items[0], page.items.at(-1)];
      if (first === undefined || last === undefined) return;
      await kv.txn({ success: [{ kind: 'delete', range: { start: first.key, end: nextKey(last.key) } }] });
      release(page.items.map(manifestOf));
      more = page.more;
    }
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

/** Whether one transaction can delete all versions of the file. */
function fitsOneTxn({ versions }: FileRow): boolean {
  return versions <= metadataLimits.kvDeletedCountMax;
}

function deletesOf(row: FileRow): Operation[] {
  const { fileId, name, versions, latest } = row;
  const ranges = [{ start: fileKeys.byId(fileId) }, { start: fileKeys.byName(name) }];
  // Prefer a point delete: a range delete scans for keys, which blocks all other transactions.
  if (versions === 1) ranges.push({ start: fileKeys.version(fileId, latest.version) });
  else if (fitsOneTxn(row)) ranges.push(prefixRange(fileKeys.versions(fileId)));
  return ranges.map((range) => ({ kind: 'delete', range }));
}

function manifestOf({ value }: KeyValue): BlobHash {
  return decodeVersionRow(value).manifest.root;
}
