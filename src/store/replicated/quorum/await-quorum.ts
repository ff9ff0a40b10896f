// Calls several nodes concurrently and waits for a quorum, and then gives the stragglers a grace period. A change
// waits longer for a node that is only busy (`peers/replica-lag.ts`), because it must mark a straggler stale.

import { type Clock, nextTurn } from '../../../base/clock.js';
import { CairnError } from '../../../base/errors.js';
import { tooSlow } from '../peers/node-stores.js';
import { lagStepMilliseconds, lagStepsCountMax, type ReplicaLag } from '../peers/replica-lag.js';

/** Once there is a quorum, a call waits as long again for the remaining replicas, within these bounds. */
export const replicaTimeoutMilliseconds = { least: 200, most: 5000 } as const;

export interface NodeCall<T> {
  readonly nodeId: string;
  /** Must settle promptly when the signal aborts, unless the call has `QuorumOptions.lag`. */
  run(signal: AbortSignal): Promise<T>;
}

export interface Outcomes<T> {
  readonly done: ReadonlyMap<string, T>;
  readonly failed: ReadonlyMap<string, unknown>;
}

/**
 * - `open`: the outcome is undecided, so keep waiting.
 * - `enough`: there is a quorum, so the grace period starts.
 * - `over`: the remaining calls cannot change the outcome, and are canceled immediately.
 */
export type Verdict = 'enough' | 'over' | 'open';

const notNeeded = new CairnError('canceled', 'canceled because the other replicas have decided the outcome');

export interface QuorumOptions {
  readonly signal?: AbortSignal | undefined;
  /** Set by a caller that marks stragglers stale. They may then spend their allowance after the grace period. */
  readonly lag?: ReplicaLag | undefined;
  /** Set if the calls advance together. The quorum's time then includes the stragglers' delays, and earns them nothing. */
  readonly isLockstep?: boolean | undefined;
  /** The memory that the calls keep. If set, stragglers finish as late writes while their budget lasts. */
  readonly lateBytes?: number | undefined;
  /** Called when a node's call ends after the outcomes were returned, in which it counts as failed. */
  readonly onLateEnd?: ((nodeId: string) => void) | undefined;
}

/** Calls `judge` at the start, and whenever a call has settled while others are pending. Rejects only if `judge` throws. */
export function awaitQuorum<T>(
  attempts: readonly NodeCall<T>[],
  judge: (outcomes: Outcomes<T>) => Verdict,
  clock: Pick<Clock, 'after' | 'monotonic'>,
  options: QuorumOptions = {},
): Promise<Outcomes<T>> {
  return new Promise((resolve, reject) => new QuorumWait(attempts, judge, clock, options, resolve).start(reject));
}

class QuorumWait<T> {
  readonly #outcomes = { done: new Map<string, T>(), failed: new Map<string, unknown>() };
  readonly #stopping = new AbortController();
  #beganAt = 0;
  /** Undefined until there is a quorum. */
  #quorumMilliseconds: number | undefined;
  #cancelTimer: (() => void) | undefined;
  #isOver = false;

  constructor(
    private readonly attempts: readonly NodeCall<T>[],
    private readonly judge: (outcomes: Outcomes<T>) => Verdict,
    private readonly clock: Pick<Clock, 'after' | 'monotonic'>,
    private readonly options: QuorumOptions,
    private readonly resolve: (outcomes: Outcomes<T>) => void,
  ) {}

  start(reject: (error: unknown) => void): void {
    const { signal } = this.options;
    signal?.addEventListener('abort', this);
    if (signal?.aborted) this.handleEvent();
    this.#beganAt = this.clock.monotonic();
    this.#evaluate();
    for (const attempt of this.attempts) this.#run(attempt).catch(reject);
  }

  /** The listener of the caller's signal. */
  handleEvent(): void {
    this.#stop(this.options.signal?.reason);
  }

