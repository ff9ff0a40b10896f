// A real build with Bazel 9, first storing every action and then taking every action from the cache. Bazel takes most
// of the elapsed time itself, so the figure that compares the servers is their CPU time.

import { join } from 'node:path';
import {
  type BazelAction,
  BazelWorkspace,
  bazelProgram,
  grpcCache,
  printSlice,
  remoteHits,
} from '../../test/support/build-caches/bazel-workspace.js';
import type { Effort, Scenario, Subject } from '../harness.js';
import { spawnBazelRemote } from '../peers/bazel-remote.js';
import { closeAll, type ServerProcess } from '../processes.js';
import { findProgram, missingPrograms } from '../programs.js';
import { compare } from '../report.js';
import { largeCache, spawnSecuredCairn } from '../secured-cairn.js';

const [outputBytesMin, outputBytesMax] = [2 ** 10, 2 ** 21];
const baseline = 'bazel-remote, by default (zstd)';

interface Cache extends Pick<Subject, 'name' | 'cpuAtLeast'> {
  readonly server: ServerProcess;
  readonly flags: readonly string[];
}

/** The sizes are spread evenly on a logarithmic scale. */
function actionsOf(count: number): Promise<BazelAction[]> {
  return Promise.all(
    Array.from({ length: count }, async (_, index) => {
      const size = Math.round(outputBytesMin * (outputBytesMax / outputBytesMin) ** (index / (count - 1)));
      return { name: `action-${index}`, script: `${await printSlice(index, size)} > "$0"` };
    }),
  );
}

async function openCaches(directory: string): Promise<Cache[]> {
  const server = await spawnSecuredCairn(join(directory, 'cairn'), largeCache.flags);
  const caches: Cache[] = [];
  for (const [name, mode] of [
    [baseline, 'zstd'],
    ['bazel-remote, uncompressed', 'uncompressed'],
  ] as const) {
    const peer = await spawnBazelRemote(join(directory, mode), { storage_mode: mode });
    if (peer !== undefined) caches.push({ name, server: peer, flags: grpcCache(peer.grpcUrl) });
  }
  const target = caches.length > 0 && { cpuAtLeast: { [baseline]: 1 } };
  return [
    ...caches,
    { name: `Cairn, ${largeCache.label}`, server, flags: grpcCache(server.url, server.token), ...target },
  ];
}

export async function cachedBuild(directory: string, count: number, effort: Effort): Promise<string> {
  const program = findProgram(bazelProgram);
  const workspace = program && (await BazelWorkspace.create(program, join(directory, 'bazel'), await actionsOf(count)));
  const caches = workspace ? await openCaches(directory) : [];
  let saltsCount = 0;
  const lastSalts = new Map<Cache, number>();
  const subject = (cache: Cache, isStoring: boolean, bazel: BazelWorkspace): Subject => ({
    ...cache,
    prepare: () => bazel.clean(),
    async run() {
      if (isStoring) lastSalts.set(cache, saltsCount++);
      const log = await bazel.build({ salt: `${lastSalts.get(cache)}`, flags: cache.flags });
      if (remoteHits(log) !== (isStoring ? 0 : count) || log.includes('WARNING: Remote Cache'))
        throw new Error(`the build did not use the cache as intended: ${log}`);
      return count;
    },
  });
  const scenario = (title: string, about: string, isStoring: boolean): Scenario => ({
    title: `Build: ${count} actions ${title}`,
    about,
    unit: 'actions',
    baselineCount: 1,
    missing: missingPrograms([bazelProgram, 'bazel-remote']),
    subjects: workspace ? caches.map((cache) => subject(cache, isStoring, workspace)) : [],
    close: async () => {},
  });
  const storing =
    'Bazel 9 runs every action and uploads its output, a slice of an executable of 1 KiB to 2 MiB. Bazel takes most of the elapsed time itself, so compare the CPU time of the servers.';
  const hitting = 'After `bazel clean`. Bazel finds every result in the cache, and fetches every output.';
  try {
    return [
      await compare(scenario('into the cache', storing, true), effort),
      await compare(scenario('from the cache', hitting, false), effort),
    ].join('\n');
  } finally {
    if (workspace) await workspace.close();
    await closeAll(caches.map(({ server }) => server));
  }
}
