// What `upload` and `download` cost, and which faults they survive, through the command and each library.

import { createCipheriv } from 'node:crypto';
import { mkdir, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, beforeEach, expect, it, onTestFinished } from 'vitest';
import { kib, mib } from '../../src/base/units.js';
import { FileClient } from '../../src/client/client.js';
import { startCuttingProxy } from '../support/network/cutting-proxy.js';
import { runCairn } from '../support/processes/cairn-process.js';
import { type CountedServer, startCountedServer } from '../support/processes/counted-server.js';
import { describeWith } from '../support/runner/shared.js';
import { type Served, serve } from '../support/servers/served.js';
import { MemoryStore } from '../support/stores/memory-store.js';
import { startRecordingProxy } from './recording-proxy.js';
import { installed } from './toolchains.js';
import { type Transfer, transferClients } from './transfer-clients.js';

let directory: string;
let server: CountedServer;
let files: FileClient;
/** For tests that leave garbage, because GC's sync would be counted in a later test. */
let other: Served;
let otherFiles: FileClient;
let serial = 0;
/** A name and a local path that no earlier test has used. */
let name: string;
let copy: string;

beforeAll(async () => {
  directory = await mkdtemp(join(tmpdir(), 'cairn-transfers-'));
  server = await startCountedServer(directory);
  files = new FileClient({ addresses: [server.url] });
  other = await serve(new MemoryStore());
  otherFiles = new FileClient({ addresses: [other.url] });
});

beforeEach(() => {
  name = `folder-${++serial}/file.txt`;
  copy = join(directory, `copy-${serial}`);
});

afterAll(async () => {
  files?.close();
  otherFiles?.close();
  await other?.server.close();
  await server?.stop();
  await rm(directory, { recursive: true });
});

/** Its content is incompressible, and shares no chunk with another's. */
async function localFile(size: number) {
  const path = join(directory, `local-${++serial}`);
  const bytes = createCipheriv('aes-128-ctr', `${serial}`.padStart(16), Buffer.alloc(16)).update(Buffer.alloc(size));
  await writeFile(path, bytes);
  onTestFinished(() => rm(path));
  return { path, bytes };
}

async function expectLatest(version: number, bytes: Buffer): Promise<void> {
  expect(await files.info(name)).toMatchObject({ version, content_type: null });
  expect(bytes.equals(await files.download(name))).toBe(true);
}

const expectCopy = async (bytes: Buffer) => expect(bytes.equals(await readFile(copy))).toBe(true);
const sessionsOnOther = async () =>
  (await otherFiles.listUploadSessions({ pageSize: 100 })).filter(({ fileName }) => fileName === name);
const isPart = (line: string) => line.startsWith('PUT /api/v1/uploads/');
const isDirect = (line: string) => line.includes(' /files/');

