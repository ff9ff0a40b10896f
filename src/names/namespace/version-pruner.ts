// Applies the keep rules of namespaces to their files and named trees. Each server prunes the names that it has just
// written, and a namespace whose quota would refuse a write. One server also scans all names with a rule, when the rules
// change and every hour. That covers grace periods, and the writes of a server that has crashed.
// It uses the ordinary `prune`, so pins and read holds keep their content.

import { agreedTime, type Clock } from '../../base/clock.js';
import { CairnError, errorCode } from '../../base/errors.js';
import { gcLimits } from '../../base/limits/gc.js';
import { type KeepRule, mayPrune } from '../../base/names/keep-rule.js';
import { covers, keepRuleIn, type NamespaceSettings, type PrunePreview, rowCost } from '../../base/names/namespace.js';
import { type SurplusVersion, surplusVersions } from '../../base/names/version-history.js';
import type { Task } from '../../base/tasks/task.js';
import type { TaskRunner } from '../../base/tasks/task-runner.js';
import { textKey } from '../../meta/keys.js';
import type { KeyValue, KvStore } from '../../meta/kv.js';
import { namespaceRanges, rowsIn } from '../../meta/within-ranges.js';
import { fileHistory } from '../file/file-history.js';
import { decodeFileRow, fileKeys } from '../file/file-rows.js';
import type { NamedFiles } from '../file/named-files.js';
import { decodeTreeName, treeNameKeys } from '../tree/tree-name-rows.js';
import type { TreeNames } from '../tree/tree-names.js';
import type { NamespaceCatalog } from './namespace-catalog.js';

const scanMilliseconds = 3_600_000;
/** Writes within this time share a run. */
const pruneDelayMilliseconds = 100;
/** After a longer run, the delay is this many times its length, up to a limit. A run reads all versions that a rule keeps. */
const pruneDelayFactor = 8;
const pruneDelayMillisecondsMax = 5000;
/** Written names that wait for a run. Beyond this number, the server scans. */
const writtenNamesCountMax = 10_000;
const nameKey = /^(?:file|tree)\/name\/(.*)/s;

export interface PrunedVersions {
  readonly kind: 'file' | 'tree';
  readonly name: string;
  readonly versions: readonly number[];
}

export interface VersionPrunerDeps {
  readonly kv: Pick<KvStore, 'get' | 'range'>;
  readonly catalog: Pick<NamespaceCatalog, 'all' | 'allAfter' | 'isCurrent'>;
  readonly files: Pick<NamedFiles, 'prune'>;
  readonly treeNames: Pick<TreeNames, 'prune' | 'history'>;
  readonly clock: Pick<Clock, 'now' | 'agreed' | 'monotonic'>;
  readonly tasks: TaskRunner;
  /** Whether this server is the one that scans. */
  scansAll(): boolean;
  onPruned(pruned: PrunedVersions): void;
}

export class VersionPruner {
  /** The keys of the names' rows. */
  readonly #written = new Set<string>();
  /** The keys whose `withinSeconds` ends before the next scan, with that time. */
  readonly #timed = new Map<string, number>();
  /** In monotonic time. */
  #restsUntil = 0;
  readonly #afterWrites: Task;
  readonly #scans: Task;
  /** The settings that decide what is pruned, as text. Empty if there is no rule. */
  #rules = '';
  /** Written names that only a scan will find. */
  #overflowsCount = 0;

