// A node that bootstraps a group alone on an empty directory may be a member of another group that has lost its volume. It has
// no peer to ask, but that group's members keep calling its address. So the new group is on probation: such a call stops the
// node until its next start.
//
// The caller cannot prove anything to a node without data. It is therefore believed only while little is at stake: the group
// has no other member, the peer port would also let the caller join, and the node has not yet run for the period of probation.

import type { Clock } from '../../base/clock.js';
import { CairnError } from '../../base/errors.js';

/** How long a node that has bootstrapped a group alone on an empty directory must run before no other group can stop it. */
export const raftProbationMilliseconds = 3_600_000;

export interface ProbationDeps {
  readonly name: string;
  readonly clock: Pick<Clock, 'after'>;
  readonly isAlone: () => boolean;
  /** Whether the peer port requires the group's secret. */
  readonly isClosed: () => Promise<boolean>;
  /** Called once, with an `unavailable` error. */
  readonly onFailed: (error: CairnError) => void;
  /** Called when the probation is over, which the node records. */
  readonly onPassed: () => void;
}

export class Probation {
  #isOver = false;
  #cancel = () => {};

  constructor(private readonly deps: ProbationDeps) {}

  start(): void {
    this.#cancel = this.deps.clock.after(raftProbationMilliseconds, () => {
      this.close();
      this.deps.onPassed();
    });
  }

  /** Takes a call that was meant for another group's member of this name. Never rejects. */
  async onMistaken(callerAddress: string): Promise<void> {
    const { name, isAlone, isClosed, onFailed } = this.deps;
    if (this.#isOver || !isAlone() || (await isClosed().catch(() => true)) || this.#isOver) return;
    this.close();
    const caller = /^[\w.:[\]-]{1,260}$/.test(callerAddress) ? ` at ${callerAddress}` : '';
    const message = `${name} has started a new cluster on an empty directory, but a member of another cluster${caller} expects its own ${name} at this address`;
    onFailed(new CairnError('unavailable', message));
  }

  close(): void {
    this.#isOver = true;
    this.#cancel();
  }
}

/** What an operator does about a failed probation. */
export function probationAdvice(name: string): string {
  return (
    `start the node with its own data directory: check --data and the volume. If that is lost, run \`cairn cluster replace ${name}\` ` +
    'in the other cluster, and start the node with an empty directory and --join. To keep or back up the new cluster, restart it with another --peer-listen'
  );
}
