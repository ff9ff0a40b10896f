// Cuts the power during the writes that a worker shares with the main thread. Both run in the test's thread, on one simulated
// disk, with a real channel between them. What was acknowledged survives, and what was in flight is whole or absent.

import { Readable } from 'node:stream';
import { MessageChannel } from 'node:worker_threads';
import { Upload } from '@tus/server';
import { describe, expect } from 'vitest';
import { readWhole } from '../../src/api/gateway/read-whole.js';
import { TusStore } from '../../src/api/http/v1/tus-store.js';
import { whenFile } from '../../src/api/http/v1/when-file.js';
import { ByteBudget } from '../../src/base/async/byte-budget.js';
import { WholeBlobs } from '../../src/base/node/whole-blobs.js';
import { readCacheKey } from '../../src/names/cache-key/cache-key.js';
import { CacheKeyWriter } from '../../src/names/cache-key/cache-key-writer.js';
import { LfsObjects } from '../../src/names/cache-key/lfs-objects.js';
import { putValue } from '../../src/names/cache-key/put-value.js';
import { sha256Digest } from '../../src/names/cache-key/sha256-store.js';
import { gatewayBlobs } from '../../src/server/compose/gateways.js';
import { Channel } from '../../src/server/threads/channel.js';
import { diskProxy, storeProxy, storeService } from '../../src/server/threads/store-proxy.js';
import { uploadProxy, uploadService } from '../../src/server/threads/upload-proxy.js';
import { valueProxy, valueService } from '../../src/server/threads/value-proxy.js';
import type { MainThreadChannel, WorkerChannel } from '../../src/server/threads/worker-services.js';
import { SharedStore } from '../../src/store/cas/shared-store.js';
import { compressibleBytes } from '../support/content/converted-blobs.js';
import { MemoryRowDb } from '../support/metadata/memory-row-db.js';
import { bytesOf, streamOf } from '../support/servers/file-service.js';
import { itRandom } from '../support/simulation/it-random.js';
import type { SeededRandom } from '../support/simulation/random.js';
import { noWriteHooks } from '../support/stores/no-hooks.js';
import { withoutDeletions } from '../support/stores/without-deletions.js';
import { ManualClock } from '../support/time/manual-clock.js';
import { crashDisk, type Disk, emptyDisk } from './machine.js';
import { startFiles } from './start-files.js';

const chunking = { kind: 'fixed', chunkBytes: 150_000 } as const;
const budgetBytes = 1 << 30;

async function startWorker(disk: Disk, rows: MemoryRowDb, random: SeededRandom) {
  const { machine, kv, files, sessions } = await startFiles(disk, rows, random, { chunking, budgetBytes });
  const [clock, budget] = [new ManualClock(), new ByteBudget(budgetBytes)];
  const { port1, port2 } = new MessageChannel();
  const [main, channel]: [MainThreadChannel, WorkerChannel] = [new Channel(port1), new Channel(port2)];
  const { store: local, fs } = machine;
  const keys = {
    ...noWriteHooks,
    store: local,
    keyRecords: local.keyRecords,
    retention: withoutDeletions(kv),
    kv,
    clock,
  };
  const keyWriter = new CacheKeyWriter({ ...keys, isShared: () => false, sharesLog: () => true });
  const share = local.share((change) => store.changed(change));
  main.expose('store', storeService(share.mainThread));
  main.expose('disk', share.mainThread);
  main.expose('values', valueService({ keyWriter, usage: () => local.usage() }, new AbortController().signal));
  main.expose('lfsObjects', new LfsObjects({ ...keys, index: { reached: async () => {} } }));
  main.expose('fileUploads', uploadService({ files, sessions }));

  const mainThread = { ...storeProxy(channel.proxy('store')), ...diskProxy(channel.proxy('disk')) };
  const store: SharedStore = new SharedStore({ shared: share.deps, mainThread, fs, clock, random });
  const wholeBlobs = new WholeBlobs(budget);
  return {
    ...gatewayBlobs({ store, keyRecords: store.keyRecords, durability: 'disk' }, wholeBlobs),
    keyRecords: store.keyRecords,
    files,
    putValue: putValue.bind(undefined, { keys: valueProxy(channel, true), store, wholeBlobs }),
    lfsObjects: channel.proxy('lfsObjects'),
    uploads: uploadProxy(channel, { chunking, budget, clock }),
    async cutPower() {
      disk.fs.stop();
      await machine.kill();
      port1.close();
    },
  };
}

