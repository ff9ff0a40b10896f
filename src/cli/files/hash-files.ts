// Hashes many files on worker threads and returns the digests in input order. Small files are batched, because the
// round trip to a thread costs more than hashing one.

import type { Stats } from 'node:fs';
import { stat } from 'node:fs/promises';
import { availableParallelism } from 'node:os';
import { inBatches } from '../../base/async/in-batches.js';
import { throwIfCanceled } from '../../base/async/interruptible.js';
import { type Digest, toDigest, toHash } from '../../base/digest.js';
import { CairnError } from '../../base/errors.js';
import { commandLimits } from '../../base/limits/command.js';
import { commandName } from '../../base/node/command-name.js';
import { ownFile } from '../../base/node/own-file.js';
import { unreadable } from '../../client/local/file-chunks.js';
import { WorkerPool } from '../../client/local/worker-pool.js';
import { type HashOutcome, hashPaths } from './hash-worker.js';

/** A display name, and the path to read. */
export interface NamedFile {
  readonly name: string;
  readonly path: string;
}

export type HashedFile<File> = { readonly file: File } & (
  | {
      readonly digest: Digest;
      /** The file was written to while it was read. */
      readonly hasChanged: boolean;
      readonly error?: undefined;
    }
  | { readonly digest?: undefined; readonly error: CairnError }
);

export interface HashOptions<File> {
  /** Returns true for a regular file that the caller reads by itself. It gets no result. */
  readonly takes?: ((file: File, stats: Stats) => boolean) | undefined;
  readonly signal?: AbortSignal | undefined;
  /** Called with the size of each file when it is found, before it is hashed. */
  readonly onFound?: ((bytes: number) => void) | undefined;
}

type Checked<File> = {
  readonly file: File;
  readonly size: number;
  readonly stats?: Stats;
  readonly error: CairnError | undefined;
};

export class FileHasher {
  readonly #threads = Math.min(availableParallelism(), commandLimits.hashThreadsCountMax);
  readonly #pool = new WorkerPool(ownFile(import.meta.url, 'hash-worker.js', 'hashing'), this.#threads);
  #tasksCount = 0;

  /** Yields one result per file, in order. Anything but a readable regular file yields an error. */
  async *hash<File extends NamedFile>(
    files: Iterable<File> | AsyncIterable<File>,
    { signal, ...options }: HashOptions<File> = {},
  ): AsyncGenerator<HashedFile<File>> {
    const ahead: Promise<HashedFile<File>[]>[] = [];
    for await (const task of this.#tasks(files, options)) {
      const hashed = this.#run(task, signal);
      hashed.catch(() => {});
      ahead.push(hashed);
      if (ahead.length >= this.#threads * commandLimits.hashTasksAheadCountMax) yield* await ahead.shift()!;
    }
    for (const hashed of ahead) yield* await hashed;
  }

  /** Terminates the threads, even mid-task. */
  close(): Promise<void> {
    return this.#pool.close();
  }

  async #run<File extends NamedFile>(
    task: readonly Checked<File>[],
    signal: AbortSignal | undefined,
  ): Promise<HashedFile<File>[]> {
    const wanted = task.filter(({ error }) => error === undefined);
    const outcomes = await this.#hashFiles(wanted, signal);
    const found = outcomes.values();
    return task.map(({ file, error }) => {
      if (error !== undefined) return { file, error };
      const outcome = found.next().value!;
      if ('failure' in outcome) return { file, error: unreadable(file.name, outcome.failure) };
      const { hash, size, hasChanged } = outcome;
      return { file, digest: toDigest(toHash(hash), size), hasChanged };
    });
  }

  /** Hashes a few small files inline, which is faster than starting a thread. So is a first file of any size. */
  async #hashFiles(files: readonly Checked<NamedFile>[], signal: AbortSignal | undefined): Promise<HashOutcome[]> {
    const paths = files.map(({ file }) => file.path);
    const isFirstFile = this.#tasksCount++ === 0 && files.length === 1;
    if (!isFirstFile && !this.#pool.inline.takes(files, ({ size }) => size))
      return this.#pool.run('hashPaths', paths, { signal });
    const outcomes = await hashPaths(paths, signal);
    throwIfCanceled(signal);
    return outcomes;
  }

  /** Batches files to amortize the round trip to a worker. A large file gets its own task. */
  async *#tasks<File extends NamedFile>(
    files: Iterable<File> | AsyncIterable<File>,
    { onFound, takes }: HashOptions<File>,
  ): AsyncGenerator<Checked<File>[]> {
    let task: Checked<File>[] = [];
    let bytes = 0;
    for await (const run of inBatches(files, commandLimits.hashTaskFilesCountMax)) {
      for (const checked of await Promise.all(run.map(check))) {
        onFound?.(checked.size);
        if (checked.stats?.isFile() && takes?.(checked.file, checked.stats)) continue;
        if (checked.size > commandLimits.hashTaskFileBytesMax && task.length > 0) {
          yield task;
          task = [];
          bytes = 0;
        }
        task.push(checked);
        bytes += checked.size;
        if (bytes < commandLimits.hashTaskBytesMax && checked.size <= commandLimits.hashTaskFileBytesMax) continue;
        yield task;
        task = [];
        bytes = 0;
      }
      // Flush, so that these files do not wait for more input.
      if (task.length > 0) yield task;
      task = [];
      bytes = 0;
    }
  }
}

async function check<File extends NamedFile>(file: File): Promise<Checked<File>> {
  try {
    const stats = await stat(file.path);
    return { file, stats, size: stats.isFile() ? stats.size : 0, error: refusal(file.name, stats) };
  } catch (error) {
    return { file, size: 0, error: unreadable(file.name, error) };
  }
}

function refusal(name: string, stats: Stats): CairnError | undefined {
  if (stats.isFile()) return undefined;
  const reason = stats.isDirectory()
    ? `is a directory: use \`${commandName()} sync\` to store it`
    : `is not a regular file: pipe its contents to \`${commandName()} put -\``;
  return new CairnError('failed_precondition', `${name} ${reason}`);
}
