// Keeps concurrent large uploads apart in the log, so that deleting one file copies little of the others. Each upload
// gathers a run of chunks in memory, and then writes it alone, into a new segment. This affects only the layout: an
// upload writes its chunks as they come if it is alone or gets no memory, and if the disk is slow or nearly full.

import { ByteBudget } from '../../base/async/byte-budget.js';
import { resultWithin } from '../../base/async/result-within.js';
import type { Clock } from '../../base/clock.js';
import { storeLimits } from '../../base/limits/store.js';
import { returnBuffer, takeBuffer } from '../../base/node/buffers.js';
import type { NamedBlob } from '../../base/store/blob-store.js';
import { mib } from '../../base/units.js';

/** A session saves its progress after as many bytes, which ends its run. */
export const uploadRunBytes = 64 * mib;
/** How long a run waits for its turn: below the time after which a session counts as stalled. */
export const runMillisecondsMax = 4000;
/** A disk that takes longer for one run is slow. */
const runWriteMillisecondsMax = runMillisecondsMax / 2;
/** How long a slow disk gets no runs, and how long a slow sender may gather one. */
export const slowRunMilliseconds = 30_000;
/** With less, a run's writes could wait for compaction, or take its room. */
const freeBytesMin = 2048 * mib;
/** An upload is large if it has this many runs. */
export const largeUploadRunsCount = 4;
/** The batches that are written concurrently. More than one, so that a late upload catches up. */
const stepBatchesCount = 4;

export interface UploadRunsDeps {
  readonly clock: Clock;
  readonly runBytes: number;
  /** For the runs of all uploads. */
  readonly memoryBytes: number;
  /** Makes the log's next record the first of a segment. */
  rollLog(): void;
  /** Of the disk, as last measured. */
  freeBytes(): number;
}

/** What the uploads of one server share. */
export class UploadRuns {
  readonly memory: ByteBudget;
  #last: { readonly upload: UploadRun; readonly at: number } | undefined;
  #alternatedAt = Number.NEGATIVE_INFINITY;
  #slowAt = Number.NEGATIVE_INFINITY;
  #lastTurn: Promise<unknown> = Promise.resolve();

  constructor(readonly deps: UploadRunsDeps) {
    this.memory = new ByteBudget(deps.memoryBytes);
  }

  /** Notes a batch of a large upload, and returns whether it should begin a run. */
  noteBatch(upload: UploadRun): boolean {
    const [last, at] = [this.#last, this.deps.clock.monotonic()];
    if (last !== undefined && last.upload !== upload) this.#alternatedAt = last.at;
    this.#last = { upload, at };
    const isDiskFit = at - this.#slowAt >= slowRunMilliseconds && this.deps.freeBytes() >= freeBytesMin;
    return isDiskFit && at - this.#alternatedAt < runMillisecondsMax;
  }

  noteEnd(upload: UploadRun): void {
    if (this.#last?.upload === upload) this.#last = undefined;
  }

  /** Calls `write` after the earlier runs, or when they take too long. */
  inTurn(write: () => Promise<void>): Promise<void> {
    const { clock } = this.deps;
    const turn = resultWithin(clock, runMillisecondsMax, this.#lastTurn).then(async () => {
      const start = clock.monotonic();
      await write();
      if (clock.monotonic() - start >= runWriteMillisecondsMax) this.#slowAt = clock.monotonic();
    });
    this.#lastTurn = turn.catch(() => {});
    return turn;
  }
}

/** The chunks that one upload has gathered. Calls must not overlap, and the last must be `close`. */
export class UploadRun {
  readonly #batches: NamedBlob[][] = [];
  #bytes = 0;
  #begunAt = 0;
  /** Whether the run has outlasted its turn, so that each call writes some of the rest. */
  #isLate = false;

  constructor(
    private readonly runs: UploadRuns,
    private readonly write: (blobs: readonly NamedBlob[]) => Promise<unknown>,
  ) {}

  get isEmpty(): boolean {
    return this.#batches.length === 0;
  }

  /** Writes or copies the blobs. `uploadBytes` is the upload's size, as far as it is known. */
  async add(blobs: readonly NamedBlob[], uploadBytes: number): Promise<void> {
    if (blobs.length === 0) return;
    const { runs } = this;
    const { runBytes, clock } = runs.deps;
    const gathers = uploadBytes >= largeUploadRunsCount * runBytes && blobs.every(fitsLog) && runs.noteBatch(this);
    if (this.isEmpty) {
      if (!gathers || !runs.memory.take(runBytes)) return void (await this.write(blobs));
      [this.#begunAt, this.#isLate] = [clock.monotonic(), false];
    }
    this.#keep(blobs);
    const isDue = this.#bytes >= runBytes || clock.monotonic() - this.#begunAt >= slowRunMilliseconds;
    if (this.#isLate) await this.#writeStep();
    else if (isDue) await this.#writeRun(runWriteMillisecondsMax);
  }

  /** Ends a run that is not empty with these blobs, and resolves when all of it is durable. */
  flush(last: readonly NamedBlob[]): Promise<void> {
    this.#keep(last);
    return this.#writeRun(Number.POSITIVE_INFINITY);
  }

  close(): void {
    this.runs.noteEnd(this);
    if (!this.isEmpty) this.#drop(this.#batches.length);
  }

  #keep(blobs: readonly NamedBlob[]): void {
    const copies = blobs.map(({ digest, bytes }) => {
      const copy = takeBuffer(bytes.length);
      copy.set(bytes);
      this.#bytes += bytes.length;
      return { digest, bytes: copy };
    });
    this.#batches.push(copies);
  }

  #writeRun(millisecondsMax: number): Promise<void> {
    const { runBytes, clock, rollLog } = this.runs.deps;
    return this.runs.inTurn(async () => {
      const deadline = clock.monotonic() + millisecondsMax;
      // Short runs share segments, which bounds their number.
      if (this.#bytes > runBytes / 3) rollLog();
      do await this.#writeStep();
      while (!this.isEmpty && clock.monotonic() < deadline);
      this.#isLate = !this.isEmpty;
    });
  }

  /** After a failure the batches stay, so no later `flush` can succeed without them. */
  async #writeStep(): Promise<void> {
    await this.write(this.#batches.slice(0, stepBatchesCount).flat());
    this.#drop(stepBatchesCount);
  }

  #drop(count: number): void {
    for (const { bytes } of this.#batches.splice(0, count).flat()) {
      this.#bytes -= bytes.length;
      returnBuffer(bytes);
    }
    if (this.isEmpty) this.runs.memory.give(this.runs.deps.runBytes);
  }
}

function fitsLog({ bytes }: NamedBlob): boolean {
  return bytes.length <= storeLimits.packedChunkBytesMax;
}
