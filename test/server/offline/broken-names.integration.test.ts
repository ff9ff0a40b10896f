// A name whose data a restore of the metadata has left behind.

import { cp, rename, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { bucketLimits } from '../../../src/base/limits/bucket.js';
import { FileClient } from '../../../src/client/files/file-client.js';
import { serverConfig } from '../../../src/server/config/config.js';
import { parseChunking } from '../../../src/server/config/parse-settings.js';
import { rebuildBucket } from '../../../src/server/offline/rebuild.js';
import { MemoryObjectStore } from '../../support/bucket/memory-object-store.js';
import { runCairn } from '../../support/processes/cairn-process.js';
import { lowerLimits } from '../../support/runner/lower-limits.js';
import { serve } from '../../support/servers/served.js';
import { seededRandom } from '../../support/simulation/random.js';
import { withDirectory } from '../../support/stores/local-store.js';

it('is listed by a rebuild, and does not stop garbage collection', () =>
  withDirectory(async (data) => {
    lowerLimits(bucketLimits, { bucketProbeResponseMilliseconds: 0 });
    const objects = new Map<string, Uint8Array>();
    const settings = () => ({
      data,
      chunking: parseChunking('fixed:64KiB'),
      bucket: { url: 's3://test', cacheBytesMax: 2 ** 24, objects: new MemoryObjectStore(objects) },
    });
    const rebuild = (purge: boolean) => rebuildBucket(serverConfig({ ...settings(), logLevel: 'silent' }), { purge });
    const withServer = async <T>(
      work: (files: FileClient, gc: () => Promise<void>, status: () => Promise<string>) => Promise<T>,
    ) => {
      const { url, server } = await serve(undefined, settings());
      const files = new FileClient({ addresses: [url] });
      const gc = async () =>
        expect(await runCairn(['gc', '--trust-metadata'], { server: url })).toMatchObject({ code: 0 });
      try {
        return await work(files, gc, async () => (await runCairn(['status'], { server: url })).stdout);
      } finally {
        files.close();
        await server.close();
      }
    };
    const contentOf = (name: string) => seededRandom(name.length).bytes(3_000_000);
    const [broken, later, kept] = await withServer((files) =>
      Promise.all(['broken', 'later', 'kept'].map(async (name) => (await files.upload(name, contentOf(name))).file_id)),
    );
    await cp(join(data, 'meta'), `${data}/saved`, { recursive: true });
    await withServer((files, gc) => files.delete(broken!).then(gc));
    await rebuild(true);
    await rm(join(data, 'meta'), { recursive: true });
    await rename(`${data}/saved`, join(data, 'meta'));

    const restored = await rebuild(false);
    expect(restored.broken).toEqual(['version 1 of the file "broken"']);
    await withServer(async (files, gc, status) => {
      await files.delete(later!).then(gc);
      expect((await files.download(kept!)).equals(contentOf('kept'))).toBe(true);
      await expect.poll(status).toContain('"broken" has lost its data');
      await files.delete(broken!);
      await expect.poll(status).not.toContain('has lost its data');
    });
    expect((await rebuild(false)).bytes).toBeLessThanOrEqual(restored.bytes - 3_000_000);
  }));
