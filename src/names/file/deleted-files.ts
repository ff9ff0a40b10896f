// Deleted files in their grace period. They can be listed and restored until they are purged: when that period ends, on
// request, by an erasure, or for a write that lacks space. Each change is conditional on the deleted file's row.

import { agreedTime, type Clock } from '../../base/clock.js';
import type { BlobHash } from '../../base/digest.js';
import { CairnError } from '../../base/errors.js';
import { nextNameTime } from '../../base/names/name-time.js';
import { rowCost, type Within, type WriteRules } from '../../base/names/namespace.js';
import type { Task } from '../../base/tasks/task.js';
import type { TaskRunner } from '../../base/tasks/task-runner.js';
import { absent, compareKeys, keyText, nextKey, prefixRange, unchanged } from '../../meta/keys.js';
import type { KeyRange, KeyValue, KvStore } from '../../meta/kv.js';
import { rowsIn, withinRanges } from '../../meta/within-ranges.js';
import { decodeUsedNumber, deletedFilesNamed, deletedKeys, deletesOfDeleted } from './deleted-rows.js';
import { countsOfFile, readCounts, sumCounts } from './file-counts.js';
import { findVersionRow, newestFirst } from './file-history.js';
import { type FileInfo, nameTimeOfFile, timesOfFile } from './file-info.js';
import {
  decodeFileRow,
  decodeVersionRow,
  encodeCounts,
  encodeFileRow,
  type FileRow,
  fileInfo,
  fileKeys,
  lastNumberOf,
  putsOfFile,
} from './file-rows.js';
import { type FoundFile, foundFile } from './put-versions.js';
import type { Condition, VersionAdder } from './version-adder.js';

const firstSweepMilliseconds = 60_000;
const sweepMilliseconds = 3_600_000;

export interface DeletedFilesDeps {
  readonly kv: KvStore;
  readonly clock: Pick<Clock, 'now' | 'agreed'>;
  readonly rules: Pick<WriteRules, 'charge'>;
  readonly adder: Pick<VersionAdder, 'change'>;
  /** Called with the manifests of purged versions. */
  readonly release: (manifests: readonly BlobHash[]) => void;
}

export interface DeletedVersion extends FileInfo {
  readonly deletedAt: number;
  /** The end of the grace period. */
  readonly expiresAt: number;
}

/** The place of a version in a listing. */
export interface DeletedPosition {
  readonly key: Uint8Array;
  readonly version: number;
}

export interface DeletedQuery extends Within {
  /** Selects all deleted versions of one name, or the latest version of each deleted file with a prefix. */
  readonly of: { readonly name: string } | { readonly prefix: string };
  readonly from?: DeletedPosition | undefined;
  readonly limit: number;
}

export interface DeletedPage {
  readonly items: readonly DeletedVersion[];
  /** Undefined on the last page. */
  readonly next?: DeletedPosition | undefined;
}

export interface FoundDeleted extends FoundFile {
  readonly version: FileInfo;
}

const allDeleted = prefixRange(deletedKeys.below(''));

export class DeletedFiles {
  constructor(private readonly deps: DeletedFilesDeps) {}

  /** Sorted by name, and then newest first. */
  async list({ of, within, from, limit }: DeletedQuery): Promise<DeletedPage> {
    const { kv } = this.deps;
    const whole = 'name' in of ? deletedFilesNamed(of.name) : prefixRange(deletedKeys.below(of.prefix));
    const range = from && compareKeys(from.key, whole.start) > 0 ? { ...whole, start: from.key } : whole;
    const visible = (within ?? [undefined]).flatMap((namespace) =>
      namespace === undefined
        ? allDeleted
        : [deletedFilesNamed(namespace), prefixRange(deletedKeys.below(`${namespace}/`))],
    );
    const items: DeletedVersion[] = [];
    for await (const { item, row } of this.#sparedIn(range, withinRanges(kv, visible))) {
      const isResumed = from !== undefined && compareKeys(from.key, item.key) === 0;
      const newest = Math.min(row.latest.version, isResumed ? from.version : Number.POSITIVE_INFINITY);
      for await (const version of 'name' in of ? newestFirst(kv, row, newest) : [row.latest]) {
        if (items.length === limit) return { items, next: { key: item.key, version: version.version } };
        items.push({ ...fileInfo(row, version), deletedAt: row.deleted!.at, expiresAt: row.deleted!.until });
      }
    }
    return { items };
  }

