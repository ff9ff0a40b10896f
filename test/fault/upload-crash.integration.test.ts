// Crashes the machine at every operation of an upload session, and restarts it with a random subset of the unsynced
// data. Acknowledged bytes are durable: the session resumes at its offset, and the file has the bytes that were sent.

import { describe, expect } from 'vitest';
import { MemoryRowDb } from '../support/metadata/memory-row-db.js';
import { bytesOf, streamOf } from '../support/servers/file-service.js';
import { withinAMinute } from '../support/simulation/hang.js';
import { itRandom } from '../support/simulation/it-random.js';
import { randomSplit, type SeededRandom, seededRandom } from '../support/simulation/random.js';
import { crashDisk, emptyDisk } from './machine.js';
import { type Running, type Setting, startFiles } from './start-files.js';

/** What the client of a session knows. */
interface Client {
  uploadId: string | undefined;
  acked: number;
  fileId: string | undefined;
}

/** Completes the session from its current state. */
async function upload({ sessions }: Running, client: Client, bytes: Uint8Array, random: SeededRandom): Promise<void> {
  client.uploadId ??= (await sessions.create('name', bytes.length)).uploadId;
  const { uploadId } = client;
  const known = await sessions.info(uploadId).catch(() => undefined);
  if (known !== undefined) {
    expect(known.offset).toBeGreaterThanOrEqual(client.acked);
    for (let { offset } = known; offset < bytes.length;) {
      const end = Math.min(bytes.length, offset + random.pick([1, 1000, 20_000, 60_000]));
      const pieces = randomSplit(random, bytes.subarray(offset, end), 20_000);
      offset = (await sessions.append(uploadId, offset, streamOf(pieces))).offset;
      expect(offset).toBe(end);
      client.acked = offset;
    }
  }
  client.fileId = (await sessions.complete(uploadId)).fileId;
}

/** Crashes the machine twice, and completes the upload on the third run. */
async function uploadOverStops(lifeSeed: number, setting: Setting): Promise<void> {
  const bytes = seededRandom(lifeSeed).bytes(200_000);
  const random = seededRandom(lifeSeed);
  const rows = new MemoryRowDb();
  const client: Client = { uploadId: undefined, acked: 0, fileId: undefined };
  let disk = emptyDisk(lifeSeed);
  // Crashes at some point of the first run, and again in the second.
  for (let life = 0; life < 2; life++) {
    const running = await startFiles(disk, rows, random, setting);
    const last = disk.fs.operations + 1 + random.below(lifeSeed % 3 === 0 ? 20 : 150);
    disk.fs.inject = ({ number }) => (number === last ? 'crash' : undefined);
    await upload(running, client, bytes, random).catch((error: unknown) => {
      if (!disk.fs.crashed) throw error;
    });
    disk.fs.stop();
    await running.machine.kill();
    disk = crashDisk(disk, lifeSeed + life);
  }
  const running = await startFiles(disk, rows, random, setting);
  await upload(running, client, bytes, random);
  const { info, bytes: read } = await running.files.open(client.fileId!);
  expect(info).toMatchObject({ version: 1, size: bytes.length });
  expect((await bytesOf(read())).equals(bytes), `life ${lifeSeed}`).toBe(true);
  await running.sessions.sweep();
  expect(running.machine.filesIn('staging')).toEqual([]);
  await running.machine.store.close();
}

const longChunks: Setting = { chunking: { kind: 'fixed', chunkBytes: 150_000 }, budgetBytes: 1 << 30 };

itRandom('a crash leaves each upload whole or absent, and loses none that was acknowledged', 16, async (random) => {
  const [disk, rows] = [emptyDisk(random.seed), new MemoryRowDb()];
  const contents = [4000, 300_000, 3_500_000].map((size) => random.bytes(size));
  const first = await startFiles(disk, rows, random, longChunks);
  const last = disk.fs.operations + 1 + random.below(random.pick([30, 200]));
  disk.fs.inject = ({ number }) => (number === last ? 'crash' : undefined);
  const outcomes = await Promise.allSettled(contents.map((bytes, at) => first.files.upload(`${at}`, bytes)));
  disk.fs.stop();
  await first.machine.kill();
  const { files, machine } = await startFiles(crashDisk(disk, random.seed), rows, random, longChunks);
  for (const [at, bytes] of contents.entries()) {
    const found = await files.findByName(`${at}`);
    if (outcomes[at]!.status === 'fulfilled') expect(found).toBeDefined();
    const info = found ?? (await files.upload(`${at}`, bytes));
    expect((await bytesOf(files.openVersion(info).bytes())).equals(bytes)).toBe(true);
  }
  expect(machine.filesIn('large')).toEqual([]);
  await machine.store.close();
});

describe('an upload session on a machine that crashes', () => {
  describe.each<{ name: string; setting: Setting }>([
    {
      name: 'buffered in memory',
      setting: { chunking: { kind: 'fastcdc', averageBytes: 4096 }, budgetBytes: 1 << 30 },
    },
    { name: 'with long chunks in the log', setting: longChunks },
    {
      name: 'gathered in runs',
      setting: { ...longChunks, chunking: { kind: 'fixed', chunkBytes: 128 }, runBytes: 30_000 },
    },
    { name: 'spooled to disk', setting: { chunking: { kind: 'fixed', chunkBytes: 90_000 }, budgetBytes: 0 } },
  ])('$name', ({ setting }) => {
    itRandom('resumes at its acknowledged offset', 8, ({ seed }) =>
      withinAMinute(uploadOverStops(seed, setting), () => 'the upload'),
    );
  });
});
