// Coalesces the small writes of one event loop turn into one batch, which is much cheaper than writing them one by one.
// Each caller gets the results for its own blobs.

import { nextTurn } from '../clock.js';
import { clientLimits } from '../limits/client.js';
import { protocolLimits } from '../limits/protocol.js';
import { type BlobResult, onlyResult } from './blob-result.js';
import type { NamedBlob, WriteResult } from './blob-store.js';

/** Returns one result per blob, in order. */
type WriteBatch = (blobs: readonly NamedBlob[], signal: AbortSignal | undefined) => Promise<readonly BlobResult[]>;

interface Writer {
  readonly count: number;
  resolve(results: BlobResult[]): void;
  reject(error: unknown): void;
}

/** A batch fits in one message, unless a single caller exceeds that limit. */
interface Batch {
  readonly blobs: NamedBlob[];
  readonly writers: Writer[];
  bytes: number;
  /** Callers that have not canceled. */
  waitingCount: number;
  /** Aborts when every caller has canceled. Undefined if no caller can cancel. */
  canceled: AbortController | undefined;
}

export class BatchedWrites {
  readonly #write: WriteBatch;
  readonly #later: (send: () => void) => void;
  /** The batch that accepts new blobs until it is full. The total needs no limit: the callers own the buffers. */
  #open: Batch | undefined;

  /** `later` must call back at the end of the current event loop turn. */
  constructor(write: WriteBatch, later = nextTurn) {
    this.#write = write;
    this.#later = later;
  }

  /** The digest must be correct, and the bytes must not change until the promise resolves. */
  write(blob: NamedBlob): Promise<WriteResult> {
    return this.writeMany([blob]).then(onlyResult);
  }

  /** Like `write`, with one result per blob, in order. A batch is canceled only if all its callers cancel. */
  writeMany(blobs: readonly NamedBlob[], signal?: AbortSignal): Promise<BlobResult[]> {
    const bytes = blobs.reduce((sum, blob) => sum + blob.bytes.length, 0);
    const batch = this.#batchFor(blobs.length, bytes);
    batch.bytes += bytes;
    for (const blob of blobs) batch.blobs.push(blob);
    batch.waitingCount++;
    if (signal !== undefined) {
      batch.canceled ??= new AbortController();
      signal.addEventListener('abort', () => {
        batch.waitingCount--;
        if (batch.waitingCount === 0) batch.canceled?.abort(signal.reason);
      });
    }
    return new Promise((resolve, reject) => void batch.writers.push({ count: blobs.length, resolve, reject }));
  }

  #batchFor(count: number, bytes: number): Batch {
    const open = this.#open;
    const hasSpace =
      open !== undefined &&
      open.blobs.length + count <= protocolLimits.batchItemsCountMax &&
      open.bytes + bytes <= clientLimits.batchWriteBytesMax;
    if (hasSpace) return open;
    const batch: Batch = { blobs: [], writers: [], bytes: 0, waitingCount: 0, canceled: undefined };
    this.#open = batch;
    this.#later(() => this.#send(batch));
    return batch;
  }

  #send(batch: Batch): void {
    if (this.#open === batch) this.#open = undefined;
    const { blobs, writers, canceled } = batch;
    this.#write(blobs, canceled?.signal).then(
      (results) => {
        let start = 0;
        for (const { count, resolve } of writers) {
          resolve(results.slice(start, start + count));
          start += count;
        }
      },
      (error: unknown) => {
        for (const { reject } of writers) reject(error);
      },
    );
  }
}
