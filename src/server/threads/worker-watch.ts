// Notices a worker that has stopped responding, and tells a stuck one from a slow one. The main thread sends it a message at every
// tick. It counts its own ticks and not the time, so that a pause of the whole process counts against no worker.
//
// A worker is stuck only after it has had the chance to respond: it has used the processor, or slept, for long enough. A worker
// that waits for a processor or for the disk is slow, and its replacement would be as slow.

import { readFileSync, readlinkSync } from 'node:fs';
import type { Clock } from '../../base/clock.js';

export const workerTickMilliseconds = 1000;
/** Ticks without a response, after which new connections prefer the other workers, and after which the health names the worker. */
const laggingTicksCount = 2;
export const silentTicksCount = 5;
/** The seconds that a worker may run or sleep without responding. */
export const stuckWorkerSeconds = 20;

export interface ThreadActivity {
  /** Whether the thread waits for an event, and not for a processor or the disk. */
  readonly isAsleep: boolean;
  readonly processorSeconds: number;
}

export interface WorkerWatchDeps {
  readonly clock: Pick<Clock, 'after'>;
  ping(): Promise<void>;
  /** Undefined if the system does not tell. */
  activity(): ThreadActivity | undefined;
  isDiskSlow(): boolean;
  /** Called at every tick while the worker is silent. */
  onSilent(isStuck: boolean): void;
}

export class WorkerWatch {
  #missedTicksCount = 0;
  #isWaiting = false;
  #stuckSeconds = 0;
  #last: ThreadActivity | undefined;
  #silence = new AbortController();
  #cancel: () => void;

  constructor(private readonly deps: WorkerWatchDeps) {
    this.#cancel = deps.clock.after(workerTickMilliseconds, () => this.#tick());
  }

  get isLagging(): boolean {
    return this.#missedTicksCount >= laggingTicksCount;
  }

  /** Aborted while the worker is silent. Each silence has its own signal. */
  get silence(): AbortSignal {
    return this.#silence.signal;
  }

  stop(): void {
    this.#cancel();
  }

  #tick(): void {
    const { clock, activity, isDiskSlow, onSilent } = this.deps;
    this.#cancel = clock.after(workerTickMilliseconds, () => this.#tick());
    if (!this.#isWaiting) {
      this.#ping();
      return;
    }
    this.#missedTicksCount++;
    const [last, now] = [this.#last, activity()];
    this.#last = now;
    const ranSeconds = last && now ? now.processorSeconds - last.processorSeconds : 0;
    if (!isDiskSlow()) this.#stuckSeconds += now?.isAsleep === false ? ranSeconds : workerTickMilliseconds / 1000;
    if (this.#missedTicksCount < silentTicksCount) return;
    this.#silence.abort();
    onSilent(this.#stuckSeconds >= stuckWorkerSeconds);
  }

  #ping(): void {
    this.#isWaiting = true;
    const responded = () => {
      [this.#isWaiting, this.#missedTicksCount, this.#stuckSeconds, this.#last] = [false, 0, 0, undefined];
      if (this.#silence.signal.aborted) this.#silence = new AbortController();
    };
    // The call fails only if the worker has died.
    this.deps.ping().then(responded, () => {});
  }
}

/** The calling thread's directory in Linux's `/proc`. Undefined on other systems. */
export function ownThreadPath(): string | undefined {
  try {
    return `/proc/${readlinkSync('/proc/thread-self')}`;
  } catch {
    return undefined;
  }
}

/** Linux reports processor time in these ticks on every architecture. */
const procTicksPerSecond = 100;

export function threadActivity(path: string | undefined): ThreadActivity | undefined {
  if (path === undefined) return undefined;
  try {
    const stat = readFileSync(`${path}/stat`, 'latin1');
    // The thread's name, in parentheses, may contain any character.
    const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
    return {
      isAsleep: fields[0] === 'S',
      processorSeconds: (Number(fields[11]) + Number(fields[12])) / procTicksPerSecond,
    };
  } catch {
    return undefined;
  }
}
