// A build cache in its normal state: full, so that it evicts for every write. Both servers get the same trace. They are
// filled first, and then measured flat out, and at a rate that both sustain.

import { join } from 'node:path';
import { aboutTrace, BuildTrace } from '../build-trace.js';
import { compareNeighbor, neighborHitsRatioMin } from '../noisy-neighbor.js';
import { bazelRemoteDurability, spawnBazelRemote } from '../peers/bazel-remote.js';
import { closeAll, type ServerProcess, spawnCairn } from '../processes.js';
import { describeMissing } from '../programs.js';
import { formatNumber } from '../report.js';
import { spawnSecuredCairn } from '../secured-cairn.js';
import { selfSigned, tlsFlags } from '../self-signed.js';
import { cacheDefaults } from '../servers.js';
import { type Cache, clientsCount, connectionsCount, type Figures, runTrace } from '../trace-run.js';

const mib = 2 ** 20;
/** Lookups for each MiB of the limit: to fill the cache, in each measured run, and after a restart. */
const [fillingPerMib, measuredPerMib, warmingPerMib] = [36, 14, 4];
/** The steady rate, as a fraction of what the slower server does flat out. */
const steadyFraction = 0.5;
const [peakMibMax, collectionsPerGibMax] = [300, 10];

/** A label, a figure, and its bound given bazel-remote's figure. */
const rows: readonly (readonly [string, keyof Figures, ('≤' | '≥')?, ((theirs: number) => number)?])[] = [
  ['lookups per second', 'rate'],
  ['hits in 1,000 lookups', 'hits', '≥', (theirs) => theirs],
  ['refused stores, and hits without their outputs', 'failures', '≤', () => 0],
  ['MiB uploaded', 'uploadedMib'],
  ['MiB written to disk', 'writtenMib', '≤', (theirs) => 1.5 * theirs],
  ['CPU seconds', 'cpuSeconds', '≤', (theirs) => theirs],
  ['p99 of a store, ms', 'p99', '≤', (theirs) => theirs],
  ['peak memory, MiB', 'peakMib', '≤', () => peakMibMax],
  ['full garbage collections for each GiB uploaded', 'collectionsPerGib', '≤', () => collectionsPerGibMax],
  ['data directory, MiB', 'directoryMib'],
];

/** bazel-remote takes its limit in whole GiB, so a smaller run only shows that the scenario works. */
export async function fullCache(directory: string, limitMib: number): Promise<string> {
  const [ours, theirs] = [join(directory, 'cairn'), join(directory, 'bazel-remote')];
  const [flags, traced] = [[cacheDefaults.flag, `--cache=${limitMib}MiB`], { nodeFlags: ['--trace-gc'] }];
  const cairn = await spawnSecuredCairn(ours, flags, undefined, traced);
  let withTls: ServerProcess | undefined;
  const peer = await spawnBazelRemote(theirs, { storage_mode: 'zstd', max_size: `${Math.ceil(limitMib / 1024)}` });
  const before = { cpuSeconds: 0, writtenMib: 0, collections: 0 };
  const caches: Cache[] = [{ process: cairn, directory: ours, url: cairn.url, headers: cairn.headers, before }];
  if (peer !== undefined) caches.push({ process: peer, directory: theirs, url: peer.grpcUrl, before });
  const trace = new BuildTrace(limitMib * mib);
  const nextActions = (perMib: number) => Array.from({ length: perMib * limitMib }, () => trace.next());
  const runAll = async (perMib: number, perSecond?: number) => {
    const actions = nextActions(perMib);
    const figures: Figures[] = [];
    for (const cache of caches) figures.push(await runTrace(cache, actions, { perSecond }));
    return figures;
  };
  try {
    const filling = await runAll(fillingPerMib);
    const flatOut = await runAll(measuredPerMib);
    const steady = await runAll(measuredPerMib, steadyFraction * Math.min(...flatOut.map(({ rate }) => rate)));
    const largeMessages = await runTrace(caches[0]!, nextActions(measuredPerMib), { messageBytes: mib });
    await cairn.close();
    withTls = await spawnCairn(ours, [...flags, ...tlsFlags(await selfSigned(directory))], traced);
    const restarted: Cache = { ...caches[0]!, process: withTls, url: withTls.url, before };
    await runTrace(restarted, nextActions(warmingPerMib));
    const others = {
      'messages of 1 MiB': largeMessages,
      TLS: await runTrace(restarted, nextActions(measuredPerMib)),
      'TLS, and messages of 1 MiB': await runTrace(restarted, nextActions(measuredPerMib), { messageBytes: mib }),
    };
    await closeAll([withTls]);
    withTls = undefined;
    return [
      `## Full cache of ${formatNumber(limitMib)} MiB`,
      '',
      `Cairn runs with \`--cache\`, ${cacheDefaults.label}, with a token, and bazel-remote as it starts by default. ${clientsCount} clients make ` +
        `Bazel's calls on ${connectionsCount} connections, and check every download. ${aboutTrace} The trace first uploads ` +
        `${formatNumber(filling[0]!.uploadedMib)} MiB, of which Cairn refuses or loses ${filling[0]!.failures} results. Each table is one run ` +
        `of ${formatNumber(measuredPerMib * limitMib)} lookups. ${bazelRemoteDurability}. The count of collections omits ` +
        'those that V8 starts by a timer while the server is idle.',
      '',
      ...tableOf('flat out', flatOut),
      ...tableOf('at a steady rate', steady),
      ...countsTableOf(others),
      ...(await neighborTable(directory, limitMib)),
      ...(peer === undefined ? [describeMissing('bazel-remote'), ''] : []),
    ].join('\n');
  } finally {
    await closeAll([cairn, withTls, peer]);
  }
}

