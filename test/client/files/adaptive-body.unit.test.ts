// The measurement of a compressed download on a link that was slow.

import { Readable } from 'node:stream';
import { expect, it } from 'vitest';
import { decompressedBody } from '../../../src/client/files/adaptive-body.js';
import { LinkMeter } from '../../../src/client/transport/link-meter.js';
import { framesOf } from '../../../src/lib/zstd/compress-in-steps.js';
import { seededRandom } from '../../support/random.js';

async function staysSlow(pieces: readonly Uint8Array[]): Promise<boolean> {
  const meter = new LinkMeter(() => 0);
  meter.transferred(100_000, 1000);
  await decompressedBody(Readable.from(pieces), meter).toArray();
  return meter.isSlow;
}

it('finds the link fast if the reader never catches up', async () => {
  const frames = await framesOf(seededRandom(1).bytes(8_000_000));
  const pieces: Uint8Array[] = [];
  for (let at = 0; at < frames.length; at += 50_000) pieces.push(frames.subarray(at, at + 50_000));
  expect(await staysSlow(pieces)).toBe(false);
});

it('finds the link fast if whole frames arrive in large pieces, but not in small ones', async () => {
  const pieces = async (size: number) => Array(8_000_000 / size).fill(await framesOf(seededRandom(1).bytes(size)));
  expect([await staysSlow(await pieces(100_000)), await staysSlow(await pieces(10_000))]).toEqual([false, true]);
});
