// What ten versions of a large blob cost, on each kind of deployment.

import { execFileSync } from 'node:child_process';
import { mkdirSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { hashHex } from '../../src/base/digest.js';
import { storeLimits } from '../../src/base/limits/store.js';
import { mib } from '../../src/base/units.js';
import { connect } from '../../src/client/client.js';
import { digestBlob } from '../../src/lib/blake3/hasher.js';
import { MemoryObjectStore } from '../support/bucket/memory-object-store.js';
import { useCluster } from '../support/cluster/shared-cluster.js';
import { noise, smallEdits } from '../support/content/edits.js';
import { runCairn, startCairnServer } from '../support/processes/cairn-process.js';
import { describeWith } from '../support/runner/shared.js';
import { suiteDirectory } from '../support/runner/suite-directory.js';
import { serve } from '../support/servers/served.js';
import { installed } from './toolchains.js';
import { sdkClients } from './transfer-clients.js';

const size = 96 * mib;
const changeBytesMax = 0.02 * size + 16 * mib;
const onePassBytesMax = 1.05 * size + 16 * mib;
const directory = suiteDirectory('blob-edits');

interface Deployment {
  readonly name: string;
  readonly url: string;
  /** Default: `cairn sync`. */
  upload?(local: string): Promise<unknown>;
  /** Running totals, each with the most that an edit may add. */
  readonly counters: Record<string, readonly [count: () => number, bytesMax: number]>;
  space(): number;
  /** Set if the server packs the first version's chunks later. That is not the cost of the edit that runs meanwhile. */
  readonly packsLater?: true;
}

/** For files and sockets, including the children that have ended. */
const ioOf =
  (field: 'rchar' | 'wchar', ...pids: number[]) =>
  () =>
    pids.reduce(
      (sum, pid) => sum + Number(new RegExp(`${field}: (\\d+)`).exec(readFileSync(`/proc/${pid}/io`, 'utf8'))![1]),
      0,
    );

const spaceOf = (data: string) => Number.parseInt(`${execFileSync('du', ['-sb', '--exclude=reserve', data])}`, 10);

async function run(server: string, ...args: string[]): Promise<void> {
  const env = { XDG_CACHE_HOME: join(directory, 'client') };
  const { code, stderr } = await runCairn(args, { server, env, ownProcess: true });
  expect(code, stderr).toBe(0);
}

/** A new store writes its reserve a few seconds after its start. That is not the cost of the edit that runs meanwhile. */
async function untilReserved(data: string): Promise<void> {
  await expect.poll(() => statSync(join(data, 'reserve')).size).toBe(storeLimits.reserveBytes);
}

async function startServer(name: string, ...flags: string[]) {
  const data = join(directory, name);
  const server = await startCairnServer(['--data', data, ...flags], { ownProcess: true });
  onTestFinished(async () => void (await server.stop()));
  await untilReserved(data);
  return { url: server.url, pid: server.child.pid!, space: () => spaceOf(data) };
}

async function expectStored(url: string, ...versions: Buffer[]): Promise<void> {
  const client = connect(url);
  onTestFinished(() => client.close());
  for (const bytes of versions) expect(bytes.equals(await client.bytes(digestBlob(bytes)))).toBe(true);
}

/** Returns the last version. */
async function expectCheapEdits({ name, url, upload, counters, space, packsLater }: Deployment): Promise<Buffer> {
  const local = join(directory, `local-${name}`);
  const path = join(local, 'image');
  const client = connect(url);
  onTestFinished(() => client.close());
  const save = (bytes: Buffer) => {
    writeFileSync(path, bytes);
    return upload?.(local) ?? run(url, 'sync', local, '--name', name);
  };
  const expectSpaceOfOne = () => expect.poll(space, { timeout: 60_000, interval: 1000 }).toBeLessThan(1.2 * size);
  mkdirSync(local);
  const first = noise(1, size);
  let bytes = smallEdits.insertion!(first);
  for (const version of [first, bytes]) await save(version);
  await expect.poll(async () => (await client.usage()).storedBytes, { timeout: 60_000 }).toBeLessThan(1.1 * size);
  if (packsLater) await expectSpaceOfOne();
  const edits = Object.values(smallEdits);
  for (let version = 3; version <= 10; version++) {
    bytes = edits[version % edits.length]!(bytes);
    const before = Object.values(counters).map(([count]) => count());
    await save(bytes);
    for (const [at, [label, [count, bytesMax]]] of Object.entries(counters).entries()) {
      expect(count() - before[at]!, `${label} for version ${version}`).toBeLessThan(bytesMax);
    }
  }
  await expectSpaceOfOne();
  await expectStored(url, first, bytes);
  return bytes;
}

const countersOf = (...pids: number[]): Deployment['counters'] => ({
  'server writes': [ioOf('wchar', ...pids), changeBytesMax],
  'server reads': [ioOf('rchar', ...pids), onePassBytesMax],
  'client reads': [ioOf('rchar', process.pid), onePassBytesMax],
});

it('a store with three workers, and its backup, restore and move', async () => {
  const server = await startServer('store', '--workers', '3');
  const last = await expectCheapEdits({ ...server, name: 'store', counters: countersOf(server.pid) });
  const backup = join(directory, 'backup');
  await run(server.url, 'backup', backup);
  await run(server.url, 'restore', backup, '--data', join(directory, 'restored'));
  const [restored, moved] = [await startServer('restored'), await startServer('moved')];
  await run(server.url, 'move', moved.url);
  for (const { url } of [restored, moved]) await expectStored(url, last);
  for (const bytes of [spaceOf(backup), restored.space(), moved.space()]) expect(bytes).toBeLessThan(1.2 * size);
}, 600_000);

it('a cache', async () => {
  const server = await startServer('cache', '--max-size', '300MiB', '--workers', '0');
  await expectCheapEdits({
    ...server,
    name: 'cache',
    upload: (local) => run(server.url, 'put', join(local, 'image')),
    counters: countersOf(server.pid),
  });
}, 300_000);

for (const { client: name, needs, prepare } of sdkClients) {
  describeWith(name, needs, installed(needs), () => {
    it('syncs an edit as its changes', async () => {
      const [server, transfer] = [await startServer(name), await prepare()];
      // These libraries hash a file before they compare it.
      const { 'client reads': _, ...counters } = countersOf(server.pid);
      await expectCheapEdits({
        ...server,
        name,
        counters,
        upload: (local) => transfer(server.url, ['sync', name, local]),
      });
    }, 300_000);
  });
}

it('a bucket', async () => {
  let sentBytes = 0;
  const stored = new (class extends Map<string, Uint8Array> {
    override set(name: string, bytes: Uint8Array) {
      sentBytes += bytes.length;
      return super.set(name, bytes);
    }
  })();
  const bucket = { url: 's3://test', cacheBytesMax: 16 * mib, objects: new MemoryObjectStore(stored) };
  const { server, url } = await serve(undefined, { data: join(directory, 'bucket'), bucket });
  onTestFinished(() => server.close());
  const space = () => [...stored.values()].reduce((sum, { length }) => sum + length, 0);
  await expectCheapEdits({
    name: 'bucket',
    url,
    counters: { sent: [() => sentBytes, changeBytesMax] },
    space,
    packsLater: true,
  });
}, 300_000);

describe('three replicas', () => {
  const cluster = useCluster();

  it('together read the blob once, and each can serve it', async () => {
    const { group, directory } = cluster();
    for (const name of group.names) await untilReserved(join(directory, name));
    const [url, space] = [group.urls[0]!, () => spaceOf(directory) / 3];
    const last = await expectCheapEdits({
      name: 'cluster',
      url,
      counters: countersOf(...group.pids),
      space,
    });
    for (const each of group.urls) await expectStored(each, last);
  }, 300_000);

  /** Stores a base, and counts the whole copies of it and of its edit. */
  async function storeBase(base: Buffer) {
    const { group, directory } = cluster();
    const client = connect(group.urls[0]!);
    onTestFinished(() => client.close());
    const { digest: like } = await client.put(base, { copiesMin: 3 });
    const edited = smallEdits.insertion!(base);
    const hashes = [like, digestBlob(edited)].map(({ hash }) => hashHex(hash));
    const wholeCopies = () =>
      group.names
        .flatMap((name) => readdirSync(join(directory, name, 'large'), { recursive: true, encoding: 'utf8' }))
        .filter((path) => hashes.some((hash) => path.includes(hash))).length;
    expect(wholeCopies()).toBe(3);
    return { client, edited, wholeCopies, edit: () => client.put(edited, { like }) };
  }

  it('read the image once each, and twice more, for a first edit', async () => {
    const { edit, wholeCopies } = await storeBase(noise(2, size));
    const readBytes = ioOf('rchar', ...cluster().group.pids);
    const before = readBytes();
    await edit();
    await expect.poll(wholeCopies).toBe(0);
    // Two replicas also receive the chunks, which counts as reading.
    expect((readBytes() - before) / size).toBeLessThan(2 + 3 * 1.1 + 2 * 1.05);
  }, 300_000);

  it('convert an edit and its base when a missing replica has returned', async () => {
    const { group } = cluster();
    const base = noise(3, 16 * mib);
    const { client, edited, edit, wholeCopies } = await storeBase(base);
    const name = group.names[2]!;
    await group.kill(name, 'SIGTERM');
    const nodes = await client.cluster();
    await expect.poll(() => nodes.nodes({})).toContainEqual(expect.objectContaining({ isOnline: false }));
    await edit();
    expect(wholeCopies()).toBe(5);
    await group.start(name);
    await expect.poll(wholeCopies, { timeout: 120_000, interval: 500 }).toBe(0);
    for (const url of group.urls) await expectStored(url, base, edited);
  }, 300_000);
});
