import { describe, expect, it, onTestFinished } from 'vitest';
import {
  BatchBuffers,
  uploadBatchBytesMin as first,
  uploadBatchBytesMax as largest,
  uploadBatchBytesContendedMax as largestBeside,
} from '../../../src/api/flow/batch-buffers.js';
import { ByteBudget } from '../../../src/base/async/byte-budget.js';
import { type Clock, systemClock } from '../../../src/base/clock.js';
import { memoryLimits } from '../../../src/base/limits/memory.js';
import { streamMemory } from '../../support/servers/stream-memory.js';

function newBatches(...args: ConstructorParameters<typeof BatchBuffers>): BatchBuffers {
  const batches = new BatchBuffers(...args);
  onTestFinished(() => batches.close());
  return batches;
}

/** The lengths and contents of all batches of a blob. */
function batchesOf(size: number, budget: ByteBudget): { lengths: number[]; bytes: Buffer; batches: BatchBuffers } {
  const source = Buffer.alloc(
    size,
    Uint8Array.from({ length: 256 }, (_, at) => at),
  );
  const batches = newBatches(size, streamMemory({ budget }));
  const taken: Buffer[] = [];
  let rest: Uint8Array | undefined = source;
  while (rest !== undefined) {
    rest = batches.add(rest);
    const batch = batches.take();
    if (batch !== undefined) taken.push(Buffer.from(batch));
    batches.release();
  }
  return { lengths: taken.map(({ length }) => length), bytes: Buffer.concat(taken), batches };
}

describe('BatchBuffers', () => {
  it('hold all bytes, in batches that double up to the largest', () => {
    const budget = new ByteBudget(memoryLimits.streamBudgetBytes);
    const { lengths, bytes, batches } = batchesOf(4_000_003, budget);
    expect(lengths.slice(0, 6)).toEqual([first, 2 * first, 4 * first, 8 * first, 16 * first, largest]);
    expect(bytes.every((byte, at) => byte === (at & 0xff))).toBe(true);
    expect(bytes).toHaveLength(4_000_003);
    expect(budget.takenBytes).toBe(2 * (largest - first));
    batches.close();
    expect(budget.takenBytes).toBe(0);
  });

  it('stay smaller while other uploads are active', () => {
    const budget = new ByteBudget(memoryLimits.streamBudgetBytes);
    const { batches: other } = batchesOf(3 * largest, budget);
    const { lengths, batches } = batchesOf(4 * largest, budget);
    expect(Math.max(...lengths)).toBe(largestBeside);
    other.add(Buffer.alloc(other.freeBytes));
    other.take();
    expect(other.freeBytes).toBeLessThanOrEqual(largestBeside);
    other.close();
    batches.close();
    batches.close();
    const alone = batchesOf(4 * largest, budget);
    expect(Math.max(...alone.lengths)).toBe(largest);
    alone.batches.close();
    expect(budget.takenBytes).toBe(0);
  });

  it('stay small when the budget grants nothing', () => {
    const { lengths } = batchesOf(5 * first + 1, new ByteBudget(0));
    expect(lengths).toEqual([first, first, first, first, first, 1]);
  });

  it('take no more memory than the blob has bytes', () => {
    const { lengths, batches } = batchesOf(10, new ByteBudget(0));
    expect(lengths).toEqual([10]);
    expect(batches.freeBytes).toBe(0);
    expect(batches.isFull).toBe(false);
  });

  it('do not overwrite a lent buffer', () => {
    const batches = newBatches(4 * first, streamMemory({ budget: new ByteBudget(0) }));
    batches.add(Buffer.alloc(first, 1));
    const lent = batches.take()!;
    batches.add(Buffer.alloc(first, 2));
    expect(lent.every((byte) => byte === 1)).toBe(true);
  });

  it('are freed when the sender stalls', () => {
    const budget = new ByteBudget(memoryLimits.streamBudgetBytes);
    let pass = () => {};
    const clock: Clock = {
      ...systemClock,
      after(_milliseconds, callback) {
        pass = callback;
        return () => {};
      },
    };
    const batches = newBatches(100 * first, { budget, clock });
    for (let round = 0; round < 3; round++) {
      batches.add(Buffer.alloc(batches.freeBytes));
      batches.take();
      batches.release();
    }
    expect(batches.freeBytes).toBeGreaterThan(first);
    expect(budget.takenBytes).toBeGreaterThan(0);
    pass();
    expect(batches.freeBytes).toBe(first);
    expect(budget.takenBytes).toBe(0);
    batches.add(Buffer.from('more'));
    pass();
    expect(Buffer.from(batches.take()!).toString()).toBe('more');
  });
});
