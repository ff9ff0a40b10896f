// Carries out the plan of a checkout: it writes first, and deletes last, like rsync's `--delete-after`. An entry that replaces one of
// another type waits under a temporary name until all writes have succeeded. An entry that has changed since the plan stays.

import { renameSync, rmdirSync } from 'node:fs';
import { basename } from 'node:path/posix';
import { yieldTurn } from '../../base/async/interruptible.js';
import type { Digest } from '../../base/digest.js';
import { CairnError } from '../../base/errors.js';
import { formatPath } from '../../base/text/escape-controls.js';
import { ancestorsOf, checkItem, type TreeItem } from '../../format/tree/tree-item.js';
import { temporaryName } from '../local/temporary-name.js';
import { unwritable } from '../local/unwritable.js';
import type { CheckoutBases } from './checkout-bases.js';
import { CheckoutWriter, type CheckoutWriterDeps } from './checkout-writer.js';
import { changeAttributes, moveInto, placeSymlink, stampOf } from './place-entry.js';
import type { CheckoutPlan, Doomed, Write } from './plan-checkout.js';
import type { PreservedEntries } from './preserved-entries.js';
import { type EntryKind, entryPath, errorName, type SafeDirectory } from './safe-directory.js';
import { type Place, walkBeside } from './tree-walk.js';
import type { TrustedFiles } from './trusted-files.js';

const stepsPerTurn = 256;

export interface ApplyDeps
  extends Pick<CheckoutWriterDeps, 'client' | 'workers' | 'concurrency' | 'signal' | 'onReused'> {
  readonly root: SafeDirectory;
  readonly foldsCase: boolean;
  readonly bases: CheckoutBases;
  readonly trusted: TrustedFiles;
  readonly preserved: PreservedEntries;
  /** Whether nothing may be removed even if all writes succeed. */
  readonly keepsRemovals: boolean;
  onWritten(item: TreeItem, action: Write['action']): void;
  /** Called for an item that had been written, but whose place could not be cleared. */
  onDiscarded(item: TreeItem): void;
  onDestroyed(entry: Doomed, isReplaced: boolean): void;
  onFailed(path: string, error: CairnError): void;
}

/** Reports the errors of single entries, and continues. Returns whether it has attempted the removals. */
export function applyPlan(deps: ApplyDeps, plan: CheckoutPlan): Promise<boolean> {
  return new PlanRun(deps, plan).run();
}

class PlanRun {
  readonly #writer: CheckoutWriter;
  /** By the path of the obstacle: the name of its replacement, and the items in that. */
  readonly #staged = new Map<string, { readonly temporary: string; readonly items: TreeItem[] }>();
  #hasFailed: boolean;
  #stepsCount = 0;

