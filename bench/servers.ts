// Servers for scenarios that do not measure startup or shutdown. Each scenario gets its own, unless `shareServers` was
// called: a quick run would otherwise mostly wait for servers to start.

import { join } from 'node:path';
import { defaultsWithin, readContainerLimits } from '../src/server/config/container-limits.js';
import { type ServerProcess, spawnCairn } from './processes.js';

let directoryOfShared: string | undefined;
const shared = new Map<string, Promise<ServerProcess>>();

/** Makes later scenarios share servers, whose data goes into `directory`. */
export function shareServers(directory: string): void {
  directoryOfShared = directory;
}

export async function closeSharedServers(): Promise<void> {
  for (const server of shared.values()) await (await server).close();
}

function defaultsOf(hasBusyMainThread: boolean) {
  const { workers } = defaultsWithin(readContainerLimits(), hasBusyMainThread);
  const threads = ['one thread', '1 worker'][workers] ?? `${workers} workers`;
  return { flag: `--workers=${workers}`, label: `by default (${threads})` } as const;
}

/** The flag for the server's default number of workers, and the row label for a server started with it. */
export const { flag: defaultThreads, label: byDefault } = defaultsOf(false);
export const cacheDefaults = defaultsOf(true);
export const replicaDefaults = defaultsOf(true);

/** Single-threaded unless `flags` includes `defaultThreads`. */
export async function openCairn(
  directory: string,
  ...flags: readonly ('--no-fast-path' | '--gateway=bazel' | typeof defaultThreads)[]
): Promise<ServerProcess> {
  if (directoryOfShared === undefined) return spawnCairn(directory, flags);
  const key = flags.join();
  const server = shared.get(key) ?? spawnCairn(join(directoryOfShared, `shared${key}`), flags);
  shared.set(key, server);
  return { ...(await server), close: async () => {} };
}
