// A server that is backed by a bucket: it serves everything without local blobs, and refuses mismatched configurations.

import { cpSync } from 'node:fs';
import { cp, mkdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { errorCode } from '../../../src/base/errors.js';
import { connect } from '../../../src/client/client.js';
import { FileClient } from '../../../src/client/files/file-client.js';
import { digestBlob } from '../../../src/lib/blake3/hasher.js';
import { LevelKv } from '../../../src/meta/level-kv.js';
import { type ServerConfig, serverConfig } from '../../../src/server/config/config.js';
import type { Finding } from '../../../src/server/offline/fsck/finding.js';
import { fsck } from '../../../src/server/offline/fsck/fsck.js';
import { fsckBucket } from '../../../src/server/offline/fsck/fsck-bucket.js';
import { rebuildBucket, rebuildIndex } from '../../../src/server/offline/rebuild.js';
import { bucketPackObjectsCountMin } from '../../../src/store/bucket/maintenance/pack-queues.js';
import { recordStoreId } from '../../../src/store/replicated/placement/lost-store.js';
import { MemoryObjectStore } from '../../support/bucket/memory-object-store.js';
import { textBytes, withInsertion } from '../../support/content/text-bytes.js';
import { runCairn } from '../../support/processes/cairn-process.js';
import { serve } from '../../support/servers/served.js';
import { seededRandom } from '../../support/simulation/random.js';
import { withDirectory } from '../../support/stores/local-store.js';

const film = seededRandom(1).bytes(3_000_000);

function inBucket(data: string, objects: Map<string, Uint8Array>, settings: Partial<ServerConfig> = {}) {
  const bucket = { url: 's3://test', cacheBytesMax: 2 ** 24, objects: new MemoryObjectStore(objects) };
  return serve(undefined, { data, bucket, ...settings });
}

const codeOf = (starting: ReturnType<typeof serve>) =>
  starting.then(async ({ server }) => {
    await server.close();
    return 'ok';
  }, errorCode);

it('keeps blobs and files in the bucket, even if all local data but the metadata is lost', () =>
  withDirectory(async (data) => {
    const objects = new Map<string, Uint8Array>();
    const first = await inBucket(data, objects);
    const client = connect(first.url);
    const { digest } = await client.put(Buffer.from('hello'));
    const { digest: unwanted } = await client.put(Buffer.from('bye'));
    expect(await client.delete([unwanted.hash])).toEqual([true]);
    const files = new FileClient({ addresses: [first.url], retryCount: 0 });
    const { file_id: fileId } = await files.upload('film', film);
    const { file_id: otherId } = await files.upload('other', film.subarray(1_000_000));
    await files.delete(otherId);
    client.close();
    await first.server.close();

    await rm(join(data, 'bucket'), { recursive: true });
    const second = await inBucket(data, objects);
    const again = connect(second.url);
    const filesAgain = new FileClient({ addresses: [second.url], retryCount: 0 });
    expect(await again.stat([digest.hash, unwanted.hash])).toMatchObject([{ size: 5 }, undefined]);
    expect(Buffer.compare(await filesAgain.download(fileId), film)).toBe(0);
    again.close();
    await second.server.close();
  }));

it("neither converts blobs nor records its revision if it runs on a copy of a running server's metadata", () =>
  withDirectory(async (directory) => {
    const objects = new Map<string, Uint8Array>();
    const [first, second] = [join(directory, 'original'), join(directory, 'copy')];
    const original = await inBucket(first, objects);
    const generations = () => [...objects.keys()].filter((name) => name.startsWith('generation/')).join();
    await expect.poll(generations).not.toBe('');
    const atStart = generations();
    await fetch(`${original.url}/blobs`, { method: 'POST', body: textBytes(seededRandom(2), 20_000) });
    // The copy begins after the generation that follows the write, so it starts unverified and not superseded.
    await expect.poll(generations).not.toBe(atStart);
    cpSync(join(first, 'meta'), join(second, 'meta'), { recursive: true });
    const shared = () => [...objects.keys()].filter((name) => /^(log|known)\//.test(name));
    const before = shared();
    const copy = await inBucket(second, objects);
    try {
      for (const command of [['gc'], ['gc', '--trust-metadata']]) {
        expect((await runCairn(command, { server: copy.url })).stderr).toContain('cairn rebuild');
      }
      expect(shared()).toEqual(before);
    } finally {
      await Promise.all([copy.server.close(), original.server.close()]);
    }
  }));

it('refuses buckets, metadata and directories that do not belong together', () =>
  withDirectory(async (directory) => {
    const objects = new Map<string, Uint8Array>();
    const [one, two] = [join(directory, 'one'), join(directory, 'two')];
    const put = async (starting: ReturnType<typeof serve>) => {
      const { server, url } = await starting;
      const client = connect(url);
      await client.put(Buffer.from('hello'));
      client.close();
      await server.close();
    };
    await put(inBucket(one, objects));
    // Another server, with its own metadata.
    expect(await codeOf(inBucket(two, objects))).toBe('failed_precondition');
    // The same server, with another bucket, or with none.
    expect(await codeOf(inBucket(one, new Map()))).toBe('failed_precondition');
    expect(await codeOf(serve(undefined, { data: one }))).toBe('failed_precondition');
    expect(await codeOf(inBucket(one, objects))).toBe('ok');
    // A directory with blobs.
    const three = join(directory, 'three');
    await put(serve(undefined, { data: three }));
    expect(await codeOf(inBucket(three, new Map()))).toBe('failed_precondition');
    // Metadata of a cluster that could no longer start.
    const four = join(directory, 'four');
    await mkdir(four);
    const kv = await LevelKv.open({ directory: join(four, 'meta'), nodeId: 'test' });
    await recordStoreId(kv, 'other', 'a store');
    await kv.close();
    expect(await codeOf(inBucket(four, new Map()))).toBe('failed_precondition');
  }));

it('evicts unused blobs as a cache, but no referenced ones', () =>
  withDirectory(async (data) => {
    const objects = new Map<string, Uint8Array>();
    const bytesMax = 10_000_000;
    const { server, url } = await inBucket(data, objects, { cache: { bytesMax, keepSeconds: 1 } });
    const files = new FileClient({ addresses: [url], retryCount: 0 });
    const { file_id: fileId } = await files.upload('film', film);
    const client = connect(url);
    const random = seededRandom(2);
    for (let i = 0; i < 10; i++) await client.put(random.bytes(1_000_000));
    const storedBytes = async () =>
      Number(/cairn_store_bytes (\d+)/.exec(await (await fetch(`${url}/metrics`)).text())?.[1]);
    // A cache evicts nothing below this share of its size. The last blobs may have arrived after the last eviction.
    await server.runTasks();
    expect(await storedBytes()).toBeLessThanOrEqual(0.965 * bytesMax);
    expect(Buffer.compare(await files.download(fileId), film)).toBe(0);
    client.close();
    await server.close();
  }));

it('converts cold blobs in the background, and counts their stored bytes as a cache', () =>
  withDirectory(async (data) => {
    const bytesMax = 8_000_000;
    const chunking = { kind: 'fastcdc', averageBytes: 2 ** 17 } as const;
    const settings = { cache: { bytesMax, keepSeconds: 1 }, coldAfterSeconds: 1, chunking };
    const { server, url } = await inBucket(data, new Map(), settings);
    const client = connect(url);
    const text = textBytes(seededRandom(2), 2_000_000);
    const versions = ['a', 'b', 'c', 'd', 'e'].map((edit) => withInsertion(text, edit));
    for (const bytes of versions) {
      await client.put(bytes);
      await server.runTasks();
      expect((await client.usage()).storedBytes).toBeLessThan(text.length);
    }
    expect((await client.usage()).bytes).toBeGreaterThan(bytesMax);
    for (const bytes of versions) expect(Buffer.from(await client.bytes(digestBlob(bytes)))).toEqual(bytes);
    client.close();
    await server.close();
  }));

it('does not mistake the directory of a server with a bucket for a local store', () =>
  withDirectory(async (data) => {
    expect(await codeOf(inBucket(data, new Map()))).toBe('ok');
    const progress = { expect() {}, advance() {} };
    const checking = fsck({ data, repair: false, cutMetadata: false, onFinding() {}, progress });
    expect(await checking.catch(errorCode)).toBe('failed_precondition');
    expect(await rebuildIndex(data).catch(errorCode)).toBe('failed_precondition');
  }));

it('checks a bucket, reports the names that have lost blobs, and rebuilds the metadata', () =>
  withDirectory(async (data) => {
    const objects = new Map<string, Uint8Array>();
    const { server, url } = await inBucket(data, objects);
    const files = new FileClient({ addresses: [url], retryCount: 0 });
    await files.upload('film', film);
    const client = connect(url);
    for (let i = 0; i < bucketPackObjectsCountMin; i++) await client.put(Buffer.from(`${i}`));
    client.close();
    await server.close();
    const config = (settings: Partial<ServerConfig> = {}) => {
      const bucket = { url: 's3://test', cacheBytesMax: 2 ** 24, objects: new MemoryObjectStore(objects) };
      return serverConfig({ data, bucket, logLevel: 'silent', ...settings });
    };
    const check = async (settings?: Partial<ServerConfig>) => {
      const found: Finding[] = [];
      const options = { data, repair: false, cutMetadata: false, progress: { expect() {}, advance() {} } };
      await fsckBucket(config(settings), { ...options, onFinding: (finding) => found.push(finding) });
      return found.map(({ what }) => what);
    };
    const before = [...objects.keys()];
    expect(await check({ maintenanceIntervalMilliseconds: 1 })).toEqual([]);
    expect([...objects.keys()]).toEqual(before);
    const [lost] = [...objects.keys()].filter((name) => /^log\/.*\/1-/.test(name));
    objects.delete(lost!);
    expect((await check()).join()).toMatch(/it is missing from the bucket,.*the blob is .*referenced by .*"film"/);
    expect((await rebuildBucket(config())).lost).toBeGreaterThan(0);
    expect((await check()).join()).toMatch(/^the blob is missing; referenced by .*"film"/);
  }));

it('checks compressed and chunked blobs, and reports the blob that a damaged chunk belongs to', () =>
  withDirectory(async (data) => {
    const objects = new Map<string, Uint8Array>();
    const { server, url } = await inBucket(data, objects);
    const client = connect(url);
    for (const size of [5000, 3_000_000]) await client.put(textBytes(seededRandom(size), size));
    for await (const _collected of (await client.retention()).collect({ saveSpace: true }));
    client.close();
    await server.close();
    const check = async () => {
      const found: string[] = [];
      const bucket = { url: 's3://test', cacheBytesMax: 2 ** 24, objects: new MemoryObjectStore(objects) };
      await fsckBucket(serverConfig({ data, bucket, logLevel: 'silent' }), {
        data,
        repair: false,
        cutMetadata: false,
        progress: { expect() {}, advance() {} },
        onFinding: ({ what }) => found.push(what),
      });
      return found.join();
    };
    expect(await check()).toBe('');
    for (const bytes of objects.values()) if (bytes.length > 100_000) bytes[100_000]! ^= 1;
    expect(await check()).toMatch(/^the blob is damaged; referenced by the chunked blob/);
  }));

it('backs up the data of build tools', () =>
  withDirectory(async (data) => {
    const { server, url } = await inBucket(data, new Map(), { gateways: ['http'] });
    expect((await fetch(`${url}/cache/builds/key`, { method: 'PUT', body: 'built' })).ok).toBe(true);
    const client = connect(url);
    const keyRecords: Uint8Array[] = [];
    for await (const { value } of (await client.retention()).notes()) keyRecords.push(value);
    expect(Buffer.concat(keyRecords).toString()).toContain('"key":"key"');
    client.close();
    await server.close();
  }));

it('suspends GC after the metadata was rebuilt from the bucket', () =>
  withDirectory(async (directory) => {
    const data = join(directory, 'data');
    const objects = new Map<string, Uint8Array>();
    const put = async (text: string) => {
      const { server, url } = await inBucket(data, objects);
      const client = connect(url);
      await client.put(Buffer.from(text));
      client.close();
      await server.close();
    };
    const [meta, backup] = [join(data, 'meta'), join(directory, 'backup')];
    await put('before');
    await cp(meta, backup, { recursive: true });
    await put('after');
    await rm(meta, { recursive: true });
    await cp(backup, meta, { recursive: true });
    const bucket = { url: 's3://test', cacheBytesMax: 2 ** 24, objects: new MemoryObjectStore(objects) };
    const rebuilt = await rebuildBucket(serverConfig({ data, bucket, logLevel: 'silent' }));
    expect(rebuilt).toMatchObject({ found: 1, isTrusted: false });
    const { server, url } = await inBucket(data, objects);
    const client = connect(url);
    const collect = async (trustMetadata: boolean) => {
      for await (const _collected of (await client.retention()).collect({ trustMetadata }));
    };
    await expect(collect(false)).rejects.toMatchObject({ code: 'failed_precondition' });
    await collect(true);
    client.close();
    await server.close();
  }));
