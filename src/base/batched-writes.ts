// Gathers the small blobs that come in one turn of the event loop, and has them written together, which costs much less than one by
// one. Each writer gets the answers for its own.

import type { NamedBlob, WriteResult } from './blob-store.js';
import { nextTurn } from './clock.js';
import { CairnError } from './errors.js';
import { limits } from './limits.js';

type Answer = WriteResult | CairnError;

/** Returns an answer for each blob, in order. */
type WriteTogether = (blobs: readonly NamedBlob[], signal: AbortSignal | undefined) => Promise<readonly Answer[]>;

interface Writer {
  readonly count: number;
  resolve(answers: Answer[]): void;
  reject(error: unknown): void;
}

/** It fits into one message, unless a single writer has brought more. */
interface Batch {
  readonly blobs: NamedBlob[];
  readonly writers: Writer[];
  bytes: number;
  /** Writers who still want an answer. */
  waitingCount: number;
  /** Undefined as long as nobody can change his mind. */
  leaving: AbortController | undefined;
}

export class BatchedWrites {
  readonly #write: WriteTogether;
  readonly #later: (send: () => void) => void;
  /** What the next blobs are added to, as long as it has room. All batches together need no limit: the bytes are the writers'. */
  #open: Batch | undefined;

  /** `later` calls back at the end of this turn. */
  constructor(write: WriteTogether, later = nextTurn) {
    this.#write = write;
    this.#later = later;
  }

  /** The digest must be right, and the bytes must not change until this resolves. */
  async write(blob: NamedBlob): Promise<WriteResult> {
    const [answer] = await this.writeMany([blob]);
    if (answer instanceof CairnError) throw answer;
    return answer!;
  }

  /** The same for several blobs, with an answer for each, in order. The signal counts when those of all others are raised, too. */
  writeMany(blobs: readonly NamedBlob[], signal?: AbortSignal): Promise<Answer[]> {
    const bytes = blobs.reduce((sum, blob) => sum + blob.bytes.length, 0);
    const batch = this.#batchFor(blobs.length, bytes);
    batch.bytes += bytes;
    for (const blob of blobs) batch.blobs.push(blob);
    batch.waitingCount++;
    if (signal !== undefined) {
      batch.leaving ??= new AbortController();
      signal.addEventListener('abort', () => {
        batch.waitingCount--;
        if (batch.waitingCount === 0) batch.leaving?.abort(signal.reason);
      });
    }
    return new Promise((resolve, reject) => void batch.writers.push({ count: blobs.length, resolve, reject }));
  }

  #batchFor(count: number, bytes: number): Batch {
    const open = this.#open;
    const hasSpace =
      open !== undefined &&
      open.blobs.length + count <= limits.batchItemsCountMax &&
      open.bytes + bytes <= limits.batchWriteBytesMax;
    if (hasSpace) return open;
    const batch: Batch = { blobs: [], writers: [], bytes: 0, waitingCount: 0, leaving: undefined };
    this.#open = batch;
    this.#later(() => this.#send(batch));
    return batch;
  }

  #send(batch: Batch): void {
    if (this.#open === batch) this.#open = undefined;
    const { blobs, writers, leaving } = batch;
    this.#write(blobs, leaving?.signal).then(
      (answers) => {
        let start = 0;
        for (const { count, resolve } of writers) {
          resolve(answers.slice(start, start + count));
          start += count;
        }
      },
      (error: unknown) => {
        for (const { reject } of writers) reject(error);
      },
    );
  }
}
