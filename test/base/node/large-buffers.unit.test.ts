import { expect, it } from 'vitest';
import { BatchBuffers } from '../../../src/api/flow/batch-buffers.js';
import { limits } from '../../../src/base/limits.js';
import { giveBuffer, takeBuffer } from '../../../src/base/node/large-buffers.js';
import { streamMemory } from '../../support/stream-memory.js';

it('reuses a returned buffer for any length that fits', () => {
  const buffer = takeBuffer(100_000);
  expect(buffer).toHaveLength(100_000);
  expect(takeBuffer(100_000).buffer).not.toBe(buffer.buffer);
  giveBuffer(buffer);
  const again = takeBuffer(70_000);
  expect(again).toHaveLength(70_000);
  expect(again.buffer).toBe(buffer.buffer);
  expect(takeBuffer(70_000).buffer).not.toBe(buffer.buffer);
});

it('limits the idle bytes', () => {
  const buffers = Array.from({ length: 8 }, () => takeBuffer(limits.bufferPoolBytesMax / 4));
  for (const buffer of buffers) giveBuffer(buffer);
  const kept = new Set(buffers.map(({ buffer }) => buffer));
  const taken = buffers.map(({ length }) => takeBuffer(length));
  expect(taken.filter(({ buffer }) => kept.has(buffer)).length).toBeLessThanOrEqual(4);
});

it('does not reuse a buffer that the store is still reading after an interrupted upload', () => {
  const batches = new BatchBuffers(200_000, streamMemory());
  batches.add(Buffer.alloc(limits.uploadBatchBytesMin));
  const lent = batches.take()!;
  batches.close();
  const taken = Array.from({ length: 200 }, () => takeBuffer(lent.length));
  expect(taken.map(({ buffer }) => buffer)).not.toContain(lent.buffer);
});
