// The conversion of the base after a first edit: obstacles, damage and power failures.

import { setImmediate } from 'node:timers/promises';
import { expect, it, vi } from 'vitest';
import { savingsLimits } from '../../src/base/limits/savings.js';
import { TaskRunner } from '../../src/base/tasks/task-runner.js';
import { ManifestReader } from '../../src/format/chunk/manifest-reader.js';
import { EditedBlobs, type EditedBlobsDeps } from '../../src/savings/edited-blobs.js';
import { damage } from '../fault/damage.js';
import { crashDisk } from '../fault/machine.js';
import { readBlob } from '../support/content/converted-blobs.js';
import { all } from '../support/content/trees.js';
import { ForgetfulRowDb } from '../support/metadata/forgetful-row-db.js';
import { memoryStorage } from '../support/servers/retained.js';
import type { SavingServerOptions } from '../support/servers/saving-server.js';
import { seededRandom } from '../support/simulation/random.js';
import { ManualClock } from '../support/time/manual-clock.js';
import { type RunningServer, runServer } from './running-server.js';
import { editedBase, firstEdit, hasChunksOfEdit, parts, writeFirstEdit } from './sharing-clients.js';

/** A server that has the base, and converts no blob because it is cold. */
async function start(options: Partial<SavingServerOptions> = {}) {
  const server = await runServer({ settings: { coldAfterSeconds: 3600 }, ...options });
  await server.store.write(editedBase.bytes);
  return server;
}

async function expectReadable({ store }: RunningServer): Promise<void> {
  for (const { digest, bytes } of [editedBase, firstEdit]) {
    expect(Buffer.from(bytes).equals((await readBlob(store, digest.hash))!)).toBe(true);
  }
}

const spaceOf = (workingBytes: number) => async () => ({ isShort: false, workingBytes });

it('converts the base once there is space for it', async () => {
  const space = vi.fn(spaceOf(-1));
  const server = await start({ space });
  await writeFirstEdit(server);
  await server.pass(100);
  expect(server.formOf(editedBase)).toBe('plain');
  space.mockImplementation(spaceOf(Number.POSITIVE_INFINITY));
  await server.pass(15);
  expect(await hasChunksOfEdit(server)).toBe(true);
  await expectReadable(server);
});

it('writes an edit whole during an obstacle, and converts both versions after it', async () => {
  const obstacle = vi.fn(async (): Promise<string | undefined> => 'a replica is missing');
  const server = await start({ obstacle });
  await writeFirstEdit(server);
  await server.pass(100);
  expect([editedBase, firstEdit].map(server.formOf)).toEqual(['plain', 'plain']);
  obstacle.mockResolvedValue(undefined);
  await server.pass(15);
  expect([editedBase, firstEdit].map(server.formOf)).toEqual(['chunked', 'chunked']);
  await expectReadable(server);
});

it('keeps the base if a chunk of the edit is damaged, and then cuts it from its own bytes', async () => {
  const space = vi.fn(spaceOf(-1));
  const server = await start({ space });
  await writeFirstEdit(server);
  await server.pass(1);
  damage(server.disk, parts[3]!, (path) => path.startsWith('/data/large/'));
  space.mockImplementation(spaceOf(Number.POSITIVE_INFINITY));
  await server.pass(20);
  expect(server.failures).toMatchObject([{ code: 'corrupt' }]);
  expect([server.formOf(editedBase), await hasChunksOfEdit(server)]).toEqual(['chunked', false]);
  expect(Buffer.from(editedBase.bytes).equals((await readBlob(server.store, editedBase.digest.hash))!)).toBe(true);
});

it.each([10, 2 ** 19 + 10])('leaves no short chunk in a gap of %i bytes, which a restore would refuse', async (gap) => {
  const server = await start();
  await writeFirstEdit(server);
  const { digest } = await server.store.write(Buffer.concat([Buffer.alloc(gap), firstEdit.bytes]));
  const { hash, size } = firstEdit.digest;
  const copies = [{ start: 0, baseStart: gap, length: size }];
  await server.savings.shareBlob(digest.hash, { relative: { hash, sharedBytes: size, copies } });
  const reader = new ManifestReader(server.store, (await server.local.encodings.manifestOf(digest.hash))!);
  const lengths = (await all(reader.chunksFrom(0))).map((chunk) => chunk.digest.size);
  expect(lengths.length).toBeGreaterThanOrEqual(firstEdit.parts.length);
  expect(Math.min(...lengths)).toBeGreaterThanOrEqual(savingsLimits.sharedChunkBytesMin);
});

it('keeps the base whole if the copied ranges are wrong', async () => {
  const server = await start();
  await server.share(firstEdit);
  const { hash, size } = firstEdit.digest;
  const relative = { hash, sharedBytes: size, copies: [{ start: 0, baseStart: 0, length: size }] };
  await expect(server.savings.shareBlob(editedBase.digest.hash, { relative })).rejects.toMatchObject({
    code: 'corrupt',
  });
  expect(server.formOf(editedBase)).toBe('plain');
  await expectReadable(server);
});

it('gives up a conversion that keeps failing', async () => {
  const server = await start();
  const shareBlob = vi.spyOn(server.savings, 'shareBlob').mockRejectedValue(new Error('planted'));
  await writeFirstEdit(server);
  await server.pass(200);
  expect(shareBlob).toHaveBeenCalledTimes(12);
});

it('tries ever less often while an obstacle lasts, and gives up after a day', async () => {
  const clock = new ManualClock();
  const convert = vi.fn(async () => ({ isDeferred: true }));
  let isOpen = false;
  const edits = new EditedBlobs({
    config: { chunkSharing: true },
    backend: { replicas: () => undefined },
    clock,
    tasks: new TaskRunner({ clock, report() {} }),
    mayShare: async () => isOpen,
    convert,
  } as unknown as EditedBlobsDeps);
  await edits.beginBlob({ digest: firstEdit.digest, wholeBase: undefined, sharedBytes: 0 });
  isOpen = true;
  for (let minutes = 0; minutes < 27 * 60; minutes++) {
    clock.advance(60_000);
    await setImmediate();
  }
  expect(convert.mock.calls.length).toBeGreaterThan(12);
  expect(convert.mock.calls.length).toBeLessThan(100);
  expect(clock.waiting).toBe(0);
  await edits.close();
});

it('keeps both versions if the power fails at any step of the conversion', async () => {
  const forms = new Set<string>();
  for (let step = 1, hasCrashed = true; hasCrashed; step++) {
    const [rows, storage, space] = [new ForgetfulRowDb(), memoryStorage(), vi.fn(spaceOf(-1))];
    const server = await start({ rows, storage, space });
    await writeFirstEdit(server);
    await server.pass(1);
    const { fs } = server.disk;
    const crashAt = fs.operations + step;
    fs.inject = ({ number }) => {
      if (number !== crashAt) return undefined;
      rows.failAfter(0);
      return 'crash';
    };
    space.mockImplementation(spaceOf(Number.POSITIVE_INFINITY));
    await server.pass(6);
    hasCrashed = fs.crashed;
    fs.stop();
    const [disk, keptRows] = [crashDisk(server.disk, step), await rows.crash(seededRandom(step))];
    await server.stop();
    const restarted = await runServer({ disk, rows: keptRows, storage });
    await restarted.collector.collectAll();
    await expectReadable(restarted);
    forms.add(restarted.formOf(editedBase));
    await restarted.stop();
  }
  expect([...forms]).toEqual(['plain', 'chunked']);
});
