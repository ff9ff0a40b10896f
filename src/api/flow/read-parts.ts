// Reads the parts of a response with several ranges. Consecutive short ranges are read concurrently, and sent as one piece.

import { allDone } from '../../base/async/all-done.js';
import type { ByteBudget } from '../../base/async/byte-budget.js';
import type { Eventual } from '../../base/async/eventual.js';
import { joinInto } from '../../base/bytes.js';
import { fileLimits } from '../../base/limits/file.js';
import { memoryLimits } from '../../base/limits/memory.js';
import { rangeScratchBytes } from '../../base/node/buffer-pair.js';
import { BufferScope, withBuffers } from '../../base/node/buffer-scope.js';
import type { ByteRange } from '../../base/range.js';
import { type Part, partBytes } from './read-ahead.js';
import { isShort } from './short-read.js';

export interface PartSource {
  readonly size: number;
  /** Like `BlobHandle.read`, for a short range. */
  read(range: ByteRange, scratch: Uint8Array): Eventual<Uint8Array>;
  /** Reads a longer range. */
  pieces(range: ByteRange): AsyncGenerator<Uint8Array>;
}

/** A piece is valid only until the next is requested. The budget pays for all concurrent reads but one. */
export async function* readParts(
  source: PartSource,
  parts: readonly Part[],
  budget: ByteBudget,
): AsyncGenerator<Uint8Array> {
  for (let index = 0; index < parts.length;) {
    const first = parts[index]!;
    if (!(first instanceof Uint8Array || isShort(first))) {
      yield* source.pieces(first);
      index++;
      continue;
    }
    const { batch, grantedBytes } = takeBatch(parts.slice(index), source.size, budget);
    const buffers = new BufferScope();
    try {
      yield readBatch(source, batch, buffers.take(batch.reduce((sum, part) => sum + partBytes(part), 0)));
      buffers.end(true);
    } finally {
      buffers.end(false);
      budget.give(grantedBytes);
    }
    index += batch.length;
  }
}

function takeBatch(parts: readonly Part[], size: number, budget: ByteBudget) {
  const batch: Part[] = [];
  let [readsCount, grantedBytes] = [0, 0];
  for (const part of parts) {
    if (!(part instanceof Uint8Array)) {
      if (!isShort(part) || readsCount === fileLimits.rangeReadsConcurrencyMax) break;
      const bytes = readsCount++ === 0 ? 0 : rangeScratchBytes(part, size);
      if (bytes > 0 && !budget.take(bytes, memoryLimits.eagerBudgetBytes)) break;
      grantedBytes += bytes;
    }
    batch.push(part);
  }
  return { batch, grantedBytes };
}

function readBatch(source: PartSource, batch: readonly Part[], target: Uint8Array): Promise<Uint8Array> {
  return withBuffers(async (buffers) => {
    const reads = batch.map(async (part) =>
      part instanceof Uint8Array ? part : source.read(part, buffers.take(rangeScratchBytes(part, source.size))),
    );
    return joinInto(target, await allDone<Uint8Array[]>(reads));
  });
}
