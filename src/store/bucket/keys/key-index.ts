// A copy of all key records on the local disk, so that lookups and scans need no request to the bucket. A background task
// copies the records of each new log object, and removes those of replaced objects. Copies are found by their location,
// which is immutable, so the catalog alone decides which record is current. After a miss, the caller reads the bucket.
// The memory is a few numbers per object.

import { concurrently } from '../../../base/async/concurrently.js';
import { Semaphore } from '../../../base/async/semaphore.js';
import { SingleFlight } from '../../../base/async/single-flight.js';
import { type Clock, sleep } from '../../../base/clock.js';
import { CairnError, errorCode } from '../../../base/errors.js';
import { bucketLimits } from '../../../base/limits/bucket.js';
import type { ByteRange } from '../../../base/range.js';
import type { Task } from '../../../base/tasks/task.js';
import type { TaskRunner } from '../../../base/tasks/task-runner.js';
import { isLoss } from '../blob-reader.js';
import type { PlacedEntry } from '../format/log-object.js';
import type { LogObject, ObjectRows, Placed } from '../log/object-rows.js';
import { type FetchKeysDeps, fetchKeys, keyRangeOf } from './fetch-keys.js';
import { KeyBlocks, type KeyBlocksHome } from './key-blocks.js';

export interface KeyIndexDeps extends FetchKeysDeps {
  readonly home: KeyBlocksHome;
  readonly rows: Pick<ObjectRows, 'catalog' | 'object' | 'objects'>;
  readonly clock: Clock;
  readonly tasks: TaskRunner;
}

/** The range around an object's key records, and the sum of their lengths. */
interface KeySpan extends ByteRange {
  readonly bytes: number;
}

export class KeyIndex {
  /** The objects to copy or remove, by number. The span is unknown for those of a checkpoint. */
  readonly #pending = new Map<number, KeySpan | undefined>();
  /** The objects that may have blocks. */
  readonly #held = new Set<number>();
  /** The objects whose copy is incomplete or damaged. The next session copies them again. */
  readonly #flawed = new Set<number>();
  readonly #updates = new SingleFlight<void>();
  readonly #turns = new Semaphore(bucketLimits.keyIndex.objectsConcurrencyMax);
  readonly #task: Task;
  #blocks: KeyBlocks | undefined;
  #isStarted = false;
  #isDamaged = false;

  constructor(private readonly deps: KeyIndexDeps) {
    this.#task = deps.tasks.add({ name: 'bucket-keys', backlog: () => this.#pending.size, run: () => this.#run() });
  }