for (const { client, needs, prepare } of transferClients) {
  describeWith(client, needs, installed(needs), () => {
    let transfer: Transfer;

    beforeAll(async () => {
      transfer = await prepare();
    });

    it.each([0, 4 * kib, mib])('moves each version of %i bytes with one plain request', async (size) => {
      for (const version of [1, 2]) {
        const { path, bytes } = await localFile(size);
        const { url, requests } = await startRecordingProxy(server.url);
        const work = await server.count(() => transfer(url, ['put', name, path], ['get', name, copy]));
        expect(requests.map(({ line }) => line)).toEqual([`PUT /files/${name}`, `GET /files/${name}`]);
        expect(requests[0]!.headers['content-length']).toBe(`${size}`);
        // The head and a short body arrive together. `fetch` leaves no choice.
        if (size === 4 * kib && client !== 'browser') expect(requests[0]!.receivedBytes).toBeGreaterThan(size);
        expect(work.syncs).toBeGreaterThan(0);
        expect(work.syncs).toBeLessThanOrEqual(2);
        expect(work.hashedBytes).toBeGreaterThanOrEqual(size);
        expect(work.hashedBytes).toBeLessThan(size + 3 * kib);
        await expectCopy(bytes);
        await expectLatest(version, bytes);
      }
    });

    it('stores each version of 64 MiB with at most 60 syncs and one hash pass', async () => {
      for (const version of [1, 2]) {
        const { path, bytes } = await localFile(64 * mib);
        const work = await server.count(() => transfer(server.url, ['put', name, path]));
        expect(work.syncs).toBeLessThanOrEqual(60);
        // In the search for a delta, the server also hashes a sample of the previous version.
        const baseBytes = version === 1 || client === 'browser' ? 0 : bytes.length / 4;
        expect(work.hashedBytes).toBeGreaterThanOrEqual(bytes.length);
        expect(work.hashedBytes).toBeLessThan(1.1 * (bytes.length + baseBytes));
        if (version === 1) continue;
        await transfer(server.url, ['get', name, copy]);
        await expectCopy(bytes);
        await rm(copy);
      }
    });

    it.each(['response', 'half of the body'] as const)('adds one version if the %s is lost', async (loses) => {
      const { path, bytes } = await localFile(100);
      const { url, requests } = await startRecordingProxy(server.url, (_, index) => index === 0 && { loses });
      await transfer(url, ['put', name, path]);
      expect(requests).toHaveLength(2);
      await expectLatest(1, bytes);
    });

    it('adds no second version if the retry reaches a proxy that blocks the route', async () => {
      const { path, bytes } = await localFile(100);
      const { url } = await startRecordingProxy(server.url, (line, index) =>
        index === 0 ? { loses: 'response' } : isDirect(line) && { refusal: 405 },
      );
      await expect(transfer(url, ['put', name, path])).rejects.toThrow();
      await expectLatest(1, bytes);
    });

    it('resumes a download on its version, although the name has got another', async () => {
      const { bytes } = await localFile(mib);
      await files.upload(name, bytes);
      const fault = { loses: 'half of the body', meanwhile: () => files.upload(name, 'newer') } as const;
      const { url } = await startRecordingProxy(server.url, (_, index) => index === 0 && fault);
      await transfer(url, ['get', name, copy]);
      await expectCopy(bytes);
    });

    it.each([
      [9 * mib, mib],
      [mib, 300_000],
    ])('sends %i bytes in bounded parts through a limit of %i', async (size, bodyBytesMax) => {
      const { path, bytes } = await localFile(size);
      const { url, requests } = await startRecordingProxy(server.url, () => ({ bodyBytesMax }));
      await transfer(url, ['put', name, path]);
      const lengths = requests.map(({ headers }) => Number(headers['content-length'] ?? 0));
      expect(Math.max(...lengths)).toBeLessThanOrEqual(8 * mib);
      expect(lengths.filter((length) => length > bodyBytesMax).length).toBeLessThanOrEqual(4);
      await expectLatest(1, bytes);
    });

    it('sends smaller parts if a proxy resets large ones', async () => {
      const { path, bytes } = await localFile(3 * mib);
      const { url } = await startRecordingProxy(
        server.url,
        (_line, _, headers) => Number(headers['content-length']) > mib && { refusal: 'reset' },
      );
      await transfer(url, ['put', name, path]);
      await expectLatest(1, bytes);
    });

    it('leaves no session if a proxy takes no part', async () => {
      const { url } = await startRecordingProxy(other.url, () => ({ bodyBytesMax: kib }));
      await expect(transfer(url, ['put', name, (await localFile(100 * kib)).path])).rejects.toThrow('413');
      expect(await sessionsOnOther()).toEqual([]);
    });

    it.each(['response', 'half of the body'] as const)('completes and copies once if the %s is lost', async (loses) => {
      const { path, bytes } = await localFile(mib + 1);
      const faults = {
        complete: [{ loses }],
        stored: [{ loses, meanwhile: () => files.upload(`${name}2`, 'other') }],
      };
      const { url } = await startRecordingProxy(
        server.url,
        (line) => faults[line.split('/').at(-1) as keyof typeof faults]?.pop() ?? false,
      );
      await transfer(url, ['put', name, path], ['cp', name, `${name}2`]);
      expect(faults).toEqual({ complete: [], stored: [] });
      await expectLatest(1, bytes);
      expect(await files.info(`${name}2`)).toMatchObject({ version: 2, file_size: 5 });
    });

    it('names the target of a redirect', async () => {
      const { url } = await startRecordingProxy(server.url, () => ({ redirects: true }));
      await expect(transfer(url, ['put', name, (await localFile(mib + 1)).path])).rejects.toThrow(
        `redirects to ${server.url}`,
      );
    });

    it("does not report another sender's completion as its own", async () => {
      const { path } = await localFile(mib + 1);
      const before = async () => {
        const [session] = await sessionsOnOther();
        await fetch(`${other.url}/api/v1/uploads/${session!.uploadId}?offset=${mib + 1}&sender=other`, {
          method: 'PUT',
        });
        await session!.complete();
      };
      const faults = [{ before }];
      const { url } = await startRecordingProxy(
        other.url,
        (line) => line.endsWith('/complete') && (faults.pop() ?? false),
      );
      const stored = transfer(url, ['put', name, path]);
      // The other clients start again.
      await (client === 'browser' ? expect(stored).rejects.toThrow('conflict') : stored);
      expect(await otherFiles.info(name)).toMatchObject({ version: client === 'browser' ? 1 : 2 });
    });

    // A browser's `upload` continues no session.
    if (client !== 'browser') {
      it('begins with the bytes of a live upload, and leaves that to its sender', async () => {
        const { path, bytes } = await localFile(2 * mib);
        const live = await files.createUploadSession(name, bytes.length);
        await live.uploadChunk(bytes.subarray(0, -5));
        const { url, requests } = await startRecordingProxy(server.url);
        await transfer(url, ['put', name, path]);
        expect(requests.filter(({ line }) => isPart(line)).map(({ headers }) => headers['content-length'])).toEqual([
          '5',
        ]);
        await expectLatest(1, bytes);
        await files.resume(live, 'first');
        await expectLatest(2, Buffer.concat([bytes.subarray(0, -5), Buffer.from('first')]));
      });
    }

    // The command is the Node client, with a new one for each step.
    if (client === 'command') return;

    it.each([200, 403, 404, 405, 413, 'reset'] as const)(
      'avoids /files after a proxy responds with %s',
      async (refusal) => {
        const { path, bytes } = await localFile(100);
        await files.upload(name, Buffer.alloc(100));
        const { url, requests } = await startRecordingProxy(server.url, (line) => isDirect(line) && { refusal });
        await transfer(
          url,
          ['put', name, path],
          ['get', name, copy],
          ['put', `${name}2`, path],
          ['get', `${name}2`, copy],
        );
        expect(requests.filter(({ line }) => line.endsWith(`${name}2`))).toEqual([]);
        await expectCopy(bytes);
        await expectLatest(2, bytes);
      },
    );

    it('keeps every name as it is', async () => {
      const { path } = await localFile(1);
      const ends = ['', '.', '../a', '/a', 'a/', 'a\\b', '%41', 'a?b#c', 'a\n', "ü 文+&=;:@'"];
      const names = ends.map((end) => `${name}/${end}`);
      await transfer(
        server.url,
        ...names.flatMap(
          (each) =>
            [
              ['put', each, path],
              ['get', each, copy],
            ] as const,
        ),
      );
      expect((await files.list({ prefix: name })).files.map(({ file_name }) => file_name)).toEqual(names.sort());
    });

    it('does not take the index of a folder for a file', async () => {
      await files.upload(`${name}/inner`, 'inner');
      await expect(transfer(server.url, ['get', name, copy])).rejects.toThrow('not_found');
    });

    if (client === 'browser') return;

    it.each([100, 2 * mib])('stores nothing if an upload of %i bytes is damaged on its way', async (size) => {
      const { path } = await localFile(size);
      const { url } = await startRecordingProxy(other.url, (line) => ({ damages: line.startsWith('PUT') }));
      await expect(transfer(url, ['put', name, path])).rejects.toThrow('digest_mismatch');
      expect(await otherFiles.find(name)).toBeUndefined();
      expect(await sessionsOnOther()).toEqual([]);
    });

    it("does not repeat a delta whose response is lost over another writer's version", async () => {
      const { path, bytes } = await localFile(2 * mib);
      await files.upload(name, Buffer.concat([Buffer.from('earlier'), bytes]));
      const faults = [{ loses: 'response', meanwhile: () => files.upload(name, 'other') } as const];
      const { url } = await startRecordingProxy(
        server.url,
        (line) => line.endsWith('/Assemble') && (faults.pop() ?? false),
      );
      await transfer(url, ['put', name, path]);
      await expectLatest(3, Buffer.from('other'));
    });

    it('sends only the changes of a large file', async () => {
      const { path, bytes } = await localFile(2 * mib);
      await files.upload(name, Buffer.concat([Buffer.from('earlier'), bytes]));
      const proxy = await startCuttingProxy(server.url);
      await transfer(proxy.url, ['put', name, path]).finally(proxy.close);
      expect(proxy.bytesToServer).toBeLessThan(200 * kib);
      await expectLatest(2, bytes);
    });

    it('continues the interrupted upload that has the same content and type', async () => {
      const { path, bytes } = await localFile(2 * mib);
      await (await files.createUploadSession(name, bytes.length)).uploadChunk(bytes.subarray(0, mib));
      const typed = await files.createUploadSession(name, bytes.length, { contentType: 'text/html' });
      await typed.uploadChunk(bytes.subarray(0, mib + 1));
      await transfer(server.url, ['put', name, path]);
      const left = (await files.listUploadSessions()).filter(({ fileName }) => fileName === name);
      expect(left.map(({ uploadId }) => uploadId)).toEqual([typed.uploadId]);
      await expectLatest(1, bytes);
    });
  });
}

