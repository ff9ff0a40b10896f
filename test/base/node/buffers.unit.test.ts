import { expect, it, onTestFinished, vi } from 'vitest';
import { memoryLimits } from '../../../src/base/limits/memory.js';
import { BufferScope } from '../../../src/base/node/buffer-scope.js';
import {
  abandonBuffer,
  freeBuffer,
  idleBuffersBytesMax,
  returnBuffer,
  takeBuffer,
  unreturnedBuffers,
  withBuffer,
} from '../../../src/base/node/buffers.js';

const poison = 0xdb;
/** Whether the buffer has been through the pool, which overwrites what it gets back. */
const isReused = (buffer: Uint8Array) => buffer.length > 0 && buffer.every((byte) => byte === poison);

it.each([0, 1, 1024, 1025, 65_536, 65_537, 3 << 20])(
  'lends exactly %i bytes, in less than 1.5 times the memory',
  (length) =>
    withBuffer(length, async (buffer) => {
      expect(buffer.length).toBe(length);
      if (length >= memoryLimits.pooledBufferBytesMin) expect(buffer.buffer.byteLength).toBeLessThan(1.5 * length);
    }),
);

it('reuses a returned buffer for a similar length, but never lends one twice', () => {
  returnBuffer(takeBuffer(100_000).fill(1));
  const [first, second] = [takeBuffer(99_000), takeBuffer(99_000)];
  expect(isReused(first)).toBe(true);
  second.fill(2);
  expect(isReused(first)).toBe(true);
  returnBuffer(first);
  returnBuffer(second);
});

it.each([10, 50_000])('shows no content through a stale view of %i bytes', (length) => {
  const buffer = takeBuffer(length).fill(1);
  const view = buffer.subarray(1);
  returnBuffer(buffer);
  expect(view.length === 0 || isReused(view)).toBe(true);
});

it('refuses a second return, and the return of a view', () => {
  const buffer = takeBuffer(5000);
  expect(() => returnBuffer(buffer.subarray(0))).toThrow();
  returnBuffer(buffer);
  expect(() => returnBuffer(buffer)).toThrow();
});

it('lists a buffer until it is returned or abandoned, and leaves an abandoned one valid', () => {
  const [returned, abandoned] = [takeBuffer(5000), takeBuffer(5000).fill(1)];
  expect(unreturnedBuffers().size).toBe(2);
  returnBuffer(returned);
  abandonBuffer(abandoned);
  expect(unreturnedBuffers().size).toBe(0);
  expect(abandoned).toEqual(new Uint8Array(5000).fill(1));
});

it('keeps no more idle memory than its limit', () => {
  const length = idleBuffersBytesMax / 3;
  const cycleFive = () => {
    for (const buffer of Array.from({ length: 5 }, () => takeBuffer(length))) returnBuffer(buffer);
  };
  cycleFive();
  const allocate = vi.spyOn(Buffer, 'allocUnsafeSlow');
  onTestFinished(() => allocate.mockRestore());
  cycleFive();
  expect(allocate).toHaveBeenCalledTimes(2);
});

it("frees a buffer of Node's, but not one that it may share with others", () => {
  const [whole, shared, short] = [Buffer.alloc(65_536), Buffer.alloc(65_536), Buffer.alloc(100)];
  for (const piece of [whole, shared.subarray(1), short]) freeBuffer(piece);
  expect([whole.length, shared.length, short.length]).toEqual([0, 65_536, 100]);
});

it.each([true, false])('a scope reuses its buffers only if they are unused: %s', (isUnused) => {
  const scope = new BufferScope();
  const buffer = scope.take(5000).fill(1);
  scope.end(isUnused);
  scope.end(true);
  expect(buffer[0] === 1).toBe(!isUnused);
  scope.take(5000);
  expect(unreturnedBuffers().size).toBe(0);
});
