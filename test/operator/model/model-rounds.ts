// The rounds of the model. Each starts an empty deployment with workers, runs the workload, and deletes everything.

import { vi } from 'vitest';
import { smallDisks } from '../../support/disk/small-disk.js';
import { freePorts } from '../../support/network/free-ports.js';
import { describeWith } from '../../support/runner/shared.js';
import { itRandom } from '../../support/simulation/it-random.js';
import { withDirectory } from '../../support/stores/local-store.js';
import { Operator, type Setup } from '../operator.js';
import { addAccount, changeSettings } from './administration.js';
import { expectEmptyAfterDeletion, rowsOf } from './empty-deployment.js';
import { lowerClientLimits, serverFlags, serverVariables } from './lowered-limits.js';
import { Workload } from './workload.js';
import { namespaces, World } from './world.js';

/** A step costs several times as much on several servers. */
const stepsCounts = { oneServer: 160, severalServers: 100 };

export function describeModel(
  name: string,
  roundsCount: number,
  makeSetup: (directory: string, seed: number) => Promise<Setup>,
): void {
  describeWith(name, 'small disks', smallDisks, () => {
    itRandom('keeps the invariants of the model', roundsCount, (random) =>
      withDirectory(async (directory) => {
        const operator = new Operator(await makeSetup(directory, random.seed), random, directory);
        await operator.runAndClose(() => runRound(operator));
      }),
    );
  });
}

async function runRound(operator: Operator): Promise<void> {
  const { servers } = operator.setup;
  const world = new World(operator);
  const restoreLimits = lowerClientLimits();
  vi.stubEnv('XDG_CACHE_HOME', operator.newPath('cache'));
  try {
    // In the model, a public namespace lets every caller look up blobs.
    operator.flags = [...serverFlags, '--public-blobs'];
    operator.gateways = ['all'];
    for (const server of servers) server.env = { ...server.env, ...serverVariables };
    const s3Ports = await freePorts(servers.length);
    for (const server of servers) server.s3Port = s3Ports.pop();
    await operator.start(...servers);
    await operator.createAdmin();
    await operator.untilHealthy();
    world.root.useToken({ token: servers[0]!.token! });
    for (const caller of world.accounts) await addAccount(world, caller);
    const rowsBefore = await rowsOf(world);
    for (const namespace of namespaces) await changeSettings(world, namespace);
    await new Workload(world).run(servers.length === 1 ? stepsCounts.oneServer : stepsCounts.severalServers);
    await expectEmptyAfterDeletion(world, rowsBefore);
  } finally {
    world.close();
    restoreLimits();
    vi.unstubAllEnvs();
  }
}
