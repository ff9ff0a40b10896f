// Decides whether a running call still has its right, for every protocol. A call needs its permission, and the right to the
// names that it has used. One timer rechecks all calls, once per distinct caller. A write is also rechecked before the bytes
// that have arrived since a change of any account can take effect. Registering a call costs one map entry.

import { resultWithin } from '../../base/async/result-within.js';
import { SingleFlight } from '../../base/async/single-flight.js';
import type { Clock } from '../../base/clock.js';
import { CairnError, errorCode } from '../../base/errors.js';
import { TransientMap } from '../../base/memory/transient-map.js';
import { applyCurrentRights, operationOf, type Permission, type Principal } from './principal.js';

/** Interval of credential rechecks for in-flight calls, and consecutive misses that end an endless one: under a minute. */
export const credentialsRecheckMilliseconds = 10_000;
const credentialsRechecksMissedCountMax = 4;
/** A revoked call whose client has not got its status after this time is reset. */
export const revokedCallMillisecondsMax = 5000;
/** How long a write waits for its recheck. After that it continues, as through any outage of the metadata. */
const confirmationMillisecondsMax = 5000;

/** Returns an admitted principal with its current rights. Throws `unauthenticated` if its credentials have ended. */
export type Readmit = (principal: Principal, permission: Permission, forgivesExpiry: boolean) => Promise<Principal>;

export interface RevocationWatchDeps {
  readonly clock: Pick<Clock, 'after'>;
  readonly readmit: Readmit;
  /** Changes whenever a caller may have lost a right. */
  generation(): unknown;
}

export interface WatchOptions {
  /**
   * For a call that its content does not bound, such as a subscription. It also ends when its token expires, or can no longer
   * be checked. A finite call outlasts both, since a token can be shorter than one transfer.
   */
  readonly isEndless?: boolean | undefined;
}

export interface CallWatch {
  /**
   * Must pass before received bytes reach the handler. Fails if the call has lost its right. Returns a promise only for a write,
   * and only if some rights have changed.
   */
  confirm(): Promise<void> | undefined;
  stop(): void;
}

export const unwatched: CallWatch = { confirm: () => undefined, stop() {} };

interface WatchedCall {
  readonly id: number;
  readonly principal: Principal;
  readonly permission: Permission;
  readonly isEndless: boolean;
  readonly end: (reason: unknown) => void;
  /** The generation in which the call was admitted or last confirmed. */
  generation: unknown;
  /** The number of checks started since the last successful one. */
  missedCount: number;
  /** Whether the last confirmation had no result. Until a check succeeds again, the call's bytes wait for no other. */
  isUndecided: boolean;
  refusal: unknown;
}

export class RevocationWatch {
  readonly #calls = new TransientMap<WatchedCall>();
  readonly #lookups = new SingleFlight<Principal>();
  #lastId = 0;
  #isScheduled = false;

  constructor(private readonly deps: RevocationWatchDeps) {}

  /** Calls `end` once, within a minute, if the call loses its right. `principal` is that of `forRequest`. */
  watch(
    principal: Principal,
    permission: Permission,
    end: (reason: unknown) => void,
    { isEndless = false }: WatchOptions = {},
  ): CallWatch {
    if (permission === 'public') return unwatched;
    const [id, generation] = [++this.#lastId, principal.mayBeOutdated ? undefined : this.deps.generation()];
    const call = {
      id,
      principal,
      permission,
      isEndless,
      end,
      generation,
      missedCount: 0,
      isUndecided: false,
      refusal: undefined,
    };
    this.#calls.set(id, call);
    this.#schedule();
    return { confirm: () => this.#confirm(call), stop: () => void this.#calls.delete(id) };
  }

  #confirm(call: WatchedCall): Promise<void> | undefined {
    if (call.refusal !== undefined) throw call.refusal;
    if (call.isUndecided) return undefined;
    const generation = this.deps.generation();
    // A blob harms no reader, whichever caller has stored it.
    if (generation === call.generation || call.permission === 'write:blob' || operationOf(call.permission) === 'read')
      return undefined;
    return resultWithin(this.deps.clock, confirmationMillisecondsMax, this.#check(call)).then((hasPassed) => {
      if (call.refusal !== undefined) throw call.refusal;
      if (hasPassed) call.generation = generation;
      else call.isUndecided = true;
    });
  }

  #schedule(): void {
    if (this.#isScheduled || this.#calls.size === 0) return;
    this.#isScheduled = true;
    this.deps.clock.after(credentialsRecheckMilliseconds, () => {
      this.#isScheduled = false;
      // A lookup that hangs must not stand in for the later ones.
      this.#lookups.forgetAll();
      for (const call of this.#calls.values()) {
        if (call.isEndless && call.missedCount++ >= credentialsRechecksMissedCountMax)
          this.#end(call, new CairnError('unavailable', 'the server can no longer check the credentials'));
        else void this.#check(call);
      }
      this.#schedule();
    });
  }

  /** Resolves to whether the call is known to have its right. Never rejects. */
  async #check(call: WatchedCall): Promise<boolean> {
    const { permission, isEndless } = call;
    const admitted = call.principal.call?.admitted ?? call.principal;
    const { name, session, accountStamp, issuerStamp, job, expiresAt, operations, grants } = admitted;
    const credentials = session?.id ?? accountStamp ?? [issuerStamp, job, expiresAt];
    const key = JSON.stringify([
      this.deps.generation(),
      name,
      credentials,
      permission,
      isEndless,
      [...operations],
      grants,
    ]);
    try {
      const current = await this.#lookups.run(key, () => this.deps.readmit(admitted, permission, !isEndless));
      applyCurrentRights(call.principal, permission, current);
      [call.missedCount, call.isUndecided] = [0, false];
      return true;
    } catch (error) {
      if (['unauthenticated', 'permission_denied'].includes(errorCode(error))) this.#end(call, error);
      return false;
    }
  }

  #end(call: WatchedCall, reason: unknown): void {
    call.refusal ??= reason;
    if (this.#calls.delete(call.id)) call.end(reason);
  }
}
