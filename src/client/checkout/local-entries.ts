// Reads the state of single paths of a directory, for the plan of an update. It changes nothing, follows no link, and
// matches names exactly, also on a case-insensitive file system.

import { basename, dirname, join } from 'node:path';
import { throwIfCanceled } from '../../base/async/interruptible.js';
import { commandLimits } from '../../base/limits/command.js';
import { formatPath } from '../../base/text/escape-controls.js';
import { unreadable } from '../local/file-chunks.js';
import { statFile } from '../local/file-stats.js';
import { isTemporaryName } from '../local/temporary-name.js';
import { CheckedOutFiles } from '../sync/checked-out-files.js';
import { inRunsOf } from '../transport/wire.js';
import type { Named } from './entry-worker.js';
import { EntryWorkers } from './entry-workers.js';
import { deepStampOf } from './place-entry.js';
import { type EntryKind, errorName, SafeDirectory } from './safe-directory.js';
import { modeOf, stateOf } from './version-changes.js';

export interface LocalEntry {
  /** As `stateOf` describes it. */
  readonly state: string;
  readonly stamp: string;
}

/** No entry of a tree has this state. */
const unknown = 'unknown';

export class LocalEntries {
  readonly #listings = new Map<string, ReadonlyMap<string, EntryKind>>();

  /** `directory` is a real path. */
  constructor(private readonly directory: string) {}

  kindOf(path: string): EntryKind | undefined {
    const slash = path.lastIndexOf('/');
    if (slash < 0) return this.#list('').get(path);
    const parent = path.slice(0, slash);
    return this.kindOf(parent) === 'directory' ? this.#list(parent).get(path.slice(slash + 1)) : undefined;
  }

  /** The entry above the path that is not a directory, if there is one. */
  blockerOf(path: string): string | undefined {
    return ancestorsOf(path).find((above) => (this.kindOf(above) ?? 'directory') !== 'directory');
  }

  /** All that is below a directory, except directories. */
  *below(path: string): Generator<string> {
    for (const [name, kind] of this.#list(path)) {
      if (kind === 'directory') yield* this.below(`${path}/${name}`);
      else yield `${path}/${name}`;
    }
  }

  /** Takes paths in the order of a tree, and skips those that are absent or directories. */
  async read(paths: readonly string[], isCached: boolean, signal: AbortSignal): Promise<Map<string, LocalEntry>> {
    const { directory } = this;
    const found = new Map<string, LocalEntry>();
    const checkedOut = isCached ? new CheckedOutFiles(directory) : undefined;
    const unread: string[] = [];
    for (const path of paths) {
      if ((this.kindOf(path) ?? 'directory') === 'directory') continue;
      const stamp = this.stampOf(path);
      const item = checkedOut?.find(path, join(directory, path))?.item;
      if (item === undefined) unread.push(path);
      else found.set(path, { state: stateOf(item), stamp });
    }
    const workers = new EntryWorkers();
    try {
      for (const run of inRunsOf(unread, commandLimits.hashTaskFilesCountMax)) {
        throwIfCanceled(signal);
        const present = await workers.identify({ entries: run.map((path) => this.#named(path)), byForce: false });
        for (const [i, { content = unknown, stamp }] of present.entries()) {
          const mode = content.startsWith('file') ? modeOf(statFile(join(directory, run[i]!))) : '';
          found.set(run[i]!, { state: content + mode, stamp });
        }
      }
    } finally {
      await workers.close();
    }
    return found;
  }

  /** That of a directory also changes with anything below it. */
  stampOf(path: string): string {
    const { directory, name } = this.#named(path);
    return deepStampOf(directory, name);
  }

  #named(path: string): Named {
    return { directory: join(this.directory, dirname(path)), name: basename(path) };
  }

  #list(path: string): ReadonlyMap<string, EntryKind> {
    return this.#listings.getOrInsertComputed(path, () => list(join(this.directory, path)));
  }
}

/** Nearest first. */
export function ancestorsOf(path: string): string[] {
  const found: string[] = [];
  for (let end = path.lastIndexOf('/'); end > 0; end = path.lastIndexOf('/', end - 1)) found.push(path.slice(0, end));
  return found;
}

function list(path: string): ReadonlyMap<string, EntryKind> {
  let directory: SafeDirectory | undefined;
  try {
    directory = SafeDirectory.open(path);
    const { known, odd } = directory.list();
    for (const name of known.keys()) if (isTemporaryName(name)) known.delete(name);
    for (const name of odd) known.set(name.toString(), 'other');
    return known;
  } catch (error) {
    if (errorName(error) === 'ENOENT') return new Map();
    throw unreadable(formatPath(path), error);
  } finally {
    directory?.release();
  }
}
