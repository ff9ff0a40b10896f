// Damage that no download has met: uploads repair it, and `cairn gc` and backups report it.

import { hash } from 'node:crypto';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { hashHex } from '../../src/base/digest.js';
import type { NamedBlob } from '../../src/base/store/blob-store.js';
import { mib } from '../../src/base/units.js';
import { exitCodes } from '../../src/cli/terminal/exit-codes.js';
import { connect } from '../../src/client/connect.js';
import { blobOf, unreadable } from '../fault/uploads.js';
import { compressibleBytes, named } from '../support/content/converted-blobs.js';
import { flipInLog, flipStored } from '../support/disk/damage-blobs.js';
import { type CairnServerProcess, runCairn, startCairnServer } from '../support/processes/cairn-process.js';
import { suiteDirectory } from '../support/runner/suite-directory.js';
import { serve } from '../support/servers/served.js';
import { seededRandom } from '../support/simulation/random.js';
import { openStoreIn } from '../support/stores/local-store.js';

const directory = suiteDirectory('unnoticed-damage');
const random = seededRandom(1);

async function send(url: string, method: string, body?: Uint8Array | string, headers = {}): Promise<void> {
  const response = await fetch(url, { method, headers, ...(body && { body }) });
  expect(response.ok, await response.text()).toBe(true);
}

describe('an upload repairs its stored copy', () => {
  const data = join(directory, 'uploads');
  let server: CairnServerProcess;
  let tier: CairnServerProcess;
  beforeAll(async () => {
    server = await startCairnServer(['--data', data, '--gateway', 'all', '--workers', '1']);
    tier = await startCairnServer(['--data', join(directory, 'tier'), '--cache', '64MiB', '--upstream', server.url]);
  });
  afterAll(() => tier.stop().finally(() => server.stop()));

  type PathOf = (bytes: Uint8Array) => string;
  const byBlake3: PathOf = (bytes) => blobOf(bytes).path;
  const bySha256: PathOf = (bytes) => `/cache/team/cas/${hash('sha256', bytes)}`;
  const put = (path: string, bytes: Uint8Array, headers = {}) => send(server.url + path, 'PUT', bytes, headers);
  const putInTier = (path: string, bytes: Uint8Array) => send(tier.url + path, 'PUT', bytes);
  function uploadPart(_: string, bytes: Uint8Array) {
    const base64 = (some: Uint8Array) => Buffer.from(some).toString('base64');
    const digest = { blake3: base64(named(bytes).digest.hash), sizeBytes: bytes.length };
    const body = JSON.stringify({ digest, data: base64(bytes) });
    return send(`${server.url}/cairn.v1.BlobService/UploadPart`, 'POST', body, { 'content-type': 'application/json' });
  }

  it.each<[string, PathOf, typeof put]>([
    ['PUT of a blob', byBlake3, put],
    ['conditional PUT', byBlake3, (path, bytes) => put(path, bytes, { 'if-none-match': '"other"' })],
    ['POST of a blob', byBlake3, (_, bytes) => send(`${server.url}/blobs`, 'POST', bytes)],
    ['UploadPart', byBlake3, uploadPart],
    ['file', () => '/files/a', put],
    ['cache key', ({ length }) => `/cache/team/key-${length}`, put],
    ['SHA-256', bySha256, put],
    ['git-lfs', (bytes) => `/lfs/team/objects/${hash('sha256', bytes)}`, put],
    ['blob through a tier', byBlake3, putInTier],
    ['SHA-256 through a tier', bySha256, putInTier],
  ])('%s', async (_, pathOf, upload) => {
    for (const bytes of [random.bytes(500), random.bytes(300_000)]) {
      const path = pathOf(bytes);
      await upload(path, bytes);
      await flipStored(data, bytes);
      await upload(path, bytes);
      expect(await unreadable(server.url, [{ path, bytes }])).toEqual([]);
    }
  });
});

async function start(data: string) {
  const { server, url } = await serve(undefined, { data });
  const client = connect(url);
  onTestFinished(() => {
    client.close();
    return server.close();
  });
  return { url, client, cairn: (...args: string[]) => runCairn(args, { server: url }) };
}

it('reports the dead space that damage holds, until an upload repairs it', async () => {
  const data = join(directory, 'compaction');
  const { url, client, cairn } = await start(data);
  const kept = random.bytes(500);
  await send(`${url}/files/kept`, 'PUT', kept);
  await send(`${url}/files/deleted`, 'PUT', random.bytes(2 * mib));
  await flipInLog(data, kept);
  await send(`${url}/files/deleted`, 'DELETE');
  expect(await cairn('gc')).toMatchObject({
    code: 0,
    stdout: expect.stringContaining('2.0 MiB of dead space cannot be freed'),
  });
  for (const command of ['status', 'du']) expect((await cairn(command)).stdout).toContain('damaged blobs hold 2.0 MiB');
  expect((await cairn('scrub')).stdout).toContain(hashHex(named(kept).digest.hash));
  await send(`${url}/files/kept`, 'PUT', kept);
  expect((await cairn('gc')).stdout).not.toContain('not finished');
  expect(await client.usage()).not.toHaveProperty('deadBytes');
});

describe('bytes that have their checksums, but not their hash', () => {
  const blobs = [60_000, 2 * mib + 1].map((size) => named(compressibleBytes(random, size)));

  async function storeWrong(data: string, some: readonly NamedBlob[], collectable?: true): Promise<void> {
    const store = await openStoreIn(data);
    await store.delete(some.map(({ digest }) => digest.hash));
    // The main thread trusts the digests that workers send.
    const wrong = some.map(({ digest, bytes }) => ({ digest, bytes: bytes.with(7, ~bytes[7]!) }));
    await store.share(() => {}).mainThread.commitMany(wrong, { collectable });
    await store.close();
  }

  it.each([['gc'], ['backup', join(directory, 'incomplete')]])('are quarantined by %s', async (...command) => {
    const data = join(directory, command[0]);
    await storeWrong(data, blobs);
    const { client, cairn } = await start(data);
    await cairn(...command);
    expect(await client.stat(blobs.map(({ digest }) => digest.hash))).toEqual([undefined, undefined]);
  });

  it('are replaced in a repository by the next backup', async () => {
    const { client, cairn } = await start(join(directory, 'source'));
    const repository = join(directory, 'repository');
    await client.put(blobs[0]!.bytes);
    await cairn('backup', repository);
    await storeWrong(repository, blobs.slice(0, 1), true);
    for (const flags of [[], ['--check']])
      expect(await cairn('backup', repository, ...flags)).toMatchObject({ code: exitCodes.ok });
  });
});
