// One checkout run, as docs/reference/checkout.md defines it: compares existing entries with the tree, writes those
// that differ, and deletes last. Conflicting entries that Cairn did not write are kept and reported. A dry run makes the
// same decisions but only reports them.

import { existsSync, mkdirSync, realpathSync, renameSync, writeFileSync } from 'node:fs';
import { resolve } from 'node:path';
import type { Clock } from '../../base/clock.js';
import { CairnError } from '../../base/errors.js';
import { formatPath } from '../../base/text/escape-controls.js';
import { checkItem, type SymlinkItem, type TreeItem } from '../../format/tree/tree-item.js';
import type { DirectoryClient } from '../directory-client.js';
import { isTemporaryName, temporaryName } from '../local/temporary-name.js';
import { unwritable } from '../local/unwritable.js';
import type { ResolvedTree } from '../services/named-tree-client.js';
import { refuseMisreadExcludes, warnOfUnmatched } from '../sync/check-excludes.js';
import { type BaseVersion, baseVersionOf } from '../sync/directory-origin.js';
import { readSavedOmissions } from '../sync/saved-omissions.js';
import { StatCache, statCachePath } from '../sync/stat-cache.js';
import type { Excludes } from '../sync/sync-excludes.js';
import { foldsCase } from './case-folding.js';
import { CheckoutBases } from './checkout-bases.js';
import { type CheckoutFlags, CheckoutGuard, type Verdict } from './checkout-guard.js';
import { CheckoutOrigin } from './checkout-origin.js';
import { CheckoutRecord, isAtOrBelow } from './checkout-record.js';
import { CheckoutRemovals } from './checkout-removals.js';
import { CheckoutWriter } from './checkout-writer.js';
import { type Compared, compare } from './compare-tree.js';
import type { Difference, Examined } from './entry-worker.js';
import { EntryWorkers } from './entry-workers.js';
import { incompleteWarnings } from './incomplete-warnings.js';
import type { ValidTree } from './open-valid-tree.js';
import { changeAttributes, placeSymlink, removeTemporary } from './place-entry.js';
import { PreservedEntries, readIgnoredEntries } from './preserved-entries.js';
import { type EntryKind, entryPath, errorName, SafeDirectory } from './safe-directory.js';
import { type Extra, type Place, walkBeside } from './tree-walk.js';
import { TrustedFiles } from './trusted-files.js';
import { planUpdate, type UpdatePlan, updateBaseOf } from './update-plan.js';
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
  /** Entries not in the tree that were deleted (`removed`) or left (`extra`). A directory counts once. */
  removed: number;
  extra: number;
  /** Conflicting local entries that were not overwritten. */
  kept: number;
  /** Tree entries skipped by `--exclude`, plus excluded local entries that `--delete` skipped. */
  excluded: number;
  failed: number;
}

/** `conflict` is a path that both sides of an update have changed. */
export type KeptReason = 'local' | 'excluded' | 'conflict';

export type CheckoutAction = 'write' | 'replace' | 'mode' | 'time' | 'remove';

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
  const real = () => (existsSync(path) ? realpathSync(path) : resolve(path));
  const folder = flags.path ?? (flags.update ? (baseVersionOf(real(), source.name)?.folder ?? '') : '');
  const base = flags.update ? updateBaseOf(real(), source.name, folder) : undefined;
  return withHeldTree({ client, signal, directory: path, folder, excludes }, source, (reader) =>
    writeTree(context, { source, folder, reader, base }, path, flags, excludes),
  );
}

interface Fetched {
  readonly source: ResolvedTree;
  readonly folder: string;
  readonly reader: ValidTree;
  /** What an update starts from. */
  readonly base: BaseVersion | undefined;
}

