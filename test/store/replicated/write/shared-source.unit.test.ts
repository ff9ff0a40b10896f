import { expect, it } from 'vitest';
import { replicaStallMillisecondsMax, SharedSource } from '../../../../src/store/replicated/write/shared-source.js';
import { ManualClock } from '../../../support/manual-clock.js';

async function* pieces() {
  // One buffer for all pieces, as when reading a file.
  const buffer = new Uint8Array(1);
  for (let piece = 0; piece < 3; piece++) {
    buffer[0] = piece;
    yield buffer;
  }
}

it('delivers each piece to all readers before it reads the next', async () => {
  const shared = new SharedSource(pieces(), new ManualClock());
  const readers = [shared.reader(), shared.reader()];
  const read = await Promise.all(
    readers.map(async (reader) => {
      const all: number[] = [];
      for await (const piece of reader.pieces) {
        await new Promise(setImmediate);
        all.push(piece[0]!);
      }
      return all;
    }),
  );
  expect(read).toEqual([
    [0, 1, 2],
    [0, 1, 2],
  ]);
});

it('drops a reader that stalls the others', async () => {
  const clock = new ManualClock();
  const shared = new SharedSource(pieces(), clock);
  const [quick, slow] = [shared.reader(), shared.reader()];
  const slowPieces = slow.pieces[Symbol.asyncIterator]();
  const quickPieces = quick.pieces[Symbol.asyncIterator]();
  await Promise.all([slowPieces.next(), quickPieces.next()]);
  const next = quickPieces.next();
  for (let collectable = 0; collectable < 4; collectable++) clock.advance(replicaStallMillisecondsMax / 4);
  expect((await next).value).toEqual(Uint8Array.of(1));
  expect(slow.left.aborted).toBe(true);
  await expect(slowPieces.next()).rejects.toMatchObject({ code: 'timeout' });
});

it('does not blame a reader for a pause of the process', async () => {
  const timers: (() => void)[] = [];
  const after = (_: number, callback: () => void) => {
    timers.push(callback);
    return () => {};
  };
  const shared = new SharedSource(pieces(), { after });
  const [first, second] = [shared.reader(), shared.reader()];
  const next = first.pieces[Symbol.asyncIterator]().next();
  // All pending timers expire together.
  for (const callback of timers.splice(0)) callback();
  await second.pieces[Symbol.asyncIterator]().next();
  expect((await next).value).toEqual(Uint8Array.of(0));
});

it('does not wait for a reader that leaves before its first read', async () => {
  const shared = new SharedSource(pieces(), new ManualClock());
  const [gone, reader] = [shared.reader(), shared.reader()];
  const next = reader.pieces[Symbol.asyncIterator]().next();
  gone.leave();
  expect((await next).value).toEqual(Uint8Array.of(0));
});
