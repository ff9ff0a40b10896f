// A full backup of a running server, an incremental backup, and a restore to an empty machine. The baseline is restic
// with the same files; it compresses, and reads a directory rather than a server.

import { execFile } from 'node:child_process';
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import type { Scenario } from '../harness.js';
import { cairn, spawnCairn } from '../processes.js';
import { findProgram, missingPrograms } from '../programs.js';
import { defaultThreads } from '../servers.js';
import { makeFiles } from './sync.js';

const run = promisify(execFile);

interface Tool {
  readonly name: string;
  /** Deletes all backups. */
  empty(): Promise<void>;
  backUp(): Promise<void>;
  restore(to: string): Promise<void>;
}

function restic(directory: string, files: string): Tool {
  const repository = join(directory, 'restic');
  const cache = `${repository}-cache`;
  const env = { ...process.env, RESTIC_REPOSITORY: repository, RESTIC_PASSWORD: 'x', RESTIC_CACHE_DIR: cache };
  return {
    name: 'restic',
    async empty() {
      for (const path of [repository, cache]) await rm(path, { recursive: true, force: true });
      await run('restic', ['init'], { env });
    },
    backUp: async () => void (await run('restic', ['backup', '--quiet', files], { env })),
    restore: async (to) => void (await run('restic', ['restore', 'latest', '--target', to], { env })),
  };
}

function ours(directory: string, url: string): Tool {
  const place = join(directory, 'place');
  const command = async (...args: string[]) => void (await run(process.execPath, [cairn, ...args]));
  return {
    name: 'cairn',
    empty: () => rm(place, { recursive: true, force: true }),
    backUp: () => command('backup', place, '--init', '--server', url),
    restore: (to) => command('restore', place, '--data', to),
  };
}

export interface Backups {
  readonly scenarios: readonly Scenario[];
  close(): Promise<void>;
}

export async function backups(directory: string, count: number): Promise<Backups> {
  const files = join(directory, 'files');
  await makeFiles(files, count);
  const server = await spawnCairn(join(directory, 'data'), [defaultThreads]);
  await run(process.execPath, [cairn, 'sync', files, '--name', 'files', '--server', server.url]);
  const tools = [...(findProgram('restic') ? [restic(directory, files)] : []), ours(directory, server.url)];
  const target = join(directory, 'restored');
  const scenarioOf = (
    what: string,
    prepare: (tool: Tool) => Promise<void>,
    work: (tool: Tool) => Promise<void>,
  ): Scenario => ({
    title: `${what} of ${count.toLocaleString('en-US')} small files`,
    about:
      "Each run is a new process. Both sync what they write. restic compresses, and reads a directory instead of a server. Cairn's CPU time includes its server's.",
    unit: 'files',
    missing: missingPrograms(['restic']),
    subjects: tools.map((tool) => ({
      name: tool.name,
      server: tool.name === 'restic' ? process : [process, server],
      prepare: () => prepare(tool),
      async run() {
        await work(tool);
        return count;
      },
    })),
    baselineCount: 1,
    close: async () => {},
  });
  const backUp = (tool: Tool) => tool.backUp();
  const first = scenarioOf('First backup', (tool) => tool.empty(), backUp);
  const next = scenarioOf('Next backup, without changes,', async () => {}, backUp);
  const ourFirst = { ...first.subjects.at(-1)!, name: 'cairn, first backup' };
  const ourNext = { ...next.subjects.at(-1)!, cpuAtLeast: { [ourFirst.name]: 10 } };
  return {
    scenarios: [
      first,
      { ...next, subjects: [...next.subjects.slice(0, -1), ourFirst, ourNext] },
      scenarioOf(
        'Restore',
        () => rm(target, { recursive: true, force: true }),
        (tool) => tool.restore(target),
      ),
    ],
    close: () => server.close(),
  };
}