  /** Call before any object is applied. `revision` is that of the rows' checkpoint, or -1. */
  async open(revision: number): Promise<void> {
    const { home, rows } = this.deps;
    if (revision >= 0 && (await this.#resume(revision))) return;
    await this.#blocks?.close();
    await home.destroy();
    this.#blocks = new KeyBlocks(await home.open());
    if (rows.catalog.usage.keyRecords > 0)
      for (const { number } of rows.objects()) this.#pending.set(number, undefined);
  }

  async #resume(revision: number): Promise<boolean> {
    try {
      this.#blocks = new KeyBlocks(await this.deps.home.open());
      const state = await this.#blocks.readState();
      if (state?.revision !== revision) return false;
      for (const number of state.held) this.#held.add(number);
      for (const number of state.pending) this.#pending.set(number, undefined);
      return true;
    } catch (error) {
      if (!(error instanceof CairnError)) throw error;
      return false;
    }
  }

  /** Call when the catalog is loaded. Only then are the spans complete. */
  start(): void {
    this.#isStarted = true;
    this.#task.wake();
  }

  /** See `RowEvents`. */
  onKeyPlaced(number: number, entry: PlacedEntry): void {
    const object = this.deps.rows.object(number);
    if (object === undefined || this.#held.has(number)) return;
    const { start, end } = keyRangeOf(entry);
    const span = this.#pending.get(number) ?? { start, end, bytes: 0 };
    const bytes = span.bytes + end - start;
    this.#pending.set(number, { start: Math.min(start, span.start), end: Math.max(end, span.end), bytes });
    if (span.bytes === 0) this.#wake();
  }

  onRemoved(number: number): void {
    this.#flawed.delete(number);
    this.#pending.delete(number);
    if (!this.#held.has(number)) return;
    this.#pending.set(number, undefined);
    this.#wake();
  }

  #wake(): void {
    if (this.#isStarted && !this.#task.isRetrying) this.#task.wake();
  }

  /** The value of each record, in order; undefined if it has no intact copy. */
  async read(records: readonly Placed[]): Promise<(Uint8Array | undefined)[]> {
    const isCopied = records.map(({ object }) => !this.#pending.has(object.number));
    const values = await this.#blocks!.read(records).catch((error: unknown) => {
      this.#onFailure(error);
      return records.map(() => undefined);
    });
    for (const [i, { object }] of records.entries()) {
      if (values[i] === undefined && isCopied[i] && this.#held.has(object.number)) this.#flawed.add(object.number);
    }
    return values;
  }

  /** Copies these objects ahead of the others. Gives up after a failure, or if it takes too long for a request. */
  async copy(numbers: ReadonlySet<number>): Promise<void> {
    const pending = [...numbers].filter((number) => this.#pending.has(number));
    if (pending.length === 0) return;
    const done = new AbortController();
    const late = sleep(this.deps.clock, bucketLimits.bucketIndexWaitMilliseconds, done.signal);
    await Promise.race([this.#updateAll(pending, done.signal), late])
      .catch((error: unknown) => this.#onFailure(error))
      .finally(() => done.abort());
  }

  #onFailure(error: unknown): void {
    if (!(error instanceof CairnError)) throw error;
    if (error.code === 'corrupt') this.#isDamaged = true;
    if (!this.deps.signal.aborted) this.#task.warn(error);
  }

  async #run(): Promise<void> {
    try {
      // Newest first, since recent keys are read most.
      while (this.#pending.size > 0) await this.#updateAll([...this.#pending.keys()].sort((a, b) => b - a));
    } catch (error) {
      if (errorCode(error) === 'corrupt') this.#isDamaged = true;
      if (!this.deps.signal.aborted) throw error;
    }
  }

  #updateAll(numbers: readonly number[], signal = this.deps.signal): Promise<unknown> {
    return concurrently(numbers, bucketLimits.keyIndex.objectsConcurrencyMax, signal, (number) =>
      this.#updates.run(number, () => this.#turns.run(() => this.#update(number))),
    );
  }

  async #update(number: number): Promise<void> {
    if (!this.#pending.has(number)) return;
    const object = this.deps.rows.object(number);
    if (object !== undefined) {
      this.#held.add(number);
      for await (const pieces of this.#fetch(object)) await this.#blocks!.write(number, pieces);
    }
    // A pack may also have replaced the object during the copy.
    if (this.deps.rows.object(number) === undefined) {
      await this.#blocks!.remove(number);
      this.#held.delete(number);
      this.#flawed.delete(number);
    }
    this.#pending.delete(number);
    this.#task.progress();
  }

  /** Leaves it to readers and scrubs to report a lost object. */
  async *#fetch(object: LogObject): ReturnType<typeof fetchKeys> {
    // A retry must not use an incomplete span either.
    if (this.deps.rows.catalog.isLoading) this.#pending.set(object.number, undefined);
    const span = this.#pending.get(object.number);
    try {
      yield* fetchKeys(this.deps, object, span && span.bytes === span.end - span.start ? span : undefined);
    } catch (error) {
      if (!isLoss(error)) throw error;
      this.#flawed.add(object.number);
    }
  }

  /** The signal must have aborted. With the revision of a checkpoint, the next session can resume from it. */
  async close(revision: number | undefined): Promise<void> {
    await this.#task.close();
    if (revision !== undefined && !this.#isDamaged) {
      const state = { revision, held: [...this.#held], pending: [...this.#pending.keys(), ...this.#flawed] };
      // Without the state, the next session copies all records again.
      await this.#blocks?.writeState(state).catch(() => {});
    }
    await this.#blocks?.close();
  }
}
