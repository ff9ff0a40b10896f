// One checkout run, as docs/reference/checkout.md defines it: it finds the directory's base, makes a plan, and then prints the plan
// or applies it. The base covers each change before that is made, so an interruption never turns one into a local edit.

import { existsSync, mkdirSync, readdirSync, realpathSync, writeFileSync } from 'node:fs';
import { resolve } from 'node:path';
import type { Clock } from '../../base/clock.js';
import { hashHex } from '../../base/digest.js';
import { CairnError, errorCode, errorReason } from '../../base/errors.js';
import { stateDirectoryName } from '../../base/names/ignore-files.js';
import { formatPath } from '../../base/text/escape-controls.js';
import type { TreeItem } from '../../format/tree/tree-item.js';
import { isDenied } from '../blobs/negotiate.js';
import type { DirectoryClient } from '../directory-client.js';
import { withRealParents } from '../local/real-parents.js';
import { canBeBase } from '../local/remembered-bases.js';
import type { TreeFile } from '../local/rename-finder.js';
import { temporaryName } from '../local/temporary-name.js';
import { unwritable } from '../local/unwritable.js';
import type { ResolvedTree } from '../services/named-tree-client.js';
import { refuseMisreadExcludes, warnOfUnmatched } from '../sync/check-excludes.js';
import {
  contentOf,
  type DirectoryBase,
  entryOf,
  isLocalFolder,
  isRecorded,
  itemOf,
  saveBase,
  sourceOf,
} from '../sync/directory-base.js';
import { openBase } from '../sync/import-base.js';
import { readSavedOmissions } from '../sync/saved-omissions.js';
import type { Excludes } from '../sync/sync-excludes.js';
import { applyPlan } from './apply-plan.js';
import { BaseStates, isAtOrBelow } from './base-states.js';
import { foldsCase } from './case-folding.js';
import { CheckoutBases } from './checkout-bases.js';
import type { CheckoutFlags } from './checkout-flags.js';
import { EntryWorkers } from './entry-workers.js';
import { incompleteWarnings, unreadErrors } from './incomplete-warnings.js';
import type { ValidTree } from './open-valid-tree.js';
import { removeTemporary } from './place-entry.js';
import { type CheckoutPlan, type Doomed, type KeptReason, planCheckout, type Write } from './plan-checkout.js';
import { PreservedEntries, readIgnoredEntries } from './preserved-entries.js';
import { entryPath, errorName, SafeDirectory } from './safe-directory.js';
import { TrustedFiles } from './trusted-files.js';
import { withHeldTree } from './with-held-tree.js';

export interface CheckoutSum {
  /** Number of files, links and empty directories in the tree. `bytes` is the total size of its files. */
  readonly entries: number;
  readonly bytes: number;
  written: number;
  bytesWritten: number;
  /** Entries whose mode was corrected in place. */
  modesChanged: number;
  /** Entries whose modification time alone was corrected. */
  timesChanged: number;
  unchanged: number;
  /** Entries not in the tree that were deleted (`removed`) or left (`extra`). A directory that goes or stays whole counts once. */
  removed: number;
  extra: number;
  /** Conflicting local entries that were not overwritten. */
  kept: number;
  /** Tree entries skipped by `--exclude`, plus excluded local entries that were not deleted. */
  excluded: number;
  failed: number;
}

export type CheckoutAction = Write['action'] | 'remove';

interface Progress {
  expect(bytes: number): void;
  advance(bytes: number): void;
  stop?(): void;
}

export interface CheckoutContext {
  readonly client: DirectoryClient;
  readonly clock: Pick<Clock, 'now'>;
  readonly signal: AbortSignal;
  startProgress(): Progress;
  onReused(bytes: number): void;
  onWarning(message: string): void;
  /** Called for an entry that could not be written or deleted. */
  onProblem(path: string, error: CairnError): void;
  /** Called for a conflicting entry that may not be replaced. */
  onKept(path: string, reason: KeptReason): void;
  /** Called in a dry run for each change. */
  onPreview(path: string, action: CheckoutAction): void;
}

