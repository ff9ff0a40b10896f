// Applies one session's changes to the metadata, one at a time and at most once each. Every change has a sequence
// number and is conditional on no later one having been applied, so retrying after a lost response is idempotent.
//
// Every change is also conditional on the session's row, which fences off an expired session: other nodes may already
// have deleted the objects that its late change would register. And it is conditional on the marker of the `BucketProof`,
// which fences off a server whose bucket the others no longer use.

import { backoff } from '../../../base/async/backoff.js';
import { type Clock, sleep } from '../../../base/clock.js';
import { CairnError, errorCode } from '../../../base/errors.js';
import { bucketLimits } from '../../../base/limits/bucket.js';
import type { Random } from '../../../base/random.js';
import { present } from '../../../meta/keys.js';
import type { Compare, KvStore, Operation, TxnResult } from '../../../meta/kv.js';
import { decodeNumber, encodeNumber, lastChangeKey, markerKey, sessionKey } from '../format/commit-log-rows.js';
import type { BucketProof } from './bucket-proof.js';

export interface Change {
  /** A compare that has failed must never hold again, because an earlier attempt may still be in flight. */
  readonly compares?: readonly Compare[] | undefined;
  readonly success: readonly Operation[];
  /** The change is right even if this server has a different bucket than the others. */
  readonly isForAnyBucket?: boolean;
}

export interface SessionChangesDeps {
  readonly kv: Pick<KvStore, 'txn'>;
  readonly clock: Clock;
  readonly random: Random;
  readonly session: string;
  readonly proof?: Pick<BucketProof, 'isMarkerUnchanged' | 'followMarker'> | undefined;
  /** Aborted when a server that stops has given up on the metadata. No change is retried from then on. */
  readonly shutdownDeadline?: AbortSignal | undefined;
  /** Called when a change is refused because the session is over. */
  readonly onSessionLost: (reason: unknown) => void;
}

export class SessionChanges {
  #last = 0;
  #confirmed = 0;
  /** The most recently queued change. Never rejects. */
  #before: Promise<unknown> = Promise.resolve();

  constructor(private readonly deps: SessionChangesDeps) {}

  /** The number of the last confirmed change. Metadata with a lower number has been rolled back. */
  get confirmed(): number {
    return this.#confirmed;
  }

  /** The number of the next change, provided that none is queued. */
  get next(): number {
    return this.#last + 1;
  }

  /** False if a compare failed. Fails with `unavailable` if the metadata times out; the outcome is then unknown. */
  make(change: Change): Promise<boolean> {
    const end = this.deps.clock.monotonic() + bucketLimits.bucketTimeoutMilliseconds;
    const made = this.#before.then(() => this.#make(change, end));
    this.#before = made.catch(() => {});
    return made;
  }

  async #make(change: Change, end: number): Promise<boolean> {
    const { compares = [], success, isForAnyBucket } = change;
    const proof = isForAnyBucket ? undefined : this.deps.proof;
    const isSameMarker = proof === undefined ? [] : [proof.isMarkerUnchanged];
    const { kv, clock, random, session, onSessionLost, shutdownDeadline } = this.deps;
    // The deadline may have passed while this change was queued.
    if (clock.monotonic() >= end) throw new CairnError('unavailable', 'the metadata does not respond');
    const number = ++this.#last;
    const [last, self] = [lastChangeKey(session), sessionKey(session)];
    const isNext: Compare = { key: last, target: 'value', is: '<', value: encodeNumber(number) };
    // Detects a rollback of the metadata.
    const isKnown: Compare[] =
      this.#confirmed === 0 ? [] : [{ key: last, target: 'value', is: '>', value: encodeNumber(this.#confirmed - 1) }];
    const read = (key: Uint8Array): Operation => ({ kind: 'range', range: { start: key } });
    const txn = {
      compares: [present(self), isNext, ...isKnown, ...isSameMarker, ...compares],
      success: [...success, { kind: 'put', key: last, value: encodeNumber(number) } as const],
      failure: [read(last), read(self), read(markerKey)],
    };
    const attempt = async (): Promise<TxnResult | undefined> => {
      try {
        return await kv.txn(txn);
      } catch (error) {
        const isTransient = ['unavailable', 'timeout', 'overloaded'].includes(errorCode(error));
        if (!isTransient || clock.monotonic() >= end || shutdownDeadline?.aborted) throw error;
        return undefined;
      }
    };
    let response = await attempt();
    for (let failures = 0; response === undefined; failures++) {
      await sleep(clock, backoff(failures, bucketLimits.bucketRetryMilliseconds, random), shutdownDeadline);
      response = await attempt();
    }
    if (response.succeeded) {
      this.#confirmed = number;
      return true;
    }
    const [made, alive, marker] = response.results.map((result) =>
      result.kind === 'range' ? result.items[0] : undefined,
    );
    // An earlier attempt took effect, but its response was lost.
    if (made !== undefined && decodeNumber(made.value) >= number) {
      this.#confirmed = number;
      return true;
    }
    const isForgotten = made !== undefined && decodeNumber(made.value) < this.#confirmed;
    if (alive !== undefined && !isForgotten) {
      if (isSameMarker.every(({ value }) => value === (marker?.revision ?? 0))) return false;
      await proof?.followMarker();
      return this.#make(change, end);
    }
    const over = new CairnError('unavailable', "this node's session has expired; try again");
    onSessionLost(over);
    throw over;
  }
}
