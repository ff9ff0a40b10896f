// The base of a working copy: what Cairn has last written to each path, or stored from it (docs/reference/formats.md). Anything else
// that a path has is a local change. The entries are only ever compared with what is on the disk, so a forged record reaches no file.

import { closeSync, openSync, readFileSync, readSync } from 'node:fs';
import { join, posix, relative, sep } from 'node:path';
import { type BlobHash, hashHex, parseHash, toDigest } from '../../base/digest.js';
import { CairnError } from '../../base/errors.js';
import { stateDirectoryName } from '../../base/names/ignore-files.js';
import { systemCode } from '../../base/node/system-error.js';
import { formatPath } from '../../base/text/escape-controls.js';
import { folderDigest } from '../../format/tree/folder-digest.js';
import { inFolder } from '../../format/tree/folder-reader.js';
import { comparePaths, isAtOrBelowPath, type TreeItem } from '../../format/tree/tree-item.js';
import { unreadable } from '../local/file-chunks.js';
import { recordedDirectories, writeRecordFile } from './record-directory.js';

const format = 1;
const headerBytesMax = 65_536;
const pieceCharactersMin = 65_536;

export interface BaseHeader {
  /** Absent, like `version`, for a tree that was given by its digest. */
  readonly name?: string | undefined;
  readonly version?: number | undefined;
  /** The root of the version, in hex. Absent if the caller may not read it. */
  readonly tree?: string | undefined;
  /** The folder of the version that the directory is. Empty for the whole tree. */
  readonly folder: string;
  /** Whether the entries are known to be exactly those of that folder in `tree`. */
  readonly isExact: boolean;
  /** Whether the directory came from a checkout of this name and folder. */
  readonly isCheckout: boolean;
  /** Whether a sync has written the record last, so that the entries may exist only here and in that version. */
  readonly isSynced: boolean;
}

/** A state that a path may have without a local change. After an unfinished checkout, a path has several. */
export interface BaseEntry {
  readonly path: string;
  readonly kind: TreeItem['kind'] | 'absent';
  readonly hash?: string;
  readonly size?: number;
  readonly executable?: true | undefined;
  readonly readonly?: true | undefined;
  readonly modifiedAt?: number | undefined;
  readonly target?: string;
  /** For an entry that another name or folder has left: see `sourceOf`. */
  readonly source?: string | undefined;
}

export interface DirectoryBase extends BaseHeader {
  /** In order of path, relative to the directory. */
  entries(): Iterable<BaseEntry>;
  /** For a subfolder: the working copy's directory and base, and the subfolder's path in it. */
  readonly outer?: { readonly directory: string; readonly base: DirectoryBase; readonly path: string } | undefined;
}

export function sourceOf({ name = '', folder }: Pick<BaseHeader, 'name' | 'folder'>): string {
  return `${name}@${folder}`;
}

/** Whether the directory is a subfolder that only the user has created in a working copy. */
export function isLocalFolder({ outer }: DirectoryBase): boolean {
  return (
    outer !== undefined && !Iterator.from(outer.base.entries()).some(({ path }) => isAtOrBelowPath(path, outer.path))
  );
}

export function entryOf(item: TreeItem): BaseEntry {
  if (item.kind !== 'file') return item;
  const { path, kind, digest, executable, readonly, modifiedAt } = item;
  const mode = { executable: executable || undefined, readonly: readonly || undefined };
  return { path, kind, hash: hashHex(digest.hash), size: digest.size, ...mode, modifiedAt };
}

/** Identifies the content of a file or link. A directory has none, like an absent entry: only what is in it matters. */
export function contentOf({ kind, hash, target }: BaseEntry): string {
  if (kind === 'file') return `file ${hash}`;
  return kind === 'symlink' ? `link ${target}` : '';
}

export function modeOf(file: {
  readonly executable?: boolean | undefined;
  readonly readonly?: boolean | undefined;
}): string {
  return `${file.executable ? ' executable' : ''}${file.readonly ? ' readonly' : ''}`;
}

export function isSameState(a: BaseEntry, b: BaseEntry): boolean {
  return a.kind === b.kind && contentOf(a) === contentOf(b) && modeOf(a) === modeOf(b);
}

/** Undefined for an absent entry. */
export function itemOf({ path, kind, hash, size, target, modifiedAt, ...mode }: BaseEntry): TreeItem | undefined {
  if (kind === 'symlink') return { kind, path, target: target! };
  if (kind !== 'file') return kind === 'directory' ? { kind, path } : undefined;
  const digest = toDigest(parseHash(hash!), size!);
  return { kind, path, digest, executable: mode.executable ?? false, readonly: mode.readonly ?? false, modifiedAt };
}

