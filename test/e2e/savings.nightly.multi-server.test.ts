// Compression at rest and chunk sharing with real servers: alone, and as a cluster.

import { appendFile, readdir, readFile, rm, stat, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { describe, expect, it } from 'vitest';
import { formatHash } from '../../src/base/digest.js';
import type { SavedSpace } from '../../src/client/services/retention-client.js';
import { createCutter } from '../../src/format/chunk/chunking.js';
import { wholeChunks } from '../../src/format/chunk/cutter.js';
import { digestBlob } from '../../src/lib/blake3/hasher.js';
import { RaftProcesses } from '../support/cluster/raft-processes.js';
import { convertBothWays } from '../support/content/folder-conversions.js';
import { imageChunking } from '../support/content/image-versions.js';
import { textBytes, withInsertion } from '../support/content/text-bytes.js';
import { flipCompressedInLog } from '../support/disk/damage-blobs.js';
import { makeSmallDisk, smallDisks } from '../support/disk/small-disk.js';
import { runCairn, startCairnServer } from '../support/processes/cairn-process.js';
import { describeWith } from '../support/runner/shared.js';
import { seededRandom } from '../support/simulation/random.js';
import { withDirectory } from '../support/stores/local-store.js';

const chunking = ['--chunking', 'fastcdc:128KiB'];
const first = textBytes(seededRandom(1), 4_000_000);
const second = withInsertion(first);
const small = textBytes(seededRandom(2), 20_000);
const all = [first, second, small];
const logicalBytes = first.length + second.length + small.length;

const nameOf = (bytes: Uint8Array) => formatHash(digestBlob(bytes).hash);

async function ok(server: string | undefined, ...args: string[]): Promise<string> {
  const { code, stdout, stderr } = await runCairn(args, { server });
  expect(code, `${args.join(' ')}: ${stdout}${stderr}`).toBe(0);
  return stdout;
}

async function put(url: string, ...blobs: Uint8Array[]): Promise<void> {
  for (const body of blobs) expect((await fetch(`${url}/blobs`, { method: 'POST', body })).ok).toBe(true);
}

async function expectWhole(url: string, blobs: readonly Buffer[]): Promise<void> {
  for (const bytes of blobs) {
    const read = async (headers = {}) =>
      Buffer.from(await (await fetch(`${url}/blobs/${nameOf(bytes)}`, { headers })).arrayBuffer());
    expect((await read()).equals(bytes)).toBe(true);
    expect((await read({ range: 'bytes=1000-14999' })).equals(bytes.subarray(1000, 15_000))).toBe(true);
  }
}

const gc = async (url: string, ...flags: string[]) =>
  (JSON.parse(await ok(url, 'gc', '--json', ...flags)) as { space: SavedSpace }).space;
const usage = async (url: string) =>
  JSON.parse((await runCairn(['status', '--json'], { server: url })).stdout) as Record<string, number>;
const isPresent = async (url: string, bytes: Uint8Array) =>
  (await runCairn(['missing'], { server: url, input: `${nameOf(bytes)}\n` })).stdout === '';

async function filesIn(directory: string): Promise<string[]> {
  const entries = await readdir(directory, { recursive: true, withFileTypes: true });
  return entries.filter((entry) => entry.isFile()).map((entry) => join(entry.parentPath, entry.name));
}

const largeFiles = (data: string) => filesIn(join(data, 'large'));

async function bytesIn(directory: string): Promise<number> {
  const sizes = await Promise.all((await filesIn(directory)).map((path) => stat(path).catch(() => ({ size: 0 }))));
  return sizes.reduce((sum, { size }) => sum + size, 0);
}

async function withServer(data: string, flags: readonly string[], body: (url: string) => Promise<void>): Promise<void> {
  const server = await startCairnServer(['--data', data, ...chunking, ...flags]);
  await body(server.url).finally(() => server.stop());
}

describeWith('a full disk', 'root and unshare', smallDisks, () => {
  it('gets back the chunks of a deleted blob, although another program has taken the released reserve', async () => {
    const disk = await makeSmallDisk('48m');
    const data = join(disk.directory, 'data');
    const fill = () => appendFile(join(disk.directory, 'other'), Buffer.alloc(48 * 2 ** 20)).catch(() => {});
    // Without compression the log has no garbage, for whose compaction the server would release the whole reserve.
    await withServer(data, ['--workers', '0', '--no-compression-at-rest'], async (url) => {
      await put(url, first, second);
      await gc(url);
      const logBytes = () => bytesIn(join(data, 'log'));
      expect(await largeFiles(data)).toEqual([]);
      expect(await logBytes()).toBeGreaterThan(first.length);
      // The first write makes the metadata take the reserve, and the second leaves it unable to write.
      for (const key of ['a', 'b']) {
        await fill();
        await runCairn(['meta', 'put', key, 'x'.repeat(10_000)], { server: url });
      }
      await ok(url, 'rm', nameOf(first), nameOf(second));
      await expect.poll(async () => (await usage(url)).stored_bytes ?? (await usage(url)).bytes).toBe(0);
      await expect.poll(logBytes).toBeLessThan(first.length / 10);
    }).finally(() => disk.remove());
  });
});

it('frees the chunks of deleted blobs while a node is down, and repairs that node when it returns', () =>
  withDirectory(async (directory) => {
    const flags = [...chunking, '--workers', '0', '--max-size', '1GiB'];
    const group = await RaftProcesses.start(directory, 3, { flags });
    try {
      const url = group.urls[0]!;
      const filesOf = (name: string) => largeFiles(join(directory, name));
      await put(url, first, second);
      const isChunked = async () => (await Promise.all(group.names.map(filesOf))).every(({ length }) => length > 2);
      await expect.poll(async () => (await gc(url)).obstacles.length === 0 && isChunked()).toBe(true);
      await group.kill('master-3', 'SIGTERM');
      const run = (...args: string[]) => runCairn(args, { server: url });
      await expect.poll(async () => (await run('cluster', 'nodes')).stdout).toMatch(/offline/);
      await ok(url, 'rm', nameOf(first), nameOf(second));
      await expect.poll(() => filesOf('master-1')).toEqual([]);
      await put(url, second);
      await group.start('master-3', flags);
      await expect.poll(async () => (await filesOf('master-3')).length).toBe(1);
      for (const each of group.urls) await expectWhole(each, [second]);
      expect(await isPresent(group.urls[2]!, first)).toBe(false);
    } finally {
      await group.stop();
    }
  }));

describe('one server', () => {
  it('converts on `cairn gc`, serves through workers, reports both sizes, and frees the chunks of deleted blobs', () =>
    withDirectory((data) =>
      withServer(data, ['--workers', '1'], async (url) => {
        await put(url, ...all);
        const { savedBytes, storedBytes, freedBytes, ...space } = await gc(url);
        expect(space).toEqual({ logicalBytes, keptPathBytes: 0, obstacles: [], nodeCount: 1 });
        expect(storedBytes).toBeLessThan(0.33 * logicalBytes);
        expect(savedBytes).toBe(logicalBytes - storedBytes);
        expect(freedBytes).toBeGreaterThan(0.5 * logicalBytes);
        expect(await largeFiles(data)).toEqual([]);
        await expectWhole(url, all);
        expect(await usage(url)).toMatchObject({ bytes: logicalBytes, stored_bytes: storedBytes });
        expect(await ok(url, 'status')).toMatch(/blobs of 7\.6 MiB in 2\.\d MiB/);
        expect(await ok(url, 'du')).toMatch(/^7\.6 MiB\t2\.\d MiB\tstore/m);
        await ok(url, 'rm', nameOf(first));
        await gc(url);
        await expectWhole(url, [second]);
        await ok(url, 'rm', nameOf(second));
        await expect.poll(async () => (await usage(url)).stored_bytes).toBeLessThan(small.length);
        await expect.poll(() => usage(url)).toMatchObject({ blobs: 1, bytes: small.length });
      }),
    ));

  it('converts cold blobs in the background, and shares their chunks with a file', () =>
    withDirectory((directory) =>
      withServer(join(directory, 'data'), ['--cold-after', '1s'], async (url) => {
        await writeFile(join(directory, 'file'), first);
        await ok(url, 'file', 'put', join(directory, 'file'));
        await put(url, second);
        await expect.poll(async () => (await usage(url)).stored_bytes).toBeLessThan(0.65 * first.length);
        await expectWhole(url, [second]);
      }),
    ));

  it.each([
    { flags: ['--no-compression-at-rest'], least: 0.5, most: 0.6 },
    { flags: ['--no-chunk-sharing'], least: 0.45, most: 0.6 },
    { flags: ['--no-compression-at-rest', '--no-chunk-sharing'], least: 1, most: 1 },
  ])('saves only what $flags leave', ({ flags, least, most }) =>
    withDirectory((data) =>
      withServer(data, flags, async (url) => {
        await put(url, ...all);
        const { storedBytes } = await gc(url);
        expect(storedBytes).toBeGreaterThanOrEqual(least * logicalBytes);
        expect(storedBytes).toBeLessThanOrEqual(most * logicalBytes);
      }),
    ),
  );

  it('expands a blob for `cairn path`, and keeps the file until the operator forgets the paths', () =>
    withDirectory(async (data) => {
      let path = '';
      await withServer(data, [], async (url) => {
        await put(url, first);
        await gc(url);
        path = (await ok(url, 'path', nameOf(first))).trim();
      });
      await withServer(data, [], async (url) => {
        expect(await gc(url)).toMatchObject({ keptPathBytes: first.length, storedBytes: first.length });
        expect((await readFile(path)).equals(first)).toBe(true);
        expect((await gc(url, '--forget-paths')).storedBytes).toBeLessThan(0.6 * first.length);
        await expect(readFile(path)).rejects.toMatchObject({ code: 'ENOENT' });
        await expectWhole(url, [first]);
      });
    }));

  it('marks every blob that has a damaged chunk, and clears the marks when one of them is stored again', () =>
    withDirectory(async (data) => {
      await withServer(data, [], async (url) => {
        await put(url, first, second);
        await gc(url);
      });
      for await (const chunk of wholeChunks(Readable.from([first]), createCutter(imageChunking))) {
        if (!second.includes(Buffer.from(chunk))) continue;
        await flipCompressedInLog(data, chunk);
        break;
      }
      expect((await runCairn(['fsck', '--data', data])).stdout).toMatch(/referenced by the chunked blob blake3:/);
      await withServer(data, [], async (url) => {
        await expect(expectWhole(url, [first])).rejects.toThrow();
        await runCairn(['scrub', '--now'], { server: url });
        await expect.poll(() => isPresent(url, second)).toBe(false);
        expect(await isPresent(url, first)).toBe(false);
        await put(url, first);
        await gc(url);
        await expect.poll(() => isPresent(url, second)).toBe(true);
        await expectWhole(url, [first, second]);
        await ok(url, 'status');
      });
    }));

  it('keeps chunked blobs when the metadata is lost, and the operator trusts the new one', () =>
    withDirectory(async (data) => {
      await withServer(data, [], async (url) => {
        await put(url, ...all);
        await gc(url);
      });
      await rm(join(data, 'meta'), { recursive: true });
      await withServer(data, [], async (url) => {
        expect(await ok(url, 'gc', '--trust-metadata')).toContain('deleted 0 blobs');
        await expectWhole(url, all);
      });
      await ok(undefined, 'fsck', '--data', data);
    }));
});

describe('a cluster', () => {
  it('converts every replica, survives the loss of a node, and frees the chunks everywhere', () =>
    withDirectory(async (directory) => {
      const group = await RaftProcesses.start(directory, 3, { flags: [...chunking, '--workers', '1'] });
      try {
        const [url] = group.urls as [string];
        const replaced = group.names[2]!;
        await put(url, ...all);
        await group.settled();
        await expect.poll(async () => (await gc(url)).obstacles).toEqual([]);
        await group.settled();
        const space = await gc(url);
        expect(space.logicalBytes).toBe(3 * logicalBytes);
        expect(space.storedBytes).toBeLessThan(0.33 * space.logicalBytes);
        for (const each of group.urls) await expectWhole(each, all);

        await group.kill(replaced);
        for (const each of group.urls) await expectWhole(each, all);
        await group.startEmpty(replaced);
        // The backfill alone gives the new node the forms that the others have.
        await group.settled();
        expect(await gc(url)).toEqual({ ...space, savedBytes: 0 });
        await expectWhole(group.urlOf(replaced)!, all);

        await ok(url, 'backup', join(directory, 'backup'));
        await ok(url, 'rm', nameOf(first), nameOf(second));
        await gc(url);
        await expect.poll(async () => (await gc(url)).storedBytes).toBeLessThan(3 * small.length);

        await ok(url, 'restore', join(directory, 'backup'), nameOf(first), nameOf(second));
        expect((await usage(url)).stored_bytes).toBeLessThan(0.33 * logicalBytes);
        await expectWhole(url, all);
        // The sizes on one node depend on which replicas form each quorum.
        expect((await convertBothWays(url)).areIntact).toEqual([true, true]);
      } finally {
        await group.stop();
      }
    }));

  it('reads chunks that are on other nodes', () =>
    withDirectory(async (directory) => {
      const group = await RaftProcesses.start(directory, 5, { flags: chunking });
      try {
        const [url] = group.urls as [string];
        await put(url, first, second);
        await expect.poll(async () => (await gc(url)).storedBytes).toBeLessThan(0.33 * 3 * logicalBytes);
        await ok(url, 'backup', join(directory, 'backup'));
        expect(await bytesIn(join(directory, 'backup'))).toBeLessThan(0.4 * logicalBytes);
        await group.kill(group.names[4]!);
        for (const each of group.urls) await expectWhole(each, [first, second]);
      } finally {
        await group.stop();
      }
    }));
});
