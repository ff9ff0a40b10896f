// One background task: its schedule, its pace, and the record of its runs. Runs never overlap. A failed run is logged
// and retried, so no method rejects because of it. A run may take any time, as long as it reports progress.

import { throwIfCanceled } from '../async/interruptible.js';
import { type Clock, nextTurn, sleep } from '../clock.js';
import { CairnError, isError } from '../errors.js';
import { taskLimits } from '../limits/task.js';
import type { BackgroundTime } from './background-time.js';
import type { TaskState, TaskStatus } from './task-status.js';

/** Length of one slice of background work. */
export const backgroundSliceMilliseconds = 4;
/** The longest pause between two slices, and the same for work whose result is wanted soon. */
export const backgroundPauseMillisecondsMax = 200;
export const backgroundShortPauseMillisecondsMax = 20;
/** A task is failing when this many runs in a row have failed, over at least this time. */
const taskFailuresCountMin = 3;
export const taskFailingMilliseconds = 5 * 60_000;
/** A task is behind when its backlog has been above its limit for this long without shrinking. */
export const taskBehindMilliseconds = 5 * 60_000;

export interface TaskSpec {
  /** A stable name for operators and metrics. docs/reference/tasks.md lists them all. */
  readonly name: string;
  run(task: Task): Promise<void> | void;
  /** The pause after each run. If it is absent or infinite, the task waits to be woken. */
  readonly intervalMilliseconds?: number | (() => number);
  /** The pause after a failed run. Default: the interval, up to `taskRetryMilliseconds`. */
  readonly retryMilliseconds?: number;
  /** If set, that pause doubles with each further failure, up to this time. */
  readonly retryMillisecondsMax?: number;
  /** False skips a scheduled run: there is no work, or it is suspended. The task is then neither failing nor behind. */
  isDue?(): boolean;
  /** The number of items that wait for the task. Must be cheap. */
  backlog?(): number;
  /** With a larger backlog that does not shrink, the task is behind. */
  readonly backlogMax?: number;
  /** Set if a more specific health condition reports the task's failures. */
  readonly hasFailureCondition?: true;
  /** Of failures. Default: `warn`. */
  readonly logLevel?: 'error';
}

export interface TaskDeps {
  readonly clock: Clock;
  report(
    level: 'info' | 'warn' | 'error',
    message: string,
    details: { readonly task: string; readonly err?: unknown },
  ): void;
  readonly time: BackgroundTime;
  /** The tasks that the runner lists. */
  readonly active: Set<Task>;
}

/**
 * How long work rests after each slice. `idle` keeps to the shared budget, `soon` cuts those pauses short, `urgent` takes
 * half of the time, and `now` only yields to the event loop. All but `now` count against the budget.
 */
export type Urgency = 'idle' | 'soon' | 'urgent' | 'now';

const never = Number.POSITIVE_INFINITY;

export class Task {
  readonly #closing = new AbortController();
  /** Times are monotonic, except in `#lastRun` and `#lastError`. */
  #timer: { readonly at: number; readonly cancel: () => void } | undefined;
  #running: { readonly since: number; readonly ended: Promise<void> } | undefined;
  #isWokenDuringRun = false;
  #isSkipping = false;
  #callersCount = 0;
  #waitsCount = 0;
  #progressAt = 0;
  #hasFailed = false;
  #isEmptyRun = false;
  /** Unlike `#streak`, this outlasts a suspension. */
  #hasLastCountedRunFailed = false;
  /** The failed runs since the last success. */
  #streak: { readonly count: number; readonly firstAt: number; readonly lastAt: number } | undefined;
  /** The smallest backlog since it went above its limit. */
  #excess: { readonly backlog: number; readonly since: number } | undefined;
  #loggedMessage: string | undefined;
  #runsCount = 0;
  #failuresCount = 0;
  #lastRun: TaskStatus['lastRun'];
  #lastError: TaskStatus['lastError'];

  constructor(
    private readonly spec: TaskSpec,
    private readonly deps: TaskDeps,
  ) {}

  /** Aborts when the task is closed. */
  get signal(): AbortSignal {
    return this.#closing.signal;
  }

  get isClosed(): boolean {
    return this.signal.aborted;
  }

  get isHurried(): boolean {
    return this.#callersCount > 0;
  }

  /** Whether the last run has failed. */
  get isRetrying(): boolean {
    return this.#streak !== undefined;
  }

