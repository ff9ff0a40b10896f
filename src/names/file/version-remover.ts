// Removes some versions of a file: those that a keep rule does not select, or a single one. Each transaction is conditional on the
// file's row.

import { NameLocks } from '../../base/async/name-locks.js';
import { agreedTime, type Clock } from '../../base/clock.js';
import type { BlobHash } from '../../base/digest.js';
import { checkKeepRule, type KeepRule } from '../../base/names/keep-rule.js';
import { nextNameTime } from '../../base/names/name-time.js';
import { rowCost, type WriteRules } from '../../base/names/namespace.js';
import { PruneBatches, type PruneOptions } from '../../base/names/prune-batches.js';
import { graceAfterDelete } from '../../base/names/version-history.js';
import type { Random } from '../../base/random.js';
import { unchanged } from '../../meta/keys.js';
import type { KvStore, Operation } from '../../meta/kv.js';
import { deletedKeys, putsOfDeleted } from './deleted-rows.js';
import { hasNegativeCount, readCounts, sumCounts } from './file-counts.js';
import { fileHistory, newestFirst, readVersionRow } from './file-history.js';
import { type FileInfo, nameNotFound, timesOfFile } from './file-info.js';
import type { FileRemover } from './file-remover.js';
import {
  encodeCounts,
  encodeVersionRow,
  type FileRow,
  fileInfo,
  fileKeys,
  lastNumberOf,
  putsOfFile,
  type VersionRow,
} from './file-rows.js';
import { type FoundFile, foundFile } from './put-versions.js';
import type { Condition, VersionAdder } from './version-adder.js';

export interface VersionRemoverDeps {
  readonly kv: KvStore;
  readonly clock: Clock;
  readonly random: Random;
  readonly rules: Pick<WriteRules, 'onFreed' | 'keepRuleOf'>;
  readonly adder: Pick<VersionAdder, 'change'>;
  readonly remover: Pick<FileRemover, 'deleteUnchanged'>;
  /** Throws `not_found` if there is no such file. */
  readonly read: (fileId: string) => Promise<FoundFile>;
  /** Called with the manifests of the removed versions. */
  readonly release: (manifests: readonly BlobHash[]) => void;
}

export class VersionRemover {
  readonly #batches: PruneBatches<VersionRow>;
  /** Tools delete all versions of a file at once, and these would force each other to retry. */
  readonly #names = new NameLocks();

  constructor(private readonly deps: VersionRemoverDeps) {
    this.#batches = new PruneBatches(deps.clock);
  }

  /** See `NamedFiles.prune`. */
  async prune(
    fileId: string,
    rule: KeepRule,
    { when, ...options }: PruneOptions & { readonly when?: Condition | undefined } = {},
  ): Promise<FileInfo[]> {
    checkKeepRule(rule);
    const pruned = await this.deps.adder.change(async () => {
      const { item, row } = await this.deps.read(fileId);
      when?.(fileInfo(row, row.latest));
      const remove = (versions: readonly VersionRow[]) => this.#remove(row, versions, when);
      const history = { id: fileId, revision: item.revision, remove, ...fileHistory(this.deps.kv, row) };
      return (await this.#batches.prune(history, rule, options))?.map((version) => fileInfo(row, version));
    });
    if (!options.isDryRun) this.deps.release(pruned.map(({ manifest }) => manifest));
    return pruned;
  }

  /**
   * Returns the new revision, or undefined after a conflict. `versions` must exclude the latest. A version that was added
   * since `scanned` is no conflict: it cannot make a rule keep an older one, and would starve the prune of a busy file.
   */
  async #remove(scanned: FileRow, versions: readonly VersionRow[], when?: Condition): Promise<number | undefined> {
    const { fileId, name } = scanned;
    const { item, row } = await this.deps.read(fileId);
    when?.(fileInfo(row, row.latest));
    const hasOnlyGrown = row.versions - scanned.versions === lastNumberOf(row) - lastNumberOf(scanned);
    if (!hasOnlyGrown || row.name !== name || row.moved?.at !== scanned.moved?.at) return undefined;
    return this.#commitRemoval({ item, row }, versions);
  }