async function writeTree(
  context: CheckoutContext,
  { source: { tree, omissions, name, version }, folder, reader, base }: Fetched,
  path: string,
  flags: CheckoutFlags,
  excludes: Excludes | undefined,
): Promise<CheckoutSum> {
  const { client, signal, onWarning } = context;
  for (const warning of incompleteWarnings(omissions)) onWarning(warning);
  for (const link of reader.outwardLinks)
    onWarning(`skipped the link ${formatPath(link)}, because it leads out of ${formatPath(folder)}`);
  const concurrency = await client.recommendedConcurrency();
  async function* filtered(onExcluded?: (item: TreeItem) => void) {
    for await (const item of reader.items()) {
      if (excludes?.isExcluded(item.path, item.kind === 'directory')) onExcluded?.(item);
      else yield item;
    }
  }
  const items = excludes === undefined ? () => reader.items() : filtered;
  const root = openRoot(path, flags);
  try {
    const directory = root === undefined ? resolve(path) : realpathSync(path);
    const isDestructive = flags.delete === true || flags.force === true;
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
      flags.deleteExcluded ? undefined : omissions,
      folder,
      flags.dryRun === true,
      (isDestructive || flags.update) && !flags.deleteExcluded
        ? await readIgnoredEntries({ client, signal, directory }, { tree, folder, reader })
        : undefined,
    );
    const record = new CheckoutRecord({ client, signal, directory, tree, folder, items, onWarning });
    const deps = { client, signal, directory, tree, reader, record, excludes };
    const plan = flags.update ? await planUpdate({ ...deps, flags, onWarning }, base) : undefined;
    const origin = new CheckoutOrigin(
      deps,
      name === undefined || version === undefined ? undefined : { name, version, folder, tree },
      plan,
    );
    if (!flags.dryRun) await origin.begin(excludes !== undefined || reader.outwardLinks.length > 0);
    const checkout = new Checkout({
      context,
      root,
      directory,
      concurrency,
      flags,
      reader,
      items,
      preserved,
      record,
      plan,
    });
    await checkout.run().finally(() => checkout.close());
    if (!flags.dryRun) await origin.finish(checkout);
    return checkout.sum;
  } finally {
    root?.closeAll();
  }
}

interface CheckoutDeps {
  readonly context: CheckoutContext;
  /** Undefined in a dry run if the directory does not exist. */
  readonly root: SafeDirectory | undefined;
  readonly concurrency: number;
  readonly flags: CheckoutFlags;
  readonly reader: ValidTree;
  /** The real path of `root`. */
  readonly directory: string;
  /** Undefined unless this is an update. */
  readonly plan: UpdatePlan | undefined;
  /** The items of the tree that are not excluded. */
  readonly items: (onExcluded: (item: TreeItem) => void) => AsyncIterable<TreeItem>;
  readonly preserved: PreservedEntries;
  readonly record: CheckoutRecord;
}

class Checkout {
  readonly sum: CheckoutSum;
  readonly #workers = new EntryWorkers();
  readonly #bases: CheckoutBases;
  readonly #writer: CheckoutWriter;
  readonly #progress: Progress;
  readonly #trusted: TrustedFiles;
  readonly #guard: CheckoutGuard;
  readonly #removals: CheckoutRemovals;
  /** Paths where the directory still differs from the tree. */
  readonly #kept = new Set<string>();
  /** The entries that `--delete` has left on purpose. */
  readonly preservedPaths = new Set<string>();
  #hasBegun = false;
  #hasFailed = false;
  #hasSkipped = false;

