// Ends calls in flight whose credentials were revoked. A call is admitted once, but a watch or a live stream has no end of its own; so
// one timer checks the callers of all registered calls again, each distinct caller once. A server that cannot check, because it is
// cut off from the metadata, ends the calls as well. Registering costs a call one entry in a set.

import type { Clock } from '../../base/clock.js';
import { errorCode } from '../../base/errors.js';
import { limits } from '../../base/limits.js';
import type { Permission, Principal } from './principal.js';

/** Throws `unauthenticated` or `permission_denied` if a principal that was admitted earlier would be refused now. */
export type Readmit = (principal: Principal, need: Permission) => Promise<void>;

interface WatchedCall {
  readonly principal: Principal;
  readonly need: Permission;
  readonly end: () => void;
  /** Checks that have begun since the last one that succeeded. */
  unconfirmedCount: number;
}

export class RevocationWatch {
  readonly #clock: Pick<Clock, 'after'>;
  readonly #readmit: Readmit;
  readonly #calls = new Set<WatchedCall>();
  #isScheduled = false;

  constructor(clock: Pick<Clock, 'after'>, readmit: Readmit) {
    this.#clock = clock;
    this.#readmit = readmit;
  }

  /** Calls `end` at most once, within a minute after the principal has lost the right. The returned function stops watching. */
  watch(principal: Principal, need: Permission, end: () => void): () => void {
    if (need === 'public') return () => {};
    const call = { principal, need, end, unconfirmedCount: 0 };
    this.#calls.add(call);
    this.#schedule();
    return () => void this.#calls.delete(call);
  }

  #schedule(): void {
    if (this.#isScheduled || this.#calls.size === 0) return;
    this.#isScheduled = true;
    this.#clock.after(limits.credentialsRecheckMilliseconds, () => {
      this.#isScheduled = false;
      this.#checkAll();
      this.#schedule();
    });
  }

  #checkAll(): void {
    const checks = new Map<string, Promise<void>>();
    for (const call of this.#calls) {
      if (call.unconfirmedCount++ >= limits.credentialsRechecksMissedCountMax) {
        this.#end(call);
        continue;
      }
      const { principal, need } = call;
      const key = `${principal.name} ${principal.session?.id ?? principal.accountStamp} ${need}`;
      const check = checks.get(key) ?? this.#readmit(principal, need);
      checks.set(key, check);
      check.then(
        () => {
          call.unconfirmedCount = 0;
        },
        (error: unknown) => {
          if (['unauthenticated', 'permission_denied'].includes(errorCode(error))) this.#end(call);
        },
      );
    }
  }

  #end(call: WatchedCall): void {
    if (this.#calls.delete(call)) call.end();
  }
}
