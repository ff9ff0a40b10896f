import { expect, it } from 'vitest';
import { CairnError, errorCode } from '../../../src/base/errors.js';
import { decompressStream } from '../../../src/lib/zstd/decompress-stream.js';
import { compress, rawFrame } from '../../../src/lib/zstd/zstd.js';
import { compressibleBytes, referenceFrame, skippableFrame, unsizedFrame } from '../../support/content/zstd-frames.js';
import { itRandom } from '../../support/simulation/it-random.js';

const mib = 2 ** 20;
const text = compressibleBytes(mib);

/** Reuses one buffer for all pieces, as the server's sources do. */
function* piecesOf(bytes: Uint8Array, pieceBytes: () => number): Generator<Uint8Array> {
  const buffer = new Uint8Array(bytes.length);
  for (let start = 0; start < bytes.length;) {
    const piece = bytes.subarray(start, start + pieceBytes());
    buffer.set(piece);
    yield buffer.subarray(0, piece.length);
    buffer.fill(0, 0, piece.length);
    start += piece.length;
  }
}

/** Also checks that all memory is returned, whatever the outcome. */
async function run(
  frames: Uint8Array,
  { bytesMax = 64 * mib, budget = 64 * mib, pieceBytes = (): number => 10_000 } = {},
) {
  let [heldBytes, peakBytes] = [0, 0];
  const memory = {
    take(bytes: number) {
      if (heldBytes + bytes > budget) throw new CairnError('overloaded', 'no memory');
      heldBytes += bytes;
      peakBytes = Math.max(peakBytes, heldBytes);
    },
    give(bytes: number) {
      heldBytes -= bytes;
    },
  };
  const tooLong = () => new CairnError('too_large', 'too long');
  const pieces: Uint8Array[] = [];
  let code = 'ok';
  try {
    for await (const piece of decompressStream(piecesOf(frames, pieceBytes), { bytesMax, tooLong, memory })) {
      pieces.push(piece);
    }
  } catch (error) {
    code = errorCode(error);
  }
  expect(heldBytes).toBe(0);
  return { code, content: Buffer.concat(pieces), pieces, peakBytes };
}

itRandom('decompresses any mix of frames, however the stream is cut', 12, async (random) => {
  const [frames, contents] = [[referenceFrame.bytes as Uint8Array], [referenceFrame.content as Uint8Array]];
  for (let count = random.between(1, 5); count > 0; count--) {
    const content = text.subarray(0, random.pick([0, 1, random.below(20_000), 262_144, 262_145, random.below(mib)]));
    frames.push(random.pick([rawFrame, unsizedFrame, (bytes: Uint8Array) => compress(bytes, 1)])(content));
    contents.push(content);
    if (random.chance(0.3)) frames.push(skippableFrame(random.below(50_000)));
  }
  const want = Buffer.concat(contents);
  const pieceBytes = () => random.pick([0, 1, 2, 5, 1000, 70_000, 700_000]);
  const { code, content } = await run(Buffer.concat(frames), { bytesMax: want.length, pieceBytes });
  expect([code, content.equals(want)]).toEqual(['ok', true]);
});

itRandom('reports damaged input as invalid, or decodes it within the bounds', 60, async (random) => {
  const frames = unsizedFrame(text.subarray(0, random.pick([500, 300_000])));
  frames[random.below(random.pick([12, frames.length]))] = random.below(256);
  const { code, content } = await run(frames, { bytesMax: 300_000 });
  expect(['ok', 'invalid_argument', 'too_large']).toContain(code);
  expect(content.length).toBeLessThanOrEqual(300_000);
});

it.each([
  { name: 'one long frame', frames: unsizedFrame(new Uint8Array(16 * mib)) },
  { name: 'many short frames', frames: Buffer.concat(Array(160).fill(compress(new Uint8Array(100_000), 1))) },
])('stops a bomb of $name at the limit, and yields short pieces', async ({ frames }) => {
  const { code, content, pieces } = await run(frames, { bytesMax: 4 * mib });
  expect(code).toBe('too_large');
  expect(content.length).toBeLessThanOrEqual(4 * mib);
  expect(Math.max(...pieces.map(({ length }) => length))).toBeLessThanOrEqual(mib / 2);
});

it('charges the window of a long frame, and fails if the budget lacks it', async () => {
  expect((await run(unsizedFrame(text, 23))).peakBytes).toBeGreaterThan(8 * mib);
  expect((await run(unsizedFrame(text, 23), { budget: 8 * mib })).code).toBe('overloaded');
});

it('needs no window for short frames, or if only little content is allowed', async () => {
  const short = unsizedFrame(text.subarray(0, 16_384), 23);
  expect((await run(Buffer.concat([short, short]), { budget: 0 })).code).toBe('ok');
  expect((await run(unsizedFrame(new Uint8Array(mib), 23), { budget: 0, bytesMax: 8192 })).code).toBe('too_large');
});

it.each([
  { name: 'a window above 8 MiB', frames: unsizedFrame(text, 24) },
  { name: 'a dictionary', frames: Buffer.from('28b52ffd01380701000000', 'hex') },
  { name: 'another format', frames: text },
  { name: 'a long frame that is cut off', frames: unsizedFrame(text).subarray(0, -1) },
  { name: 'a frame without its checksum', frames: referenceFrame.bytes.subarray(0, -4) },
  { name: 'a skippable frame that is cut off', frames: skippableFrame(10).subarray(0, -1) },
])('rejects $name', async ({ frames }) => {
  expect((await run(frames)).code).toBe('invalid_argument');
});

it('lets the event loop turn, even for frames without content', async () => {
  let hasTurned = false;
  setImmediate(() => {
    hasTurned = true;
  });
  await run(Buffer.concat(Array(1000).fill(rawFrame(new Uint8Array(0)))));
  expect(hasTurned).toBe(true);
});
