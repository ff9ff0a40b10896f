// Syncs a directory of small files, first cold and then unchanged. The baseline is the faster of restic (local
// repository) and casync (local store, with its cache and zstd, its fastest compression), if installed. Both compress;
// Cairn does so only later, and sends to a server process. Cairn and restic fsync before they exit; casync does not. The files
// are in the page cache. Each cold sync gets a new Cairn server with a cold JIT.

import { execFile } from 'node:child_process';
import { mkdir, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import type { Scenario, Subject } from '../harness.js';
import { cairn, type ServerProcess, spawnCairn } from '../processes.js';
import { findProgram, missingPrograms } from '../programs.js';
import { defaultThreads } from '../servers.js';

const run = promisify(execFile);
const filesPerDirectory = 100;

/** A seeded linear congruential generator of numbers in [0, 1). */
function numbers(seed: number): () => number {
  let state = seed;
  return () => {
    state = (Math.imul(state, 1_664_525) + 1_013_904_223) >>> 0;
    return state / 2 ** 32;
  };
}

/**
 * Writes distinct text files of 200 bytes to 8 KiB. Word frequencies are skewed, so that they compress to about a
 * third. Identical files would be free for a tool that compresses many files together.
 */
export async function makeFiles(directory: string, count: number): Promise<void> {
  const random = numbers(1);
  const letters = 'abcdefghijklmnopqrstuvwxyz';
  const word = () => Array.from({ length: 2 + Math.floor(9 * random()) }, () => letters[Math.floor(26 * random())]);
  const words = Array.from({ length: 4096 }, () => word().join(''));
  const text = (size: number, start: string) => {
    let all = start;
    while (all.length < size) all += ` ${words[Math.floor(random() * random() * words.length)]}`;
    return all.slice(0, size);
  };
  for (let first = 0; first < count; first += filesPerDirectory) {
    const folder = join(directory, `part-${first / filesPerDirectory}`);
    await mkdir(folder, { recursive: true });
    const names = Array.from({ length: Math.min(filesPerDirectory, count - first) }, (_, i) => first + i);
    await Promise.all(
      names.map((name) => {
        return writeFile(join(folder, `file-${name}.txt`), text(200 + ((name * 7919) % 7992), `${name}`));
      }),
    );
  }
}

/** A tool that syncs the files into a store, and can empty that store. */
interface Tool {
  readonly name: string;
  /** The server that the command calls, if any. */
  readonly server?: ServerProcess | undefined;
  empty(): Promise<void>;
  sync(): Promise<void>;
  close?(): Promise<void>;
}

function restic(directory: string, files: string): Tool {
  const repository = join(directory, 'restic');
  const env = {
    ...process.env,
    RESTIC_REPOSITORY: repository,
    RESTIC_PASSWORD: 'x',
    RESTIC_CACHE_DIR: `${repository}-cache`,
  };
  return {
    name: 'restic backup',
    async empty() {
      for (const path of [repository, env.RESTIC_CACHE_DIR]) await rm(path, { recursive: true, force: true });
      await run('restic', ['init'], { env });
    },
    async sync() {
      await run('restic', ['backup', '--quiet', files], { env });
    },
  };
}

function casync(directory: string, files: string): Tool {
  const store = join(directory, 'store.castr');
  const cache = join(directory, 'store.cache');
  return {
    name: 'casync make',
    async empty() {
      for (const path of [store, cache]) await rm(path, { recursive: true, force: true });
    },
    async sync() {
      await run('casync', [
        'make',
        '--compression=zstd',
        `--store=${store}`,
        `--cache=${cache}`,
        join(directory, 'store.caidx'),
        files,
      ]);
    },
  };
}

function cairnSync(directory: string, files: string): Tool {
  const data = join(directory, 'cairn');
  const memory = join(directory, 'cairn-cache');
  let server: ServerProcess | undefined;
  return {
    name: 'cairn sync',
    get server() {
      return server;
    },
    async empty() {
      await server?.close();
      for (const path of [data, memory]) await rm(path, { recursive: true, force: true });
      server = await spawnCairn(data, [defaultThreads]);
    },
    async sync() {
      const env = { ...process.env, XDG_CACHE_HOME: memory };
      await run(process.execPath, [cairn, 'sync', files, '--server', server!.url], { env });
    },
    async close() {
      await server?.close();
    },
  };
}

export async function syncs(directory: string, count: number, again: boolean): Promise<Scenario> {
  const files = join(directory, 'files');
  await makeFiles(files, count);
  const others: Tool[] = [];
  if (findProgram('restic')) others.push(restic(directory, files));
  if (findProgram('casync')) others.push(casync(directory, files));
  const ours = cairnSync(directory, files);
  const tools = [...others, ours];
  if (again) {
    for (const tool of tools) {
      await tool.empty();
      await tool.sync();
    }
  }
  const subjectOf = (tool: Tool): Subject => ({
    name: tool.name,
    get server() {
      return tool.server ? [process, tool.server] : process;
    },
    ...(tool === ours && others.length > 0 ? { budget: 1 } : {}),
    ...(again ? {} : { prepare: () => tool.empty() }),
    async run() {
      await tool.sync();
      return count;
    },
  });
  return {
    title: `Sync of ${count.toLocaleString('en-US')} small files, ${again ? 'when nothing has changed' : 'the first time'}`,
    about:
      "Cairn's server runs with default settings. Each tool starts a new process for each sync, and finds the files in the page cache. restic and Cairn sync what they write, casync does not; restic and casync compress. Cairn's CPU time includes its server's.",
    unit: 'files',
    missing: missingPrograms(['restic', 'casync']),
    subjects: tools.map(subjectOf),
    baselineCount: Math.max(1, others.length),
    baseline: 'fastest',
    close: async () => {
      for (const tool of tools) await tool.close?.();
    },
  };
}