  async #run({ nodeId, run }: NodeCall<T>): Promise<void> {
    const { lag, isLockstep, lateBytes = 0, onLateEnd } = this.options;
    try {
      const result = await run(this.#stopping.signal);
      if (!this.#isOver) this.#outcomes.done.set(nodeId, result);
      if (!isLockstep)
        lag?.credit(nodeId, this.#quorumMilliseconds ?? this.clock.monotonic() - this.#beganAt, this.#beganAt);
    } catch (error) {
      if (!this.#isOver) this.#outcomes.failed.set(nodeId, error);
    }
    if (!this.#isOver) return this.#evaluate();
    lag?.endLate(nodeId, lateBytes);
    onLateEnd?.(nodeId);
  }

  #evaluate(): void {
    const { done, failed } = this.#outcomes;
    if (done.size + failed.size === this.attempts.length) {
      this.#end();
      return;
    }
    if (this.#stopping.signal.aborted) return;
    const verdict = this.judge(this.#outcomes);
    if (verdict === 'over') this.#stop(notNeeded);
    if (verdict !== 'enough' || this.#quorumMilliseconds !== undefined) return;
    this.#quorumMilliseconds = this.clock.monotonic() - this.#beganAt;
    const { least, most } = replicaTimeoutMilliseconds;
    this.#waitForStragglers(Math.min(Math.max(this.#quorumMilliseconds, least), most), 0);
  }

  /** Step 0 is the grace period, which costs no allowance. */
  #waitForStragglers(milliseconds: number, step: number): void {
    this.#cancelTimer?.();
    // Wait one more event loop turn: if this process was busy, responses may have arrived meanwhile.
    this.#cancelTimer = this.clock.after(milliseconds, () => nextTurn(() => this.#afterStep(step)));
  }

  #afterStep(step: number): void {
    if (this.#isOver) return;
    const { lag, lateBytes } = this.options;
    const stragglers = this.#stragglers();
    if (step > 0) for (const nodeId of stragglers) lag?.charge(nodeId, lagStepMilliseconds, this.#beganAt);
    if (step < lagStepsCountMax && stragglers.some((nodeId) => lag?.isBehind(nodeId) === false)) {
      this.#waitForStragglers(lagStepMilliseconds, step + 1);
      return;
    }
    const mayFinish = lateBytes !== undefined && stragglers.every((nodeId) => lag?.hasRoomFor(nodeId, lateBytes));
    if (mayFinish || (lag !== undefined && this.#stopping.signal.aborted)) this.#leaveStragglers();
    else this.#stop(tooSlow, lagStepsCountMax);
  }

  #stop(reason: unknown, step = 1): void {
    this.#stopping.abort(reason);
    // A write to a stalled local disk does not end on its signal.
    if (this.options.lag !== undefined) this.#waitForStragglers(lagStepMilliseconds, step);
  }

  #stragglers(): string[] {
    const { done, failed } = this.#outcomes;
    return this.attempts.map(({ nodeId }) => nodeId).filter((nodeId) => !done.has(nodeId) && !failed.has(nodeId));
  }

  #leaveStragglers(): void {
    const { lag, lateBytes = 0 } = this.options;
    for (const nodeId of this.#stragglers()) {
      lag?.beginLate(nodeId, lateBytes);
      this.#outcomes.failed.set(nodeId, tooSlow);
    }
    this.#end();
  }

  #end(): void {
    this.#isOver = true;
    this.#cancelTimer?.();
    this.options.signal?.removeEventListener('abort', this);
    this.resolve(this.#outcomes);
  }
}

/** Combines the verdicts of a batch: `open` if any is open, else `enough` if any is enough, else `over`. */
export function verdictOnAll(count: number, verdictAt: (index: number) => Verdict): Verdict {
  let all: Verdict = 'over';
  for (let index = 0; index < count; index++) {
    const verdict = verdictAt(index);
    if (verdict === 'open') return 'open';
    if (verdict === 'enough') all = 'enough';
  }
  return all;
}
