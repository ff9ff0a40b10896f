// Everything that a checkout deletes, deferred until its writes have succeeded, like rsync's `--delete-after`. That
// includes an entry of another type than the tree's: its replacement is staged under a temporary name until then.
// No directory is kept open in the meantime.

import { rmdirSync } from 'node:fs';
import { CairnError } from '../../base/errors.js';
import { formatPath } from '../../base/text/escape-controls.js';
import type { TreeItem } from '../../format/tree/tree-item.js';
import { temporaryName } from '../local/temporary-name.js';
import type { CheckoutGuard, ConflictingEntry } from './checkout-guard.js';
import type { CheckoutRecord } from './checkout-record.js';
import { moveInto, stampOf } from './place-entry.js';
import type { PreservedEntries } from './preserved-entries.js';
import { entryPath, errorName, type SafeDirectory } from './safe-directory.js';
import { childrenOf, type Extra } from './tree-walk.js';
import type { UpdatePlan } from './update-plan.js';

/** `extra` is an entry that stays although it is not preserved. */
type Outcome = 'removed' | 'excluded' | 'extra';

export interface CheckoutRemovalsDeps {
  /** Undefined if the directory does not exist, and so has nothing to remove. */
  readonly root: SafeDirectory | undefined;
  readonly guard: CheckoutGuard;
  readonly record: CheckoutRecord;
  readonly preserved: PreservedEntries;
  readonly isDryRun: boolean;
  readonly signal: AbortSignal;
  onExtra(path: string, outcome: Outcome): void;
  /** Called for a staged replacement that was dropped, with the items that had been written into it. */
  onDiscarded(path: string, items: readonly TreeItem[]): void;
  onFailed(path: string, error: unknown): void;
  onWarning(message: string): void;
}

interface Staged {
  readonly found: Omit<ConflictingEntry, 'directory'>;
  readonly temporary: string;
  readonly stamp: string | undefined;
  readonly items: TreeItem[];
}

export class CheckoutRemovals {
  readonly #extras: Omit<Extra, 'directory'>[] = [];
  readonly #staged = new Map<string, Staged>();

  constructor(private readonly deps: CheckoutRemovalsDeps) {}

  addExtra({ name, path, kind }: Extra): void {
    this.#extras.push({ name, path, kind });
  }

  /** Leaves a preserved entry. Names it if an earlier version had it, since its exclusion may withdraw a secret. */
  async preserve(extra: Extra): Promise<void> {
    const { preserved, record, onExtra, onWarning } = this.deps;
    onExtra(extra.path, 'excluded');
    if (!preserved.isExcludedByVersion(extra) || !(await record.hasPath(extra.path))) return;
    onWarning(
      `kept ${formatPath(extra.path)} of an earlier version, because this version excludes it: delete it yourself if it was published by mistake`,
    );
  }

  /** Returns the name, in the same directory, under which the caller creates the entry's replacement. */
  stage({ name, path, kind }: ConflictingEntry, stamp: string | undefined): string {
    const temporary = temporaryName();
    this.#staged.set(path, { found: { name, path, kind }, temporary, stamp, items: [] });
    return temporary;
  }

  /** Call for every written item. */
  track(item: TreeItem): void {
    if (this.#staged.size === 0) return;
    for (let end = item.path.length; end > 0; end = item.path.lastIndexOf('/', end - 1)) {
      this.#staged.get(item.path.slice(0, end))?.items.push(item);
    }
  }

  /** Puts the staged replacements in place, up to the first that fails. */
  async commitStaged(): Promise<void> {
    for (const [path, { found, temporary, stamp }] of this.#staged) {
      const isDone = await this.#inParent(path, (directory) =>
        this.#destroy({ directory, ...found }, () => moveInto(directory.path, temporary, found.name, stamp)),
      );
      if (!isDone) return;
      this.#staged.delete(path);
    }
  }

