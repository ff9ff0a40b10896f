import { expect, it } from 'vitest';
import { GrowingBuffer } from '../../../src/base/node/growing-buffer.js';
import { seededRandom } from '../../support/simulation/random.js';

it.each([1, 999, 16_384, 300_000])('joins pieces of %i bytes, in memory that follows their sum', (pieceBytes) => {
  const bytes = seededRandom(1).bytes(Math.min(300_000, 5000 * pieceBytes));
  const buffer = new GrowingBuffer();
  for (let at = 0; at < bytes.length; at += pieceBytes) {
    buffer.append(bytes.subarray(at, at + pieceBytes), 4 << 20);
    expect(buffer.bytes.buffer.byteLength).toBeLessThanOrEqual(Math.max(6 * buffer.length, 16_384));
  }
  expect(Buffer.compare(buffer.bytes, bytes)).toBe(0);
  buffer.release();
  expect(buffer.bytes).toHaveLength(0);
});

it('takes more bytes than were announced', () => {
  const buffer = new GrowingBuffer();
  for (const text of ['one', 'two']) buffer.append(Buffer.from(text), 4);
  expect(Buffer.from(buffer.bytes).toString()).toBe('onetwo');
  buffer.release();
});
