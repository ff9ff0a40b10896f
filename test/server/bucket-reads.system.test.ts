// The requests that cold downloads send to a bucket, for every stored form.

import { setImmediate as nextTurn } from 'node:timers/promises';
import { expect, it } from 'vitest';
import { hashHex } from '../../src/base/digest.js';
import { connect } from '../../src/client/client.js';
import { FileClient } from '../../src/client/files/file-client.js';
import type { ObjectStore } from '../../src/lib/object-store/object-store.js';
import type { ServerConfig } from '../../src/server/config/config.js';
import { MemoryObjectStore } from '../support/bucket/memory-object-store.js';
import { serve } from '../support/servers/served.js';
import { seededRandom } from '../support/simulation/random.js';
import { withDirectory } from '../support/stores/local-store.js';

const mib = 2 ** 20;
/** Compresses to about three quarters. */
const content = Buffer.from(Buffer.from(seededRandom(1).bytes(9 * mib)).toString('base64'));

class CountedObjects extends MemoryObjectStore {
  counts = { requests: 0, bytes: 0, prefetchedBytes: 0 };

  override get: ObjectStore['get'] = async (name, range, options) => {
    if (range !== undefined && /^(log|large)\//.test(name)) {
      this.counts.requests++;
      this.counts.bytes += range.end - range.start;
      // Only a prefetch can be canceled.
      if (options?.signal) this.counts.prefetchedBytes += range.end - range.start;
    }
    await nextTurn();
    return super.get(name, range, options);
  };
}

type Form = 'plain blob' | 'compressed blob' | 'chunked blob' | 'file';
type Download = (start: number, end: number) => Promise<CountedObjects['counts']>;

/** Stores the content, and restarts the server to empty its cache. */
function withCold(form: Form, cacheBytesMax: number, work: (download: Download) => Promise<void>): Promise<void> {
  return withDirectory(async (data) => {
    const objects = new CountedObjects();
    const start = (objects: ObjectStore, settings: Partial<ServerConfig>) =>
      serve(undefined, {
        data,
        bucket: { url: 's3://test', cacheBytesMax, objects },
        maintenanceIntervalMilliseconds: 3_600_000,
        ...settings,
      });
    const writer = await start(new MemoryObjectStore(objects.objects), {
      chunkSharing: form === 'chunked blob',
      compressionAtRest: form === 'compressed blob' || form === 'chunked blob',
    });
    const path = await store(writer.url, form).finally(() => writer.server.close());
    const { url, server } = await start(objects, { chunkSharing: false, compressionAtRest: false });
    await work(async (start, end) => {
      objects.counts = { requests: 0, bytes: 0, prefetchedBytes: 0 };
      const response = await fetch(url + path, { headers: { range: `bytes=${start}-${end - 1}` } });
      expect(Buffer.from(await response.arrayBuffer()).equals(content.subarray(start, end))).toBe(true);
      return objects.counts;
    }).finally(() => server.close());
  });
}

async function store(url: string, form: Form): Promise<string> {
  if (form === 'file') {
    const { file_id: id } = await new FileClient({ addresses: [url], retryCount: 0 }).upload('file', content);
    return `/api/v1/files/${id}`;
  }
  const client = connect(url);
  try {
    const { digest } = await client.put(content);
    if (form !== 'plain blob') for await (const _collected of (await client.retention()).collect({ saveSpace: true }));
    return `/blobs/${hashHex(digest.hash)}`;
  } finally {
    client.close();
  }
}

it.each<{ form: Form; storedFraction: number }>([
  { form: 'plain blob', storedFraction: 1 },
  { form: 'compressed blob', storedFraction: 0.76 },
  { form: 'chunked blob', storedFraction: 0.76 },
  { form: 'file', storedFraction: 1 },
])('prefetches the requested range of a $form, also without a cache', ({ form, storedFraction }) =>
  withCold(form, 0, async (download) => {
    for (const [start, end] of [
      [0, content.length],
      [mib + 5, 7 * mib],
    ] as const) {
      const { prefetchedBytes } = await download(start, end);
      const storedBytes = storedFraction * (end - start);
      // The chunks at both ends are fetched whole, and the read of the manifest may bring some.
      const slackBytes = form === 'file' || form === 'chunked blob' ? 3 * mib : mib / 4;
      expect(Math.abs(prefetchedBytes - storedBytes)).toBeLessThan(slackBytes);
    }
  }),
);

it.each<Form>(['plain blob', 'compressed blob'])(
  'fetches the record of a %s once, and a short range in one request',
  (form) =>
    withCold(form, 64 * mib, async (download) => {
      expect((await download(0, 65_536)).requests).toBeLessThanOrEqual(2);
      for (const [start, length] of [
        [mib + 5, 65_536],
        [3 * mib + 5, mib],
      ] as const) {
        const { requests, bytes } = await download(start, start + length);
        expect(requests).toBe(1);
        expect(bytes).toBeLessThanOrEqual(length + 2 * 65_536);
      }
    }),
);
