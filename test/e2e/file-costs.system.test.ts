// What a file costs one server: syncs, hashing, and space after its deletion.

import { readdir, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { kib, mib } from '../../src/base/units.js';
import { makeSmallDisk, smallDisks } from '../support/disk/small-disk.js';
import { startCairnServer } from '../support/processes/cairn-process.js';
import { startCountedServer } from '../support/processes/counted-server.js';
import { ask } from '../support/protocols/http-client.js';
import { formHeaders, formOf } from '../support/protocols/multipart.js';
import { describeWith } from '../support/runner/shared.js';
import { testDirectory } from '../support/servers/tiers.js';
import { seededRandom } from '../support/simulation/random.js';

async function start(...flags: string[]) {
  const directory = await testDirectory();
  const server = await startCountedServer(directory, flags);
  onTestFinished(async () => void (await server.stop()));
  return { ...server, data: join(directory, 'data') };
}

it.each(['0', '1'])('syncs for each batch, and hashes each byte once, with %s workers', async (workers) => {
  const [{ url, count }, random] = [await start('--workers', workers), seededRandom(1)];
  const uploads = [
    (body: Uint8Array) => ask('h1', `${url}/files/a`, { method: 'PUT', body }),
    (content: Uint8Array) =>
      ask('h1', `${url}/api/v1/files`, { method: 'POST', headers: formHeaders, body: formOf({ name: 'a', content }) }),
  ];
  for (const upload of uploads) {
    for (const [size, syncsMax] of [
      [4 * kib, 2],
      [mib, 2],
      [64 * mib, 30],
    ] as const) {
      const { syncs, hashedBytes } = await count(() => upload(random.bytes(size)));
      expect(syncs).toBeGreaterThanOrEqual(2);
      expect(syncs).toBeLessThanOrEqual(syncsMax);
      expect(hashedBytes / size).toBeCloseTo(1, 1);
    }
  }
});

it('frees the space of deleted files without an operator, although most of their segment is live', async () => {
  const { url, data } = await start();
  const files = Array.from({ length: 20 }, (_, at) => ({
    url: `${url}/files/${at}`,
    body: seededRandom(at).bytes(mib),
    stays: at % 5 > 1,
  }));
  for (const { url, body } of files) await ask('h1', url, { method: 'PUT', body });
  const logMebibytes = async () => {
    const sizes = (await readdir(join(data, 'log'))).map(async (name) => (await stat(join(data, 'log', name))).size);
    return Math.round((await Promise.all(sizes)).reduce((sum, size) => sum + size) / mib);
  };
  await expect.poll(logMebibytes).toBe(20);
  await Promise.all(files.filter(({ stays }) => !stays).map(({ url }) => ask('h1', url, { method: 'DELETE' })));
  await expect.poll(logMebibytes).toBe(12);
  for (const { url, body } of files.filter(({ stays }) => stays))
    expect((await ask('h1', url)).body.equals(body)).toBe(true);
});

describeWith('a disk that files have filled', 'root and unshare', smallDisks, () => {
  it('takes files again after a fifth of them are deleted, and loses none', async () => {
    const disk = await makeSmallDisk('128m');
    const { url, stop } = await startCairnServer(['--data', join(disk.directory, 'data'), '--workers', '1']);
    onTestFinished(() => stop().then(() => disk.remove()));
    const contentOf = (at: number) => seededRandom(at).bytes(300 * kib);
    const put = async (at: number) =>
      (await ask('h1', `${url}/files/${at}`, { method: 'PUT', body: contentOf(at) })).status;
    let count = 0;
    while ((await put(count)) === 201) count++;
    expect(await put(count)).toBe(507);
    for (let at = 0; at < count; at += 5)
      expect((await ask('h1', `${url}/files/${at}`, { method: 'DELETE' })).status).toBe(200);
    for (let at = count; at < 1.1 * count; at++) await expect.poll(() => put(at)).toBe(201);
    for (let at = 1; at < count; at++)
      expect((await ask('h1', `${url}/files/${at}`)).body.equals(contentOf(at))).toBe(at % 5 > 0);
  });
});
