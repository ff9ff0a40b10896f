// A running server whose files are deleted, moved or replaced: it must stop acknowledging writes, and keep what it has.

import { execFileSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { cp, mkdir, readdir, rename, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { setTimeout as sleep } from 'node:timers/promises';
import { describe, expect, it, onTestFinished } from 'vitest';
import { hashHex } from '../../src/base/digest.js';
import { fileWatchMilliseconds } from '../../src/base/monitoring/file-watch.js';
import { createCutter, defaultChunking } from '../../src/format/chunk/chunking.js';
import { wholeChunks } from '../../src/format/chunk/cutter.js';
import { digestBlob } from '../../src/lib/blake3/hasher.js';
import { blobOf, unreadable, upload } from '../fault/uploads.js';
import { compressibleBytes } from '../support/content/converted-blobs.js';
import { runCairn, startCairnServer } from '../support/processes/cairn-process.js';
import { formHeaders, formOf } from '../support/protocols/multipart.js';
import { testDirectory } from '../support/servers/tiers.js';
import { seededRandom } from '../support/simulation/random.js';

const random = seededRandom(1);
const [small, large] = [random.bytes(500), random.bytes(400_000)];
const pathOf = (bytes: Uint8Array) => `/blobs/${hashHex(digestBlob(bytes).hash)}`;

async function start(data: string, flags: readonly string[] = []) {
  const server = await startCairnServer(['--data', data, '--gateway', 'http', ...flags], { ownProcess: true });
  onTestFinished(async () => void (await server.stop('SIGKILL')));
  const isOk = async (path: string, request: RequestInit) => {
    const response = await fetch(server.url + path, request).catch(() => undefined);
    await response?.arrayBuffer();
    return response?.ok === true;
  };
  const read = async (path: string) => {
    const response = await fetch(server.url + path);
    return response.ok ? pathOf(new Uint8Array(await response.arrayBuffer())) : response.text();
  };
  return {
    ...server,
    /** Whether each kind of write is acknowledged. A second call repeats the same bytes. */
    write: async () => [
      await isOk(pathOf(small), { method: 'PUT', body: small }),
      await isOk(pathOf(large), { method: 'PUT', body: large }),
      await isOk('/cache/team/key', { method: 'PUT', body: 'value' }),
      await isOk('/api/v1/files', {
        method: 'POST',
        headers: formHeaders,
        body: formOf({ name: 'a', content: 'text' }),
      }),
    ],
    readAll: () => Promise.all([pathOf(small), pathOf(large), '/cache/team/key', '/files/a'].map(read)),
    health: async () => (await fetch(`${server.url}/healthz`)).json(),
  };
}

const stored = [pathOf(small), pathOf(large), pathOf(Buffer.from('value')), pathOf(Buffer.from('text'))];
const displaced = { status: 'read_only', reason: 'file_displaced' };

async function removeBelow(directory: string, pattern: RegExp): Promise<void> {
  const paths = (await readdir(directory, { recursive: true })).filter((path) => pattern.test(path));
  expect(paths).not.toEqual([]);
  for (const path of paths) await rm(join(directory, path), { recursive: true, force: true });
}

async function putCopyInPlace(path: string): Promise<void> {
  await cp(path, `${path}.copy`, { recursive: true });
  await rename(path, `${path}.original`);
  await rename(`${path}.copy`, path);
}

const raft = ['--meta', 'raft', '--peer-listen', '127.0.0.1:0'];
const harms: { name: string; flags?: readonly string[]; advice?: string; harm(data: string): Promise<void> }[] = [
  { name: 'the log is deleted', flags: ['--workers', '1'], harm: (data) => removeBelow(data, /^log\/.*\.log$/) },
  { name: 'a copy replaces the log', harm: (data) => putCopyInPlace(join(data, 'log')) },
  { name: "the metadata's log is deleted", harm: (data) => removeBelow(data, /^meta\/.*\.log$/) },
  { name: 'a copy replaces the metadata', harm: (data) => putCopyInPlace(join(data, 'meta')) },
  {
    name: "the metadata's lock is deleted",
    advice: 'restart the server',
    harm: (data) => removeBelow(data, /^meta\/LOCK$/),
  },
  { name: 'the lock is deleted', advice: 'restart the server', harm: (data) => removeBelow(data, /^LOCK$/) },
  { name: 'large/ is emptied', advice: 'copy the files back', harm: (data) => removeBelow(data, /^large\/..$/) },
  { name: 'a copy replaces the directory of a cache', flags: ['--max-size', '1GiB'], harm: putCopyInPlace },
  { name: 'the Raft log is deleted', flags: raft, harm: (data) => removeBelow(data, /^raft\/log\/.*\.log$/) },
  { name: 'the Raft state is deleted', flags: raft, harm: (data) => removeBelow(data, /^raft\/state$/) },
];

describe('a server refuses every write, also of stored bytes', () => {
  it.each(harms)('after $name', async ({ flags, advice = 'cairn backup', harm }) => {
    const data = join(await testDirectory(), 'data');
    const server = await start(data, flags);
    expect(await server.write()).toEqual([true, true, true, true]);
    await harm(data);
    await expect.poll(server.health).toMatchObject(displaced);
    expect(await server.write()).toEqual([false, false, false, false]);
    expect((await runCairn(['status'], { server: server.url })).stdout).toContain(advice);
  });
});

it('a backup saves everything after a clean-up of *.log', async () => {
  const directory = await testDirectory();
  const [data, backups, restored] = [join(directory, 'data'), join(directory, 'backups'), join(directory, 'restored')];
  const server = await start(data, ['--workers', '1']);
  await server.write();
  await removeBelow(data, /\.log$/);
  await expect.poll(server.health).toMatchObject(displaced);
  expect(await runCairn(['backup', backups], { server: server.url })).toMatchObject({ code: 0 });
  await server.stop();
  expect(await runCairn(['restore', backups, '--data', restored])).toMatchObject({ code: 0 });
  expect(await (await start(restored)).readAll()).toEqual(stored);
});

it('a server notices an emptied large/ also if an upload comes first', async () => {
  const data = await testDirectory();
  const server = await start(data);
  await server.write();
  await removeBelow(data, /^large\/..$/);
  await upload(server.url, [blobOf(seededRandom(2).bytes(70_000))]);
  await expect.poll(server.health).toMatchObject(displaced);
});

it('the advice to restart gives way to that of a backup when data is lost too', async () => {
  const data = await testDirectory();
  const server = await start(data);
  await server.write();
  await removeBelow(data, /^LOCK$/);
  await expect.poll(server.health).toMatchObject(displaced);
  await removeBelow(data, /\.log$/);
  const status = async () => (await runCairn(['status'], { server: server.url })).stdout;
  await expect.poll(status, { interval: 500 }).toMatch(/cairn backup.*no tokens/s);
  expect(await status()).not.toContain('restart the server');
});

it('a server continues after a clean-up of its empty directories', async () => {
  const data = await testDirectory();
  const server = await start(data, ['--workers', '1']);
  const emptyLarge = async () => {
    expect(await upload(server.url, [blobOf(large)])).toHaveLength(1);
    expect((await fetch(server.url + pathOf(large), { method: 'DELETE' })).ok).toBe(true);
    const cleanUp = () => execFileSync('find', [data, '-type', 'd', '-empty', '-delete']) && readdir(data);
    await expect.poll(cleanUp).not.toContain('large');
  };
  await emptyLarge();
  await sleep(fileWatchMilliseconds + 500);
  await emptyLarge();
  const file = join(await testDirectory(), 'video');
  await writeFile(file, Buffer.alloc(20_000_000));
  expect(await runCairn(['file', 'put', file], { server: server.url })).toMatchObject({ code: 0 });
  expect(await server.stop()).toBe(0);
});

describe('a cache without names', () => {
  const flags = ['--max-size', '1GiB'];
  const uploads = [blobOf(small), blobOf(large)];

  it('forgets the blobs of an emptied large/, and continues', async () => {
    const data = await testDirectory();
    const { url } = await start(data, flags);
    await upload(url, uploads);
    await removeBelow(data, /^large\/..$/);
    const missing = async () => (await runCairn(['missing'], { server: url, input: pathOf(large).slice(7) })).stdout;
    await expect.poll(missing, { interval: 500 }).toContain(pathOf(large).slice(7));
    expect(await upload(url, uploads)).toHaveLength(2);
    expect(await unreadable(url, uploads)).toEqual([]);
  });

  it.each([/\.log$/, /^[^/]+$/])('exits when it loses %s, and works after a restart', async (pattern) => {
    const data = await testDirectory();
    const first = await start(data, flags);
    await upload(first.url, uploads);
    // A new store creates this file after some seconds. If the directory has been emptied before, it then looks foreign.
    await expect.poll(() => readdir(data)).toContain('reserve');
    await removeBelow(data, pattern);
    await expect.poll(() => first.child.exitCode).toBe(1);
    const { url } = await start(data, flags);
    expect(await upload(url, uploads)).toHaveLength(2);
    expect(await unreadable(url, uploads)).toEqual([]);
  });
});

it('a server makes temp/ again', async () => {
  const data = await testDirectory();
  const server = await start(data, ['--workers', '1']);
  await removeBelow(data, /^temp$/);
  expect(await server.write()).toEqual([true, true, true, true]);
  expect(await server.readAll()).toEqual(stored);
});

describe('an upload repairs a blob whose file is missing', () => {
  it.each([0, 1])('while the server runs, with %i workers', async (workers) => {
    const data = await testDirectory();
    const server = await start(data, ['--workers', `${workers}`]);
    await server.write();
    await removeBelow(data, /^large\/..\/./);
    expect(await server.write()).toEqual([true, true, true, true]);
    expect(await server.readAll()).toEqual(stored);
  });

  it.each([0, 1])('as a file or a git-lfs object, with %i workers', async (workers) => {
    const data = await testDirectory();
    const { url } = await start(data, ['--workers', `${workers}`, '--gateway', 'all']);
    const [content, object] = [random.bytes(70_000), random.bytes(70_000)];
    const uploads = [
      { path: '/files/large', bytes: content },
      { path: `/lfs/repository/objects/${createHash('sha256').update(object).digest('hex')}`, bytes: object },
    ];
    // A new chunk would go into the log.
    await upload(url, [blobOf(content), blobOf(object)]);
    expect(await upload(url, uploads)).toHaveLength(2);
    await removeBelow(data, /^large\/..\/./);
    expect(await upload(url, uploads)).toHaveLength(2);
    expect(await unreadable(url, uploads)).toEqual([]);
  });

  it.each([0, 1])('if it is that of one chunk, with %i workers', async (workers) => {
    const data = await testDirectory();
    const { url } = await start(data, ['--workers', `${workers}`]);
    const bytes = compressibleBytes(random, 2_200_000);
    // A conversion writes new chunks to the log. Those that were uploaded as blobs have files.
    for await (const chunk of wholeChunks(Readable.from([bytes]), createCutter(defaultChunking))) {
      await upload(url, [blobOf(chunk)]);
    }
    const uploads = [blobOf(bytes)];
    await upload(url, uploads);
    await runCairn(['gc'], { server: url });
    const chunks = (await readdir(data, { recursive: true })).filter((path) => /^large\/..\/./.test(path));
    expect(chunks.length).toBeGreaterThan(1);
    await rm(join(data, chunks[0]!));
    expect(await upload(url, uploads)).toHaveLength(1);
    expect(await unreadable(url, uploads)).toEqual([]);
  });

  it('after a start without large/, which reports it as missing', async () => {
    const data = await testDirectory();
    const first = await start(data);
    await first.write();
    await first.stop();
    await removeBelow(data, /^large$/);
    const server = await start(data);
    const cairn = (...args: string[]) => runCairn(args, { server: server.url, input: pathOf(large).slice(7) });
    expect((await cairn('status')).stdout).toContain('damaged');
    expect((await cairn('missing')).stdout).toContain(pathOf(large).slice(7));
    await server.write();
    expect(await server.readAll()).toEqual(stored);
    expect(await cairn('status')).toMatchObject({ code: 0 });
  });
});

it.each(['is missing', 'is an older copy'])('GC deletes nothing while all of meta* %s', async (how) => {
  const directory = await testDirectory();
  const [data, older, aside] = [join(directory, 'data'), join(directory, 'older'), join(directory, 'aside')];
  const moveMetadata = async (from: string, to: string) => {
    await mkdir(to, { recursive: true });
    for (const name of await readdir(from)) if (name.startsWith('meta')) await rename(join(from, name), join(to, name));
  };
  await (await start(data)).stop();
  await cp(data, older, { recursive: true });
  const first = await start(data);
  await first.write();
  await first.stop('SIGKILL');
  await moveMetadata(data, aside);
  if (how === 'is an older copy') await moveMetadata(older, data);

  const misled = await start(data);
  expect((await runCairn(['gc'], { server: misled.url })).stderr).toContain('--trust-metadata');
  await misled.stop();
  await moveMetadata(data, join(directory, 'discarded'));
  await moveMetadata(aside, data);
  const server = await start(data);
  expect(await runCairn(['gc', '--trust-metadata'], { server: server.url })).toMatchObject({ code: 0 });
  expect(await server.readAll()).toEqual(stored);
});
