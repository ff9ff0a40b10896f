import { describe, expect, it } from 'vitest';
import { ReadAhead, type ReadAheadDeps } from '../../../src/api/flow/read-ahead.js';
import { ByteBudget } from '../../../src/base/async/byte-budget.js';
import { type Clock, systemClock } from '../../../src/base/clock.js';
import { memoryLimits } from '../../../src/base/limits/memory.js';
import { storeLimits } from '../../../src/base/limits/store.js';
import { provenReaderBytes, unprovenReadBytesMax } from '../../../src/base/memory/piece-size.js';
import { withBuffers } from '../../../src/base/node/buffer-scope.js';
import type { ByteRange } from '../../../src/base/range.js';
import type { BlobHandle } from '../../../src/base/store/blob-store.js';
import { freshBlob } from '../../conformance/wire-blobs.js';
import { streamMemory } from '../../support/servers/stream-memory.js';

const { blockBytes, readBytesMax } = storeLimits;
const { firstReadBytes } = memoryLimits;
const blob = freshBlob(5 * 1024 * 1024 + 17);
const running = { aborted: false };

/** A handle for the blob's bytes, or for this many zeros. */
function watchedHandle(zeros?: number) {
  const ranges: ByteRange[] = [];
  const scratches: (Uint8Array | undefined)[] = [];
  const handle: BlobHandle = {
    digest: zeros === undefined ? blob.digest : { ...blob.digest, size: zeros },
    localPath: undefined,
    read: async (range, scratch) => {
      ranges.push(range);
      scratches.push(scratch);
      const bytes =
        zeros === undefined ? blob.bytes.subarray(range.start, range.end) : new Uint8Array(range.end - range.start);
      scratch?.set(bytes);
      return scratch?.subarray(0, bytes.length) ?? bytes;
    },
    close: async () => {},
  };
  return { handle, ranges, scratches };
}

function largest(ranges: readonly ByteRange[]): number {
  return Math.max(...ranges.map(({ start, end }) => end - start));
}

async function readAll(handle: BlobHandle, range: ByteRange, given: Partial<ReadAheadDeps> = {}) {
  const blocks = new ReadAhead(handle, [range], running, { ...streamMemory(), ...given });
  const copies: Buffer[] = [];
  for (let block = await blocks.next(); block !== undefined; block = await blocks.next()) {
    // Yield, so that the prefetch completes before the piece is compared.
    await new Promise((resolve) => setImmediate(resolve));
    copies.push(Buffer.from(block));
  }
  return { bytes: Buffer.concat(copies), blocks };
}

describe('ReadAhead', () => {
  it.each([
    { start: 0, end: blob.bytes.length },
    { start: 1, end: blob.bytes.length - 1 },
    { start: 65_535, end: 700_001 },
    { start: 70_000, end: 70_001 },
  ])('reads [$start, $end) in pieces that end on block boundaries', async (range) => {
    const { handle, ranges } = watchedHandle();
    const { bytes } = await readAll(handle, range);
    expect(bytes.equals(blob.bytes.subarray(range.start, range.end))).toBe(true);
    expect(ranges.slice(0, -1).filter(({ end }) => end % blockBytes !== 0)).toEqual([]);
    expect(largest(ranges)).toBeLessThanOrEqual(readBytesMax);
  });

  it('recycles two buffers, and never the one that was handed out', async () => {
    const { handle, ranges, scratches } = watchedHandle();
    const { bytes } = await withBuffers((buffers) =>
      readAll(handle, { start: 0, end: blob.bytes.length }, { buffers }),
    );
    expect(bytes.equals(blob.bytes)).toBe(true);
    const large = scratches.filter((_, at) => ranges[at]!.end - ranges[at]!.start === unprovenReadBytesMax);
    expect(large.length).toBeGreaterThan(2);
    expect(new Set(large).size).toBe(2);
  });

  it('grows only within the budget, and refunds it', async () => {
    const whole = { start: 0, end: blob.bytes.length };
    const refused = watchedHandle();
    await readAll(refused.handle, whole, { budget: new ByteBudget(0) });
    expect(largest(refused.ranges)).toBe(firstReadBytes);
    const granted = watchedHandle();
    const budget = new ByteBudget(memoryLimits.streamBudgetBytes);
    const { blocks } = await readAll(granted.handle, whole, { budget });
    expect(largest(granted.ranges)).toBe(unprovenReadBytesMax);
    expect(budget.takenBytes).toBe(2 * (unprovenReadBytesMax - firstReadBytes));
    await blocks.settle();
    expect(budget.takenBytes).toBe(0);
  });

  it("grows further for a reader that has consumed much, using the budget's reserve", async () => {
    const { handle, ranges } = watchedHandle(32 << 20);
    const budget = new ByteBudget(memoryLimits.streamBudgetBytes);
    budget.take(memoryLimits.unprovenBudgetBytes);
    await withBuffers((buffers) => readAll(handle, { start: 0, end: handle.digest.size }, { budget, buffers }));
    const early = ranges.filter(({ start }) => start < provenReaderBytes);
    expect(largest(early)).toBe(firstReadBytes);
    expect(largest(ranges)).toBe(readBytesMax);
  });

  it('drops the prefetched piece when the reader stalls, and restarts with small pieces', async () => {
    const { handle, ranges } = watchedHandle();
    const budget = new ByteBudget(memoryLimits.streamBudgetBytes);
    let pass = () => {};
    const clock: Clock = {
      ...systemClock,
      after(milliseconds, callback) {
        expect(milliseconds).toBe(memoryLimits.stalledPieceMilliseconds);
        pass = callback;
        return () => {
          pass = () => {};
        };
      },
    };
    const blocks = new ReadAhead(handle, [{ start: 0, end: blob.bytes.length }], running, { budget, clock });
    const taken: Uint8Array[] = [];
    for (let i = 0; i < 4; i++) taken.push((await blocks.next())!);
    const before = budget.takenBytes;
    const stalledAt = ranges.at(-1)!.start;
    pass();
    expect(budget.takenBytes).toBeLessThan(before);
    taken.push((await blocks.next())!);
    expect(ranges.at(-2)).toEqual({ start: stalledAt, end: stalledAt + firstReadBytes });
    for (let piece = await blocks.next(); piece !== undefined; piece = await blocks.next()) taken.push(piece);
    expect(Buffer.concat(taken).equals(blob.bytes)).toBe(true);
    await blocks.settle();
    expect(budget.takenBytes).toBe(0);
  });

  it('does not return its prefetched piece after an abort', async () => {
    const { handle, ranges } = watchedHandle();
    const signal = { aborted: false };
    const blocks = new ReadAhead(handle, [{ start: 0, end: blob.bytes.length }], signal, streamMemory());
    await blocks.next();
    signal.aborted = true;
    expect((await blocks.next())?.length).toBeUndefined();
    await blocks.settle();
    expect(ranges).toHaveLength(2);
  });
});
