import { expect, it } from 'vitest';
import { BufferPool } from '../../../src/base/async/buffer-pool.js';

it('reuses a buffer only for the same length, and only once', () => {
  const pool = new BufferPool(100);
  const [small, large] = [pool.take(10), pool.take(20)];
  pool.give(small);
  pool.give(large);
  expect(pool.take(10)).toBe(small);
  expect(pool.take(10)).not.toBe(small);
  expect(pool.take(20)).toBe(large);
});

it('drops the least recently returned buffers above its limit', () => {
  const pool = new BufferPool(25);
  const [small, large] = [pool.take(10), pool.take(20)];
  pool.give(small);
  pool.give(large);
  expect(pool.take(10)).not.toBe(small);
  expect(pool.take(20)).toBe(large);
});
