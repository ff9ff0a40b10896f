// Gives a small LevelDB the shape of a large one, whose rows lie in many tables, and makes a table unreadable.

import { execFileSync, spawnSync } from 'node:child_process';
import { mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { rename, rm } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { Level } from 'level';
import { tablesIn } from '../../../src/lib/leveldb/level-files.js';

const openRows = (directory: string) =>
  new Level<Uint8Array, Uint8Array>(directory, { keyEncoding: 'view', valueEncoding: 'view' });

/** Rewrites a closed database as this many tables with disjoint ranges. Returns their paths, in the order of their keys. */
export async function splitIntoTables(directory: string, tablesCount: number): Promise<string[]> {
  const old = openRows(directory);
  const rows = await old.iterator().all();
  await old.close();
  await rm(directory, { recursive: true });
  mkdirSync(directory, { mode: 0o700 });
  const db = openRows(directory);
  const rowsCount = Math.ceil(rows.length / tablesCount);
  while (rows.length > 0) {
    await db.batch(rows.splice(0, rowsCount).map(([key, value]) => ({ type: 'put', key, value })));
    // A compaction of no keys only flushes the write buffer.
    await (db as unknown as Compactable).compactRange(Uint8Array.of(0), Uint8Array.of(0));
  }
  await db.close();
  return (await tablesIn(directory)).sort();
}

interface Compactable {
  compactRange(start: Uint8Array, end: Uint8Array): Promise<void>;
}

/** LevelDB opens a table when it first reads it, so this affects only a table that the open database has not read. */
export async function withoutTable<T>(path: string, work: () => Promise<T>): Promise<T> {
  await rename(path, `${path}-hidden`);
  try {
    return await work();
  } finally {
    await rename(`${path}-hidden`, path);
  }
}

/** Only LevelDB opens files without O_CLOEXEC. A flag file `once-NAME` fails one call, and `always-NAME` all of them. */
const source = `
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#define O_CLOEXEC 02000000

static int fails(const char *path) {
  const char *name = strrchr(path, '/');
  char flag[4096];
  if (name == NULL || !strstr(path, getenv("FAILING_DIRECTORY"))) return 0;
  snprintf(flag, sizeof flag, "%s/once-%s", getenv("FAILING_OPENS"), name + 1);
  if (unlink(flag) == 0) return errno = EMFILE;
  snprintf(flag, sizeof flag, "%s/always-%s", getenv("FAILING_OPENS"), name + 1);
  return access(flag, F_OK) == 0 ? (errno = EIO) : 0;
}
#define OPEN(call) int call(const char *path, int flags, int mode) { \\
  int (*real)(const char *, int, int) = dlsym(RTLD_NEXT, #call); \\
  return !(flags & O_CLOEXEC) && fails(path) ? -1 : real(path, flags, mode); }
#define FOPEN(call) FILE *call(const char *path, const char *mode) { \\
  FILE *(*real)(const char *, const char *) = dlsym(RTLD_NEXT, #call); \\
  return fails(path) ? NULL : real(path, mode); }
OPEN(open) OPEN(open64) FOPEN(fopen) FOPEN(fopen64)
`;

export const failingOpens: 'possible' | undefined =
  process.platform === 'linux' && spawnSync('cc', ['--version']).status === 0 ? 'possible' : undefined;

export interface FailingOpens {
  /** For a server, in whose directories of this name the calls fail. */
  env(directoryName: string): Readonly<Record<string, string>>;
  /** LevelDB's next `open` of a file with this name fails with EMFILE, or each one with EIO. Replaces earlier faults. */
  fail(path: string, when: 'once' | 'always'): void;
  heal(): void;
}

/** Compiles a library that a server preloads. Requires Linux and a C compiler. */
export function makeFailingOpens(directory: string): FailingOpens {
  const [library, flags] = [join(directory, 'failing-opens.so'), join(directory, 'failing-opens')];
  execFileSync('cc', ['-shared', '-fPIC', '-o', library, '-x', 'c', '-', '-ldl'], { input: source });
  const heal = () => {
    rmSync(flags, { recursive: true, force: true });
    mkdirSync(flags);
  };
  return {
    env: (name) => ({ LD_PRELOAD: library, FAILING_OPENS: flags, FAILING_DIRECTORY: `/${name}/` }),
    heal,
    fail(path, when) {
      heal();
      writeFileSync(join(flags, `${when}-${basename(path)}`), '');
    },
  };
}
