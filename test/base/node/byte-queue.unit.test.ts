import { expect, it } from 'vitest';
import { unreturnedBuffers } from '../../../src/base/node/buffers.js';
import { ByteQueue } from '../../../src/base/node/byte-queue.js';
import { itRandom } from '../../support/simulation/it-random.js';

itRandom('yields the bytes in order, although each piece is overwritten after `keep`', 20, async (random) => {
  const bytes = random.bytes(500_000);
  const queue = new ByteQueue();
  const taken: Buffer[] = [];
  const anyLength = () => random.between(1, random.pick([3, 2000, 100_000]));
  const takeSome = () => {
    while (queue.length > 0 && random.chance(0.7)) taken.push(Buffer.from(queue.take(anyLength())!));
  };
  for (let at = 0; at < bytes.length;) {
    const piece = Buffer.from(bytes.subarray(at, at + anyLength()));
    at += piece.length;
    queue.push(piece);
    takeSome();
    queue.keep();
    piece.fill(0);
    takeSome();
  }
  while (queue.length > 0) takeSome();
  expect(Buffer.concat(taken).equals(bytes)).toBe(true);
  queue.keep();
  expect(unreturnedBuffers().size).toBe(0);
});

it('copies nothing for a consumer that keeps up', () => {
  const queue = new ByteQueue();
  const piece = new Uint8Array(5000);
  queue.push(piece);
  expect(queue.take(5000)).toBe(piece);
  queue.keep();
  expect(unreturnedBuffers().size).toBe(0);
});

it('keeps single bytes in few blocks, and returns them when it is cleared', () => {
  const queue = new ByteQueue();
  for (let count = 0; count < 100_000; count++) queue.push(Uint8Array.of(1));
  queue.keep();
  expect(unreturnedBuffers().size).toBeLessThan(20);
  queue.clear();
  expect([queue.length, unreturnedBuffers().size]).toEqual([0, 0]);
});
