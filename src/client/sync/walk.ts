// Walks a directory in tree order, that is, by the bytes of the paths. By default links are recorded but not followed.
// Files are not opened. Entries that a tree cannot contain are reported and skipped. Uses synchronous calls, because a
// round trip through the thread pool takes several times as long as reading a directory. It never enters a `.cairn`.

import { isUtf8 } from 'node:buffer';
import { type Dirent, readdirSync, readlinkSync } from 'node:fs';
import { CairnError } from '../../base/errors.js';
import { isStateDirectory } from '../../base/names/ignore-files.js';
import { comparePaths } from '../../format/tree/tree-item.js';
import { unreadable } from '../local/file-chunks.js';
import { type FollowLink, linkFollower } from '../local/follow-link.js';
import { isUnfinished } from '../local/temporary-name.js';

/** Longer paths are reported, since macOS rejects them. */
export const portablePathBytesMax = 1024;

/** Paths are relative to the directory walked, without a slash at either end. */
export type WalkedEntry =
  /** `realPath` is set for a link that was followed. */
  | { readonly kind: 'file'; readonly path: string; readonly realPath?: string }
  | { readonly kind: 'symlink'; readonly path: string; readonly target: string }
  /** A directory that is empty, apart from skipped entries. */
  | { readonly kind: 'directory'; readonly path: string };

export interface WalkOptions {
  /** A link then stands for the file or directory that it leads to. */
  readonly followsLinks?: boolean | undefined;
  /** Excluded directories are not descended into. */
  readonly isExcluded?: ((path: string, isDirectory: boolean) => boolean) | undefined;
  /** Called with the absolute path of each directory before it is read. */
  readonly onDirectory?: ((path: string) => void) | undefined;
  /** Called for an entry that had to be left out. */
  onProblem(path: string, error: CairnError): void;
  /** Called for an entry that may not be portable to other systems. */
  onWarning(path: string, message: string): void;
}

/** A directory's entry, or the target of a followed link under the link's name. */
type Listed = Omit<Dirent, 'path' | 'parentPath'> & { readonly realPath?: string };

interface Child {
  readonly path: string;
  /** Sort key: the name, plus a slash for a non-empty directory. */
  readonly key: string;
  readonly kind: 'file' | 'symlink' | 'directory';
  /** For a directory, its entries that a tree can contain. */
  readonly children: readonly Listed[];
  readonly realPath?: string | undefined;
}

/** Throws `failed_precondition` if the directory itself cannot be read. */
export function walk(directory: string, options: WalkOptions): Generator<WalkedEntry> {
  return new Walk(directory, options).entries();
}

class Walk {
  readonly #followLink: FollowLink;

  constructor(
    private readonly directory: string,
    private readonly options: WalkOptions,
  ) {
    this.#followLink = linkFollower(directory);
  }

  *entries(): Generator<WalkedEntry> {
    // Iterative, because deep directories would overflow the call stack.
    const stack = [this.#children('', this.#list('') ?? [])];
    while (stack.length > 0) {
      const child = stack.at(-1)!.next();
      if (child.done) {
        stack.pop();
        continue;
      }
      const { path, kind, children, realPath } = child.value;
      if (kind === 'directory') {
        if (children.length > 0) stack.push(this.#children(path, children));
        else yield { kind, path };
        continue;
      }
      this.#warnOfLength(path);
      const entry = kind === 'file' ? { kind, path, ...(realPath !== undefined && { realPath }) } : this.#symlink(path);
      if (entry !== undefined) yield entry;
    }
  }

  /**
   * Sorts a directory's entries. Subdirectories are listed first, because their sort key depends on whether they are
   * empty.
   */
  #children(parent: string, listed: readonly Listed[]): Iterator<Child> {
    const children: Child[] = [];
    for (const entry of listed) {
      const { name, realPath } = entry;
      const path = join(parent, name);
      if (entry.isFile()) children.push({ path, key: name, kind: 'file', children: [], realPath });
      else if (entry.isSymbolicLink()) children.push({ path, key: name, kind: 'symlink', children: [] });
      else {
        const below = this.#list(path);
        if (below === undefined) continue;
        children.push({ path, key: below.length > 0 ? `${name}/` : name, kind: 'directory', children: below });
      }
    }
    return children.sort((a, b) => comparePaths(a.key, b.key)).values();
  }

  /**
   * Lists the entries that a tree can contain. Undefined if the directory is unreadable, which is not the same as
   * empty.
   */
  #list(path: string): Listed[] | undefined {
    const absolute = this.#absolute(path);
    this.options.onDirectory?.(absolute);
    let entries: Listed[];
    try {
      entries = readdirSync(absolute, { withFileTypes: true });
    } catch (error) {
      const failure = unreadable(path === '' ? this.directory : path, error);
      if (path === '') throw failure;
      this.options.onProblem(path, failure);
      return undefined;
    }
    if (this.options.followsLinks) entries = entries.flatMap((entry) => this.#followed(path, entry));
    const listed = entries.filter((entry) => this.#belongs(path, entry));
    // Fast path: lower-case ASCII names cannot collide, and were decoded without loss.
    if (listed.every(({ name }) => isPlain.test(name))) return listed;
    this.#warnOfClashes(path, listed);
    // U+FFFD marks invalid UTF-8, but may also be a real character of the name.
    return listed.some(({ name }) => name.includes('\ufffd')) ? this.#utf8Only(path, listed) : listed;
  }

  /** Empty for a link that cannot be followed. */
  #followed(parent: string, entry: Listed): Listed[] {
    if (!entry.isSymbolicLink()) return [entry];
    const path = join(parent, entry.name);
    try {
      const { stats, realPath } = this.#followLink(path);
      return [Object.assign(stats, { name: entry.name, realPath })];
    } catch (error) {
      if (!(error instanceof CairnError)) throw error;
      // Only the refusal of a directory has no cause.
      if (!this.options.isExcluded?.(path, error.cause === undefined)) this.options.onProblem(path, error);
      return [];
    }
  }

  #belongs(parent: string, entry: Listed): boolean {
    const { isExcluded } = this.options;
    if (isUnfinished(entry.name) || isStateDirectory(entry.name, entry.isDirectory())) return false;
    if (isExcluded?.(join(parent, entry.name), entry.isDirectory())) return false;
    if (entry.isFile() || entry.isDirectory() || entry.isSymbolicLink()) return true;
    const path = join(parent, entry.name);
    this.options.onProblem(path, new CairnError('failed_precondition', `${path} is ${kindOf(entry)}, left out`));
    return false;
  }

