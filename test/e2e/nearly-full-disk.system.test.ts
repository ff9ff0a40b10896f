// Large files on a disk that is nearly full: dead space returns when a write needs it, and needs no operator.

import { randomBytes } from 'node:crypto';
import { statfs, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { kib, mib } from '../../src/base/units.js';
import { makeSmallDisk, smallDisks } from '../support/disk/small-disk.js';
import { freePorts } from '../support/network/free-ports.js';
import { runCairn, startCairnServer } from '../support/processes/cairn-process.js';
import { S3Client } from '../support/protocols/s3-client.js';
import { outcomeOf, S3Writer } from '../support/protocols/s3-writer.js';
import { describeWith } from '../support/runner/shared.js';
import { testDirectory } from '../support/servers/tiers.js';

const blockBytes = 128 * kib;
const fixedBlocks = ['--chunking', 'fixed:128KiB'];

async function serveOnSmallDisk(...more: string[]) {
  const disk = await makeSmallDisk('160m');
  const flags = ['--data', join(disk.directory, 'data'), '--workers', '1', ...more];
  const server = await startCairnServer(flags, { ownProcess: true });
  onTestFinished(() => server.stop().then(disk.remove));
  return {
    server,
    disk,
    cairn: (...args: string[]) => runCairn(args, { server: server.url }),
    send: async (method: string, path: string, body?: Buffer) =>
      (await fetch(server.url + path, { method, ...(body && { body }) })).ok,
    read: async (path: string) => Buffer.from(await (await fetch(server.url + path)).arrayBuffer()),
  };
}

/** Stores an image of 110 MiB, and then keeps only a version without every fifth block. */
async function serveWithDeadSpace() {
  const served = await serveOnSmallDisk(...fixedBlocks);
  const blocks = Array.from({ length: (110 * mib) / blockBytes }, () => randomBytes(blockBytes));
  const image = Buffer.concat(blocks.filter((_, index) => index % 5 > 0));
  for (const version of [Buffer.concat(blocks), image])
    expect(await served.send('PUT', '/files/image', version)).toBe(true);
  expect(await served.cairn('file', 'prune', 'image', '--keep-last', '1')).toMatchObject({ code: 0 });
  return { ...served, image };
}

describeWith('a nearly full disk', 'root on Linux', smallDisks, () => {
  it.each([
    { method: 'PUT', path: '/files/new' },
    { method: 'POST', path: '/blobs' },
  ])('takes $method $path into the space of a version that was just pruned', async ({ method, path }) => {
    const { server, send, read, image } = await serveWithDeadSpace();
    expect(await send(method, path, randomBytes(32 * mib))).toBe(true);
    expect(await read('/files/image')).toEqual(image);
    expect(server.stderr()).not.toContain('the disk is full');
  });

  it.each([
    { method: 'PUT', path: '/files/new' },
    { method: 'POST', path: '/blobs' },
  ])('takes $method $path into the space of a deleted file in its grace period', async ({ method, path }) => {
    const { cairn, send } = await serveOnSmallDisk();
    for (const _ of [1, 2]) expect(await send('PUT', '/files/old', randomBytes(50 * mib))).toBe(true);
    expect(await send('DELETE', '/files/old')).toBe(true);
    expect((await cairn('file', 'ls', '--deleted')).stdout).toContain('old');
    expect(await send(method, path, randomBytes(80 * mib))).toBe(true);
  });

  it('completes a multipart upload that has no room beside its parts', async () => {
    const address = `127.0.0.1:${(await freePorts(1))[0]}`;
    const { send, read } = await serveOnSmallDisk(
      '--s3-writes',
      '--listen',
      '127.0.0.1:0',
      '--listen',
      `s3=${address}`,
    );
    const [client, content] = [new S3Client(`http://${address}`), randomBytes(120 * mib)];
    onTestFinished(() => client.close());
    expect(outcomeOf(await new S3Writer(client).putInParts('model', content, 5 * mib))).toBe('200');
    expect(await send('PUT', '/files/other', randomBytes(2 * mib))).toBe(true);
    expect((await read('/files/model')).equals(content)).toBe(true);
  });

  it('shows its dead space until `cairn gc` frees it', async () => {
    const { cairn, read } = await serveWithDeadSpace();
    const deadBytes = async () => Number(/^cairn_store_dead_bytes\S* (\d+)/m.exec(String(await read('/metrics')))![1]);
    await expect.poll(deadBytes).toBeGreaterThan(20 * mib);
    expect((await cairn('status')).stdout).toContain('MiB of dead space');
    expect((await cairn('du')).stdout).toContain('MiB\tdead\t');
    expect(await cairn('gc')).toMatchObject({ code: 0 });
    expect(await deadBytes()).toBe(0);
  });

  it.each(['a session', 'one request'])('accepts what it accepted before it has refused %s', async (how) => {
    const { disk, cairn, send } = await serveOnSmallDisk(...fixedBlocks);
    const [path, bytes] = [join(await testDirectory(), 'large'), randomBytes(30 * mib)];
    await writeFile(path, bytes);
    expect(await send('PUT', '/files/old', randomBytes(2 * mib))).toBe(true);
    const { blocks, bfree, bsize } = await statfs(disk.directory);
    disk.resize(`${(blocks - bfree) * bsize + 6 * mib}`);
    if (how === 'a session') expect((await cairn('file', 'put', path)).code).not.toBe(0);
    else expect(await send('PUT', '/files/large', bytes).catch(() => false)).toBe(false);
    expect(await send('PUT', '/files/new', randomBytes(4 * mib))).toBe(true);
    expect(await send('GET', '/healthz')).toBe(true);
  });

  it('gives back the space of an upload that does not fit', async () => {
    const { cairn, send } = await serveOnSmallDisk(...fixedBlocks);
    const path = join(await testDirectory(), 'large');
    await writeFile(path, randomBytes(170 * mib));
    expect((await cairn('file', 'put', path)).stderr).toContain('its upload was deleted');
    expect(await send('PUT', '/files/small', randomBytes(30 * mib))).toBe(true);
  });
});