it.each([
  ['file', 'put', '-r'],
  ['cache', 'save', 'ci/key'],
])("passes nginx's default limit with %s %s %s", async (...args) => {
  const cache = await serve(undefined, { data: `${copy}-data` });
  onTestFinished(() => cache.server.close());
  await mkdir(copy);
  for (let index = 0; index < 40; index++) await writeFile(join(copy, `${index}`), (await localFile(60 * kib)).bytes);
  const { url } = await startRecordingProxy(cache.url, () => ({ bodyBytesMax: mib }));
  expect(await runCairn([...args, copy, '--server', url])).toMatchObject({ code: 0 });
});

it.each(['status', 'ls'])('names the target of a redirect in cairn %s', async (command) => {
  const { url } = await startRecordingProxy(server.url, () => ({ redirects: true }));
  expect((await runCairn([command, '--server', url])).stderr).toContain(`redirects to ${server.url}`);
});

it('asks for replicas in a batch and a copy', async () => {
  expect((await files.uploadBatch([{ name, content: 'a' }], { copiesMin: 3 }))[0]!.error).toBeDefined();
  await files.upload(name, 'a');
  await expect(files.copy(name, `${name}2`, { copiesMin: 3 })).rejects.toMatchObject({ code: 'failed_precondition' });
});
