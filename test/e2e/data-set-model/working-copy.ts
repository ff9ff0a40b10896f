// One person's directory in the model of a shared data set, and the random edits of that person.

import {
  cpSync,
  lstatSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  readlinkSync,
  renameSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { contentOf, entryOf } from '../../../src/client/sync/directory-base.js';
import { digestBlob } from '../../../src/lib/blake3/hasher.js';
import type { SeededRandom } from '../../support/simulation/random.js';

/** Few, so that people meet at the same paths, and a path is now a file and now a directory. */
const paths = ['labels', 'notes', 'day', 'day/1', 'day/2', 'train/a', 'train/deep/b'];
const pathsInFolder = ['a', 'c', 'deep', 'deep/b'];

/** The files and links by their path in lower case, each as `contentOf` describes it. */
export type Contents = ReadonlyMap<string, string>;

export function differing(a: Contents, b: Contents): string[] {
  return [...new Set([...a.keys(), ...b.keys()])].filter((path) => a.get(path) !== b.get(path));
}

export class WorkingCopy {
  /** The version of its last checkout or sync, as its owner remembers it. */
  version = 0;
  /** What the directory is based on. Undefined if a mishap or a conflict has left that open. */
  base: Contents | undefined;
  /** The paths that its owner has changed since the last sync. Undefined if the directory may have other stale entries. */
  touched: Set<string> | undefined = new Set();
  hasConflict = false;
  /** What has made its base: a sync, a checkout of the name, or one of a tag or digest. Undefined if a mishap has left that open. */
  origin: 'sync' | 'checkout' | 'other' | undefined = 'sync';
  /** Whether it may have entries that a checkout of a tag or digest has left, or has found there. */
  hasLeftovers = false;

  /** `folder` is the part of the data set that it has: `train`, or empty for all. */
  constructor(
    public path: string,
    readonly folder: string,
  ) {
    mkdirSync(path, { recursive: true });
  }

  /** Returns what it has done. Every content that it writes is new. */
  edit(random: SeededRandom): string {
    const path = random.pick(this.folder === '' ? paths : pathsInFolder);
    const before = this.contents();
    const absolute = join(this.path, path);
    for (let above = dirname(path); above !== '.'; above = dirname(above)) {
      if (this.contents().has(above)) rmSync(join(this.path, above));
    }
    const kind = random.pick(['write', 'write', 'write', 'write', 'link', 'delete'] as const);
    // An editor either overwrites a file, or replaces it.
    const overwrites = kind === 'write' && this.contents().get(path)?.startsWith('file') && random.chance(0.5);
    if (!overwrites) rmSync(absolute, { recursive: true, force: true });
    mkdirSync(dirname(absolute), { recursive: true });
    if (kind === 'link') symlinkSync(Buffer.from(random.bytes(8)).toString('hex'), absolute);
    if (kind === 'write') writeFileSync(absolute, random.bytes(random.chance(0.1) ? 300_000 : 16));
    for (const changed of differing(before, this.contents())) this.touched?.add(changed);
    return `${kind} ${path}`;
  }

  /** Changes the case of a name, on a disk that ignores it. Returns what it has done, if anything. */
  respell(random: SeededRandom): string | undefined {
    // A sync into `train` would add that beside another spelling.
    const existing = [...this.contents().keys()]
      .flatMap((path) => [path, dirname(path)])
      .filter((path) => !['.', 'train'].includes(path));
    if (existing.length === 0) return undefined;
    const path = random.pick(existing);
    const parent = join(this.path, dirname(path));
    const old = readdirSync(parent).find((name) => name.toLowerCase() === basename(path))!;
    const name = old === basename(path) ? old.toUpperCase() : basename(path);
    renameSync(join(parent, old), join(parent, name));
    return `respell ${path} as ${name}`;
  }

  /** Continues under another path. A copy gets new inodes and times. */
  move(to: string, isCopy: boolean): void {
    if (isCopy) cpSync(this.path, to, { recursive: true, verbatimSymlinks: true });
    else renameSync(this.path, to);
    rmSync(this.path, { recursive: true, force: true });
    this.path = to;
  }

  /** Its part of a version. */
  partOf(version: Contents = new Map()): Contents {
    const top = this.folder === '' ? '' : `${this.folder}/`;
    return new Map(
      [...version].filter(([path]) => path.startsWith(top)).map(([path, it]) => [path.slice(top.length), it]),
    );
  }

  contents(): Contents {
    const found = new Map<string, string>();
    const visit = (below: string) => {
      for (const name of readdirSync(join(this.path, below))) {
        // The record, and the temporary entries of a checkout that was killed.
        if (name.startsWith('.cairn')) continue;
        const [path, absolute] = [join(below, name.toLowerCase()), join(this.path, below, name)];
        const stats = lstatSync(absolute);
        if (stats.isDirectory()) visit(path);
        else if (stats.isSymbolicLink())
          found.set(path, contentOf({ kind: 'symlink', path, target: readlinkSync(absolute) }));
        else {
          const digest = digestBlob(readFileSync(absolute));
          found.set(path, contentOf(entryOf({ kind: 'file', path, digest, executable: false, readonly: false })));
        }
      }
    };
    visit('');
    return found;
  }
}
