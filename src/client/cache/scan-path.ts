// Lists what a save stores of one path. It follows no links, and opens no files.

import { type BigIntStats, lstatSync, readdirSync, readlinkSync } from 'node:fs';
import { yieldTurn } from '../../base/async/interruptible.js';
import { isStateDirectory } from '../../base/names/ignore-files.js';
import { type EntryRoot, memberKinds } from '../../format/entry/entry-index.js';
import { unreadable } from '../local/file-chunks.js';
import { isUnfinished } from '../local/temporary-name.js';
import { type EntryPath, formatBytePath, fromBytePath, fsPath, toBytePath } from './entry-paths.js';
import type { MemberFilter } from './path-exclusions.js';

const membersPerTurn = 512;
/** It belongs to the file system of a volume, and only root can read it. */
export const recoveryDirectory = 'lost+found';

export interface ScannedFile {
  /** A byte path. */
  readonly path: string;
  readonly size: number;
  readonly mtimeNs: bigint;
}

export interface ScannedPath {
  readonly root: EntryRoot;
  /** The files that have content, in the order of the members. */
  readonly files: readonly ScannedFile[];
}

interface ScanOptions {
  readonly isExcluded: MemberFilter | undefined;
  readonly signal: AbortSignal;
  onWarning(message: string): void;
}

/** Throws `failed_precondition` if the path is missing, or anything in it is unreadable. */
export async function scanPath(given: EntryPath, { isExcluded, signal, onWarning }: ScanOptions): Promise<ScannedPath> {
  const root: EntryRoot = { path: given.name, names: [], depths: [], kinds: [], modes: [], values: [], times: [] };
  const files: ScannedFile[] = [];
  const top = toBytePath(given.real);
  const pending = [{ path: top, name: '', depth: 0 }];
  /** The first member of each inode that has several names. */
  const linked = new Map<string, number>();

  function describeFile(path: string, { nlink, dev, ino, size, mtimeNs }: BigIntStats): [number, number] {
    if (nlink > 1n) {
      const first = linked.get(`${dev} ${ino}`);
      if (first !== undefined) return [memberKinds.hardLink, root.names.length - first];
      linked.set(`${dev} ${ino}`, root.names.length);
    }
    if (size > 0n) files.push({ path, size: Number(size), mtimeNs });
    return [memberKinds.file, Number(size)];
  }

  function describe(path: string, depth: number, stats: BigIntStats): [number, number | string] | undefined {
    if (stats.isFile()) return describeFile(path, stats);
    if (stats.isSymbolicLink()) {
      if (depth === 0)
        onWarning(
          `${given.name} is a symbolic link: the entry has the link, and not what it points to; for a directory, write ${given.name}/.`,
        );
      return [memberKinds.symlink, readlinkSync(fsPath(path), 'latin1')];
    }
    if (!stats.isDirectory()) return undefined;
    for (const name of readdirSync(fsPath(path), 'latin1').sort().reverse()) {
      if (!isUnfinished(name)) pending.push({ path: `${path}/${name}`, name, depth: depth + 1 });
    }
    return [memberKinds.directory, 0];
  }

  function add({ path, name, depth }: (typeof pending)[number]): void {
    const stats = lstatSync(fsPath(path), { bigint: true, throwIfNoEntry: false });
    if (stats === undefined) throw new Error('it does not exist');
    if (depth > 0 && isExcluded?.(fromBytePath(path.slice(top.length + 1)), stats.isDirectory())) return;
    if (name === recoveryDirectory && stats.isDirectory()) return;
    if (isStateDirectory(path, stats.isDirectory())) {
      if (depth === 0) throw new Error("it has a working copy's state, which is never stored");
      return;
    }
    const member = describe(path, depth, stats);
    if (member === undefined) {
      if (depth === 0) throw new Error('it is not a file, directory or link');
      onWarning(`${formatBytePath(path)} is not a file, directory or link, and is left out`);
      return;
    }
    root.names.push(name);
    root.depths.push(depth);
    root.kinds.push(member[0]);
    root.modes.push(Number(stats.mode) & 0o7777);
    root.values.push(member[1]);
    root.times.push(Number(stats.mtimeNs / 1000n));
  }

  for (let count = 0; pending.length > 0; count++) {
    const next = pending.pop()!;
    try {
      add(next);
    } catch (error) {
      throw unreadable(formatBytePath(next.path), error);
    }
    if (count % membersPerTurn === 0) await yieldTurn(signal);
  }
  return { root, files };
}
