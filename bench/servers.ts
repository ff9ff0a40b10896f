// Servers for parts that need an ordinary one, and do not measure its start or its end. Each part gets one of its own. After
// `shareServers` all get the same one, since a quick run would otherwise mostly wait for servers to start.

import { join } from 'node:path';
import { defaultWorkers } from '../src/server/config/config.js';
import { type ServerProcess, spawnCairn } from './processes.js';

let directoryOfShared: string | undefined;
const shared = new Map<string, Promise<ServerProcess>>();

/** Has all later parts share their servers, which keep their data in this directory. */
export function shareServers(directory: string): void {
  directoryOfShared = directory;
}

export async function closeSharedServers(): Promise<void> {
  for (const server of shared.values()) await (await server).close();
}

/** The flag for as many workers as a server has when it is not told how many. */
export const defaultThreads = `--workers=${defaultWorkers()}` as const;

/** How a row says that its server has that many. */
export const byDefault: string =
  defaultWorkers() === 0 ? 'by default (one thread)' : `by default (${defaultWorkers()} workers)`;

/** With one thread, unless a flag says otherwise. */
export async function openCairn(
  directory: string,
  ...flags: readonly ('--no-lane' | '--gateway=bazel' | typeof defaultThreads)[]
): Promise<ServerProcess> {
  if (directoryOfShared === undefined) return spawnCairn(directory, flags);
  const key = flags.join();
  const server = shared.get(key) ?? spawnCairn(join(directoryOfShared, `shared${key}`), flags);
  shared.set(key, server);
  return { ...(await server), close: async () => {} };
}