  /** Finds the most recently deleted file of this name that has the version, by default its latest. Throws `not_found`. */
  async find(name: string, number: number | undefined): Promise<FoundDeleted> {
    for await (const { item, row } of this.#sparedIn(deletedFilesNamed(name))) {
      const version = await findVersionRow(this.deps.kv, row, number ?? row.latest.version);
      if (version !== undefined) return { item, row, version: fileInfo(row, version) };
    }
    throw noDeletedFile(name, number);
  }

  /**
   * Brings back the file that was deleted last, with its id and all its versions, unless another file has the name. Returns its
   * latest version if it did. Throws `already_exists` for a repeated restore, which would go one delete further back.
   */
  async undelete(name: string, when?: Condition): Promise<FileInfo | undefined> {
    const { kv, clock, rules, adder } = this.deps;
    const { info } = await adder.change<{ readonly info?: FileInfo }>(async () => {
      const byName = fileKeys.byName(name);
      const live = foundFile(await kv.get(byName))?.row;
      const { item, row: old } = await this.find(name, undefined);
      if (live?.latest.isRestored && nameTimeOfFile(fileInfo(live, live.latest)) >= old.deleted!.at)
        throw new CairnError(
          'already_exists',
          `${JSON.stringify(name)} was restored after its last delete: name a version`,
        );
      if (live !== undefined) return {};
      when?.(undefined);
      const used = await kv.get(deletedKeys.numberOf(name));
      const counts = await readCounts(kv, old.fileId);
      // Another file may have had the name meanwhile, so the name's date must advance.
      const at = nextNameTime(agreedTime(clock).now, timesOfFile(fileInfo(old, old.latest)));
      const lastNumber = Math.max(lastNumberOf(old), decodeUsedNumber(used).version);
      const latest = { ...old.latest, isRestored: true };
      const row: FileRow = {
        ...old,
        deleted: undefined,
        latest,
        lastNumber,
        renamed: { version: old.latest.version, at },
      };
      const { succeeded } = await rules.charge(name, rowCost(row.bytes, row.versions), () =>
        kv.txn({
          compares: [unchanged(item.key, item), absent(byName), unchanged(counts.key, counts.item)],
          success: [
            ...deletesOfDeleted(old),
            ...putsOfFile(row),
            { kind: 'put', key: counts.key, value: encodeCounts(sumCounts(counts.counts, countsOfFile(row))) },
          ],
        }),
      );
      return succeeded ? { info: fileInfo(row, row.latest) } : undefined;
    });
    return info;
  }

  /** Purges the deleted files of a name, and forgets their numbers. Returns whether there were any. */
  async purgeNamed(name: string): Promise<boolean> {
    let hasPurged = false;
    for await (const { key } of rowsIn(this.deps.kv, deletedFilesNamed(name)))
      hasPurged = (await this.purge(key)) || hasPurged;
    await this.#forgetNumber(name);
    return hasPurged;
  }

  /** Purges the files whose grace period ends by this time. */
  async purgeUntil(time: number, pause: () => Promise<void> | undefined = () => undefined): Promise<void> {
    const { kv } = this.deps;
    for await (const { key, value } of rowsIn(kv, allDeleted)) {
      if (decodeFileRow(value).deleted!.until <= time) await this.purge(key);
      await pause();
    }
    const numbers = deletedKeys.numberOf('');
    for await (const item of rowsIn(kv, prefixRange(numbers))) {
      if (decodeUsedNumber(item).until <= time)
        await this.#forgetNumber(keyText(item.key.subarray(numbers.length)), item);
      await pause();
    }
  }

