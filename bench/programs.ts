// Locates the third-party programs that the benchmarks compare with or use as clients. If one is missing, the report
// says how to install it instead of showing its rows.

import { accessSync, constants } from 'node:fs';
import { join } from 'node:path';

export type Program =
  | 'bazel-real'
  | 'bazel-remote'
  | 'casync'
  | 'chromium'
  | 'curl'
  | 'etcd'
  | 'garage'
  | 'gcc'
  | 'go'
  | 'h2load'
  | 'minio'
  | 'mke2fs'
  | 'nginx'
  | 'postgres'
  | 'rclone'
  | 'restic'
  | 'rsync'
  | 'sqlite3'
  | 'time'
  | 'weed'
  | 'wrk'
  | 'zstd';

/** Debian installs servers in /usr/sbin, which is not on a user's PATH. */
const folders = [...(process.env.PATH ?? '').split(':').filter((folder) => folder !== ''), '/usr/sbin'];

/** The path of the program; undefined when it is not installed. */
export function findProgram(name: Program): string | undefined {
  return folders.map((folder) => join(folder, name)).find(isExecutable);
}

function isExecutable(path: string): boolean {
  try {
    accessSync(path, constants.X_OK);
    return true;
  } catch {
    return false;
  }
}

export function missingPrograms(names: readonly Program[]): Program[] {
  return names.filter((name) => findProgram(name) === undefined);
}

/** A line for the report. */
export function describeMissing(name: Program): string {
  return `Omitted: ${name} is not on the PATH. \`bench/install-peers ${name}\` installs it.`;
}