async function neighborTable(directory: string, limitMib: number): Promise<string[]> {
  const { beside, alone } = await compareNeighbor({
    cacheBytes: limitMib * mib,
    fillingCount: fillingPerMib * limitMib,
    measuredCount: measuredPerMib * limitMib,
    open: (bytes) =>
      spawnSecuredCairn(join(directory, `${bytes}`), [cacheDefaults.flag, `--cache=${bytes}`], 'read,write,admin'),
  });
  const bound = neighborHitsRatioMin * alone;
  return [
    '| Cairn alone, flat out | hits of the other builds in 1,000 lookups | budget |',
    '|---|---:|---|',
    `| a cache that is a tenth smaller | ${alone} | |`,
    `| beside a namespace with a quota of a tenth, which uploads three times the cache's size | ${beside} | ≥ ${formatNumber(bound)}${beside < bound ? ' **missed**' : ''} |`,
    '',
  ];
}

function tableOf(title: string, [ours, theirs]: readonly Figures[]): string[] {
  const lines = rows.map(([label, figure, relation, boundOf]) => {
    const bound = theirs && boundOf?.(theirs[figure]);
    const isMissed = bound !== undefined && (relation === '≤' ? ours![figure] > bound : ours![figure] < bound);
    const budget = bound === undefined ? '' : `${relation} ${formatNumber(bound)}${isMissed ? ' **missed**' : ''}`;
    return `| ${label} | ${formatNumber(ours![figure])} | ${theirs && !Number.isNaN(theirs[figure]) ? formatNumber(theirs[figure]) : ''} | ${budget} |`;
  });
  return [`| ${title} | Cairn | bazel-remote | budget |`, '|---|---:|---:|---|', ...lines, ''];
}

function countsTableOf(runs: Readonly<Record<string, Figures>>): string[] {
  const within = (figure: number, bound: number) => `${formatNumber(figure)}${figure > bound ? ' **missed**' : ''}`;
  return [
    `| Cairn alone, flat out | CPU seconds | failures | peak memory, MiB: ≤ ${peakMibMax} | full collections for each GiB: ≤ ${collectionsPerGibMax} |`,
    '|---|---:|---:|---:|---:|',
    ...Object.entries(runs).map(
      ([name, { cpuSeconds, failures, peakMib, collectionsPerGib }]) =>
        `| ${name} | ${formatNumber(cpuSeconds)} | ${within(failures, 0)} | ${within(peakMib, peakMibMax)} | ${within(collectionsPerGib, collectionsPerGibMax)} |`,
    ),
    '',
  ];
}
