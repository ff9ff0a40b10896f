// Downloads a list of small blobs in order, with several batches in flight.

import { yieldTurn } from '../../base/async/interruptible.js';
import { type Digest, digestKey } from '../../base/digest.js';
import { freeBuffer } from '../../base/node/buffers.js';
import { mib } from '../../base/units.js';
import { evictedEntry } from '../../format/entry/entry-tree.js';
import type { BlobClient } from '../blob-client.js';
import { stallWatchOf } from '../transport/stall-watch.js';

const batchBytes = mib;
const batchesInFlightCountMax = 8;
/** Memory for the chunks that occur again later in the list. Further ones travel again. */
const repeatedBytesMax = 64 * mib;

interface Step {
  readonly digest: Digest;
  readonly key: string;
  /** Whether the chunk is in memory before this step, and after it. */
  readonly wasKept: boolean;
  readonly isKept: boolean;
}

/**
 * Yields verified chunks, each valid until the next is requested. Throws `not_found` if one is missing. Leaving the loop
 * cancels the calls in flight.
 */
export async function* fetchChunks(
  client: Pick<BlobClient, 'readBatch'>,
  digests: readonly Digest[],
  given: AbortSignal,
): AsyncGenerator<Uint8Array> {
  const ended = new AbortController();
  const signal = AbortSignal.any([given, ended.signal]);
  stallWatchOf(given)?.cover(signal);
  const batches = planBatches(digests);
  const startNext = () => {
    const { done, value: steps } = batches.next();
    if (done) return [];
    const wanted = steps.filter(({ wasKept }) => !wasKept).map(({ digest }) => digest);
    const reading = client.readBatch(wanted, { signal });
    // After a failure, the later batches are never awaited.
    reading.catch(() => {});
    return [{ steps, reading }];
  };
  const ahead = Array.from({ length: batchesInFlightCountMax }, startNext).flat();
  const kept = new Map<string, Uint8Array>();
  try {
    for (let batch = ahead.shift(); batch !== undefined; batch = ahead.shift()) {
      const blobs = await batch.reading;
      const fetched = blobs.values();
      ahead.push(...startNext());
      // The request must leave before the consumer blocks the thread.
      await yieldTurn(signal);
      for (const { key, wasKept, isKept } of batch.steps) {
        const bytes = wasKept ? kept.get(key) : fetched.next().value;
        if (bytes === undefined) throw evictedEntry();
        if (!isKept) kept.delete(key);
        // A view would keep its whole response in memory.
        else if (!wasKept) kept.set(key, new Uint8Array(bytes));
        yield bytes;
      }
      // Each response has a buffer of its own.
      if (blobs[0] !== undefined) freeBuffer(new Uint8Array(blobs[0].buffer));
    }
  } finally {
    ended.abort();
  }
}

function* planBatches(digests: readonly Digest[]): Generator<Step[], undefined> {
  const keys = digests.map(digestKey);
  const lastUses = new Map(keys.map((key, index) => [key, index]));
  const kept = new Set<string>();
  let [steps, bytes, keptBytes]: [Step[], number, number] = [[], 0, 0];
  for (const [index, digest] of digests.entries()) {
    const key = keys[index]!;
    const wasKept = kept.delete(key);
    if (wasKept) keptBytes -= digest.size;
    const isKept = lastUses.get(key)! > index && keptBytes + digest.size <= repeatedBytesMax;
    if (isKept) {
      kept.add(key);
      keptBytes += digest.size;
    }
    steps.push({ digest, key, wasKept, isKept });
    bytes += digest.size;
    if (bytes < batchBytes && index < digests.length - 1) continue;
    yield steps;
    [steps, bytes] = [[], 0];
  }
}