/** Reports per-entry errors to the context and continues. Rejects on any other error. */
export async function checkoutInto(
  context: CheckoutContext,
  source: ResolvedTree,
  path: string,
  flags: CheckoutFlags,
  excludes: Excludes | undefined,
): Promise<CheckoutSum> {
  const { client, signal } = context;
  const { base, folder } = await startOf(context, source, path, flags);
  const rules = {
    mayLackFolder: flags.update && base?.folder === folder && !isLocalFolder(base),
    allowsRecords: flags.export,
  };
  return withHeldTree({ client, signal, directory: path, folder, excludes, ...rules }, source, async (reader) => {
    const root = openRoot(path, flags);
    const workers = new EntryWorkers();
    try {
      const directory = root === undefined ? resolve(path) : realpathSync(path);
      const deps = { source, folder, base, reader, root, directory, workers, flags, excludes };
      return await new Checkout(context, deps).run();
    } finally {
      await workers.close();
      root?.closeAll();
    }
  });
}

/** The base that the checkout may rely on, and the folder that it fetches. */
async function startOf(
  context: CheckoutContext,
  { name, tree }: ResolvedTree,
  path: string,
  { update, dryRun = false, path: given, export: isExport }: CheckoutFlags,
): Promise<{ readonly base: DirectoryBase | undefined; readonly folder: string }> {
  if (update && name === undefined)
    throw new CairnError('invalid_argument', 'an update needs the name of a tree, not a digest');
  const exists = existsSync(path);
  const found = isExport
    ? undefined
    : await openBase(exists ? realpathSync(path) : withRealParents(resolve(path)), dryRun);
  // The base of a working copy holds for a subfolder only if the checkout gives it that same folder.
  const isRelated = found?.outer === undefined || found.name === name;
  const folder = given ?? (update && exists && isRelated ? found?.folder : undefined) ?? '';
  const base = isRelated && (found?.outer === undefined || found.folder === folder) ? found : undefined;
  const refusal = (why: string) => {
    const options = folder === '' ? 'without' : `with --path ${formatPath(folder)} and without`;
    const advice = `run a checkout ${options} --update, which keeps edited and new files, but also those that others have deleted`;
    return new CairnError('failed_precondition', `cannot tell the local changes, because ${why}: ${advice}`);
  };
  const withoutEntries = { base: base && { ...base, isExact: false, entries: () => [] }, folder };
  if (update && (!exists || isEmpty(path))) return withoutEntries;
  if (update && base === undefined) throw refusal('the directory is no checkout or named sync');
  if (base === undefined || base.tree === hashHex(tree) || !(update || base.isSynced)) return { base, folder };
  if (!(await hasDiverged(context, base))) return { base, folder };
  if (!update) return withoutEntries;
  throw refusal(
    `${base.name} has lost the directory's version ${base.version}, as after a restore. Copy the directory, which may have the only copy of that`,
  );
}

function isEmpty(path: string): boolean {
  try {
    return readdirSync(path).every((name) => name === stateDirectoryName);
  } catch (error) {
    // The checkout will report that it is no directory.
    return errorName(error) === 'ENOTDIR';
  }
}

/**
 * Whether the name has lost the version other than by a prune of old ones: by a restore, or a removal of the latest version or
 * of the name. The directory may then have the only copy of what the name lacks.
 */
async function hasDiverged(
  { client, signal }: CheckoutContext,
  { name, version, tree }: DirectoryBase,
): Promise<boolean> {
  if (name === undefined) return false;
  const names = await client.namedTrees();
  try {
    const same = await names.find(`${name}@${version}`, { signal });
    return tree !== undefined && hashHex(same.tree) !== tree;
  } catch (error) {
    if (errorCode(error) !== 'not_found' && !isDenied(error)) throw error;
    if (isDenied(error) || errorReason(error) === 'tree_deleted') return true;
  }
  const latest = await names.find(name, { signal }).catch((error: unknown) => {
    if (errorCode(error) !== 'not_found') throw error;
  });
  return (latest?.version ?? 0) < version!;
}

