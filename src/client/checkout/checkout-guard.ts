// Decides which existing entries a checkout may replace. Entries that Cairn wrote or synced may be replaced; local
// changes need `--force`. One exception: `--delete` also removes an entry of a different type than the tree's, and a
// link with a different target, since the tree does not contain those.

import type { TreeItem } from '../../format/tree/tree-item.js';
import { isTemporaryName } from '../local/temporary-name.js';
import { type CheckoutRecord, contentOf } from './checkout-record.js';
import type { Named, Present } from './entry-worker.js';
import type { EntryWorkers } from './entry-workers.js';
import { deepStampOf } from './place-entry.js';
import type { EntryKind, SafeDirectory } from './safe-directory.js';
import { childrenOf, type Extra } from './tree-walk.js';

export interface CheckoutFlags {
  /** Do not preserve entries that the version or the last sync of the directory left out. */
  readonly deleteExcluded?: boolean | undefined;
  /** Delete entries that are not in the tree, once all of the tree has been written. */
  readonly delete?: boolean | undefined;
  /** Overwrite local changes. */
  readonly force?: boolean | undefined;
  /** `false` hashes every file, even if its attributes are unchanged since the last checkout. */
  readonly cache?: boolean | undefined;
  /** Fetch only this folder of the tree. An update defaults to the directory's folder. */
  readonly path?: string | undefined;
  /** Apply only what has changed since the directory's version, and keep the local changes. */
  readonly update?: boolean | undefined;
  /** With `update`: settles the conflicts at and below these paths of the directory for the local state. `.` is all of it. */
  readonly mine?: readonly string[] | undefined;
  /** Like `mine`, for the version's state. */
  readonly theirs?: readonly string[] | undefined;
  /** Only report what would change. */
  readonly dryRun?: boolean | undefined;
}

/** An existing entry at a path where the tree has a different one. */
export interface ConflictingEntry {
  readonly directory: SafeDirectory;
  readonly name: string;
  readonly path: string;
  readonly kind: EntryKind;
}

export class CheckoutGuard {
  constructor(
    private readonly flags: CheckoutFlags,
    private readonly record: CheckoutRecord,
    private readonly workers: EntryWorkers,
    /** For an update, whose plan has decided: the stamps of the entries that may be replaced. */
    private readonly planned?: ReadonlyMap<string, string>,
  ) {}

  /**
   * Returns for each entry whether it may be replaced, and its stamp for detecting later changes. `item` is undefined
   * where the tree has a non-empty directory. `untouched` is the stamp of a file that is known to be as Cairn wrote it.
   */
  async judge(
    entries: readonly {
      readonly found: ConflictingEntry;
      readonly item: TreeItem | undefined;
      readonly untouched?: string | undefined;
    }[],
  ): Promise<Verdict[]> {
    const { force = false, delete: removes = false } = this.flags;
    const { planned } = this;
    if (planned)
      return entries.map(({ found: { path } }) => ({ mayReplace: planned.has(path), stamp: planned.get(path) }));
    if (force) return entries.map(() => ({ mayReplace: true, stamp: undefined }));
    const present = await this.#identify(
      entries
        .filter(({ untouched }) => untouched === undefined)
        .map(({ found: { directory, name } }) => ({ directory: directory.path, name })),
    );
    const verdicts: Verdict[] = [];
    let next = 0;
    for (const { found, item, untouched } of entries) {
      if (untouched !== undefined) {
        verdicts.push({ mayReplace: true, stamp: untouched });
        continue;
      }
      const { content, stamp } = present[next++]!;
      const isEdited = item?.kind === 'file' && found.kind === 'file';
      const mayReplace =
        (removes && !isEdited) ||
        (found.kind === 'directory'
          ? await this.#isOurs(found)
          : content !== undefined &&
            ((item !== undefined && content === contentOf(item)) || (await this.record.has(found.path, content))));
      if (found.kind !== 'directory') verdicts.push({ mayReplace, stamp });
      else if (removes || !mayReplace) verdicts.push({ mayReplace, stamp: undefined });
      else verdicts.push({ mayReplace, stamp: deepStampOf(found.directory.path, found.name) });
    }
    return verdicts;
  }

  /** The readable files and links at or below the entry that have changed since Cairn wrote or stored them. */
  async *editsIn(entry: Extra): AsyncGenerator<string> {
    const { directory, name, path, kind } = entry;
    // Without these flags, `judge` lets no edit go.
    if (!this.flags.delete && !this.flags.force) return;
    if (typeof name !== 'string' || !(await this.record.hasPath(path))) return;
    if (kind === 'directory') {
      for (const child of childrenOf(entry, !this.flags.dryRun)) yield* this.editsIn(child);
      return;
    }
    // Granting read permission would change the entry's stamp.
    const [present] = await this.workers.identify({ entries: [{ directory: directory.path, name }], byForce: false });
    if (present?.content !== undefined && !(await this.record.has(path, present.content))) yield path;
  }

  #identify(entries: readonly Named[]): Promise<Present[]> {
    return this.workers.identify({ entries, byForce: !this.flags.dryRun });
  }

  /** Whether Cairn wrote everything in a directory. True for an empty directory. */
  async #isOurs({ directory, name, path }: ConflictingEntry): Promise<boolean> {
    let inside: SafeDirectory;
    try {
      inside = this.flags.dryRun ? directory.openChild(name) : directory.openChildByForce(name);
    } catch {
      return false;
    }
    try {
      const { known, odd } = inside.list();
      if (odd.length > 0) return false;
      const entries = [...known].filter(([entry, kind]) => kind === 'directory' || !isTemporaryName(entry));
      const files = entries.filter(([, kind]) => kind !== 'directory').map(([entry]) => entry);
      const present = await this.#identify(files.map((entry) => ({ directory: inside.path, name: entry })));
      for (const [i, { content }] of present.entries()) {
        if (content === undefined || !(await this.record.has(`${path}/${files[i]!}`, content))) return false;
      }
      for (const [entry, kind] of entries) {
        const below = { directory: inside, name: entry, path: `${path}/${entry}`, kind };
        if (kind === 'directory' && !(await this.#isOurs(below))) return false;
      }
      return true;
    } finally {
      inside.release();
    }
  }
}

export interface Verdict {
  readonly mayReplace: boolean;
  readonly stamp: string | undefined;
  /** The entry is kept because of an exclude pattern. */
  readonly isExcluded?: true;
}
