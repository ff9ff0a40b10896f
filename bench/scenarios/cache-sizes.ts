// The trace of `full-cache` on full caches of two sizes. The cost of a lookup must not grow with the cache.

import { join } from 'node:path';
import { BuildTrace } from '../build-trace.js';
import { closeAll } from '../processes.js';
import { formatNumber } from '../report.js';
import { type SecuredCairn, spawnSecuredCairn } from '../secured-cairn.js';
import { cacheDefaults } from '../servers.js';
import { type Cache, type Figures, runTrace } from '../trace-run.js';

const roundsCount = 4;
/** About 25 lookups for each MiB fill a cache. A tiny one takes more, because its outputs are smaller. */
const fillingLookupsMax = (limitMib: number) => 10_000 + 100 * limitMib;
/** Allows for the noise between runs. */
const growthMax = 1.1;

interface Sized {
  readonly limitMib: number;
  readonly server: SecuredCairn;
  readonly rounds: Figures[];
  run(): Promise<Figures>;
}

/** `lookupsCount` is that of each round. */
export async function cacheSizes(
  directory: string,
  limitsMib: readonly number[],
  lookupsCount: number,
): Promise<string> {
  const caches: Sized[] = [];
  try {
    for (const limitMib of limitsMib) caches.push(await start(join(directory, `${limitMib}`), limitMib, lookupsCount));
    for (const cache of caches) await fill(cache, lookupsCount);
    // A round counts all CPU time since the last, so this one takes what a cache has spent while the others filled.
    for (const cache of caches) await cache.run();
    for (let round = 0; round < roundsCount; round++) {
      for (const cache of caches) cache.rounds.push(await cache.run());
    }
    return report(caches, roundsCount * lookupsCount);
  } finally {
    await closeAll(caches.map(({ server }) => server));
  }
}

async function start(directory: string, limitMib: number, lookupsCount: number): Promise<Sized> {
  const server = await spawnSecuredCairn(directory, [cacheDefaults.flag, `--cache=${limitMib}MiB`]);
  const before = { cpuSeconds: 0, writtenMib: 0, collections: 0 };
  const cache: Cache = { process: server, directory, url: server.url, headers: server.headers, before };
  const trace = new BuildTrace(limitMib * 2 ** 20);
  const nextActions = () => Array.from({ length: lookupsCount }, () => trace.next());
  return { limitMib, server, rounds: [], run: () => runTrace(cache, nextActions()) };
}

/** Runs the trace until the cache evicts, and one round more. */
async function fill({ limitMib, server, run }: Sized, lookupsCount: number): Promise<void> {
  for (let [done, hasEvicted] = [0, false]; !hasEvicted; done += lookupsCount) {
    if (done > fillingLookupsMax(limitMib)) throw new Error(`the cache of ${limitMib} MiB evicts nothing`);
    const metrics = await (await fetch(`${server.url}/metrics`, { headers: server.headers })).text();
    hasEvicted = /^cairn_cache_evicted_blobs_total [1-9]/m.test(metrics);
    await run();
  }
}

function report(caches: readonly Sized[], lookupsCount: number): string {
  const sum = ({ rounds }: Sized, figure: keyof Figures) => rounds.reduce((total, each) => total + each[figure], 0);
  const cost = (cache: Sized) => (1000 * sum(cache, 'cpuSeconds')) / lookupsCount;
  const rowOf = (cache: Sized) => {
    const { peakMib } = cache.rounds.at(-1)!;
    const figures = [sum(cache, 'hits') / roundsCount, sum(cache, 'uploadedMib'), sum(cache, 'failures'), peakMib];
    const ratio = cost(cache) / cost(caches[0]!);
    const cells = [cache.limitMib, ...figures, cost(cache)].map((figure) => formatNumber(figure));
    return `| ${cells.join(' | ')} | ${ratio.toFixed(2)}${ratio > growthMax ? ' **missed**' : ''} |`;
  };
  return [
    '## Full caches of two sizes',
    '',
    `The trace and the settings are those of the full cache above, and the trace has more targets for a larger cache. Each cache is filled until it evicts. They then take turns, flat out, for ${formatNumber(lookupsCount)} lookups each.`,
    '',
    `| limit, MiB | hits in 1,000 lookups | MiB uploaded | failures | peak memory, MiB | ms of CPU time for a lookup | ratio: ≤ ${growthMax} |`,
    '|---:|---:|---:|---:|---:|---:|---:|',
    ...caches.map(rowOf),
    '',
  ].join('\n');
}