  /** Deletes the replacements that were not committed. */
  discardStaged(): void {
    for (const [path, { temporary, items }] of this.#staged) {
      let directory: SafeDirectory | undefined;
      try {
        directory = this.deps.root!.openParentOf(path, true);
        directory.makeWritable();
        directory.remove(temporary);
      } catch {
        // The next checkout deletes stale temporary entries.
      } finally {
        directory?.release();
      }
      this.deps.onDiscarded(path, items);
    }
    this.#staged.clear();
  }

  async removeExtras(): Promise<void> {
    for (const extra of this.#extras) {
      const isDone = await this.#inParent(extra.path, (directory) => this.#remove({ directory, ...extra }));
      if (!isDone) this.deps.onExtra(extra.path, 'extra');
    }
  }

  /** For an update: removes the entries that still have their stamps, and those without a stamp if they are empty directories. */
  async removePlanned({ removals, stamps }: UpdatePlan): Promise<void> {
    const { preserved, isDryRun } = this.deps;
    for (const path of removals) {
      const [name, stamp] = [path.slice(path.lastIndexOf('/') + 1), stamps.get(path)];
      await this.#inParent(path, async (directory) => {
        const entry: Extra = { directory, name, path, kind: stamp === undefined ? 'directory' : 'file' };
        if (stamp === undefined) {
          if (!isDryRun && !preserved.has(entry)) removeIfEmpty(directory, name);
        } else if (preserved.has(entry)) await this.preserve(entry);
        else if (stampOf(directory.path, name) === stamp) await this.#remove(entry);
        // On a case-insensitive file system, a write may have given it another spelling.
        else if (directory.list().known.has(name))
          throw new CairnError('failed_precondition', 'it was modified during the checkout');
      });
    }
  }

  keepExtras(): void {
    if (this.#extras.length === 0) return;
    this.deps.onWarning('entries that are not in the tree stay, because not all of the tree could be written');
    for (const { path } of this.#extras) this.deps.onExtra(path, 'extra');
  }

  async #remove(extra: Extra): Promise<void> {
    const { preserved, isDryRun, onExtra } = this.deps;
    if (preserved.has(extra)) await this.preserve(extra);
    else if (preserved.isAtOrBelow(extra)) for (const child of childrenOf(extra, !isDryRun)) await this.#remove(child);
    else {
      await this.#destroy(extra, () => extra.directory.remove(extra.name));
      onExtra(extra.path, 'removed');
    }
  }

  /** Runs an action that deletes the entry, and names the local edits that are lost with it. */
  async #destroy(entry: Extra, action: () => void): Promise<void> {
    const { guard, isDryRun, signal, onWarning } = this.deps;
    const edits = await Array.fromAsync(guard.editsIn(entry));
    signal.throwIfAborted();
    if (!isDryRun) {
      entry.directory.makeWritable();
      action();
    }
    const verb = isDryRun ? 'would remove' : 'removed';
    for (const path of edits) onWarning(`${verb} ${formatPath(path)}, which was edited locally`);
  }

  /** Returns false after it has reported a failure. */
  async #inParent(path: string, work: (directory: SafeDirectory) => Promise<void>): Promise<boolean> {
    const { root, isDryRun, signal, onFailed } = this.deps;
    let directory: SafeDirectory | undefined;
    try {
      directory = root!.openParentOf(path, !isDryRun);
      await work(directory);
      return true;
    } catch (error) {
      if (signal.aborted) throw new CairnError('canceled', 'canceled');
      onFailed(path, error);
      return false;
    } finally {
      directory?.release();
    }
  }
}

function removeIfEmpty(parent: SafeDirectory, name: string): void {
  try {
    parent.makeWritable();
    rmdirSync(entryPath(parent.path, name));
  } catch (error) {
    if (!['ENOTEMPTY', 'EEXIST', 'ENOENT', 'EBUSY'].includes(errorName(error) ?? '')) throw error;
  }
}
