// What the server and each client read for a new version of a large file, and what happens if its data changes meanwhile.

import { readFileSync, writeFileSync } from 'node:fs';
import { open, stat, utimes, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { kib, mib } from '../../src/base/units.js';
import { FileClient } from '../../src/client/client.js';
import { createCutter, defaultChunking } from '../../src/format/chunk/chunking.js';
import { wholeChunks } from '../../src/format/chunk/cutter.js';
import { MemoryObjectStore } from '../support/bucket/memory-object-store.js';
import { useCluster } from '../support/cluster/shared-cluster.js';
import { noise, smallEdits, spliced } from '../support/content/edits.js';
import { flipInLog } from '../support/disk/damage-blobs.js';
import { startCuttingProxy } from '../support/network/cutting-proxy.js';
import { type CairnServerProcess, runCairn, startCairnServer } from '../support/processes/cairn-process.js';
import { describeWith } from '../support/runner/shared.js';
import { suiteDirectory } from '../support/runner/suite-directory.js';
import { serve } from '../support/servers/served.js';
import { MemoryStore } from '../support/stores/memory-store.js';
import { startRecordingProxy } from './recording-proxy.js';
import { installed } from './toolchains.js';
import { type Transfer, targetOf, transferClients } from './transfer-clients.js';

const size = 64 * mib;
const serverBytesMax = 0.02 * size + 16 * mib;
const directory = suiteDirectory('file-edits');
const path = join(directory, 'local');
let server: CairnServerProcess;
let seed = 0;

beforeAll(async () => {
  server = await startCairnServer(['--data', join(directory, 'data'), '--workers', '1'], { ownProcess: true });
});

afterAll(() => server.stop());

/** From files and sockets, including what the children that have ended have read. */
const readBytesOf = (pid: number | undefined) =>
  Number(/rchar: (\d+)/.exec(readFileSync(`/proc/${pid}/io`, 'utf8'))![1]);

function filesAt(url: string): FileClient {
  const files = new FileClient({ addresses: [url] });
  onTestFinished(() => files.close());
  return files;
}

async function expectContent(url: string, name: string, bytes: Buffer): Promise<void> {
  expect(bytes.equals(await filesAt(url).download(name))).toBe(true);
}

/** Waits until the file's times would show another write. */
async function writeLocal(bytes: Buffer): Promise<void> {
  await writeFile(path, bytes);
  await utimes(path, 1000, 1000);
  await sleep((await stat(path)).ctimeMs % 1000 === 0 ? 2100 : 150);
}

/** Where the server cuts these bytes. */
async function chunkEnds(bytes: Buffer): Promise<number[]> {
  const ends: number[] = [];
  for await (const { length } of wholeChunks(Readable.from([bytes]), createCutter(defaultChunking)))
    ends.push((ends.at(-1) ?? 0) + length);
  return ends;
}

/** Keeps the size and the time of modification. */
async function overwriteLocal(at: number): Promise<void> {
  const file = await open(path, 'r+');
  await file.write('changed', at).finally(() => file.close());
  await utimes(path, 1000, 1000);
}

/** The reads of a resident process would not count as those of this one. */
const ownCommand: Transfer = async (target, [, name, local]) => {
  const options = {
    server: targetOf(target).url,
    ownProcess: true,
    env: { XDG_CACHE_HOME: join(directory, `cache-${name}`) },
  };
  const { code, stderr } = await runCairn(['file', 'put', local, '--name', name, '--json'], options);
  if (code !== 0) throw new Error(stderr);
};

for (const { client, needs, prepare } of transferClients.filter(({ client }) => client !== 'browser')) {
  describeWith(client, needs, installed(needs), () => {
    let transfer: Transfer;

    beforeAll(async () => {
      transfer = client === 'command' ? ownCommand : await prepare();
    });

    async function reads(name: string, bytes: Buffer) {
      await writeLocal(bytes);
      const [byClient, byServer] = [readBytesOf(process.pid), readBytesOf(server.child.pid)];
      await transfer(server.url, ['put', name, path]);
      return { byClient: readBytesOf(process.pid) - byClient, byServer: readBytesOf(server.child.pid) - byServer };
    }

    async function sentBytes(url: string, name: string, bytes: Buffer): Promise<number> {
      await writeLocal(bytes);
      const proxy = await startCuttingProxy(url);
      await transfer(proxy.url, ['put', name, path]).finally(proxy.close);
      await expectContent(url, name, bytes);
      return proxy.bytesToServer;
    }

    it('reads its file once unless it compares in vain, and makes the server read only around an edit', async () => {
      const small = noise(++seed, 2 * mib);
      for (const _version of [1, 2]) await reads(`${client}-small`, small);
      const programBytes = (await reads(`${client}-small`, small)).byClient - small.length;
      const passes = ({ byClient }: { byClient: number }) => (byClient - programBytes) / size;
      // Without a useful base, the client first asks the server about the chunks in two windows of 4 MiB.
      const sample = (8 * mib) / size;
      expect(passes(await reads(client, noise(++seed, size)))).toBeCloseTo(1 + sample, 1);
      let bytes = noise(++seed, size);
      expect(passes(await reads(client, bytes)), 'unrelated').toBeLessThan(1.15 + sample);
      for (const [label, edit] of Object.entries(smallEdits)) {
        bytes = edit(bytes);
        const counted = await reads(client, bytes);
        expect(counted.byServer, label).toBeLessThan(serverBytesMax);
        expect(passes(counted), label).toBeLessThan(1.15);
      }
      await expectContent(server.url, client, bytes);
      // Content that is related only in its sample is compared in vain. With two stored chunks, it is also looked up in vain.
      for (const [sharedCount, passesMax] of [
        [1, 2.1],
        [2, 3.1],
      ] as const) {
        noise(++seed, size).copy(bytes, (await chunkEnds(bytes))[sharedCount]! - kib);
        const replaced = await reads(client, bytes);
        expect(passes(replaced), `${sharedCount} shared chunks`).toBeLessThan(passesMax + sample);
        // The server also reads the upload from its socket.
        expect(replaced.byServer - size).toBeLessThan(size / 2);
      }
      for (let at = 0; at < size; at += 256 * kib) bytes.write('edit', at);
      expect(await sentBytes(server.url, client, bytes), 'edited throughout').toBeLessThan(size / 4);
    });

    it.each([
      { kind: 'fastcdc', averageBytes: 512 * kib },
      { kind: 'fastcdc', averageBytes: 16 * kib },
      { kind: 'fixed', chunkBytes: 200_001 },
      { kind: 'fixed', chunkBytes: 64 * mib },
    ] as const)('sends little for scattered edits with %o', async (chunking) => {
      const own = await serve(new MemoryStore(), { chunking });
      onTestFinished(() => own.server.close());
      let bytes: Buffer = Buffer.concat([noise(1, 6 * mib), Buffer.alloc(5 * mib)]);
      await filesAt(own.url).upload('a', bytes);
      for (const at of [0, mib, 1.25 * mib, 4 * mib]) bytes = spliced(bytes, at, 'edit', 4);
      expect(await sentBytes(own.url, 'a', spliced(bytes, bytes.length, 'end'))).toBeLessThan(300 * kib);
    });

    it('sends a chunk again that is known to be damaged, and no other', async () => {
      const data = join(directory, `damaged-${client}`);
      const own = await serve(undefined, { data });
      onTestFinished(() => own.server.close());
      const [bytes, files] = [noise(1, 8 * mib), filesAt(own.url)];
      await files.upload('a', bytes);
      await flipInLog(data, bytes.subarray(4 * mib, 4 * mib + 64));
      await expect(fetch(`${own.url}/files/a`).then((response) => response.arrayBuffer())).rejects.toThrow();
      expect(await sentBytes(own.url, 'a', smallEdits.append!(bytes))).toBeLessThan(2 * mib);
      expect(bytes.equals(await files.download('a', { version: 1 }))).toBe(true);
    });

    it.each([2 * mib, 17 * mib])('fails if a file of %i bytes changes after it was read', async (length) => {
      await writeLocal(noise(++seed, length));
      const fault = { meanwhile: () => overwriteLocal(0) };
      const { url } = await startRecordingProxy(server.url, (line) => line.startsWith('PUT') && fault);
      await expect(transfer(url, ['put', 'changes', path])).rejects.toThrow(/digest_mismatch|changed during/);
      expect(await filesAt(server.url).find('changes')).toBeUndefined();
    });

    it('fails if an unchanged file is damaged on its way', async () => {
      await writeLocal(noise(++seed, 2 * mib));
      // The first part is plain. The server itself would refuse a damaged one that is compressed.
      const faults = [{ damages: true }];
      const { url } = await startRecordingProxy(
        server.url,
        (line) => line.startsWith('PUT') && (faults.pop() ?? false),
      );
      await expect(transfer(url, ['put', 'damaged', path])).rejects.toThrow(/digest_mismatch|changed during/);
    });

    it.each([
      { when: 'it is compared', call: 2, addedBytes: 14 },
      { when: 'it is compared in vain', call: 2, addedBytes: 17 * mib, keptBytes: 0 },
      // These deltas exceed the buffers of the connection, so the client is still sending.
      { when: 'its delta is sent', call: 'Assemble', addedBytes: 20 * mib },
      { when: 'a delta without stored chunks is sent', call: 'Assemble', addedBytes: 20 * mib, isFixed: true },
    ])('fails if a file changes while $when', async ({ call, addedBytes, keptBytes, isFixed }) => {
      const own = await serve(new MemoryStore(), isFixed ? { chunking: { kind: 'fixed', chunkBytes: 64 * mib } } : {});
      onTestFinished(() => own.server.close());
      const [bytes, name] = [noise(++seed, 4 * mib), `changed-${seed}`];
      await filesAt(own.url).upload(name, bytes);
      await writeLocal(Buffer.concat([bytes.subarray(0, keptBytes), noise(++seed, addedBytes)]));
      let listsCount = 0;
      const { url } = await startRecordingProxy(own.url, (line) => {
        const isDue = line.endsWith('/ListChunks') ? ++listsCount === call : line.endsWith(`/${call}`);
        if (isDue) writeFileSync(path, 'changed', { flag: 'r+' });
        return false;
      });
      await expect(transfer(url, ['put', name, path])).rejects.toThrow(/digest_mismatch|changed during/);
      await expectContent(own.url, name, bytes);
    });
  });
}

async function expectCheapEdits(
  url: string,
  readBytes: () => number,
  { copiesMin, hasPack }: { readonly copiesMin?: number; hasPack?(): boolean },
): Promise<void> {
  const files = filesAt(url);
  let bytes = noise(1, size);
  await files.upload('edited', bytes, { copiesMin });
  // A bucket's server reads the first upload again to pack it in the background.
  if (hasPack) await expect.poll(hasPack).toBe(true);
  for (let before = -Infinity; readBytes() - before > mib; await sleep(3000)) before = readBytes();
  for (const [label, edit] of Object.entries(smallEdits)) {
    bytes = edit(bytes);
    const before = readBytes();
    await files.upload('edited', bytes, { copiesMin });
    expect(readBytes() - before, label).toBeLessThan(serverBytesMax);
  }
  await expectContent(url, 'edited', bytes);
}

it('reads only around an edit from a bucket and its cache', async () => {
  let fetchedBytes = 0;
  const objects = new (class extends MemoryObjectStore {
    override async get(...args: Parameters<MemoryObjectStore['get']>) {
      const bytes = await super.get(...args);
      fetchedBytes += bytes?.length ?? 0;
      return bytes;
    }
  })();
  const bucket = { url: 's3://test', cacheBytesMax: 16 * mib, objects };
  const own = await serve(undefined, { data: join(directory, 'bucket'), bucket });
  onTestFinished(() => own.server.close());
  const hasPack = () => [...objects.objects.keys()].some((name) => /log\/[^/]+\/p\d/.test(name));
  await expectCheapEdits(own.url, () => fetchedBytes + readBytesOf(process.pid), { hasPack });
});

describe('three replicas', () => {
  const cluster = useCluster();

  it('together read only around an edit', async () => {
    const { group } = cluster();
    const readBytes = () => group.pids.reduce((sum, pid) => sum + readBytesOf(pid), 0);
    await expectCheapEdits(group.urls[0]!, readBytes, { copiesMin: 3 });
  });
});
