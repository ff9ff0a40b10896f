import { Readable } from 'node:stream';
import { expect, it } from 'vitest';
import { freedAfterUse } from '../../../src/client/local/freed-after-use.js';

it('frees a buffer when the reader has finished with its last piece', async () => {
  const [first, second] = [new Uint8Array(200_000), new Uint8Array(200_000)];
  // A delta alternates between buffers like this.
  const pieces = [first.subarray(5, 100), second, first.subarray(100), new Uint8Array(1)];
  const lengths: number[][] = [];
  for await (const _ of freedAfterUse(Readable.from(pieces))) lengths.push([first.length, second.length]);
  expect(lengths).toEqual([
    [200_000, 200_000],
    [200_000, 200_000],
    [200_000, 0],
    [0, 0],
  ]);
});

it("leaves Node's shared slabs, and the piece at which the reader stops", async () => {
  const [slab, last] = [new Uint8Array(Buffer.poolSize), new Uint8Array(200_000)];
  for await (const piece of freedAfterUse(Readable.from([slab.subarray(100), last]))) if (piece === last) break;
  expect([slab.length, last.length]).toEqual([Buffer.poolSize, 200_000]);
});