  constructor(private readonly deps: VersionPrunerDeps) {
    this.#afterWrites = deps.tasks.add({
      name: 'prune',
      backlog: () => this.#written.size,
      run: (task) => this.#pruneWritten(task),
    });
    this.#scans = deps.tasks.add({
      name: 'prune-scan',
      intervalMilliseconds: scanMilliseconds,
      isDue: () => this.#rules !== '' && (this.#overflowsCount > 0 || deps.scansAll()),
      run: (task) => this.#scan(task),
    });
  }

  /** Also call this at the start. */
  onSettingsChanged(): void {
    const { all } = this.deps.catalog;
    const relevant = all.flatMap(({ namespace, keep, isWriteOnce }) =>
      keep || isWriteOnce ? [[namespace, keep, isWriteOnce]] : [],
    );
    const rules = all.some(({ keep }) => keep) ? JSON.stringify(relevant) : '';
    if (rules !== this.#rules) this.#scans.wake();
    this.#rules = rules;
  }

  /** Takes the key of each row of a file or tree that this server writes. */
  onWritten(key: Uint8Array): void {
    if (this.#rules === '') return;
    const [text, name] = nameKey.exec(Buffer.from(key).toString()) ?? [];
    if (name === undefined || keepRuleIn(this.deps.catalog.all, name) === undefined) return;
    if (this.#written.size < writtenNamesCountMax) {
      this.#written.add(text!);
      this.#afterWrites.wake(pruneDelayMilliseconds);
    } else {
      this.#overflowsCount++;
      this.#scans.wake();
    }
  }

  /** What the rules would remove from the namespace after this change of its settings. */
  async preview(changes: NamespaceSettings, signal: AbortSignal): Promise<Required<PrunePreview>> {
    const all = this.deps.catalog.allAfter(changes);
    const sum = { names: 0, versions: 0, bytes: 0, laterVersions: 0 };
    const [pause, now] = [this.#scans.pacer('now', signal), agreedTime(this.deps.clock).earliest];
    for await (const row of this.#namesIn(all.some(({ keep }) => keep) ? [changes] : [])) {
      const { versions: before } = sum;
      for await (const { version, keptUntil, sparedUntil, isLastComplete } of this.#surplusOf(row, all, now)) {
        if (!isLastComplete && Math.max(keptUntil, sparedUntil) <= now) {
          sum.versions++;
          sum.bytes += version.bytes;
        } else if (!isLastComplete) sum.laterVersions++;
        await pause();
      }
      if (sum.versions > before) sum.names++;
      await pause();
    }
    return sum;
  }

  /** Applies the rules to a namespace now. Returns the cost in a quota of the versions that stay although no rule keeps them. */
  async pruneNow(namespace: string): Promise<number> {
    const [pause, now] = [this.#scans.pacer('now'), agreedTime(this.deps.clock).earliest];
    let sparedBytes = 0;
    for await (const row of this.#namesIn([{ namespace }])) {
      let isDue = false;
      for await (const each of this.#surplusOf(row, this.deps.catalog.all, now)) {
        if (each.keptUntil > now) continue;
        if (each.isLastComplete || each.sparedUntil > now) sparedBytes += rowCost(each.version.bytes);
        else isDue = true;
      }
      if (isDue) await this.#apply(row);
      await pause();
    }
    return sparedBytes;
  }

  async close(): Promise<void> {
    await Promise.all([this.#afterWrites.close(), this.#scans.close()]);
  }

  async #pruneWritten(task: Task): Promise<void> {
    const { clock } = this.deps;
    const [pause, start] = [task.pacer('now'), clock.monotonic()];
    if (start < this.#restsUntil) {
      task.markEmpty();
      return task.wake(this.#restsUntil - start);
    }
    for (const [key, at] of this.#timed) {
      const delay = Math.min(scanMilliseconds, at - agreedTime(clock).earliest);
      if (delay > 0) task.wake(Math.max(pruneDelayMilliseconds, delay));
      else if (this.#timed.delete(key)) this.#written.add(key);
    }
    for (const key of [...this.#written]) {
      this.#written.delete(key);
      try {
        const row = await this.deps.kv.get(textKey(key));
        if (row !== undefined) await this.#apply(row);
      } catch (error) {
        this.#written.add(key);
        throw error;
      }
      await pause();
    }
    const end = clock.monotonic();
    this.#restsUntil = end + Math.min(pruneDelayMillisecondsMax, pruneDelayFactor * (end - start));
  }

  async #scan(task: Task): Promise<void> {
    const [pause, overflowsCount] = [task.pacer('soon'), this.#overflowsCount];
    for await (const row of this.#namesIn(this.deps.catalog.all.filter(({ keep }) => keep))) {
      await this.#apply(row).catch((error: unknown) => {
        // One damaged name must not stop the others.
        if (errorCode(error) === 'unavailable') throw error;
        task.fail(error);
      });
      await pause();
    }
    this.#overflowsCount -= overflowsCount;
  }

  #namesIn(settings: readonly NamespaceSettings[]): AsyncGenerator<KeyValue> {
    const all = [...new Set(settings.map(({ namespace }) => namespace.replace(/\/\*$/, '')))];
    const outermost = all.filter((inner) => !all.some((outer) => outer !== inner && covers(outer, inner)));
    const rangesOf = (namespace: string) =>
      [fileKeys.byName, treeNameKeys.name].flatMap((keyOf) => namespaceRanges(keyOf, namespace));
    return rowsIn(this.deps.kv, ...outermost.flatMap(rangesOf));
  }

  /** Looks up the rule again for each transaction. */
  async #apply(row: KeyValue): Promise<void> {
    const { catalog, onPruned } = this.deps;
    const { kind, name, countMax, writtenAt, prune } = this.#historyOf(row);
    for (let before: number | undefined, hasMore = true; hasMore;) {
      if (!catalog.isCurrent) throw new CairnError('unavailable', 'the settings of namespaces may be outdated');
      const rule = keepRuleIn(catalog.all, name);
      if (!mayPrune(rule, countMax)) return;
      if (rule.withinSeconds) this.#applyAgainAt(row, writtenAt + rule.withinSeconds * 1000);
      const pruned = await prune(rule, before).catch((error: unknown) => {
        if (errorCode(error) !== 'not_found') throw error;
        return [];
      });
      const versions = pruned.map(({ version }) => version);
      if (versions.length > 0) onPruned({ kind, name, versions });
      [before, hasMore] = [versions.at(-1), versions.length === gcLimits.prunedPerTxnCountMax];
    }
  }

  #applyAgainAt({ key }: KeyValue, at: number): void {
    const delay = at - agreedTime(this.deps.clock).earliest;
    if (delay <= 0 || delay > scanMilliseconds || this.#timed.size >= writtenNamesCountMax) return;
    this.#timed.set(Buffer.from(key).toString(), at);
    this.#afterWrites.wake(delay);
  }

  async *#surplusOf(row: KeyValue, all: readonly NamespaceSettings[], now: number) {
    const { name, countMax, surplus } = this.#historyOf(row);
    const rule = keepRuleIn(all, name);
    if (mayPrune(rule, countMax)) yield* surplus(rule, now);
  }

  #historyOf({ key, value }: KeyValue): History {
    const { kv, files, treeNames } = this.deps;
    if (Buffer.from(key).toString().startsWith('tree/')) {
      const { name, version, storedAt } = decodeTreeName(value).latest;
      return {
        kind: 'tree',
        name,
        countMax: version,
        writtenAt: storedAt,
        surplus: (rule, now) => sized(surplusVersions(treeNames.history(name), rule, now), (tree) => tree.fileBytes),
        prune: (rule, before) => treeNames.prune(name, rule, { before, obeysGrace: true }),
      };
    }
    const row = decodeFileRow(value);
    const when = (current: { readonly name: string } | undefined) => {
      if (current?.name !== row.name) throw new CairnError('not_found', 'the file was renamed, so its rule may differ');
    };
    return {
      kind: 'file',
      name: row.name,
      countMax: row.versions,
      writtenAt: row.latest.storedAt,
      surplus: (rule, now) => sized(surplusVersions(fileHistory(kv, row), rule, now), (each) => each.manifest.bytes),
      prune: (rule, before) => files.prune(row.fileId, rule, { before, obeysGrace: true, when }),
    };
  }
}

type SizedSurplus = SurplusVersion<{ readonly bytes: number }>;

/** The versions of one file or named tree. */
interface History extends Pick<PrunedVersions, 'kind' | 'name'> {
  /** It has at most this many. */
  readonly countMax: number;
  readonly writtenAt: number;
  surplus(rule: KeepRule, now: number): AsyncIterable<SizedSurplus>;
  prune(rule: KeepRule, before: number | undefined): Promise<readonly { readonly version: number }[]>;
}

async function* sized<Version>(
  surplus: AsyncIterable<SurplusVersion<Version>>,
  bytesOf: (version: Version) => number,
): AsyncGenerator<SizedSurplus> {
  for await (const { version, ...times } of surplus) yield { version: { bytes: bytesOf(version) }, ...times };
}
