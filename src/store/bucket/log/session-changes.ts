// The changes that one session makes to what all nodes see, one after the other. Each takes effect once or not at all, also when its
// answer is lost and it is sent again: every change has a number, and is made only as long as no later one was.
//
// When the session is over, none takes effect any more. This node hears of that from the order, too, before it answers anybody; but
// others may have deleted by then what a late change would name.

import { backoff } from '../../../base/async/backoff.js';
import { type Clock, sleep } from '../../../base/clock.js';
import { CairnError, errorCode } from '../../../base/errors.js';
import { limits } from '../../../base/limits.js';
import type { Random } from '../../../base/random.js';
import { present } from '../../../meta/keys.js';
import type { Compare, KvStore, Operation, TxnResult } from '../../../meta/kv.js';
import { decodeNumber, encodeNumber, lastChangeKey, sessionKey } from '../format/commit-log-rows.js';

export interface Change {
  /** Once one of them does not hold, none of them may ever hold again: an earlier attempt may still be on its way. */
  readonly compares?: readonly Compare[] | undefined;
  readonly success: readonly Operation[];
}

export interface OwnChangesDeps {
  readonly kv: Pick<KvStore, 'txn'>;
  readonly clock: Clock;
  readonly random: Random;
  readonly session: string;
  /** Called when a change is refused because the session is over. */
  readonly onOver: (reason: unknown) => void;
}

export class OwnChanges {
  readonly #deps: OwnChangesDeps;
  #last = 0;
  #confirmed = 0;
  /** The change that was asked for last. Never rejects. */
  #before: Promise<unknown> = Promise.resolve();

  constructor(deps: OwnChangesDeps) {
    this.#deps = deps;
  }

  /** The number of the last change that is known to be made. Metadata that knows of fewer has gone back to an older state. */
  get confirmed(): number {
    return this.#confirmed;
  }

  /** The number of the next change, if none is under way. */
  get next(): number {
    return this.#last + 1;
  }

  /**
   * Returns whether it was made: not if one of its compares did not hold. Fails with `unavailable` when the metadata does not answer
   * in time; then nobody knows.
   */
  make(change: Change): Promise<boolean> {
    const end = this.#deps.clock.monotonic() + limits.bucketTimeoutMilliseconds;
    const made = this.#before.then(() => this.#make(change, end));
    this.#before = made.catch(() => {});
    return made;
  }

  async #make({ compares = [], success }: Change, end: number): Promise<boolean> {
    const { kv, clock, random, session, onOver } = this.#deps;
    // Those before it have waited in vain.
    if (clock.monotonic() >= end) throw new CairnError('unavailable', 'the metadata does not answer');
    const number = ++this.#last;
    const [last, self] = [lastChangeKey(session), sessionKey(session)];
    const isNext: Compare = { key: last, target: 'value', is: '<', value: encodeNumber(number) };
    // Otherwise the metadata has gone back to an older state.
    const isKnown: Compare[] =
      this.#confirmed === 0 ? [] : [{ key: last, target: 'value', is: '>', value: encodeNumber(this.#confirmed - 1) }];
    const read = (key: Uint8Array): Operation => ({ kind: 'range', range: { start: key } });
    const txn = {
      compares: [present(self), isNext, ...isKnown, ...compares],
      success: [...success, { kind: 'put', key: last, value: encodeNumber(number) } as const],
      failure: [read(last), read(self)],
    };
    const attempt = async (): Promise<TxnResult | undefined> => {
      try {
        return await kv.txn(txn);
      } catch (error) {
        const mayPass = ['unavailable', 'timeout', 'overloaded'].includes(errorCode(error));
        if (!mayPass || clock.monotonic() >= end) throw error;
        return undefined;
      }
    };
    let answer = await attempt();
    for (let failures = 0; answer === undefined; failures++) {
      await sleep(clock, backoff(failures, limits.bucketRetryMilliseconds, random));
      answer = await attempt();
    }
    if (answer.succeeded) {
      this.#confirmed = number;
      return true;
    }
    const [made, alive] = answer.results.map((result) => (result.kind === 'range' ? result.items[0] : undefined));
    // An earlier attempt took effect, and its answer was lost.
    if (made !== undefined && decodeNumber(made.value) >= number) {
      this.#confirmed = number;
      return true;
    }
    const isForgotten = made !== undefined && decodeNumber(made.value) < this.#confirmed;
    if (alive !== undefined && !isForgotten) return false;
    const over = new CairnError('unavailable', 'the other nodes took this one for dead: try again');
    onOver(over);
    throw over;
  }
}