  #utf8Only(path: string, listed: readonly Listed[]): Listed[] {
    const good = new Set<string>();
    for (const bytes of readdirSync(this.#absolute(path), 'buffer')) {
      // Bun returns plain arrays.
      const name = Buffer.from(bytes);
      if (isUtf8(name)) {
        good.add(name.toString());
      } else if (listed.some((entry) => entry.name === name.toString())) {
        const hex = Buffer.concat([Buffer.from(join(path, '')), name]).toString('hex');
        const message = `a name in ${JSON.stringify(path === '' ? '.' : path)} is not UTF-8; the path in hex: ${hex}`;
        this.options.onProblem(join(path, name.toString()), new CairnError('invalid_argument', message));
      }
    }
    const seen = new Set<string>();
    // Invalid names may decode to the same string as each other or as a valid name.
    return listed.filter(({ name }) => good.has(name) && !seen.has(name) && seen.add(name));
  }

  #warnOfClashes(parent: string, listed: readonly Listed[]): void {
    const folded = new Map<string, string>();
    for (const { name } of listed) {
      const key = isAscii.test(name) ? name.toLowerCase() : name.normalize('NFC').toLowerCase();
      const other = folded.get(key);
      if (other !== undefined) {
        const path = join(parent, name);
        const what = `${path} and ${join(parent, other)} collide on case-insensitive file systems`;
        this.options.onWarning(path, what);
      }
      folded.set(key, name);
    }
  }

  #symlink(path: string): WalkedEntry | undefined {
    try {
      const target = readlinkSync(this.#absolute(path), 'utf8');
      if (!target.includes('\ufffd')) return { kind: 'symlink', path, target };
      const bytes = readlinkSync(this.#absolute(path), 'buffer');
      if (isUtf8(bytes)) return { kind: 'symlink', path, target };
      const message = `the target of link ${path} is not UTF-8; in hex: ${bytes.toString('hex')}`;
      this.options.onProblem(path, new CairnError('invalid_argument', message));
    } catch (error) {
      this.options.onProblem(path, unreadable(path, error));
    }
    return undefined;
  }

  #warnOfLength(path: string): void {
    if (path.length * 3 <= portablePathBytesMax) return;
    const bytes = Buffer.byteLength(path);
    if (bytes <= portablePathBytesMax) return;
    this.options.onWarning(path, `${path} is ${bytes} bytes long, which exceeds the path limit of some systems`);
  }

  #absolute(path: string): string {
    return path === '' ? this.directory : join(this.directory, path);
  }
}

/** ASCII without capitals. */
const isPlain = /^[\0-@[-\x7f]*$/;
const isAscii = /^[\0-\x7f]*$/;

/** `path.join` would normalize every path, which is not needed here. */
function join(parent: string, name: string): string {
  return parent === '' || parent === '/' ? `${parent}${name}` : `${parent}/${name}`;
}

function kindOf(entry: Listed): string {
  if (entry.isFIFO()) return 'a pipe';
  if (entry.isSocket()) return 'a socket';
  if (entry.isBlockDevice() || entry.isCharacterDevice()) return 'a device';
  return 'not a file, directory or link';
}
