// Reads and hashes files on worker threads, in batches, because the round trip to a thread costs more than a small
// file. The first few small files are read inline, which is all that most runs need. The batch size adapts to how many
// files recent batches could hold, so that large files are also spread over the threads.

import { availableParallelism } from 'node:os';
import { throwIfCanceled } from '../../base/async/interruptible.js';
import { type Digest, hashLength, toDigest, toHash } from '../../base/digest.js';
import type { CairnError } from '../../base/errors.js';
import { commandLimits } from '../../base/limits/command.js';
import { ownFile } from '../../base/node/own-file.js';
import { unreadable } from '../local/file-chunks.js';
import type { FileStats } from '../local/file-stats.js';
import { sizeOf } from '../local/inline-budget.js';
import { WorkerPool } from '../local/worker-pool.js';
import { readFiles } from './read-files.js';
import { fileMarks, type ReadResult } from './read-result.js';

export interface FileToRead {
  /** The path shown in messages. */
  readonly path: string;
  readonly absolute: string;
}

export type ReadOutcome<File> = { readonly file: File } & (
  | {
      readonly digest: Digest;
      readonly stats: FileStats;
      readonly isPacked: boolean;
      /** The file was written to while it was read. */
      readonly hasChanged: boolean;
      readonly error?: undefined;
    }
  | { readonly error: CairnError }
);

/** Files that were read together. */
export interface ReadRun<File> {
  readonly outcomes: readonly ReadOutcome<File>[];
  /** The envelope of a pack that contains the small files. */
  readonly envelope: Uint8Array;
}

/** A run, and the files of its batch that did not fit. */
interface ReadBatch<File> extends ReadRun<File> {
  readonly rest: readonly File[];
}

export class SyncReader {
  /** One core is left to this thread, and to a server on the same machine. */
  readonly #threads = Math.max(1, Math.min(availableParallelism() - 1, commandLimits.hashThreadsCountMax));
  readonly #pool = new WorkerPool(ownFile(import.meta.url, 'sync-worker.js', 'sync'), this.#threads);
  #batchCount: number = commandLimits.syncTaskFilesCountMax;
  /** Pool of envelope buffers. Allocating one per batch would cause frequent garbage collection. */
  readonly #buffers: ArrayBuffer[] = [];

  /** Yields the files with their outcomes, regrouped into new runs. Throws `canceled` when the signal is aborted. */
  async *read<File extends FileToRead>(
    runs: Iterable<readonly File[]> | AsyncIterable<readonly File[]>,
    signal: AbortSignal,
  ): AsyncGenerator<ReadRun<File>> {
    const tasksAheadMax = this.#threads * commandLimits.hashTasksAheadCountMax;
    const waiting: File[] = [];
    const ahead: Promise<ReadBatch<File>>[] = [];
    const start = () => {
      const reading = this.#run(waiting.splice(0, this.#batchCount), signal);
      reading.catch(() => {});
      ahead.push(reading);
    };
    const next = async () => {
      const { rest, ...run } = await ahead.shift()!;
      waiting.unshift(...rest);
      return run;
    };
    for await (const files of runs) {
      waiting.push(...files);
      while (waiting.length >= this.#batchCount) {
        start();
        if (ahead.length >= tasksAheadMax) yield await next();
      }
    }
    while (waiting.length > 0 || ahead.length > 0) {
      while (waiting.length > 0 && ahead.length < tasksAheadMax) start();
      yield await next();
    }
  }

  /** Returns an envelope's buffer to the pool. */
  recycle(envelope: Uint8Array): void {
    if (this.#buffers.length < this.#threads * commandLimits.hashTasksAheadCountMax)
      this.#buffers.push(envelope.buffer as ArrayBuffer);
  }

  /** Terminates the threads, even mid-task. */
  close(): Promise<void> {
    return this.#pool.close();
  }

  async #run<File extends FileToRead>(batch: readonly File[], signal: AbortSignal): Promise<ReadBatch<File>> {
    const task = { paths: batch.map(({ absolute }) => absolute).join('\0'), buffer: this.#buffers.pop() };
    // A thread does not make a single file faster, and a large one is read in steps that do not block.
    const isInline = this.#pool.inline.takes(batch, ({ absolute }) => (batch.length === 1 ? 0 : sizeOf(absolute)));
    const transferList = task.buffer === undefined ? [] : [task.buffer];
    const result = await (isInline
      ? readFiles(task, signal)
      : this.#pool.run<ReadResult>('readAndMove', task, { signal, transferList }));
    throwIfCanceled(signal);
    const { count, envelope } = result;
    this.#batchCount =
      count < batch.length ? count : Math.min(2 * this.#batchCount, commandLimits.syncTaskFilesCountMax);
    const outcomes = batch.slice(0, count).map((file, i) => outcomeOf(file, result, i));
    return { outcomes, envelope, rest: batch.slice(count) };
  }
}

function outcomeOf<File extends FileToRead>(file: File, result: ReadResult, i: number): ReadOutcome<File> {
  const failure = result.failures.get(i);
  if (failure !== undefined) return { file, error: unreadable(file.path, failure) };
  const { count, hashes, numbers } = result;
  const marks = result.marks[i]!;
  const size = numbers[i]!;
  return {
    file,
    digest: toDigest(toHash(hashes.subarray(hashLength * i, hashLength * (i + 1))), size),
    stats: {
      size,
      mtime: numbers[i + count]!,
      ctime: numbers[i + 2 * count]!,
      inode: numbers[i + 3 * count]!,
      device: numbers[i + 4 * count]!,
      executable: (marks & fileMarks.executable) !== 0,
      readonly: (marks & fileMarks.readonly) !== 0,
    },
    isPacked: (marks & fileMarks.packed) !== 0,
    hasChanged: (marks & fileMarks.changed) !== 0,
  };
}
