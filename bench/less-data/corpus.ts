// Two versions each of real packages, which `bench/fetch-corpus` fetches. A quick run generates a small corpus instead.

import { existsSync } from 'node:fs';
import { appendFile, copyFile, cp, mkdir, opendir, readFile, stat, truncate } from 'node:fs/promises';
import { homedir } from 'node:os';
import { join, relative } from 'node:path';
import { makeFiles } from '../scenarios/sync.js';

export interface Package {
  readonly name: string;
  /** The directories of its two versions. */
  readonly versions: readonly [string, string];
}

export interface Corpus {
  /** The packages whose disk use and transfer time are compared. */
  readonly packages: readonly Package[];
  /** Further packages, of which only the bytes of the update are compared. */
  readonly updates: readonly Package[];
  /** A large executable. */
  readonly executable: string;
}

export const withoutCorpus = 'Omitted: the corpus is missing. `bench/fetch-corpus` fetches it.';

/** Undefined if it has not been fetched. */
export function fetchedCorpus(): Corpus | undefined {
  const root = join(process.env.XDG_CACHE_HOME ?? join(homedir(), '.cache'), 'cairn-bench/corpus');
  const of = (name: string, folder: string): Package => ({ name, versions: versionsIn(join(root, folder)) });
  const corpus = {
    packages: [
      of('TypeScript 5.9.2 → 5.9.3', 'typescript'),
      of('a Go server, with three more lines', 'go-server'),
      of('Node 24.22.2 → 24.22.3', 'node'),
    ],
    updates: [of('`lib/modules` of OpenJDK 21.0.8 → 21.0.9', 'jdk')],
    executable: join(root, 'node/1/node'),
  };
  return [...corpus.packages, ...corpus.updates].every(({ versions }) => existsSync(versions[1])) ? corpus : undefined;
}

/** Some text files and the start of this program's executable. */
export async function smallCorpus(directory: string): Promise<Corpus> {
  const versions = versionsIn(directory);
  const executable = join(versions[0], 'program');
  await mkdir(versions[0], { recursive: true });
  await makeFiles(versions[0], 20);
  await copyFile(process.execPath, executable);
  await truncate(executable, 3 * 2 ** 20);
  await cp(versions[0], versions[1], { recursive: true });
  await appendFile(join(versions[1], 'program'), 'more');
  return { packages: [{ name: 'generated files', versions }], updates: [], executable };
}

function versionsIn(directory: string): [string, string] {
  return [join(directory, '1'), join(directory, '2')];
}

export async function filesIn(directory: string): Promise<string[]> {
  // A recursive `readdir` would follow links.
  const entries = await Array.fromAsync(await opendir(directory, { recursive: true }));
  return entries.filter((entry) => entry.isFile()).map((entry) => join(entry.parentPath, entry.name));
}

/** The total size of the files. A store's `reserve` is not data, and has the same size whatever the store holds. */
export async function bytesIn(directory: string): Promise<number> {
  const files = (await filesIn(directory)).filter((path) => path !== join(directory, 'reserve'));
  const sizes = await Promise.all(files.map((path) => stat(path).catch(() => ({ size: 0 }))));
  return sizes.reduce((sum, { size }) => sum + size, 0);
}

/** The total size of the files of `after` that are not the same in `before`. */
export async function changedBytes(before: string, after: string): Promise<number> {
  let bytes = 0;
  for (const path of await filesIn(after)) {
    const [old, now] = await Promise.all([
      readFile(join(before, relative(after, path))).catch(() => undefined),
      readFile(path),
    ]);
    if (!old?.equals(now)) bytes += now.length;
  }
  return bytes;
}