  constructor(private readonly deps: CheckoutDeps) {
    const { context, root, concurrency, flags, reader, record, preserved, directory, plan } = deps;
    const { itemCount: entries, fileBytes: bytes } = reader;
    const counts = {
      written: 0,
      bytesWritten: 0,
      modesChanged: 0,
      timesChanged: 0,
      unchanged: 0,
      removed: 0,
      extra: 0,
      kept: 0,
      excluded: reader.outwardLinks.length,
      failed: 0,
    };
    this.sum = { entries, bytes, ...counts };
    this.#guard = new CheckoutGuard(flags, record, this.#workers, plan?.stamps);
    const readSynced = () => StatCache.read(statCachePath(directory), directory);
    this.#trusted =
      flags.cache === false
        ? new TrustedFiles(undefined, entries, context.clock)
        : new TrustedFiles(record.before, entries, context.clock, readSynced);
    this.#progress = context.startProgress();
    this.#progress.expect(plan?.bytes ?? bytes);
    this.#bases = new CheckoutBases(root);
    this.#writer = new CheckoutWriter({
      bases: this.#bases,
      client: context.client,
      workers: this.#workers,
      concurrency,
      signal: context.signal,
      onReused: context.onReused,
      isRepeated: record.isRepeated,
      onPlaced: ({ item, index, directory }, stats) => {
        this.#trusted.onWritten(index, stats, directory.path);
        this.#wrote(item);
      },
      onFailed: ({ path }, error) => {
        this.sum.failed++;
        this.#kept.add(path);
        this.#fail(path, error);
      },
    });
    this.#removals = new CheckoutRemovals({
      root,
      preserved,
      guard: this.#guard,
      record,
      isDryRun: flags.dryRun === true,
      signal: context.signal,
      onWarning: context.onWarning,
      onFailed: (path, error) => this.#reject(path, error),
      onExtra: (path, outcome) => {
        this.sum[outcome]++;
        if (outcome === 'extra' || (outcome === 'excluded' && plan === undefined)) this.#kept.add(path);
        if (outcome === 'excluded') this.preservedPaths.add(path);
        if (outcome === 'removed' && flags.dryRun) context.onPreview(path, 'remove');
      },
      onDiscarded: (path, items) => {
        this.#kept.add(path);
        this.sum.written -= items.length;
        this.sum.failed += items.length;
        for (const item of items) if (item.kind === 'file') this.sum.bytesWritten -= item.digest.size;
      },
    });
  }

  /** Whether the directory may lack entries of the tree. */
  get isPartial(): boolean {
    return this.#hasSkipped || this.sum.failed > 0 || this.deps.reader.outwardLinks.length > 0;
  }

  get keptPaths(): ReadonlySet<string> {
    return this.#kept;
  }

  async run(): Promise<void> {
    const { context, root, flags, record, items, reader, plan } = this.deps;
    let excludedCount = 0;
    const onExcluded = (item: TreeItem) => {
      this.sum.excluded++;
      this.#hasSkipped = true;
      if (++excludedCount === reader.itemCount)
        context.onWarning('the patterns exclude every entry of the tree; --path fetches one folder');
      if (item.kind === 'file' && plan === undefined) this.#progress.advance(item.digest.size);
    };
    const steps = walkBeside(items(onExcluded), {
      root,
      only: plan?.writes,
      foldsCase: root !== undefined && (foldsCase(root) ?? (!flags.dryRun && probeCase(root))),
      enter: (parent, name, path, existing) => this.#enter(parent, name, path, existing),
      respell: (directory, from, to) => {
        if (!flags.dryRun) renameSync(entryPath(directory.path, from), entryPath(directory.path, to));
      },
      fail: (path, error) => this.#fail(path, error),
    });
    const fromRecords = (place: Place): Examined | undefined =>
      this.#trusted.isUnchanged(place) ? [] : this.#trusted.outdated.has(place.index) ? ['content'] : undefined;
    for await (const batch of compare(steps, this.#workers, context.signal, fromRecords)) {
      const verdicts = await this.#judge(batch);
      for (const step of batch) {
        if (step === 'pause') await this.#writer.flush();
        else if ('extra' in step) await this.#settleExtra(step.extra);
        else await this.#settle(step.place, step.found, verdicts.get(step.place));
      }
    }
    await this.#writer.flush();
    if (!this.#hasFailed) await this.#removals.commitStaged();
    this.#removals.discardStaged();
    if (plan !== undefined) await this.#finishUpdate(plan);
    else if (this.#hasFailed || this.sum.kept > 0) this.#removals.keepExtras();
    else await this.#removals.removeExtras();
    if (!flags.dryRun) await record.finish(this.#kept, this.#trusted, plan?.writes);
  }

  async #finishUpdate(plan: UpdatePlan): Promise<void> {
    if (!this.#hasFailed) await this.#removals.removePlanned(plan);
    else for (const path of plan.removals.filter((each) => plan.stamps.has(each))) this.#kept.add(path);
    this.sum.kept += plan.conflicts.length;
    for (const path of plan.conflicts) this.deps.context.onKept(path, 'conflict');
  }

  /** Call before every change to the directory. */
  async #beginChanges(): Promise<void> {
    if (this.#hasBegun) return;
    this.#hasBegun = true;
    const { record } = this.deps;
    await record.begin();
    this.#bases.begin(record.removedFiles());
  }

  /** Decides for each conflicting entry whether it may be replaced. */
  async #judge(batch: readonly Compared[]): Promise<ReadonlyMap<Place, Verdict>> {
    const places = batch.flatMap((step) => {
      if (step === 'pause' || 'extra' in step || step.place.item.kind === 'directory') return [];
      const { place, found } = step;
      const isSame = !('failure' in found) && found.every((difference) => difference === 'mode');
      return isSame || place.existing === undefined || place.directory === undefined ? [] : [place];
    });
    if (places.length === 0) return new Map();
    const entries = places.map(({ item, index, name, directory, existing }) => {
      return {
        item,
        untouched: this.#trusted.outdated.get(index),
        found: { directory: directory!, name, path: item.path, kind: existing! },
      };
    });
    const verdicts = await this.#guard.judge(entries);
    return new Map(
      places.map((place, i) => [place, this.#unlessPreserved(entries[i]!.found, place.item.kind, verdicts[i]!)]),
    );
  }

  #unlessPreserved(found: Extra, wanted: EntryKind, verdict: Verdict): Verdict {
    const { preserved } = this.deps;
    try {
      const isPreserved = found.kind === wanted ? preserved.forbidsUpdate(found.path) : preserved.isAtOrBelow(found);
      if (!isPreserved) return verdict;
    } catch {
      // An unreadable directory may contain excluded entries.
    }
    return { mayReplace: false, stamp: undefined, isExcluded: true };
  }

  /** Waits for writes in flight, so that only resumable temporary files are left behind. */
  async close(): Promise<void> {
    await this.#writer.flush().catch(() => {});
    this.#progress.stop?.();
    this.#removals.discardStaged();
    await this.#workers.close();
  }

  async #enter(
    parent: SafeDirectory,
    name: string,
    path: string,
    existing: EntryKind | undefined,
  ): Promise<SafeDirectory | undefined> {
    const { dryRun } = this.deps.flags;
    try {
      if (existing === 'directory') return dryRun ? parent.openChild(name) : parent.openChildByForce(name);
      let newName = name;
      if (existing !== undefined) {
        const found = { directory: parent, name, path, kind: existing };
        const [judged] = await this.#guard.judge([{ found, item: undefined }]);
        const verdict = this.#unlessPreserved(found, 'directory', judged!);
        if (!verdict.mayReplace) {
          this.#keep(path, verdict);
          return undefined;
        }
        if (dryRun) this.deps.context.onPreview(path, 'replace');
        else newName = this.#removals.stage(found, verdict.stamp);
      }
      if (dryRun) return undefined;
      await this.#beginChanges();
      parent.makeWritable();
      return parent.makeChild(newName);
    } catch (error) {
      this.#reject(path, error);
      return undefined;
    }
  }

  async #settle(place: Place, found: Examined, verdict: Verdict | undefined): Promise<void> {
    const { item, index, directory, existing } = place;
    const { dryRun } = this.deps.flags;
    const differences = 'failure' in found ? (['content'] as const) : found;
    this.#trusted.onCompared(index, differences.length === 0);
    const attribute = attributeOf(differences);
    if (directory === undefined && (!dryRun || isAtOrBelow(item.path, this.#kept))) {
      if (!this.#kept.has(item.path)) this.sum.failed++;
      return;
    }
    if (directory !== undefined && item.kind === 'directory') {
      // The walk created the directory on entering it.
      if (differences.length === 0) this.sum.unchanged++;
      else this.#wrote(item);
    } else if (differences.length === 0) {
      this.sum.unchanged++;
      if (item.kind === 'file') this.#progress.advance(item.digest.size);
    } else if (verdict?.mayReplace === false) {
      this.#keep(item.path, verdict);
    } else if (dryRun) {
      // `#enter` has already reported a directory that replaces another entry.
      if (item.kind !== 'directory' || existing === undefined) {
        this.deps.context.onPreview(item.path, attribute ?? (existing === undefined ? 'write' : 'replace'));
      }
      if (attribute === undefined) this.#wrote(item);
      else this.sum[`${attribute}sChanged`]++;
    } else if (directory !== undefined) {
      await this.#beginChanges();
      const { name, replaces } = this.#targetOf(place, directory, verdict?.stamp);
      if (item.kind === 'symlink') this.#placeSymlink(item, name, directory, replaces);
      else if (item.kind === 'file') {
        if (attribute === undefined || !changeAttributes(directory.path, name, item, replaces)) {
          await this.#writer.add({ item, index, name, directory, replaces, hasFile: existing === 'file' });
          return;
        }
        this.sum[`${attribute}sChanged`]++;
        this.#progress.advance(item.digest.size);
      }
    }
    directory?.release();
  }

  /** The name to write an item under, and the stamp of the entry that it may replace there. */
  #targetOf({ item, name, existing }: Place, directory: SafeDirectory, stamp: string | undefined) {
    if (existing === item.kind) return { name, replaces: stamp };
    // An empty stamp requires the name to be free, in case an entry was created since the comparison.
    if (existing === undefined) return { name, replaces: this.deps.flags.force ? undefined : '' };
    return { name: this.#removals.stage({ directory, name, path: item.path, kind: existing }, stamp), replaces: '' };
  }

  #placeSymlink(item: SymlinkItem, name: string, directory: SafeDirectory, replaces: string | undefined): void {
    try {
      // Defense in depth: never create a link that escapes the directory.
      checkItem(item);
      directory.makeWritable();
      placeSymlink(directory.path, name, item.target, replaces);
      this.#wrote(item);
    } catch (error) {
      this.sum.failed++;
      this.#reject(item.path, error);
    }
  }

  async #settleExtra(extra: Extra): Promise<void> {
    const { directory, name, path } = extra;
    const { dryRun, delete: removes } = this.deps.flags;
    try {
      if (typeof name === 'string' && isTemporaryName(name)) {
        if (dryRun || this.#writer.resumes(name)) return;
        directory.makeWritable();
        directory.remove(name);
      } else if (this.deps.plan !== undefined) return;
      else if (!removes) {
        this.sum.extra++;
        this.#kept.add(path);
      } else if (this.deps.preserved.has(extra)) await this.#removals.preserve(extra);
      else {
        if (!dryRun) await this.#beginChanges();
        this.#removals.addExtra(extra);
      }
    } catch (error) {
      this.#reject(path, error);
    } finally {
      directory.release();
    }
  }

  #wrote(item: TreeItem): void {
    this.sum.written++;
    this.#removals.track(item);
    if (item.kind !== 'file') return;
    this.sum.bytesWritten += item.digest.size;
    this.#progress.advance(item.digest.size);
  }

  /** Records and reports a conflicting entry that may not be replaced. */
  #keep(path: string, { isExcluded }: Verdict): void {
    this.#kept.add(path);
    this.sum.kept++;
    const { context, plan } = this.deps;
    context.onKept(path, isExcluded ? 'excluded' : plan === undefined ? 'local' : 'conflict');
  }

  /** Reports a failed write. Throws if the disk is full, which ends the checkout. */
  #reject(path: string, error: unknown): void {
    const failure = unwritable(formatPath(path), error);
    if (failure.code === 'no_space') throw failure;
    this.#kept.add(path);
    this.#fail(path, failure);
  }

  #fail(path: string, error: CairnError): void {
    this.#hasFailed = true;
    this.deps.context.onProblem(path, error);
  }
}

/** For a file with the right content: `mode` (possibly with the time), or `time` alone. */
function attributeOf(differences: readonly Difference[]): 'mode' | 'time' | undefined {
  const [first] = differences;
  return first === 'mode' || first === 'time' ? first : undefined;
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
