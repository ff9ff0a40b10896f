import { describe, expect, it } from 'vitest';
import { nodeEngine } from '../../../src/lib/zstd/node-engine.js';
import { wasmEngine } from '../../../src/lib/zstd/wasm-engine.js';
import { compress, decompress, decompressAtMost, rawFrame } from '../../../src/lib/zstd/zstd.js';
import { compressibleBytes, referenceFrame, skippableFrame, unsizedFrame } from '../../support/zstd-frames.js';

const text = compressibleBytes(400_000);
const engines = nodeEngine === undefined ? [wasmEngine] : [wasmEngine, nodeEngine];
const invalid = expect.objectContaining({ code: 'invalid_argument' });

describe.each(engines)('the engine $name', (engine) => {
  it('reads the frames of every engine, and of the reference program', () => {
    for (const other of engines) {
      expect(text.equals(engine.decompressFrame(other.compress(text, 3), text.length)!)).toBe(true);
    }
    expect(Buffer.from(engine.decompressFrame(referenceFrame.bytes, 1000)!)).toEqual(referenceFrame.content);
  });

  it('stops at the size limit', () => {
    expect(engine.decompressFrame(unsizedFrame(text), text.length - 1)).toBeUndefined();
    expect(engine.decompressFrame(unsizedFrame(text.subarray(0, 1)), 0)).toBeUndefined();
  });

  it('verifies a checksum, in one call and as a stream', async () => {
    const damaged = Buffer.from(referenceFrame.bytes);
    damaged[damaged.length - 1]! ^= 1;
    expect(() => engine.decompressFrame(damaged, 1000)).toThrow();
    const decoder = engine.openDecoder();
    await decoder.decode(damaged.subarray(0, 6));
    expect(Buffer.from(await decoder.decode(damaged.subarray(6, -4)))).toEqual(referenceFrame.content);
    await expect(decoder.decode(damaged.subarray(-4))).rejects.toThrow();
    decoder.close();
  });

  it('returns frames that a later call does not change', () => {
    const frame = engine.compress(text, 1);
    const copy = Buffer.from(frame);
    engine.compress(text.subarray(1), 1);
    expect(copy.equals(frame)).toBe(true);
  });
});

describe('decompress', () => {
  it.each([0, 1, 300, 131_072, 131_073, 400_000])('reverses compress and rawFrame for %i bytes', (size) => {
    const content = text.subarray(0, size);
    for (const frame of [compress(content, 3), rawFrame(content)]) {
      expect(content.equals(decompress(frame, size))).toBe(true);
    }
  });

  it('concatenates frames into a target, and ignores skippable ones', () => {
    const frames = Buffer.concat([compress(text, 1), skippableFrame(9), rawFrame(text)]);
    const target = Buffer.alloc(2 * text.length + 1, 7);
    decompress(frames, 2 * text.length, target);
    expect(target.equals(Buffer.concat([text, text, Uint8Array.of(7)]))).toBe(true);
  });

  const frame = compress(text, 1);
  it.each([
    { name: 'more content', frames: frame, size: text.length - 1 },
    { name: 'less content', frames: frame, size: text.length + 1 },
    { name: 'a frame that is cut off', frames: frame.subarray(0, -1), size: text.length },
    { name: 'bytes after the last frame', frames: Buffer.concat([frame, text.subarray(0, 9)]), size: text.length },
    { name: 'a window above the limit', frames: unsizedFrame(text, 24), size: text.length },
  ])('rejects $name', ({ frames, size }) => {
    expect(() => decompress(frames, size)).toThrow(invalid);
  });
});

it('decompressAtMost limits the sum of all frames', () => {
  const frames = Buffer.concat([compress(text, 1), unsizedFrame(text)]);
  expect(Buffer.concat([text, text]).equals(decompressAtMost(frames, 2 * text.length)!)).toBe(true);
  expect(decompressAtMost(frames, 2 * text.length - 1)).toBeUndefined();
});
