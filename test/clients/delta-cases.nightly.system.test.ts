// What each client sends, and what the server writes, for the edits of sdk/delta-cases.json.

import { mkdtempSync, readFileSync, rmSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { type Digest, formatHash } from '../../src/base/digest.js';
import { storeLimits } from '../../src/base/limits/store.js';
import { kib, mib } from '../../src/base/units.js';
import { connect, FileClient } from '../../src/client/client.js';
import { digestBlob } from '../../src/lib/blake3/hasher.js';
import { type EditedContent, writeVersions } from '../support/content/delta-shapes.js';
import { startCuttingProxy } from '../support/network/cutting-proxy.js';
import { runCairn, startCairnServer } from '../support/processes/cairn-process.js';
import { describeWith } from '../support/runner/shared.js';
import { readProjectFile } from '../support/runner/source-tree.js';
import { suiteDirectory } from '../support/runner/suite-directory.js';
import { installed } from './toolchains.js';
import { sdkClients } from './transfer-clients.js';

const routes = ['sync', 'like', 'file'] as const;
type Route = (typeof routes)[number];
type Upload = (url: string, step: readonly ['sync' | 'like' | 'put', string, string]) => Promise<unknown>;

interface Shape extends EditedContent {
  readonly isImageOrArray: boolean;
  readonly releasedBytes: Record<string, Record<Route, readonly number[]>>;
}

interface Version {
  /** Has only the file `content`. */
  readonly folder: string;
  readonly digest: Digest;
}

const { shapes }: { shapes: Shape[] } = JSON.parse(readProjectFile('sdk/delta-cases.json'));
const directory = suiteDirectory('delta-cases');

const command: Upload = async (server, [action, name, path]) => {
  const args = {
    sync: ['sync', path, '--name', name],
    like: ['put', path, '--like', name],
    put: ['file', 'put', path, '--name', name],
  }[action];
  const env = { XDG_CACHE_HOME: join(directory, 'client') };
  const { code, stderr } = await runCairn([...args, '--compression', 'never'], { server, env });
  expect(code, stderr).toBe(0);
};

const clients = [{ client: 'TypeScript', needs: 'node', prepare: async () => command }, ...sdkClients];

async function makeVersions(shape: Shape, cwd: string): Promise<Version[]> {
  const folders = await writeVersions(shape, cwd);
  const versions = folders.map((folder) => ({ folder, digest: digestBlob(readFileSync(join(folder, 'content'))) }));
  expect(new Set(versions.map(({ digest }) => formatHash(digest.hash))).size).toBe(versions.length);
  return versions;
}

/** A new server, behind a proxy that counts. */
async function startServer() {
  const data = mkdtempSync(join(directory, 'data-'));
  const server = await startCairnServer(['--data', data, '--workers', '0'], { ownProcess: true });
  const [proxy, client] = [await startCuttingProxy(server.url), connect(server.url)];
  const files = new FileClient({ addresses: [server.url] });
  onTestFinished(async () => {
    client.close();
    files.close();
    await proxy.close();
    await server.stop();
    rmSync(data, { recursive: true });
  });
  const writtenBytes = () => Number(/wchar: (\d+)/.exec(readFileSync(`/proc/${server.child.pid}/io`, 'utf8'))![1]);
  const reserveBytes = () => statSync(join(data, 'reserve'), { throwIfNoEntry: false })?.size ?? 0;
  return { proxy, client, files, writtenBytes, reserveBytes };
}

async function expectCheapEdits(
  shape: Shape,
  versions: Version[],
  upload: Upload,
  route: Route,
  released: readonly number[],
) {
  const { proxy, client, files, writtenBytes, reserveBytes } = await startServer();
  for (const [index, { folder, digest }] of versions.entries()) {
    const path = join(folder, 'content');
    // The first version names a base that the server lacks.
    const base = formatHash(versions.at(index - 1)!.digest.hash);
    const steps = { sync: ['sync', 'tree', folder], like: ['like', base, path], file: ['put', 'file', path] } as const;
    const [sentBefore, writtenBefore] = [proxy.bytesToServer, writtenBytes()];
    await upload(proxy.url, steps[route]);
    const [sent, written] = [proxy.bytesToServer - sentBefore, writtenBytes() - writtenBefore];
    if (index === 0) continue;
    expect.soft(sent, `sent for edit ${index}`).toBeLessThanOrEqual(1.1 * released[index - 1]! + 64 * kib);
    if (!shape.isImageOrArray) continue;
    if (index > 1) expect.soft(written, `written for edit ${index}`).toBeLessThanOrEqual(0.02 * digest.size + 4 * mib);
    // The server writes its reserve once, some seconds after its start.
    await expect.poll(reserveBytes).toBeGreaterThanOrEqual(storeLimits.reserveBytes);
    if (route === 'file') continue;
    // After the first edit of a blob, the server converts the base.
    await expect.poll(async () => (await client.usage()).storedBytes).toBeLessThan(digest.size);
  }
  const { digest } = versions.at(-1)!;
  expect(digestBlob(await (route === 'file' ? files.download('file') : client.bytes(digest)))).toEqual(digest);
}

for (const shape of shapes) {
  describeWith(shape.name, shape.needs, installed(shape.needs), () => {
    let cwd: string;
    let versions: Version[];

    beforeAll(async () => {
      cwd = mkdtempSync(join(directory, 'shape-'));
      versions = await makeVersions(shape, cwd);
    });

    afterAll(() => rmSync(cwd, { recursive: true }));

    for (const { client, needs, prepare } of clients) {
      describeWith(client, needs, installed(needs), () => {
        it.each(routes)('costs little more than its edits, by %s', async (route) =>
          expectCheapEdits(shape, versions, await prepare(), route, shape.releasedBytes[client]![route]),
        );
      });
    }
  });
}