  /** Schedules a run after one interval. */
  start(): this {
    this.wake(this.#interval());
    return this;
  }

  /** Makes a run begin within this time, or when the current one has ended. Calls before that run share it. */
  wake(milliseconds = 0): void {
    if (this.isClosed) return;
    const { clock, active } = this.deps;
    active.add(this);
    const at = clock.monotonic() + milliseconds;
    if (at >= (this.#timer?.at ?? never)) return;
    this.#cancelTimer();
    this.#timer = { at, cancel: clock.after(Math.max(0, milliseconds), () => this.#onTimer()) };
  }

  /** Begins a run unless one is in flight, and resolves when that run has ended. */
  join(): Promise<void> {
    return this.#running?.ended ?? (this.isClosed ? Promise.resolve() : this.#run());
  }

  /** Resolves when a run that began after the call has ended. */
  async runNow(): Promise<void> {
    if (this.#running !== undefined) await this.#running.ended;
    await this.join();
  }

  /** Resolves when the current run, if any, has ended. */
  async settled(): Promise<void> {
    await this.#running?.ended;
  }

  /** Stops the current run at its next pause, and waits for it. No other run begins. */
  async close(): Promise<void> {
    this.#closing.abort();
    this.#cancelTimer();
    await this.settled();
    this.deps.active.delete(this);
  }

  /** Runs work that a caller waits for. Meanwhile the task does not rest, since it may hold a lock. */
  async hurry<T>(work: () => Promise<T>): Promise<T> {
    this.#callersCount++;
    try {
      return await work();
    } finally {
      this.#callersCount--;
    }
  }

  /**
   * Returns a function to await every few milliseconds, which concurrent steps may share. It reports progress, and rests
   * after each slice. Time spent waiting counts as work, so the pauses grow under load. It throws like `throwIfStopped`.
   */
  pacer(urgency: Urgency | (() => Urgency), signal?: AbortSignal): () => Promise<void> {
    const { clock } = this.deps;
    let since = clock.monotonic();
    let resting: Promise<void> | undefined;
    return async () => {
      this.progress();
      const worked = this.#progressAt - since;
      if (worked >= backgroundSliceMilliseconds) {
        resting ??= this.#restAfterSlice(worked, typeof urgency === 'string' ? urgency : urgency()).then(() => {
          since = clock.monotonic();
          resting = undefined;
        });
      }
      await resting;
      this.throwIfStopped(signal);
    };
  }

  /** For work with a rate limit: rests in full for `worked` milliseconds of work, and at least for `millisecondsMin`. */
  rest(worked: number, millisecondsMin: number): Promise<void> {
    return sleep(this.deps.clock, Math.max(millisecondsMin, this.deps.time.restAfter(worked)), this.signal);
  }

  /** Throws `unavailable` if the task is closed, and `canceled` if the signal has aborted. */
  throwIfStopped(signal?: AbortSignal): void {
    if (this.isClosed) throw new CairnError('unavailable', 'the server is stopping');
    throwIfCanceled(signal);
  }

  /** Shows that the run is not stalled. */
  progress(): void {
    this.#progressAt = this.deps.clock.monotonic();
  }

  /** Awaits something that may take any time, such as a client's upload. The run is not stalled meanwhile. */
  async waitFor<T>(event: Promise<T>): Promise<T> {
    this.#waitsCount++;
    try {
      return await event;
    } finally {
      this.#waitsCount--;
      this.progress();
    }
  }

  /** Records and logs an error that needs no retry. A repeated message is logged once, until a run succeeds. */
  warn(error: unknown): void {
    const { name, logLevel = 'warn' } = this.spec;
    this.#lastError = { at: this.deps.clock.now(), error };
    const message = isError(error) ? error.message : String(error);
    if (message === this.#loggedMessage) return;
    this.#loggedMessage = message;
    this.deps.report(logLevel, `the background task ${name} failed`, { task: name, err: error });
  }

  /** Makes the current run count as failed, or else the next one, without stopping it. */
  fail(error: unknown): void {
    if (this.isClosed) return;
    this.#hasFailed = true;
    this.warn(error);
  }

  /** Leaves the current run out of the status, unless it fails. For a run that finds nothing to do, or is blocked. */
  markEmpty(): void {
    this.#isEmptyRun = true;
  }

  status(): TaskStatus {
    const backlog = this.#sampleBacklog();
    return {
      name: this.spec.name,
      state: this.#state(),
      runsCount: this.#runsCount,
      failuresCount: this.#failuresCount,
      lastRun: this.#lastRun,
      lastError: this.#lastError,
      backlog,
      hasFailureCondition: this.spec.hasFailureCondition ?? false,
    };
  }

  #state(): TaskState {
    const now = this.deps.clock.monotonic();
    const isRunning = this.#running !== undefined;
    if (isRunning && this.#waitsCount === 0 && now - this.#progressAt >= taskLimits.taskStalledMilliseconds)
      return 'stalled';
    if (this.#keepsFailing()) return 'failing';
    if (now - (this.#excess?.since ?? now) >= taskBehindMilliseconds) return 'behind';
    if (isRunning) return 'running';
    return this.isRetrying ? 'retrying' : 'idle';
  }

  #keepsFailing(): boolean {
    if (this.#streak === undefined) return false;
    const { count, firstAt, lastAt } = this.#streak;
    // A retry that gets well beyond the failed run has probably passed the cause, and may take hours to end.
    const progressed = this.#hasFailed ? 0 : this.#progressAt - (this.#running?.since ?? never);
    if (progressed > this.#lastRun!.milliseconds + taskLimits.taskRetryMilliseconds) return false;
    return count >= taskFailuresCountMin && lastAt - firstAt >= taskFailingMilliseconds;
  }

  #sampleBacklog(): number | undefined {
    const backlog = this.spec.backlog?.();
    if (backlog === undefined || backlog <= (this.spec.backlogMax ?? never) || this.#isSkipping)
      this.#excess = undefined;
    else if (backlog < (this.#excess?.backlog ?? never)) this.#excess = { backlog, since: this.deps.clock.monotonic() };
    return backlog;
  }

  #interval(): number {
    const { intervalMilliseconds = never } = this.spec;
    return typeof intervalMilliseconds === 'number' ? intervalMilliseconds : intervalMilliseconds();
  }

  #cancelTimer(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
  }

  #onTimer(): void {
    this.#timer = undefined;
    if (this.#running !== undefined) {
      this.#isWokenDuringRun = true;
    } else if (this.spec.isDue?.() ?? true) {
      void this.#run();
    } else {
      this.#isSkipping = true;
      this.#streak = undefined;
      this.#excess = undefined;
      this.start();
    }
  }

  #run(): Promise<void> {
    const ended = Promise.withResolvers<void>();
    const since = this.deps.clock.monotonic();
    this.deps.active.add(this);
    this.#cancelTimer();
    this.#running = { since, ended: ended.promise };
    this.#progressAt = since;
    this.#isWokenDuringRun = false;
    this.#isSkipping = false;
    this.#isEmptyRun = false;
    const end = () => {
      this.#running = undefined;
      ended.resolve();
      if (this.isClosed) return;
      this.#record(since);
      this.wake(this.#pauseAfterRun());
    };
    let result: unknown;
    try {
      result = this.spec.run(this);
    } catch (error) {
      this.fail(error);
    }
    if (result instanceof Promise) void result.catch((error: unknown) => this.fail(error)).then(end);
    else end();
    return ended.promise;
  }

  #record(begunAt: number): void {
    const { clock } = this.deps;
    const { name } = this.spec;
    const now = clock.monotonic();
    if (this.#hasFailed || !this.#isEmptyRun) {
      this.#runsCount++;
      this.#lastRun = { endedAt: clock.now(), milliseconds: now - begunAt };
      if (this.#hasLastCountedRunFailed && !this.#hasFailed)
        this.deps.report('info', `the background task ${name} succeeded again`, { task: name });
      this.#hasLastCountedRunFailed = this.#hasFailed;
    }
    if (this.#hasFailed) {
      this.#failuresCount++;
      this.#streak = { count: (this.#streak?.count ?? 0) + 1, firstAt: this.#streak?.firstAt ?? now, lastAt: now };
    } else {
      this.#streak = undefined;
      this.#loggedMessage = undefined;
    }
    this.#hasFailed = false;
    if (this.spec.backlogMax !== undefined) this.#sampleBacklog();
  }

  #pauseAfterRun(): number {
    if (this.#isWokenDuringRun) return 0;
    if (this.#streak === undefined) return this.#interval();
    const { retryMilliseconds, retryMillisecondsMax } = this.spec;
    const first = retryMilliseconds ?? Math.min(this.#interval(), taskLimits.taskRetryMilliseconds);
    if (retryMillisecondsMax === undefined) return first;
    return Math.min(retryMillisecondsMax, first * 2 ** (this.#streak.count - 1));
  }

  #restAfterSlice(worked: number, urgency: Urgency): Promise<void> {
    if (urgency === 'now' || this.isHurried) return new Promise((resolve) => nextTurn(resolve));
    const restMax = urgency === 'soon' ? backgroundShortPauseMillisecondsMax : backgroundPauseMillisecondsMax;
    const rest = this.deps.time.restAfter(worked, restMax);
    return sleep(this.deps.clock, urgency === 'urgent' ? Math.min(worked, rest) : rest, this.signal);
  }
}
