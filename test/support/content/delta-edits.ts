// Two versions of some content, and the traffic with which the clients move the second.

import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { buffer } from 'node:stream/consumers';
import { expect, onTestFinished } from 'vitest';
import { connect, digestBlob, FileClient } from '../../../src/client/client.js';
import { startCuttingProxy } from '../network/cutting-proxy.js';
import { testDirectory } from '../servers/tiers.js';
import { seededRandom } from '../simulation/random.js';
import { spliced } from './edits.js';

export const first = Buffer.from(seededRandom(1).bytes(3_000_000));
export const second = spliced(first, 1_000_000, 'edited');
export const [firstDigest, secondDigest] = [digestBlob(first), digestBlob(second)];
/** An edit costs a few chunks and the list. */
export const few = 100_000;

/** Clients whose traffic is counted. */
export async function clientsOf(url: string, options: { readonly delta?: boolean } = {}) {
  const proxy = await startCuttingProxy(url);
  const client = connect(proxy.url, options);
  const files = new FileClient({ addresses: [proxy.url], ...options });
  onTestFinished(async () => {
    client.close();
    files.close();
    await proxy.close();
  });
  /** The bytes that travel in both directions during the work. */
  async function traffic(work: () => Promise<unknown>): Promise<number> {
    const before = proxy.bytesToServer + proxy.bytesToClient;
    await work();
    return proxy.bytesToServer + proxy.bytesToClient - before;
  }
  return { proxy, client, files, traffic };
}

/** Uploads and downloads an edited blob and an edited file, and promotes a blob. Returns the traffic of each. */
export async function transferEdits(
  url: string,
  options: { readonly delta?: boolean; readonly copiesMin?: number } = {},
) {
  const { client, files, traffic } = await clientsOf(url, options);
  const { copiesMin } = options;
  const local = join(await testDirectory(), 'local');
  await writeFile(local, first);
  const release = await (await client.retention()).holdParts();
  await client.put(first, { asPart: true, copiesMin });
  const { file_id: id } = await files.upload('a', first);
  const measured = {
    put: await traffic(() => client.put(second, { like: firstDigest, copiesMin })),
    get: await traffic(async () => expect(await buffer(client.get(secondDigest, { like: local }))).toEqual(second)),
    upload: await traffic(() => files.upload('a', second, { copiesMin })),
    download: await traffic(async () =>
      expect(await buffer(files.downloadAll(await files.info(id), { like: local }))).toEqual(second),
    ),
  };
  const promotion = await traffic(() => client.put(first, { copiesMin }));
  release();
  expect(await client.missing([firstDigest, secondDigest], { copiesMin })).toEqual([]);
  expect(await buffer(client.get(firstDigest))).toEqual(first);
  expect(await files.download(id)).toEqual(second);
  return { edits: Object.values(measured), promotion };
}