interface CheckoutDeps {
  readonly source: ResolvedTree;
  readonly folder: string;
  readonly base: DirectoryBase | undefined;
  readonly reader: ValidTree;
  /** Undefined in a dry run if the directory does not exist. */
  readonly root: SafeDirectory | undefined;
  /** The real path of `root`. */
  readonly directory: string;
  readonly workers: EntryWorkers;
  readonly flags: CheckoutFlags;
  readonly excludes: Excludes | undefined;
}

class Checkout {
  readonly #sum: CheckoutSum;
  readonly #base: BaseStates;
  readonly #trusted: TrustedFiles;
  #hasRecorded = false;
  #isSyncComplete: Promise<boolean> | undefined;

  constructor(
    private readonly context: CheckoutContext,
    private readonly deps: CheckoutDeps,
  ) {
    const { source, folder, base, reader, root, directory, flags } = deps;
    const done = { written: 0, bytesWritten: 0, modesChanged: 0, timesChanged: 0, unchanged: 0, removed: 0 };
    const left = { extra: 0, kept: 0, excluded: reader.outwardLinks.length, failed: 0 };
    this.#sum = { entries: reader.itemCount, bytes: reader.fileBytes, ...done, ...left };
    const folds = root !== undefined && (foldsCase(root) ?? (!flags.dryRun && probeCase(root)));
    this.#base = new BaseStates(base, sourceOf({ name: source.name, folder }), folds);
    this.#trusted = new TrustedFiles(directory, context.clock, flags.cache !== false);
  }

  async run(): Promise<CheckoutSum> {
    const { client, signal, onWarning, onProblem, onKept } = this.context;
    const { source, folder, reader, root, directory, workers, flags, excludes } = this.deps;
    for (const warning of incompleteWarnings(source.omissions)) onWarning(warning);
    for (const link of reader.outwardLinks)
      onWarning(`skipped the link ${formatPath(link)}, because it leads out of ${formatPath(folder)}`);
    const isDestructive = flags.delete === true || flags.force === true;
    const isCurrent = this.deps.base?.isExact && this.deps.base.tree === hashHex(source.tree) && !flags.update;
    const mayRemove = isDestructive || (this.deps.base !== undefined && !isCurrent);
    if (excludes !== undefined) {
      const check = { excludes, directory, checkout: { reader, isDestructive }, signal };
      await refuseMisreadExcludes(check);
      await warnOfUnmatched(check, onWarning);
    }
    const preserved = new PreservedEntries(
      [
        { patterns: excludes?.patterns ?? [], paths: reader.outwardLinks },
        flags.deleteExcluded ? undefined : readSavedOmissions(directory),
      ],
      flags.deleteExcluded ? undefined : source.omissions,
      folder,
      flags.dryRun === true,
      mayRemove && !flags.deleteExcluded
        ? await readIgnoredEntries({ client, signal, directory }, { tree: source.tree, folder, reader })
        : undefined,
    );
    const [base, trusted, isStored] = [this.#base, this.#trusted, this.#isStored.bind(this)];
    const plan = await planCheckout(
      { root, flags, base, trusted, preserved, workers, signal, isStored, onWarning },
      excludes === undefined ? reader.items() : this.#includedItems(excludes),
    );
    for (const key of ['unchanged', 'extra', 'excluded', 'failed'] as const) this.#sum[key] += plan.counts[key];
    this.#sum.kept = plan.conflicts.size;
    for (const [path, error] of unreadErrors(source, folder, { canExclude: true }))
      if (!excludes?.isExcluded(path, false) && !excludes?.isExcluded(path, true)) onProblem(path, error);
    for (const [path, error] of plan.failures) onProblem(path, error);
    for (const [path, reason] of plan.conflicts) onKept(path, reason);
    // A removed file may have the only local copy of one that could not be written.
    const keepsRemovals = plan.failures.size > 0 || (plan.conflicts.size > 0 && !flags.update);
    const hasRemoved = flags.dryRun
      ? this.#preview(plan, keepsRemovals)
      : await this.#apply(plan, preserved, keepsRemovals);
    if (!hasRemoved && plan.removals.length > 0) {
      this.#sum.extra += plan.removals.length;
      onWarning('entries that are not in the tree stay, because not all of the tree could be written');
    }
    return this.#sum;
  }

  async *#includedItems(excludes: Excludes): AsyncGenerator<TreeItem> {
    const { reader } = this.deps;
    let count = 0;
    for await (const item of reader.items()) {
      if (excludes.isExcluded(item.path, item.kind === 'directory')) count++;
      else yield item;
    }
    this.#sum.excluded += count;
    if (count > 0 && count === reader.itemCount)
      this.context.onWarning('the patterns exclude every entry of the tree; --path fetches one folder');
  }

