// Deletes files with all their versions, on condition that each still is as it was read.
//
// Files that came together are counted in one row, and often go together. So deletions wait for those of the same row that are under
// way, and then share a transaction. Each has an answer of its own. Where the transaction meets a change by somebody else, the first
// of them goes on alone, so that a file that changes all the time makes no other deletion fail.

import type { BlobHash } from '../../base/digest.js';
import { limits } from '../../base/limits.js';
import { nextKey, prefixRange, unchanged } from '../../meta/keys.js';
import type { KeyValue, KvStore, Operation } from '../../meta/kv.js';
import { isTooFew, readCounts, sumCounts } from './file-counts.js';
import { countsRowOf, decodeVersionRow, encodeCounts, type FileRow, fileInfo, fileKeys } from './file-rows.js';
import type { FoundFile } from './put-versions.js';
import type { Condition, VersionAdder } from './version-adder.js';

export interface FileRemoverDeps {
  readonly kv: KvStore;
  readonly adder: Pick<VersionAdder, 'change'>;
  /** Throws `not_found` if there is no such file. */
  readonly read: (fileId: string) => Promise<FoundFile>;
  /** Told the manifests of versions that are gone. */
  readonly release: (manifests: readonly BlobHash[]) => void;
}

/** It waits until it is resolved or rejected. */
interface Removal {
  readonly fileId: string;
  readonly when: Condition | undefined;
  resolve(row: FileRow): void;
  reject(error: unknown): void;
}

interface AllowedRemoval extends FoundFile {
  readonly removal: Removal;
}

export class FileRemover {
  readonly #deps: FileRemoverDeps;
  /** By rows of counts, in the order of the calls. Needs no limit of its own: each belongs to a request. */
  readonly #waiting = new Map<string, Set<Removal>>();

  constructor(deps: FileRemoverDeps) {
    this.#deps = deps;
  }

  /** Throws `not_found` if there is no such file. */
  async delete(fileId: string, when?: Condition): Promise<void> {
    const row = await this.#removeInTurn(fileId, when);
    if (!goesWhole(row)) await this.#deleteVersions(fileId);
  }

  #removeInTurn(fileId: string, when: Condition | undefined): Promise<FileRow> {
    const countsRow = countsRowOf(fileId);
    const waiting = this.#waiting.get(countsRow) ?? new Set();
    return new Promise((resolve, reject) => {
      const removal: Removal = {
        ...{ fileId, when },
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
    while (waiting.size > 0) {
      let taken: Removal[] = [];
      try {
        await this.#deps.adder.change(async () => {
          taken = take(waiting, taken.length === 0 ? limits.filesDeletedPerTxnCountMax : 1);
          return (await this.#remove(await this.#readAllowed(taken))) || undefined;
        });
      } catch (error) {
        for (const { reject } of taken) reject(error);
      }
    }
    this.#waiting.delete(countsRow);
  }

  /** Rejects the others, but for those that have to wait because one transaction would delete too many versions. */
  async #readAllowed(removals: readonly Removal[]): Promise<AllowedRemoval[]> {
    const read = async (removal: Removal): Promise<AllowedRemoval[]> => {
      try {
        const { item, row } = await this.#deps.read(removal.fileId);
        removal.when?.(fileInfo(row, row.latest));
        return [{ item, row, removal }];
      } catch (error) {
        removal.reject(error);
        return [];
      }
    };
    let versions = 0;
    return (await Promise.all(removals.map(read))).flat().filter(({ row }, at) => {
      versions += row.versions;
      return at === 0 || versions <= limits.kvDeletedCountMax;
    });
  }

  /** Whether they were removed: not, when one of the files or their counts changed since they were read. */
  async #remove(files: readonly AllowedRemoval[]): Promise<boolean> {
    if (files.length === 0) return true;
    const { kv, release } = this.#deps;
    const rows = files.map(({ row }) => row);
    const counts = await readCounts(kv, rows[0]!.fileId);
    const left = rows
      .map(({ versions, chunks, bytes }) => ({ files: -1, versions: -versions, chunks: -chunks, bytes: -bytes }))
      .reduce(sumCounts, counts.counts);
    if (isTooFew(left)) return false;
    const manifests = await Promise.all(rows.filter(goesWhole).map((row) => this.#manifestsOf(row)));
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
    for (let more = true; more; ) {
      const page = await this.#deps.kv.range(prefixRange(fileKeys.versions(fileId)), { after });
      roots.push(...page.items.map(manifestOf));
      after = page.items.at(-1)?.key;
      more = page.more;
    }
    return roots;
  }

  /** Of a file that is gone, so that nobody can find them any more. */
  async #deleteVersions(fileId: string): Promise<void> {
    const { kv, release } = this.#deps;
    for (let more = true; more; ) {
      const page = await kv.range(prefixRange(fileKeys.versions(fileId)));
      const [first, last] = [page.items[0], page.items.at(-1)];
      if (first === undefined || last === undefined) return;
      await kv.txn({ success: [{ kind: 'delete', range: { start: first.key, end: nextKey(last.key) } }] });
      release(page.items.map(manifestOf));
      more = page.more;
    }
  }
}

/** The first ones, as long as they are for different files. */
function take(waiting: Iterable<Removal>, countMax: number): Removal[] {
  const taken = new Map<string, Removal>();
  for (const removal of waiting) {
    if (taken.size === countMax || taken.has(removal.fileId)) break;
    taken.set(removal.fileId, removal);
  }
  return [...taken.values()];
}

/** Whether one transaction can delete all versions of the file. */
function goesWhole({ versions }: FileRow): boolean {
  return versions <= limits.kvDeletedCountMax;
}

function deletesOf(row: FileRow): Operation[] {
  const { fileId, name, versions, latest } = row;
  const ranges = [{ start: fileKeys.byId(fileId) }, { start: fileKeys.byName(name) }];
  // All other transactions wait while the keys of a range are looked for.
  if (versions === 1) ranges.push({ start: fileKeys.version(fileId, latest.version) });
  else if (goesWhole(row)) ranges.push(prefixRange(fileKeys.versions(fileId)));
  return ranges.map((range) => ({ kind: 'delete', range }));
}

function manifestOf({ value }: KeyValue): BlobHash {
  return decodeVersionRow(value).manifest.root;
}
