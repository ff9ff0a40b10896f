// One round of the operator test: every action once, in an order that the seed decides, with traffic in between.

import type { SeededRandom } from '../support/random.js';
import { type Actions, rollingRestart } from './common-actions.js';
import { doors } from './doors.js';
import { Operator, type Setup } from './operator.js';

export interface Round<S extends Setup> {
  readonly setup: S;
  readonly actions: Actions<S>;
  readonly random: SeededRandom;
  readonly directory: string;
  /** The command of release 0.2.0. Rounds with odd seeds begin with it, and upgrade. */
  readonly release: string;
}

export async function runRound<S extends Setup>({
  setup,
  actions,
  random,
  directory,
  release,
}: Round<S>): Promise<void> {
  const operator = new Operator(setup, random, directory);
  // To look into one action: CAIRN_ACTIONS=drain.
  const waiting = Object.entries(actions).filter(([name]) => name.match(process.env.CAIRN_ACTIONS ?? ''));
  try {
    const isUpgraded = random.seed % 2 === 1;
    if (isUpgraded) for (const server of setup.servers) server.program = release;
    await operator.start(...setup.servers);
    for (const door of doors) {
      await operator.until(`a ${door.name} is stored`, async () => (await operator.write(door)) !== undefined);
    }
    if (isUpgraded) {
      operator.note('== upgrade from 0.2.0');
      await rollingRestart(operator, (server) => {
        server.program = undefined;
      });
    }
    await operator.untilWell();
    while (waiting.length > 0) {
      const [name, action] = waiting.splice(random.below(waiting.length), 1)[0]!;
      operator.note(`== ${name}`);
      await operator.traffic();
      await action(operator);
      await operator.verify();
    }
  } catch (cause) {
    const { journal } = operator;
    const steps = journal.filter((line, at) => line.includes(' == ') || at >= journal.length - 60);
    const logs = setup.servers.map(({ name, log }) => `log of ${name}:\n${log.slice(-3000)}`);
    throw new Error([...steps, ...logs].join('\n'), { cause });
  } finally {
    await operator.close();
  }
}
