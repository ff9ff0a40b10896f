// A `RowDb` that simulates crashes: acknowledged writes survive, and the interrupted write may or may not.

import { CairnError } from '../../../src/base/errors.js';
import type { RowChange } from '../../../src/meta/row-db.js';
import type { SeededRandom } from '../simulation/random.js';
import { MemoryRowDb } from './memory-row-db.js';

export class ForgetfulRowDb extends MemoryRowDb {
  #writes: (readonly RowChange[])[] = [];
  #writesLeft = Number.POSITIVE_INFINITY;
  #lost: (readonly RowChange[])[] = [];

  /** After this many writes, the next one and all later ones fail. */
  failAfter(writes: number): void {
    this.#writesLeft = writes;
  }

  override async write(changes: readonly RowChange[]): Promise<void> {
    if (this.#writesLeft-- <= 0) {
      this.#lost.push(changes);
      throw new CairnError('storage', 'the machine has stopped');
    }
    this.#writes.push(changes);
    await super.write(changes);
  }

  /** The database that the next process finds. This one accepts no more writes. */
  async crash(random: SeededRandom): Promise<ForgetfulRowDb> {
    this.failAfter(0);
    const next = new ForgetfulRowDb();
    const met = random.chance(0.5) ? this.#lost.slice(0, 1) : [];
    for (const changes of [...this.#writes, ...met]) await next.write(changes);
    return next;
  }

  /** The keys of all rows that begin with a prefix. */
  async rowsOf(prefix: string): Promise<Uint8Array[]> {
    const gte = Buffer.from(prefix);
    const cursor = this.cursor({ gte, lt: Buffer.from([...gte.subarray(0, -1), gte.at(-1)! + 1]) });
    return (await cursor.next(Number.MAX_SAFE_INTEGER)).map(([key]) => key);
  }
}
