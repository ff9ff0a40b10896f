import { afterEach, expect, it, vi } from 'vitest';
import { compressIfSmaller, framesOf } from '../../../src/lib/zstd/compress-in-steps.js';
import { decompress } from '../../../src/lib/zstd/zstd.js';
import { zstdEngine } from '../../../src/lib/zstd/zstd-engine.js';
import { compressibleBytes } from '../../support/content/zstd-frames.js';
import { seededRandom } from '../../support/simulation/random.js';

const noise = Buffer.from(seededRandom(1).bytes(2 ** 20));
const text = compressibleBytes(2 ** 21);

afterEach(() => vi.restoreAllMocks());

it('compresses only a small sample of content that does not shrink', async () => {
  const compress = vi.spyOn(zstdEngine, 'compress');
  expect(await compressIfSmaller(noise)).toBeUndefined();
  expect(compress.mock.calls.reduce((sum, [bytes]) => sum + bytes.length, 0)).toBeLessThan(noise.length / 16);
  expect(noise.equals(decompress(await framesOf(noise), noise.length))).toBe(true);
});

it('compresses the parts of mixed content that shrink', async () => {
  const mixed = Buffer.concat([noise, text]);
  const frames = (await compressIfSmaller(mixed))!;
  expect(frames.length).toBeLessThan(noise.length + text.length / 2);
  expect(mixed.equals(decompress(frames, mixed.length))).toBe(true);
});

it('lets the event loop turn while it works', async () => {
  let hasTurned = false;
  setImmediate(() => {
    hasTurned = true;
  });
  await compressIfSmaller(text);
  expect(hasTurned).toBe(true);
});
