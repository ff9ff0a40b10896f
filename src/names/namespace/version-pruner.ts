// Applies the keep rules of namespaces to their files and named trees. Each server prunes the names that it has just
// written. One server also scans all names with a rule, when the rules change and every hour, which covers the writes of
// a server that has crashed or runs an older release. It uses the ordinary `prune`, so pins and read holds keep their content.

import { CairnError, errorCode } from '../../base/errors.js';
import { gcLimits } from '../../base/limits/gc.js';
import type { KeepRule } from '../../base/names/keep-rule.js';
import { covers, keepRuleIn, type NamespaceSettings, type PrunePreview } from '../../base/names/namespace.js';
import type { Task } from '../../base/tasks/task.js';
import type { TaskRunner } from '../../base/tasks/task-runner.js';
import { textKey } from '../../meta/keys.js';
import type { KeyValue, KvStore } from '../../meta/kv.js';
import { namespaceRanges, rowsIn } from '../../meta/within-ranges.js';
import { decodeFileRow, fileKeys } from '../file/file-rows.js';
import type { FileService } from '../file/file-service.js';
import { decodeTreeName, treeNameKeys } from '../tree/tree-name-rows.js';
import type { TreeNames } from '../tree/tree-names.js';
import type { NamespaceCatalog } from './namespace-catalog.js';

const scanMilliseconds = 3_600_000;
/** Writes within this time share a run. */
const pruneDelayMilliseconds = 100;
/** Written names that wait for a run. Beyond this number, the server scans. */
const writtenNamesCountMax = 10_000;
const nameKey = /^(?:file|tree)\/name\/(.*)/s;

export interface PrunedVersions {
  readonly kind: 'file' | 'tree';
  readonly name: string;
  readonly versions: readonly { readonly version: number; readonly bytes: number }[];
}

export interface VersionPrunerDeps {
  readonly kv: Pick<KvStore, 'get' | 'range'>;
  readonly catalog: Pick<NamespaceCatalog, 'all' | 'allAfter' | 'isCurrent'>;
  readonly files: Pick<FileService, 'prune'>;
  readonly treeNames: Pick<TreeNames, 'prune'>;
  readonly tasks: TaskRunner;
  /** Whether this server is the one that scans. */
  scansAll(): boolean;
  onPruned(pruned: PrunedVersions): void;
}

export class VersionPruner {
  /** The keys of the names' rows. */
  readonly #written = new Set<string>();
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
  async preview(changes: NamespaceSettings, signal: AbortSignal): Promise<PrunePreview> {
    const all = this.deps.catalog.allAfter(changes);
    const sum = { names: 0, versions: 0, bytes: 0 };
    const pause = this.#scans.pacer('now', signal);
    for await (const row of this.#namesIn(all.some(({ keep }) => keep) ? [changes] : [])) {
      const { versions: before } = sum;
      for await (const { versions } of this.#prune(row, () => all, true)) {
        sum.versions += versions.length;
        for (const { bytes } of versions) sum.bytes += bytes;
      }
      if (sum.versions > before) sum.names++;
      await pause();
    }
    return sum;
  }

  async close(): Promise<void> {
    await Promise.all([this.#afterWrites.close(), this.#scans.close()]);
  }

  async #pruneWritten(task: Task): Promise<void> {
    const pause = task.pacer('now');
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

  async #apply(row: KeyValue): Promise<void> {
    const { catalog, onPruned } = this.deps;
    const settings = () => {
      if (catalog.isCurrent) return catalog.all;
      throw new CairnError('unavailable', 'the settings of namespaces may be outdated');
    };
    for await (const pruned of this.#prune(row, settings, false)) onPruned(pruned);
  }

  /** Yields the versions of each transaction, and looks up the rule again for the next. */
  async *#prune(
    row: KeyValue,
    settings: () => readonly NamespaceSettings[],
    isDryRun: boolean,
  ): AsyncGenerator<PrunedVersions> {
    const { kind, name, countMax, prune } = this.#historyOf(row, isDryRun);
    for (let before: number | undefined, hasMore = true; hasMore; ) {
      const rule = keepRuleIn(settings(), name);
      if (rule === undefined || countMax <= (rule.last ?? 1)) return;
      const versions = await prune(rule, before).catch((error: unknown) => {
        if (errorCode(error) !== 'not_found') throw error;
        return [];
      });
      if (versions.length > 0) yield { kind, name, versions };
      [before, hasMore] = [versions.at(-1)?.version, versions.length === gcLimits.prunedPerTxnCountMax];
    }
  }

  #historyOf({ key, value }: KeyValue, isDryRun: boolean): History {
    const { files, treeNames } = this.deps;
    if (Buffer.from(key).toString().startsWith('tree/')) {
      const { name, version: countMax } = decodeTreeName(value).latest;
      const prune: History['prune'] = async (rule, before) =>
        (await treeNames.prune(name, rule, { before, isDryRun })).map(({ version, fileBytes }) => ({
          version,
          bytes: fileBytes,
        }));
      return { kind: 'tree', name, countMax, prune };
    }
    const { fileId, name, versions: countMax } = decodeFileRow(value);
    const when = (current: { readonly name: string } | undefined) => {
      if (current?.name !== name) throw new CairnError('not_found', 'the file was renamed, so its rule may differ');
    };
    const prune: History['prune'] = async (rule, before) =>
      (await files.prune(fileId, rule, { before, isDryRun, when })).map(({ version, size }) => ({
        version,
        bytes: size,
      }));
    return { kind: 'file', name, countMax, prune };
  }
}

/** The versions of one file or named tree. */
interface History extends Pick<PrunedVersions, 'kind' | 'name'> {
  /** It has at most this many. */
  readonly countMax: number;
  prune(rule: KeepRule, before: number | undefined): Promise<PrunedVersions['versions']>;
}