/** The directory's own base, or its part of the nearest working copy around it. `directory` is a real path. */
export function findBase(directory: string): DirectoryBase | undefined {
  for (const top of recordedDirectories(directory)) {
    const base = readBase(join(top, stateDirectoryName, 'base'));
    if (base === undefined) continue;
    if (top === directory) return base;
    const path = relative(top, directory).replaceAll(sep, '/');
    const entries = function* () {
      for (const entry of base.entries())
        if (entry.path.startsWith(`${path}/`)) yield { ...entry, path: entry.path.slice(path.length + 1) };
    };
    return { ...base, folder: posix.join(base.folder, path), entries, outer: { directory: top, base, path } };
  }
  return undefined;
}

function readBase(file: string): DirectoryBase | undefined {
  const damaged = (cause?: unknown) => {
    const message = `${formatPath(file)} is damaged, or of a newer release: remove it, and check the directory out again`;
    return new CairnError('failed_precondition', message, { cause });
  };
  const parse = (line: string) => {
    try {
      return JSON.parse(line);
    } catch (error) {
      throw damaged(error);
    }
  };
  const start = readStart(file);
  if (start === undefined) return undefined;
  const { format: found, ...header } = parse(start.toString('utf8', 0, start.indexOf('\n'))) ?? {};
  if (found !== format || typeof header.folder !== 'string') throw damaged();
  let bytes: Buffer | undefined;
  return {
    ...(header as BaseHeader),
    *entries() {
      // Read once, because a checkout replaces the file while it needs the old entries.
      bytes ??= readFileSync(file);
      for (let at = bytes.indexOf('\n') + 1, end = 0; at < bytes.length; at = end + 1) {
        end = bytes.indexOf('\n', at);
        const entry = parse(bytes.toString('utf8', at, end));
        if (typeof entry?.path !== 'string') throw damaged();
        yield entry as BaseEntry;
      }
    },
  };
}

/** Most runs need only the header. */
function readStart(file: string): Buffer | undefined {
  let fd: number | undefined;
  try {
    fd = openSync(file, 'r');
    const start = Buffer.alloc(headerBytesMax);
    return start.subarray(0, readSync(fd, start));
  } catch (error) {
    if (systemCode(error) === 'ENOENT') return undefined;
    throw unreadable(file, error);
  } finally {
    if (fd !== undefined) closeSync(fd);
  }
}

/** Whether the record already says all that it would say with this header. */
export function isRecorded(base: DirectoryBase | undefined, header: BaseHeader): boolean {
  const keys = ['name', 'version', 'tree', 'folder', 'isExact', 'isCheckout'] as const;
  return header.isExact && keys.every((key) => base?.[key] === header[key]);
}

/**
 * Replaces the base. With `outer`, it replaces only the subfolder's entries in the base of the working copy. Throws file system
 * errors.
 */
export async function saveBase(
  directory: string,
  outer: DirectoryBase['outer'],
  header: BaseHeader,
  entries: Iterable<BaseEntry> | AsyncIterable<BaseEntry>,
): Promise<void> {
  if (outer === undefined)
    return writeRecordFile(directory, 'base', linesOf(header, entries), header.isSynced ? 'sync' : 'checkout');
  const { base, path } = outer;
  const others = [...base.entries()].filter(
    (entry) => !isAtOrBelowPath(path, entry.path) && !isAtOrBelowPath(entry.path, path),
  );
  async function* spliced(): AsyncGenerator<BaseEntry> {
    let next = 0;
    function* inOrder(entry: BaseEntry) {
      while (next < others.length && comparePaths(others[next]!.path, entry.path) < 0) yield others[next++]!;
      yield entry;
    }
    let isEmpty = true;
    for await (const entry of entries) {
      isEmpty = false;
      yield* inOrder({ ...entry, path: `${path}/${entry.path}` });
    }
    if (isEmpty) yield* inOrder({ kind: 'directory', path });
    yield* others.slice(next);
  }
  // The parts now have different versions, so only their digest tells what the whole has seen. The version of a sync stays, because
  // the name may lose it.
  const { version, tree, isSynced } = base.isSynced && !header.isSynced ? base : header;
  const whole = { name: base.name, version, tree, folder: base.folder, isExact: false, isCheckout: true, isSynced };
  return writeRecordFile(outer.directory, 'base', linesOf(whole, spliced()), 'sync');
}

async function* linesOf(header: BaseHeader, entries: Iterable<BaseEntry> | AsyncIterable<BaseEntry>) {
  let piece = `${JSON.stringify({ format, ...header })}\n`;
  for await (const entry of entries) {
    piece += `${JSON.stringify(entry)}\n`;
    if (piece.length < pieceCharactersMin) continue;
    yield piece;
    piece = '';
  }
  yield piece;
}

/**
 * The `folderDigest` of what the directory has seen. Undefined while a checkout is unfinished, because the entries then form no
 * tree.
 */
export async function digestOfBase(base: DirectoryBase): Promise<BlobHash | undefined> {
  if (base.isExact && base.folder === '' && base.tree !== undefined) return parseHash(base.tree);
  const items = [...base.entries()].map(itemOf);
  if (items.includes(undefined)) return undefined;
  return folderDigest(
    items.map((item) => inFolder(base.folder, item!)),
    base.folder,
  ).catch(() => undefined);
}