  constructor(
    private readonly deps: ApplyDeps,
    private readonly plan: CheckoutPlan,
  ) {
    this.#hasFailed = plan.failures.size > 0;
    const repeated = repeatedHashes(plan.writes);
    this.#writer = new CheckoutWriter({
      ...deps,
      isRepeated: (digest) => repeated.has(shortHash(digest)),
      onPlaced: ({ item, directory }, stats) => {
        deps.trusted.onWritten(item, stats, directory.path);
        this.#wrote(item, 'write');
      },
      onFailed: ({ path }, error) => this.#fail(path, error),
    });
  }

  async run(): Promise<boolean> {
    const { deps, plan } = this;
    try {
      await this.#writeAll();
      for (const path of this.#staged.keys()) if (!this.#hasFailed) await this.#commit(plan.obstacles.get(path)!);
    } finally {
      // Only resumable temporary files are left behind.
      await this.#writer.flush().catch(() => {});
      this.#discardStaged();
    }
    // A rename changes an entry's stamp, so it follows the writes.
    for (const [path, name] of plan.respellings)
      await this.#inParent(path, ({ path: at }) => renameSync(entryPath(at, name), entryPath(at, basename(path))));
    for (const path of plan.temporaries)
      if (!this.#writer.resumes(basename(path))) await this.#inParent(path, (parent) => parent.remove(basename(path)));
    if (this.#hasFailed || deps.keepsRemovals) return false;
    for (const entry of plan.removals) await this.#inParent(entry.path, (parent) => this.#remove(parent, entry));
    for (const path of plan.emptied) await this.#inParent(path, (parent) => removeIfEmpty(parent, basename(path)));
    return true;
  }

  async #writeAll(): Promise<void> {
    const { root, foldsCase } = this.deps;
    const { writes } = this.plan;
    const steps = walkBeside(
      writes.values().map(({ item }) => item),
      {
        root,
        foldsCase,
        enter: (parent, name, path, existing) => this.#enter(parent, name, path, existing),
        respell() {},
        fail: (path, error) => this.#fail(path, error),
      },
    );
    for await (const step of steps) {
      if (++this.#stepsCount % stepsPerTurn === 0) await yieldTurn(this.deps.signal);
      if (step === 'pause') await this.#writer.flush();
      else if ('extra' in step) step.extra.directory.release();
      else if (step.place.directory !== undefined) await this.#write(step.place, step.place.directory);
    }
    await this.#writer.flush();
  }

  #enter(parent: SafeDirectory, name: string, path: string, existing: EntryKind | undefined) {
    try {
      if (existing === 'directory') return parent.openChildByForce(name);
      parent.makeWritable();
      return parent.makeChild(this.#nameFor(path, name));
    } catch (error) {
      this.#reject(path, error);
      return undefined;
    }
  }

  /** The name under which the path's new entry is created. */
  #nameFor(path: string, name: string): string {
    if (!this.plan.obstacles.has(path)) return name;
    return this.#staged.getOrInsertComputed(path, () => ({ temporary: temporaryName(), items: [] })).temporary;
  }

  /** Releases the directory. The walk has already created an empty directory of the tree. */
  async #write({ item, index, existing, name: wanted }: Place, directory: SafeDirectory): Promise<void> {
    const { action, stamp: replaces } = this.plan.writes[index]!;
    const name = this.#nameFor(item.path, wanted);
    const isAttribute = action === 'mode' || action === 'time';
    if (item.kind === 'file' && !(isAttribute && changeAttributes(directory.path, name, item, replaces)))
      return this.#writer.add({ item, name, directory, replaces, hasFile: existing === 'file' });
    try {
      if (item.kind === 'symlink') {
        // Defense in depth: never create a link that escapes the directory.
        checkItem(item);
        directory.makeWritable();
        placeSymlink(directory.path, name, item.target, replaces);
      }
      this.#wrote(item, action);
    } catch (error) {
      this.#reject(item.path, error);
    } finally {
      directory.release();
    }
  }

  #wrote(item: TreeItem, action: Write['action']): void {
    this.deps.onWritten(item, action);
    if (this.#staged.size === 0) return;
    for (const path of [item.path, ...ancestorsOf(item.path)]) this.#staged.get(path)?.items.push(item);
  }

  #commit(obstacle: Doomed): Promise<void> {
    const { path, name, stamp } = obstacle;
    return this.#inParent(path, (parent) => {
      this.#refusePreserved(parent, obstacle);
      moveInto(parent.path, this.#staged.get(path)!.temporary, String(name), stamp);
      this.#staged.delete(path);
      this.deps.onDestroyed(obstacle, true);
    });
  }

  #discardStaged(): void {
    for (const [path, { temporary, items }] of this.#staged) {
      let parent: SafeDirectory | undefined;
      try {
        parent = this.deps.root.openParentOf(path, true);
        parent.makeWritable();
        parent.remove(temporary);
      } catch {
        // The next checkout deletes stale temporary entries.
      } finally {
        parent?.release();
      }
      for (const item of items) this.deps.onDiscarded(item);
    }
  }

  #remove(parent: SafeDirectory, entry: Doomed): void {
    const { name, stamp } = entry;
    if (stamp !== undefined && ![stamp, ''].includes(stampOf(parent.path, String(name)))) throw modified();
    this.#refusePreserved(parent, entry);
    parent.remove(name);
    this.deps.onDestroyed(entry, false);
  }

  /** A directory without a stamp may have got an excluded entry since the plan. */
  #refusePreserved(directory: SafeDirectory, entry: Doomed): void {
    if (entry.stamp === undefined && this.deps.preserved.isAtOrBelow({ ...entry, directory })) throw modified();
  }

  async #inParent(path: string, change: (parent: SafeDirectory) => void): Promise<void> {
    if (++this.#stepsCount % stepsPerTurn === 0) await yieldTurn(this.deps.signal);
    let parent: SafeDirectory | undefined;
    try {
      parent = this.deps.root.openParentOf(path, true);
      parent.makeWritable();
      change(parent);
    } catch (error) {
      this.#reject(path, error);
    } finally {
      parent?.release();
    }
  }

  /** Throws if the disk is full, which ends the checkout. */
  #reject(path: string, error: unknown): void {
    const failure = unwritable(formatPath(path), error);
    if (failure.code === 'no_space') throw failure;
    this.#fail(path, failure);
  }

  #fail(path: string, error: CairnError): void {
    this.#hasFailed = true;
    this.deps.onFailed(path, error);
  }
}

const modified = () => new CairnError('failed_precondition', 'it was modified during the checkout');

function removeIfEmpty(parent: SafeDirectory, name: string): void {
  try {
    rmdirSync(entryPath(parent.path, name));
  } catch (error) {
    if (!['ENOTEMPTY', 'EEXIST', 'ENOENT', 'EBUSY'].includes(errorName(error) ?? '')) throw error;
  }
}

/** The short hashes that several files have. */
function repeatedHashes(writes: readonly Write[]): ReadonlySet<number> {
  const all = Float64Array.from(writes, ({ item }) => (item.kind === 'file' ? shortHash(item.digest) : 0)).sort();
  return new Set(all.filter((each, i) => each === all[i + 1]));
}

/** The first 48 bits. */
function shortHash({ hash }: Digest): number {
  let bits = 0;
  for (let i = 0; i < 6; i++) bits = 256 * bits + hash[i]!;
  return bits;
}
