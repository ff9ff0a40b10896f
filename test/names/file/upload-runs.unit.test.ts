import { setImmediate as nextTurn } from 'node:timers/promises';
import { expect, it } from 'vitest';
import { digestBlob } from '../../../src/lib/blake3/hasher.js';
import {
  largeUploadRunsCount,
  runMillisecondsMax,
  slowRunMilliseconds,
  UploadRun,
  UploadRuns,
} from '../../../src/names/file/upload-runs.js';
import { ManualClock } from '../../support/time/manual-clock.js';

const runBytes = 12;
const large = largeUploadRunsCount * runBytes;

/** Each batch is one letter. The log has the letters in the order of their writes, and a bar before each segment. */
function setUp(runsCount: number, freeBytes = Infinity) {
  const clock = new ManualClock();
  const disk = { log: '', write: (): Promise<unknown> => nextTurn() };
  const rollLog = () => {
    disk.log += '|';
  };
  const runs = new UploadRuns({
    clock,
    runBytes,
    memoryBytes: runsCount * runBytes,
    rollLog,
    freeBytes: () => freeBytes,
  });
  const open = (letter: string) => {
    const run = new UploadRun(runs, async (blobs) => {
      await disk.write();
      disk.log += Buffer.concat(blobs.map(({ bytes }) => bytes));
    });
    const send = async (count: number, size = large) => {
      for (let sent = 0; sent < count; sent++) {
        const bytes = Buffer.from(letter);
        await run.add([{ digest: digestBlob(bytes), bytes }], size);
        bytes.fill('?');
      }
    };
    return { run, send };
  };
  const upload = async (letter: string, size = large) => {
    const { run, send } = open(letter);
    await send(size, size);
    if (!run.isEmpty) await run.flush([]);
    run.close();
  };
  return { clock, disk, runs, open, upload };
}

it('gives concurrent large uploads segments of their own', async () => {
  const { disk, runs, upload } = setUp(3);
  await Promise.all([...'abc'].map((letter) => upload(letter)));
  // The first batch came while its upload was alone.
  expect(disk.log.replace('a', '')).toMatch(/^(\|(a{11,12}|b{12}|c{12})){12}$/);
  expect([disk.log.replaceAll('|', '').length, runs.memory.takenBytes]).toEqual([3 * large, 0]);
});

it.each([
  { name: 'small uploads', runsCount: 2, size: large - 1 },
  { name: 'uploads without memory', runsCount: 0, size: large },
  { name: 'uploads to a nearly full disk', runsCount: 2, size: large, freeBytes: 1e9 },
])('does not hold up $name', async ({ runsCount, size, freeBytes }) => {
  const { disk, upload } = setUp(runsCount, freeBytes);
  await Promise.all([upload('a', size), upload('b', size)]);
  expect(disk.log).toBe('ab'.repeat(size));
});

it('gathers nothing beside an upload that has ended or stalled', async () => {
  const { clock, disk, open, upload } = setUp(2);
  await upload('a');
  await open('b').send(1);
  clock.advance(runMillisecondsMax);
  await upload('c');
  expect(disk.log).toBe(`${'a'.repeat(large)}b${'c'.repeat(large)}`);
});

it('returns to its sender while a slow disk takes the run, and gathers no other for a while', async () => {
  const { clock, disk, open } = setUp(1);
  const [a, b] = [open('a'), open('b')];
  await a.send(1);
  disk.write = async () => clock.advance(runMillisecondsMax);
  await b.send(runBytes);
  expect(disk.log).toBe('a|bbbb');
  disk.write = nextTurn;
  await a.send(1);
  await b.send(4);
  expect(disk.log).toBe(`a|bbbba${'b'.repeat(runBytes)}`);
  clock.advance(slowRunMilliseconds);
  await a.send(1);
  await b.send(1);
  expect(b.run.isEmpty).toBe(false);
  b.run.close();
});

it('writes the short run of a slow sender into the current segment', async () => {
  const { clock, disk, runs, open } = setUp(1);
  const [a, b] = [open('a'), open('b')];
  await a.send(1);
  await b.send(1);
  clock.advance(slowRunMilliseconds);
  await b.send(1);
  expect([disk.log, runs.memory.takenBytes]).toEqual(['abb', 0]);
});

it('keeps the chunks of a failed write until it is closed, and lets the next upload write', async () => {
  const { disk, runs, open } = setUp(2);
  const [a, b] = [open('a'), open('b')];
  await a.send(1);
  await b.send(1);
  disk.write = () => Promise.reject(new Error('full'));
  await expect(b.run.flush([])).rejects.toThrow('full');
  expect(b.run.isEmpty).toBe(false);
  b.run.close();
  disk.write = nextTurn;
  await a.send(runBytes);
  expect([disk.log, runs.memory.takenBytes]).toEqual([`a|${'a'.repeat(runBytes)}`, 0]);
});