type Worker = Awaited<ReturnType<typeof startWorker>>;

/** Writes versions of one name. A write that has failed is called again after the restart. */
interface Client {
  write(worker: Worker, bytes: Uint8Array): Promise<unknown>;
  /** The latest version. */
  read(worker: Worker): Promise<Uint8Array | undefined>;
}

async function readFile({ files }: Worker) {
  const info = await files.findByName('name');
  return info && bytesOf(files.openVersion(info).bytes());
}

const clients: Record<string, (versions: readonly Uint8Array[]) => Client> = {
  'a cache value'() {
    const name = { namespace: 'http/web', key: 'key' };
    return {
      write: ({ putValue }, bytes) => putValue(name, streamOf([bytes]), { size: bytes.length }),
      async read({ keyRecords, blobs }) {
        const key = await readCacheKey(keyRecords, name);
        return key && readWhole(blobs, key.blob);
      },
    };
  },
  'a git-lfs object': (versions) => ({
    async write({ sha256, lfsObjects }, bytes) {
      const digest = sha256Digest(bytes);
      await sha256.write(streamOf([bytes]), { expect: digest, readsAll: true });
      await lfsObjects.add('web', digest.hash);
    },
    async read({ sha256, lfsObjects }) {
      for (const digest of versions.map(sha256Digest).reverse())
        if (await lfsObjects.has('web', digest.hash)) return (await readWhole(sha256, digest)) ?? Buffer.from('lost');
      return undefined;
    },
  }),
  'a conditional upload': (versions) => ({
    read: readFile,
    write({ uploads }, bytes) {
      const headers = { [bytes === versions[0] ? 'if-none-match' : 'if-match']: '*' };
      return uploads.upload('name', streamOf([bytes]), { when: whenFile({ method: 'PUT', headers }) });
    },
  }),
  'a tus upload'() {
    const begun = new Map<Uint8Array, Upload>();
    return {
      read: readFile,
      async write({ uploads }, bytes) {
        const tus = new TusStore(uploads, { completesOnLookup: true });
        const upload = begun.get(bytes) ?? new Upload({ id: 'name', size: bytes.length, offset: 0 });
        tus.options.set(upload, {});
        if (!begun.has(bytes)) begun.set(bytes, await tus.create(upload));
        // The last lookup completes the upload.
        for (;;) {
          const { offset } = await tus.getUpload(upload.id);
          expect(offset).toBeGreaterThanOrEqual(upload.offset);
          if (offset === bytes.length) return;
          upload.offset = await tus.write(Readable.from([bytes.subarray(offset, offset + 250_000)]), upload.id, offset);
        }
      },
    };
  },
};

describe.each(Object.entries(clients))('%s', (_name, clientFor) => {
  itRandom('is whole after each power failure, and at least as new as acknowledged', 3, async (random) => {
    const sizes = random.chance(0.5) ? [3000, 600_000, 50_000] : [600_000, 50_000, 3000];
    const versions = sizes.map((size) => compressibleBytes(random, size));
    const [client, rows] = [clientFor(versions), new MemoryRowDb()];
    let disk = emptyDisk(random.seed);
    // Each life lasts longer, until a write succeeds. The power then fails right after the acknowledgement.
    for (let storedCount = 0, operationsCount = 0; ; disk = crashDisk(disk, random.below(2 ** 31))) {
      const worker = await startWorker(disk, rows, random);
      try {
        const found = await client.read(worker);
        const foundCount = 1 + versions.findIndex((bytes) => found && Buffer.compare(bytes, found) === 0);
        expect(foundCount > 0).toBe(found !== undefined);
        expect(foundCount).toBeGreaterThanOrEqual(storedCount);
        storedCount = foundCount;
        if (storedCount === versions.length) return;
        operationsCount += 1 + random.below(8);
        const last = disk.fs.operations + operationsCount;
        disk.fs.inject = ({ number }) => (number === last ? 'crash' : undefined);
        await client.write(worker, versions[storedCount]!);
        [storedCount, operationsCount] = [storedCount + 1, 0];
      } catch (error) {
        if (!disk.fs.crashed) throw error;
      } finally {
        await worker.cutPower();
      }
    }
  });
});
