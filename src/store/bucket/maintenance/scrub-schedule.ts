// Scheduled scrubbing of a bucket. The coordinator starts a pass when the last one is an interval old, and limits its
// rate. It saves the pass's cursor in the metadata, so that whichever server is the coordinator next resumes it.

import { type Clock, sleep } from '../../../base/clock.js';
import { CairnError, errorCode } from '../../../base/errors.js';
import { taskLimits } from '../../../base/limits/task.js';
import type { Task } from '../../../base/tasks/task.js';
import type { TaskRunner } from '../../../base/tasks/task-runner.js';
import type { KvStore } from '../../../meta/kv.js';
import {
  checkedKey,
  decodeScrubPass,
  encodeNumber,
  encodeScrubPass,
  type ScrubPass,
  scrubPassKey,
} from '../format/commit-log-rows.js';
import type { CommitLog } from '../log/commit-log.js';
import type { GenerationFence } from '../log/generation-fence.js';
import type { SessionChanges } from '../log/session-changes.js';
import type { ObjectScrubber, Pacing } from './object-scrubber.js';
import type { RunWriter } from './run-writer.js';
import { type Refusals, savedRefusalsKey } from './unreadable-blobs.js';

export interface ScrubScheduleDeps {
  readonly kv: Pick<KvStore, 'range'>;
  readonly changes: Pick<SessionChanges, 'make'>;
  readonly commitLog: Pick<CommitLog, 'isCoordinator' | 'checkedSince' | 'catchUp'>;
  readonly fence: Pick<GenerationFence, 'isCurrent'>;
  beginScrub(): { readonly scrubber: Pick<ObjectScrubber, 'scrubFrom'>; readonly refusals: Refusals };
  readonly runWriter: Pick<RunWriter, 'scrub'> | undefined;
  /** Compares the bucket's objects with the metadata. */
  readonly compareObjects: () => Promise<unknown>;
  /** Aborts when the session ends. */
  readonly signal: AbortSignal;
  readonly clock: Clock;
  readonly tasks: TaskRunner;
}

export class ScrubSchedule {
  readonly task: Task;

  constructor(
    private readonly deps: ScrubScheduleDeps,
    intervalMilliseconds: number,
  ) {
    const { commitLog, clock, tasks } = deps;
    this.task = tasks.add({
      name: 'bucket-scrub',
      intervalMilliseconds: taskLimits.scrubDelayMilliseconds,
      retryMilliseconds: taskLimits.taskSlowRetryMilliseconds,
      isDue: () => this.#isResponsible && clock.now() >= commitLog.checkedSince + intervalMilliseconds,
      run: () =>
        this.#runPass().catch((error: unknown) => {
          if (errorCode(error) !== 'canceled') throw error;
        }),
    });
  }

  get #isResponsible(): boolean {
    const { signal, commitLog, fence } = this.deps;
    return !signal.aborted && commitLog.isCoordinator && fence.isCurrent;
  }

  async #runPass(): Promise<void> {
    const { kv, changes, commitLog, runWriter, compareObjects, clock } = this.deps;
    const { scrubber, refusals } = this.deps.beginScrub();
    let pass = await this.#resume();
    let saved = { pass, at: clock.monotonic() };
    const save = async () => {
      // A resumed pass must meet the refused objects again that could not be saved.
      if (saved.pass === pass || !refusals.canBeSaved) return;
      const refused = refusals.save(pass.began);
      saved = { pass, at: clock.monotonic() };
      const put = { kind: 'put', key: scrubPassKey, value: encodeScrubPass(pass) } as const;
      await changes.make({ success: refused === undefined ? [put] : [put, refused] });
    };
    await commitLog.catchUp();
    for (const { value } of (await kv.range({ start: savedRefusalsKey })).items) refusals.resume(value, pass.began);
    try {
      for await (const cursor of scrubber.scrubFrom(pass.cursor, this.#pacing(pass.began))) {
        pass = { began: pass.began, cursor };
        if (clock.monotonic() - saved.at >= taskLimits.scrubSaveMilliseconds) await save();
      }
    } finally {
      await save();
    }
    await runWriter?.scrub(this.#pacing(pass.began));
    await compareObjects();
    await changes.make({
      success: [
        { kind: 'put', key: checkedKey, value: encodeNumber(Math.max(pass.began, commitLog.checkedSince)) },
        { kind: 'delete', range: { start: scrubPassKey } },
        { kind: 'delete', range: { start: savedRefusalsKey } },
        refusals.result(Math.max(pass.began, commitLog.checkedSince)),
      ],
    });
  }

  /** The saved pass, unless an on-demand scrub has made it redundant. */
  async #resume(): Promise<ScrubPass> {
    const { kv, commitLog, clock } = this.deps;
    const [row] = (await kv.range({ start: scrubPassKey })).items;
    const saved = row && decodeScrubPass(row.value);
    return saved !== undefined && saved.began > commitLog.checkedSince ? saved : { began: clock.now(), cursor: 0 };
  }

  #pacing(began: number): Pacing {
    const { commitLog, clock, signal } = this.deps;
    let owedMilliseconds = 0;
    const pause = async (bytes: number) => {
      this.task.progress();
      owedMilliseconds += (1000 * bytes) / taskLimits.scrubBytesPerSecondMax;
      if (owedMilliseconds >= taskLimits.scrubPauseMillisecondsMin) {
        await sleep(clock, owedMilliseconds, signal);
        owedMilliseconds = 0;
      }
      if (!this.#isResponsible || commitLog.checkedSince >= began) throw new CairnError('canceled', 'canceled');
    };
    return { signal, pause };
  }
}