  /** Like `#remove`. `row` must have the version that will be the latest. */
  async #commitRemoval(
    { item, row }: FoundFile,
    versions: readonly VersionRow[],
    puts: readonly Operation[] = [],
  ): Promise<number | undefined> {
    const { fileId, name } = row;
    const counts = await readCounts(this.deps.kv, fileId);
    const sumOf = (field: 'chunkCount' | 'bytes') => versions.reduce((sum, { manifest }) => sum + manifest[field], 0);
    const [chunks, bytes] = [sumOf('chunkCount'), sumOf('bytes')];
    const less = { files: 0, versions: -versions.length, chunks: -chunks, bytes: -bytes };
    const left = sumCounts(counts.counts, less);
    if (hasNegativeCount(left)) return undefined;
    const after = { versions: row.versions - versions.length, chunks: row.chunks - chunks, bytes: row.bytes - bytes };
    const { succeeded, revision } = await this.deps.kv.txn({
      compares: [unchanged(item.key, item), unchanged(counts.key, counts.item)],
      success: [
        ...putsOfFile({ ...row, ...after }),
        ...puts,
        { kind: 'put', key: counts.key, value: encodeCounts(left) },
        ...versions.map(({ version }) => {
          return { kind: 'delete', range: { start: fileKeys.version(fileId, version) } } as const;
        }),
      ],
    });
    if (succeeded) this.deps.rules.onFreed?.(name, bytes + rowCost(0, versions.length));
    return succeeded ? revision : undefined;
  }

  /** See `NamedFiles.deleteVersion`. */
  deleteVersion(name: string, number: number, when?: Condition): Promise<void> {
    return this.#names.hold(name, () => this.#deleteVersion(name, number, when));
  }

  async #deleteVersion(name: string, number: number, when: Condition | undefined): Promise<void> {
    const { kv, clock } = this.deps;
    const alone = await this.deps.adder.change(async () => {
      const found = foundFile(await kv.get(fileKeys.byName(name)));
      if (found === undefined) throw nameNotFound(name);
      let { row } = found;
      const version = await readVersionRow(kv, row, number);
      when?.(fileInfo(row, version));
      if (row.versions === 1) return found;
      if (version === row.latest) {
        const { value: previous } = await newestFirst(kv, row, number - 1).next();
        if (previous === undefined) return undefined;
        const at = nextNameTime(agreedTime(clock).now, timesOfFile(fileInfo(row, version)));
        const latest = { ...previous, hash: undefined };
        // A running prune may have chosen `previous`. That of 0.11.0 notices the change only by this time.
        const moved = { version: row.moved?.version ?? 0, at: (row.moved?.at ?? 0) + 1 };
        row = { ...row, latest, moved, lastNumber: lastNumberOf(row), renamed: { version: latest.version, at } };
      }
      const puts = await this.#spare(row, version);
      if ((await this.#commitRemoval({ ...found, row }, [version], puts)) === undefined) return undefined;
      if (puts.length === 0) this.deps.release([version.manifest.root]);
      return false;
    });
    // The file goes with its only version, unless it has got another meanwhile.
    if (alone && !(await this.deps.remover.deleteUnchanged(alone))) await this.#deleteVersion(name, number, when);
  }

  /** The writes that make the version a deleted file of its own, if such a file gets a grace period. */
  async #spare({ name, createdAt }: FileRow, version: VersionRow): Promise<Operation[]> {
    const { kv, clock, random } = this.deps;
    const grace = graceAfterDelete(1, this.deps.rules.keepRuleOf(name));
    if (grace === 0) return [];
    const [fileId, { now }, { chunkCount: chunks, bytes }] = [
      `f_${random.bytes(8).toHex()}`,
      agreedTime(clock),
      version.manifest,
    ];
    const row = { fileId, name, createdAt, latest: { ...version, hash: undefined }, versions: 1, chunks, bytes };
    return [
      { kind: 'put', key: fileKeys.version(fileId, version.version), value: encodeVersionRow(version) },
      ...putsOfDeleted(row, now, now + grace, await kv.get(deletedKeys.numberOf(name))),
    ];
  }
}
