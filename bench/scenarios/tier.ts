// A real build with Bazel 9 that takes every action from a distant cache, directly and through a warm tier. Then the jobs
// of `tier-cold.ts`.

import { join } from 'node:path';
import {
  type BazelAction,
  BazelWorkspace,
  bazelProgram,
  grpcCache,
  remoteHits,
} from '../../test/support/build-caches/bazel-workspace.js';
import type { Effort, Subject } from '../harness.js';
import { startLatencyProxy } from '../latency-proxy.js';
import { Link } from '../less-data/link.js';
import { spawnCairn } from '../processes.js';
import { describeMissing, findProgram } from '../programs.js';
import { compare } from '../report.js';
import { largeCache, spawnSecuredCairn } from '../secured-cairn.js';
import { coldTier } from './tier-cold.js';

const [roundTripMilliseconds, megabitsPerSecond] = [60, 100];
const about =
  `After \`bazel clean\`, Bazel 9 finds every result and fetches every output, with 8 jobs. The outputs are random bytes. The link to the cache has a round trip of ${roundTripMilliseconds} ms ` +
  `and ${megabitsPerSecond} Mbit/s. The tier is on Bazel's side of it, and an earlier build has read the outputs through it.`;

function workloadOf(count: number, kibibytes: number, budget: number) {
  const actionAt = (_: unknown, index: number): BazelAction => ({
    name: `action-${kibibytes}-${index}`,
    script: `head -c ${1024 * kibibytes} /dev/urandom > "$0"`,
  });
  const actions = Array.from({ length: count }, actionAt);
  return { actions, budget, title: `Tier: ${count} hits with outputs of ${kibibytes} KiB` };
}

/** `scale` is the share of the full amount of work. */
export async function tier(directory: string, scale: number, effort: Effort): Promise<string> {
  const warm = await warmTier(directory, scale, effort);
  const link = { roundTripMilliseconds, megabitsPerSecond };
  return `${warm}\n${await coldTier(join(directory, 'cold'), link, scale, effort)}`;
}

async function warmTier(directory: string, scale: number, effort: Effort): Promise<string> {
  const program = findProgram(bazelProgram);
  const workloads = [
    workloadOf(Math.ceil(100 * scale), 4, 1),
    workloadOf(Math.ceil(12 * scale), Math.ceil(8192 * scale), 3),
  ];
  if (program === undefined)
    return workloads.map(({ title }) => `## ${title}\n\n${describeMissing(bazelProgram)}\n`).join('\n');
  const opened: { close(): unknown }[] = [];
  const closedLater = <T extends { close(): unknown }>(resource: T): T => {
    opened.unshift(resource);
    return resource;
  };
  try {
    const central = closedLater(await spawnSecuredCairn(join(directory, 'central'), largeCache.flags));
    const link = closedLater(await Link.open(megabitsPerSecond));
    link.target = Number(new URL(central.url).port);
    const far = closedLater(await startLatencyProxy(`http://${link.address}`, roundTripMilliseconds));
    const env = { ...process.env, CAIRN_UPSTREAM_TOKEN: central.token };
    const near = closedLater(await spawnCairn(join(directory, 'tier'), [`--upstream=${far.url}`], { env }));
    const bazel = closedLater(
      await BazelWorkspace.create(
        program,
        join(directory, 'bazel'),
        workloads.flatMap(({ actions }) => actions),
      ),
    );
    const buildAt = (url: string) => ({ salt: 'tier', flags: [...grpcCache(url, central.token), '--jobs=8'] });
    await bazel.build(buildAt(central.url));
    const sections: string[] = [];
    for (const { actions, budget, title } of workloads) {
      const hitsAt = (url: string): Pick<Subject, 'prepare' | 'run'> => ({
        prepare: () => bazel.clean(),
        async run() {
          const log = await bazel.build({ ...buildAt(url), targets: actions.map(({ name }) => name) });
          if (remoteHits(log) !== actions.length)
            throw new Error(`the build did not use the cache as intended: ${log}`);
          return actions.length;
        },
      });
      // The discarded first run warms the tier.
      const subjects = [
        { name: 'without a tier', server: central, ...hitsAt(far.url) },
        { name: 'through a warm tier', server: [central, near], budget, ...hitsAt(near.url) },
      ];
      sections.push(
        await compare({ title, about, unit: 'actions', baselineCount: 1, subjects, close: async () => {} }, effort),
      );
    }
    return sections.join('\n');
  } finally {
    for (const resource of opened) await resource.close();
  }
}