  /** Whether the directory's last sync has stored this content, and the server keeps that whole tree without a name. */
  async #isStored(path: string, content: string): Promise<boolean> {
    const { client, signal } = this.context;
    const { synced } = this.#trusted;
    const index = synced?.search(path);
    if (synced?.tree === undefined || index === undefined) return false;
    const { item } = synced.entry(index);
    if (contentOf(entryOf(item)) !== content) return false;
    this.#isSyncComplete ??= client.checkTree(synced.tree, { signal }).then(
      ({ complete }) => complete,
      () => false,
    );
    return this.#isSyncComplete;
  }

  /** Returns whether the removals would be made. */
  #preview({ writes, obstacles, removals }: CheckoutPlan, keepsRemovals: boolean): boolean {
    const { onPreview } = this.context;
    for (const obstacle of obstacles.values()) {
      onPreview(obstacle.path, 'replace');
      this.#onDestroyed(obstacle, true);
    }
    for (const { item, action } of writes) {
      if (!obstacles.has(item.path)) onPreview(item.path, action);
      this.#count(item, action, 1);
    }
    for (const entry of keepsRemovals ? [] : removals) {
      onPreview(entry.path, 'remove');
      this.#onDestroyed(entry, false);
    }
    return !keepsRemovals;
  }

  /** Returns whether the removals were attempted. */
  async #apply(plan: CheckoutPlan, preserved: PreservedEntries, keepsRemovals: boolean): Promise<boolean> {
    const { client, signal, onReused, onProblem, onWarning } = this.context;
    const { writes, removals, emptied, respellings } = plan;
    const root = this.deps.root!;
    if (keepsRemovals) for (const { path } of removals) plan.left.add(path);
    let hasFailed = plan.failures.size > 0;
    if (hasFailed || writes.length + removals.length + emptied.length + respellings.size > 0)
      await this.#record(plan, false);
    const progress = this.context.startProgress();
    progress.expect(writes.reduce((sum, { item }) => sum + sizeOf(item), 0));
    let doneCount = 0;
    const hasRemoved = await applyPlan(
      {
        client,
        signal,
        onReused,
        root,
        preserved,
        keepsRemovals,
        workers: this.deps.workers,
        concurrency: await client.recommendedConcurrency(),
        foldsCase: this.#base.foldsCase,
        bases: new CheckoutBases(root, this.#removedFiles(plan)),
        trusted: this.#trusted,
        onWritten: (item, action) => {
          doneCount++;
          this.#count(item, action, 1);
          progress.advance(sizeOf(item));
        },
        onDiscarded: (item) => {
          doneCount--;
          this.#count(item, 'write', -1);
        },
        onDestroyed: (entry, isReplaced) => this.#onDestroyed(entry, isReplaced),
        onFailed(path, error) {
          hasFailed = true;
          onProblem(path, error);
        },
      },
      plan,
    ).finally(() => progress.stop?.());
    this.#sum.failed += writes.length - doneCount;
    if (!hasFailed) await this.#record(plan, true);
    try {
      this.#trusted.save();
    } catch (error) {
      onWarning(`cannot cache the attributes of the files, so the next checkout will read them: ${error}`);
    }
    return hasRemoved;
  }

  async #record({ left }: CheckoutPlan, isFinished: boolean): Promise<void> {
    const { source, folder, base, reader, root, directory, flags, excludes } = this.deps;
    if (flags.export) return;
    const { name, version } = source;
    const kept = [...left, ...reader.outwardLinks];
    const isExact = isFinished && kept.length === 0 && excludes === undefined;
    const header = { name, version, tree: hashHex(source.tree), folder, isExact, isCheckout: true, isSynced: false };
    if (!this.#hasRecorded && isRecorded(base, header)) return;
    this.#hasRecorded = true;
    const entries = this.#base.next(reader.items(), kept, excludes?.isExcluded ?? (() => false), isFinished);
    try {
      if (!existsSync(entryPath(root!.path, stateDirectoryName))) root!.makeWritable();
      await saveBase(directory, base?.outer, header, entries);
    } catch (error) {
      if (error instanceof CairnError) throw error;
      throw unwritable(formatPath(`${base?.outer?.directory ?? directory}/${stateDirectoryName}`), error);
    }
  }

  /** The large files that the tree lacks. A new file may be one of them, renamed. */
  #removedFiles({ writes, extras }: CheckoutPlan): TreeFile[] {
    if (extras.size === 0 || !writes.some(({ item }) => canBeBase(sizeOf(item)))) return [];
    const { synced } = this.#trusted;
    const large = [
      ...this.#base
        .entries()
        .filter(({ size = 0 }) => canBeBase(size))
        .map(itemOf),
    ];
    for (let i = 0; i < (synced?.count ?? 0); i++) if (canBeBase(synced!.sizeOf(i))) large.push(synced!.entry(i).item);
    const files = large.filter((item) => item?.kind === 'file').filter(({ path }) => isAtOrBelow(path, extras));
    return [...new Map(files.map((file) => [file.path, file])).values()];
  }

  #count(item: TreeItem, action: Write['action'], count: number): void {
    if (action === 'mode' || action === 'time') this.#sum[`${action}sChanged`] += count;
    else {
      this.#sum.written += count;
      this.#sum.bytesWritten += count * sizeOf(item);
    }
  }

  #onDestroyed({ edits }: Doomed, isReplaced: boolean): void {
    if (!isReplaced) this.#sum.removed++;
    const verb = this.deps.flags.dryRun ? 'would remove' : 'removed';
    for (const path of edits) this.context.onWarning(`${verb} ${formatPath(path)}, which was edited locally`);
  }
}

function sizeOf(item: TreeItem): number {
  return item.kind === 'file' ? item.digest.size : 0;
}

function openRoot(path: string, { dryRun }: CheckoutFlags): SafeDirectory | undefined {
  try {
    if (dryRun && !existsSync(path)) return undefined;
    if (!dryRun) mkdirSync(path, { recursive: true });
    return SafeDirectory.open(path);
  } catch (error) {
    if (errorName(error) === 'EEXIST' || errorName(error) === 'ENOTDIR') {
      throw new CairnError('failed_precondition', `${path} is not a directory`, { cause: error });
    }
    throw unwritable(path, error);
  }
}

/** Probes case sensitivity with a temporary file. */
function probeCase(root: SafeDirectory): boolean {
  const name = temporaryName();
  try {
    root.makeWritable();
    writeFileSync(entryPath(root.path, name), '', { flag: 'wx' });
    return foldsCase(root) ?? false;
  } catch (error) {
    throw unwritable('the directory', error);
  } finally {
    removeTemporary(root.path, name);
  }
}
