import { expect, it } from 'vitest';
import { streamLimits } from '../../../src/base/limits/stream.js';
import { digestBlob } from '../../../src/lib/blake3/hasher.js';
import { RecentPieces, recentPiecesBytesMax } from '../../../src/names/stream/recent-pieces.js';

const { hash: blob } = digestBlob(new Uint8Array(1));

/** A piece of records with one byte each. */
const pieceAt = (start: number, length: number) => ({
  start,
  end: start + length,
  blob,
  blobStart: start,
  marks: Array.from({ length }, () => ({ length: 1, timestamp: 0, isMetadata: false })),
});

it('retains no more memory than it accounts for', () => {
  const recent = new RecentPieces();
  const message = new Uint8Array(100_000);
  const add = (at: number) => recent.add('a', pieceAt(1000 * at, 1000), message.subarray(0, 1000));
  add(0);
  expect(recent.read('a', 0, 1000)!.buffer.byteLength).toBe(1000);

  const count = Math.ceil(recentPiecesBytesMax / (1000 * streamLimits.streamRecordHeadBytes));
  for (let at = 1; at <= count; at++) add(at);
  expect(recent.find('a', 0)).toBeUndefined();
  expect(recent.find('a', 1000 * count)).toBeDefined();
});
