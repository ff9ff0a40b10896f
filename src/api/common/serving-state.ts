// The server's readiness: serving, read-only while a health condition refuses writes, or draining. Draining is final.

import { CairnError } from '../../base/errors.js';

export type ServingStatus = 'serving' | 'read_only' | 'draining';

/** `slow`: no sync has ended for a second or more. `stalled`: for so long that a node of a cluster refuses requests. */
export type DiskState = 'ok' | 'slow' | 'stalled';

export function diskIsStalled(): CairnError {
  return new CairnError('unavailable', "this server's disk does not respond: see `cairn status`");
}

export class ServingState {
  disk: DiskState = 'ok';
  /** Set only in the main thread. */
  isDiskFull = false;
  /** The Raft peers that do not respond, while this server knows no leader. */
  awaited: readonly string[] = [];
  #isDraining = false;
  /** The codes of the conditions that refuse writes, by their source. */
  readonly #reasons = new Map<string, string>();
  /** The same for reads. */
  readonly #readObstacles = new Map<string, string>();
  #changed = new AbortController();

  get status(): ServingStatus {
    if (this.#isDraining) return 'draining';
    return this.#reasons.size === 0 ? 'serving' : 'read_only';
  }

  /** Why the server is read-only; the oldest reason if there are several. */
  get reason(): string | undefined {
    return this.#reasons.values().next().value;
  }

  /** Why the server serves no reads either. */
  get readObstacle(): string | undefined {
    return this.#readObstacles.values().next().value;
  }

  /** Like `setReadOnly`, for a component that refuses all reads. */
  setReadObstacle(component: string, reason: string | undefined): void {
    if (reason === undefined) this.#readObstacles.delete(component);
    else this.#readObstacles.set(component, reason);
  }

  /** Aborts at the next change. */
  get changed(): AbortSignal {
    return this.#changed.signal;
  }

  /** Records that a component refuses writes for this reason. An undefined reason clears it. */
  setReadOnly(component: string, reason: string | undefined): void {
    const before = this.reason;
    if (reason === undefined) this.#reasons.delete(component);
    else this.#reasons.set(component, reason);
    if (this.reason !== before) this.#notify();
  }

  drain(): void {
    if (this.#isDraining) return;
    this.#isDraining = true;
    this.#notify();
  }

  #notify(): void {
    const changed = this.#changed;
    this.#changed = new AbortController();
    changed.abort();
  }
}
