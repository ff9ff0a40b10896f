import { expect, it } from 'vitest';
import type { Clock } from '../../../../src/base/clock.js';
import {
  lagAllowanceMilliseconds,
  lagStepMilliseconds,
  ReplicaLag,
} from '../../../../src/store/replicated/peers/replica-lag.js';
import { SharedSource } from '../../../../src/store/replicated/write/shared-source.js';
import { ManualClock } from '../../../support/time/manual-clock.js';

async function* pieces() {
  // One buffer for all pieces, as when reading a file.
  const buffer = new Uint8Array(1);
  for (let piece = 0; piece < 3; piece++) {
    buffer[0] = piece;
    yield buffer;
  }
}

function twoReaders(clock: Clock = new ManualClock(), source = pieces()) {
  const readers = new SharedSource(source, clock, new ReplicaLag(clock)).readers(
    ['a', 'b'],
    ({ length }) => length > 0,
  );
  return [readers.get('a')!, readers.get('b')!] as const;
}

it('delivers each piece to all readers before it reads the next', async () => {
  const readers = twoReaders();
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
  const [quick, slow] = twoReaders(clock);
  const slowPieces = slow.pieces[Symbol.asyncIterator]();
  const quickPieces = quick.pieces[Symbol.asyncIterator]();
  await Promise.all([slowPieces.next(), quickPieces.next()]);
  const next = quickPieces.next();
  for (let waited = 0; waited < lagAllowanceMilliseconds; waited += lagStepMilliseconds)
    clock.advance(lagStepMilliseconds);
  expect((await next).value).toEqual(Uint8Array.of(1));
  expect(slow.left.aborted).toBe(true);
  await expect(slowPieces.next()).rejects.toMatchObject({ code: 'timeout' });
});

it('does not blame a reader for a pause of the process', async () => {
  const clock = new ManualClock();
  const [first, second] = twoReaders(clock);
  const next = first.pieces[Symbol.asyncIterator]().next();
  clock.advance(10 * lagAllowanceMilliseconds);
  await second.pieces[Symbol.asyncIterator]().next();
  expect((await next).value).toEqual(Uint8Array.of(0));
});

it('does not wait for a reader that leaves before its first read', async () => {
  const [gone, reader] = twoReaders();
  const next = reader.pieces[Symbol.asyncIterator]().next();
  gone.leave();
  expect((await next).value).toEqual(Uint8Array.of(0));
});

it('keeps a reader that is always the last, but fast', async () => {
  const clock = new ManualClock();
  const piece = new Uint8Array(1_000_000);
  const [quick, last] = twoReaders(
    clock,
    (async function* () {
      for (;;) yield piece;
    })(),
  );
  for (let waited = 0; waited < 3 * lagAllowanceMilliseconds; waited += 50) {
    const next = quick.pieces[Symbol.asyncIterator]().next();
    clock.advance(50);
    await Promise.all([next, last.pieces[Symbol.asyncIterator]().next()]);
  }
  expect(last.left.aborted).toBe(false);
});
