// The rounds of the operator test. A round runs its actions once, in an order that the seed decides, with traffic in
// between. A round with an odd seed starts on the last release, and upgrades it. A round with accounts converts blobs
// first, so that the other actions meet compressed and chunked ones.

import { beforeAll } from 'vitest';
import { smallDisks } from '../support/disk/small-disk.js';
import { compileRelease, findRelease } from '../support/releases/released-program.js';
import { describeWith } from '../support/runner/shared.js';
import { itRandom } from '../support/simulation/it-random.js';
import type { SeededRandom } from '../support/simulation/random.js';
import { withDirectory } from '../support/stores/local-store.js';
import { type Actions, convertingAction, rollingRestart } from './common-actions.js';
import { interfaces } from './interfaces.js';
import { Operator, type Setup } from './operator.js';

export function describeOperator<S extends Setup>(
  name: string,
  roundsCount: number,
  makeSetup: (directory: string, seed: number) => Promise<S>,
  actions: Actions<S>,
): void {
  describeWith(name, 'small disks and the history of releases', smallDisks && findRelease('0.11.0'), (version) => {
    let release: string;

    beforeAll(async () => {
      release = await compileRelease(version);
    });

    itRandom('survives operator actions, and reports its status correctly', roundsCount, (random) =>
      withDirectory(async (directory) =>
        runRound({ setup: await makeSetup(directory, random.seed), actions, random, directory, release }),
      ),
    );
  });
}

interface Round<S extends Setup> {
  readonly setup: S;
  readonly actions: Actions<S>;
  readonly random: SeededRandom;
  readonly directory: string;
  /** The command of the last release. */
  readonly release: string;
}

/**
 * One node and the bucket each have a round with accounts and one without. With the seeds of a normal run, these two divide
 * the actions between them, except for those that depend on the metadata engine.
 */
function isInRound(action: string, index: number, { replicas, hasAccounts }: Setup, seed: number): boolean {
  if (seed > 2) return true;
  if (replicas !== undefined || action.includes('meta')) return true;
  const isWithAccounts = action === convertingAction || index % 2 === 1;
  return isWithAccounts === (hasAccounts === true);
}

async function runRound<S extends Setup>({ setup, actions, random, directory, release }: Round<S>): Promise<void> {
  const operator = new Operator(setup, random, directory);
  // To run a single action, set CAIRN_ACTIONS=drain, for example.
  const chosen = process.env.CAIRN_ACTIONS;
  const waiting = Object.entries(actions).filter(([name], index) =>
    chosen === undefined ? isInRound(name, index, setup, random.seed) : name.match(chosen),
  );
  await operator.runAndClose(async () => {
    const isUpgraded = random.seed % 2 === 1;
    if (isUpgraded) for (const server of setup.servers) server.program = release;
    await operator.start(...setup.servers);
    for (const via of interfaces) {
      await operator.until(`a ${via.name} is stored`, async () => (await operator.write(via)) !== undefined);
    }
    if (isUpgraded) {
      operator.logStep('== upgrade from the last release');
      await rollingRestart(operator, (server) => {
        server.program = undefined;
      });
    }
    if (setup.hasAccounts) await operator.createAdmin();
    await operator.untilHealthy();
    while (waiting.length > 0) {
      const first = waiting.findIndex(([name]) => setup.hasAccounts && name === convertingAction);
      const [name, action] = waiting.splice(first >= 0 ? first : random.below(waiting.length), 1)[0]!;
      operator.logStep(`== ${name}`);
      await operator.traffic();
      await action(operator);
      // `untilHealthy` ends with the same check.
      if (!operator.journal.at(-1)!.endsWith(' healthy')) await operator.verify();
    }
  });
}
