import type { FileHandle } from 'node:fs/promises';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { expect, it } from 'vitest';
import { unwrittenDownloadBytesMax, writeDownload } from '../../../src/client/local/write-download.js';

const pieceBytes = unwrittenDownloadBytesMax / 4;

/** A file whose writes take a turn of the event loop, and at most `writeBytesMax`. It fails beyond its size. */
function setUp(sizeBytes: number, writeBytesMax = sizeBytes) {
  const [content, events] = [Buffer.alloc(sizeBytes), [] as string[]];
  async function writev(pieces: readonly Uint8Array[], position: number) {
    await nextTurn();
    if (position === sizeBytes) throw new Error('the disk is full');
    events.push(`wrote ${pieces.length}`);
    return { bytesWritten: Buffer.concat(pieces).copy(content, position, 0, writeBytesMax) };
  }
  const yielded: Uint8Array[] = [];
  async function* pieces(count: number, error?: Error) {
    while (yielded.length < count) {
      yielded.push(new Uint8Array(pieceBytes).fill(yielded.length + 1));
      events.push('received');
      yield yielded.at(-1)!;
    }
    if (error !== undefined) throw error;
  }
  return { file: { writev } as unknown as FileHandle, content, events, pieces, yielded };
}

const filled = (count: number) =>
  Buffer.concat(Array.from({ length: count }, (_, i) => Buffer.alloc(pieceBytes, i + 1)));

it('receives a bounded number of pieces during a write, writes them together, and frees them', async () => {
  const { file, content, events, pieces, yielded } = setUp(6 * pieceBytes);
  await writeDownload(file, pieces(6), { start: 0 });
  expect(events).toEqual([...Array(5).fill('received'), 'wrote 1', 'received', 'wrote 4', 'wrote 1']);
  expect(content.equals(filled(6))).toBe(true);
  expect(yielded.map(({ length }) => length)).toEqual(Array(6).fill(0));
});

it('continues short writes, and writes all that arrived before the source failed', async () => {
  const { file, content, pieces } = setUp(10 + 3 * pieceBytes, 100_001);
  let writtenBytes = 0;
  const onWritten = (bytes: number) => {
    writtenBytes += bytes;
  };
  const error = new Error('the connection broke');
  await expect(writeDownload(file, pieces(3, error), { start: 10, onWritten })).rejects.toBe(error);
  expect([writtenBytes, content.subarray(10).equals(filled(3))]).toEqual([3 * pieceBytes, true]);
});

it.each([3, 1000])('fails if a write does, and stops a source of %i pieces', async (count) => {
  const { file, pieces, yielded } = setUp(2 * pieceBytes);
  await expect(writeDownload(file, pieces(count), { start: 0 })).rejects.toThrow('the disk is full');
  expect(yielded.length).toBeLessThan(10);
});