  /** Purges files until their versions had this many bytes. Returns false if there was none. */
  async purgeBytes(bytes: number): Promise<boolean> {
    let purgedBytes = 0;
    for await (const { key, value } of rowsIn(this.deps.kv, allDeleted)) {
      const row = decodeFileRow(value);
      if (await this.purge(key)) purgedBytes += rowCost(row.bytes, row.versions);
      if (purgedBytes >= bytes) break;
    }
    return purgedBytes > 0;
  }

  /** The size of all their versions, as if these shared nothing. */
  async bytes(): Promise<number> {
    let sum = 0;
    for await (const { value } of rowsIn(this.deps.kv, allDeleted)) sum += decodeFileRow(value).bytes;
    return sum;
  }

  /**
   * Purges the file that has this row, and returns false if there is none. The row goes with the last versions, so that a sweep
   * finishes the work after a crash. Before that it loses its grace period, so that no restore gets only some of the versions.
   */
  async purge(key: Uint8Array): Promise<boolean> {
    const { kv, release } = this.deps;
    for (let hasPurged = false; ;) {
      const found = foundFile(await kv.get(key));
      if (found === undefined) return hasPurged;
      const { item, row } = found;
      const { items, more } = await kv.range(prefixRange(fileKeys.versions(row.fileId)));
      const ranges = items.length === 0 ? [] : [{ start: items[0]!.key, end: nextKey(items.at(-1)!.key) }];
      const value = encodeFileRow({ ...row, deleted: { ...row.deleted!, until: 0 } });
      const { succeeded } = await kv.txn({
        compares: [unchanged(key, item)],
        success: [
          ...ranges.map((range) => ({ kind: 'delete', range }) as const),
          ...(more ? [{ kind: 'put', key, value } as const] : deletesOfDeleted(row)),
        ],
      });
      if (!succeeded) continue;
      release(items.map((version) => decodeVersionRow(version.value).manifest.root));
      if (!more) return true;
      hasPurged = true;
    }
  }

  /** Purges the expired files every hour, while `scansAll` returns true. The caller must close the task. */
  startSweeping(tasks: TaskRunner, scansAll: () => boolean): Task {
    const sweeps = tasks.add({
      name: 'deleted-file-expiry',
      intervalMilliseconds: sweepMilliseconds,
      isDue: scansAll,
      run: (task) => this.purgeUntil(agreedTime(this.deps.clock).earliest, task.pacer('soon')),
    });
    sweeps.wake(firstSweepMilliseconds);
    return sweeps;
  }

  /** Does nothing if the name has a deleted file, or has got one since the row was read. */
  async #forgetNumber(name: string, known?: KeyValue): Promise<void> {
    const { kv } = this.deps;
    const used = known ?? (await kv.get(deletedKeys.numberOf(name)));
    if (used === undefined || (await kv.range(deletedFilesNamed(name), { limit: 1, keysOnly: true })).items.length > 0)
      return;
    await kv.txn({ compares: [unchanged(used.key, used)], success: [{ kind: 'delete', range: { start: used.key } }] });
  }

  /** Skips the files whose purge has begun. */
  async *#sparedIn(range: KeyRange, rows: Pick<KvStore, 'range'> = this.deps.kv): AsyncGenerator<FoundFile> {
    for await (const item of rowsIn(rows, range)) {
      const found = foundFile(item)!;
      if (found.row.deleted!.until > 0) yield found;
    }
  }
}

export function noDeletedFile(name: string, version?: number): CairnError {
  const which = version === undefined ? '' : ` with a version ${version}`;
  return new CairnError('not_found', `there is no deleted file ${JSON.stringify(name)}${which}`);
}
