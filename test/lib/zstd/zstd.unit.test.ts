import { zstdCompressSync, zstdDecompressSync } from 'node:zlib';
import { describe, expect, it } from 'vitest';
import { blockBytesMax, decodeFrameHeader, frameBytesMax } from '../../../src/lib/zstd/frame-format.js';
import { compress, decompress, decompressAtMost, rawFrame } from '../../../src/lib/zstd/zstd.js';
import { FrameDecoder, zstdEngine } from '../../../src/lib/zstd/zstd-engine.js';
import { compressibleBytes, referenceFrame, skippableFrame, unsizedFrame } from '../../support/content/zstd-frames.js';

const text = compressibleBytes(400_000);
const invalid = expect.objectContaining({ code: 'invalid_argument' });

function frameOf(bytes: Uint8Array): Buffer {
  const target = Buffer.alloc(frameBytesMax(bytes.length));
  return target.subarray(0, zstdEngine.compress(bytes, 3, target));
}

describe('the engine', () => {
  const contentOf = (frame: Uint8Array, bytesMax: number) => {
    const target = Buffer.alloc(bytesMax);
    const length = zstdEngine.decompressFrame(frame, target);
    return length === undefined ? undefined : target.subarray(0, length);
  };
  const damaged = Buffer.from(referenceFrame.bytes);
  damaged[damaged.length - 1]! ^= 1;

  it("exchanges frames with Node's documented functions, and reads those of the reference program", () => {
    expect(text.equals(zstdDecompressSync(frameOf(text)))).toBe(true);
    expect(text.equals(contentOf(zstdCompressSync(text), text.length)!)).toBe(true);
    expect(contentOf(referenceFrame.bytes, 1000)).toEqual(referenceFrame.content);
  });

  it('declares the content size in every frame of a reused context', () => {
    for (const size of [300, 70_000, 0, 5]) {
      const frame = frameOf(text.subarray(0, size));
      expect(decodeFrameHeader(frame, 0)).toMatchObject({ contentBytesMax: size });
    }
  });

  it('stops at the size limit', () => {
    expect(contentOf(unsizedFrame(text), text.length - 1)).toBeUndefined();
    expect(contentOf(unsizedFrame(text.subarray(0, 1)), 0)).toBeUndefined();
  });

  it('shows nothing of a refused frame in the content of the next', () => {
    const next = () => contentOf(referenceFrame.bytes, 1000);
    expect(contentOf(unsizedFrame(text), 100)).toBeUndefined();
    expect(next()).toEqual(referenceFrame.content);
    expect(() => contentOf(damaged, 1000)).toThrow();
    expect(next()).toEqual(referenceFrame.content);
  });

  it('verifies a checksum, in one call and as a stream', () => {
    expect(() => contentOf(damaged, 1000)).toThrow();
    const decoder = new FrameDecoder();
    const target = Buffer.alloc(blockBytesMax);
    decoder.decode(damaged.subarray(0, 6), target);
    expect(target.subarray(0, decoder.decode(damaged.subarray(6, -4), target))).toEqual(referenceFrame.content);
    expect(() => decoder.decode(damaged.subarray(-4), target)).toThrow();
    decoder.close();
  });
});

it('compress returns frames that a later call does not change', () => {
  const frame = compress(text, 1);
  const copy = Buffer.from(frame);
  compress(text.subarray(1), 1);
  expect(copy.equals(frame)).toBe(true);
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
