// Uploads over a real thread channel.

import { MessageChannel } from 'node:worker_threads';
import { expect, it, onTestFinished, vi } from 'vitest';
import { ByteBudget } from '../../../src/base/async/byte-budget.js';
import { systemClock } from '../../../src/base/clock.js';
import { Channel } from '../../../src/server/threads/channel.js';
import { type UploadService, uploadProxy, uploadService } from '../../../src/server/threads/upload-proxy.js';
import { bytesOf, streamOf } from '../../support/servers/file-service.js';
import { openRetained } from '../../support/servers/retained.js';
import { itRandom } from '../../support/simulation/it-random.js';
import { randomSplit, seededRandom } from '../../support/simulation/random.js';

async function openWorker(averageBytes = 1024, budgetBytes = 1 << 26) {
  const chunking = { kind: 'fastcdc', averageBytes } as const;
  const retained = await openRetained({ chunking });
  const { port1, port2 } = new MessageChannel();
  onTestFinished(() => port1.close());
  const main = new Channel<{ fileUploads: UploadService }, object>(port1);
  const channel = new Channel<object, { fileUploads: UploadService }>(port2);
  const { files, uploads: sessions } = retained;
  main.expose('fileUploads', uploadService({ files, sessions }));
  const budget = new ByteBudget(budgetBytes);
  const exit = () => [main.end(), channel.end()];
  return { ...retained, budget, exit, port2, worker: uploadProxy(channel, { chunking, budget, clock: systemClock }) };
}

/** A source that stalls after its bytes. */
function stalling(bytes: Uint8Array) {
  const [stalled, resumed] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
  async function* source() {
    yield bytes;
    stalled.resolve();
    await resumed.promise;
  }
  return { source: source(), stalled: stalled.promise, resume: resumed.resolve };
}

itRandom('stores the same chunks as the main thread, with any memory and in any parts', 12, async (random) => {
  const { files, uploads, worker, budget } = await openWorker(
    random.pick([4096, 1 << 17]),
    random.pick([0, 200_000, 1 << 26]),
  );
  const bytes = random.bytes(random.below(5_000_000));
  const piecesOf = (some: Uint8Array) => streamOf(randomSplit(random, some, 300_000));
  const { chunks, ...info } = await worker.upload('whole', piecesOf(bytes));
  expect(info).toEqual(await files.info(info.fileId));
  expect((await bytesOf(files.openVersion(info).bytes())).equals(bytes)).toBe(true);
  expect(chunks).toEqual((await files.upload('local', bytes)).chunks);
  let session = await uploads.create('parts', bytes.length);
  for (const part of randomSplit(random, bytes, 2_000_000))
    session = await worker.append(session.uploadId, session.offset, piecesOf(part));
  expect((await uploads.complete(session.uploadId)).manifest).toEqual(info.manifest);
  expect(budget.takenBytes).toBe(0);
});

it('sends a small file in one message', async () => {
  const { worker, port2 } = await openWorker();
  const post = vi.spyOn(port2, 'postMessage');
  await worker.upload('a', Buffer.from('content'));
  expect(post).toHaveBeenCalledOnce();
});

it.each(['commits', 'exits'])('holds the chunks against GC until the worker %s', async (end) => {
  const { worker, plain, collector, exit } = await openWorker();
  const { source, stalled, resume } = stalling(seededRandom(1).bytes(500_000));
  const uploading = worker.upload('a', source);
  const collectedBytes = async () => collector.collectAll().then(async () => (await plain.usage()).bytes);
  await stalled;
  expect(await collectedBytes()).toBeGreaterThan(100_000);
  if (end === 'exits') exit();
  resume();
  if (end === 'commits') expect(await uploading.then(collectedBytes)).toBeGreaterThan(500_000);
  else {
    await expect(uploading).rejects.toMatchObject({ code: 'unavailable' });
    await expect.poll(collectedBytes).toBe(0);
  }
});

it('saves what has arrived of a part when the main thread interrupts it', async () => {
  const { worker, uploads } = await openWorker();
  const { uploadId } = await uploads.create('a', 20_000);
  const { source, stalled } = stalling(seededRandom(1).bytes(12_345));
  const appending = worker.append(uploadId, 0, source).catch(({ code }) => code);
  await stalled;
  await uploads.close();
  expect([await appending, (await uploads.info(uploadId)).offset]).toEqual(['unavailable', 12_345]);
});
