import { once } from 'node:events';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import type { BlobHash } from '../../../src/base/digest.js';
import type { BlobStat, StatOptions } from '../../../src/base/store/blob-store.js';
import { exitCodes } from '../../../src/cli/terminal/exit-codes.js';
import { connect } from '../../../src/client/connect.js';
import { FileClient } from '../../../src/client/files/file-client.js';
import { basic, password } from '../../support/access/accounts.js';
import { MemoryObjectStore } from '../../support/bucket/memory-object-store.js';
import { runCairn, spawnCairn } from '../../support/processes/cairn-process.js';
import { serve } from '../../support/servers/served.js';
import { startTestServer } from '../../support/servers/tiers.js';
import { seededRandom } from '../../support/simulation/random.js';
import { withDirectory } from '../../support/stores/local-store.js';
import { MemoryStore } from '../../support/stores/memory-store.js';

it('moves a store into a bucket and back, with all its names', () =>
  withDirectory(async (directory) => {
    const objects = new MemoryObjectStore();
    const bucket = { url: 's3://test', cacheBytesMax: 2 ** 24, objects };
    const old = await serve(undefined, { data: join(directory, 'old') });
    const before = await serve(undefined, { data: join(directory, 'before'), bucket });
    const random = seededRandom(1);
    const film = random.bytes(3_000_000);
    const files = new FileClient({ addresses: [old.url], retryCount: 0 });
    const { file_id: fileId } = await files.upload('film', film);
    const client = connect(old.url);
    const blobs = [10, 1000, 2_000_000].map((size) => random.bytes(size));
    const digests = await Promise.all(blobs.map(async (blob) => (await client.put(blob)).digest));

    const move = (from: string, to: string) => runCairn(['move', to], { server: from });
    expect(await move(old.url, before.url)).toMatchObject({ code: exitCodes.ok, stderr: '' });
    await expect(client.put(random.bytes(100))).rejects.toThrow();
    client.close();
    await old.server.close();

    const back = await serve(undefined, { data: join(directory, 'back') });
    const moved = await move(before.url, back.url);
    expect(moved).toMatchObject({ code: exitCodes.ok, stderr: '' });
    await before.server.close();
    const end = connect(back.url);
    expect(await end.stat(digests.map(({ hash }) => hash))).toMatchObject(blobs.map(({ length: size }) => ({ size })));
    expect(Buffer.compare(await new FileClient({ addresses: [back.url] }).download(fileId), film)).toBe(0);
    // A move to the same server is refused.
    expect((await move(back.url, back.url)).code).toBe(exitCodes.usage);
    end.close();
    await back.server.close();
  }));

/** Reports every blob as absent to stat calls. */
class ForgetfulStore extends MemoryStore {
  override async stat(hashes: readonly BlobHash[], options: StatOptions = {}): Promise<(BlobStat | undefined)[]> {
    return options?.intent ? super.stat(hashes, options) : hashes.map(() => undefined);
  }
}

it('restores the state of the source if the last step fails', async () => {
  const [old, other] = [await startTestServer({}), await serve(new ForgetfulStore())];
  const client = connect(old.url);
  await client.put(Buffer.from('hello'));
  const cluster = await client.cluster();
  const [node] = await cluster.nodes();
  await cluster.order(node!.nodeId, 'draining');
  expect((await runCairn(['move', other.url], { server: old.url })).stderr).toContain('is missing on the destination');
  expect(await cluster.nodes()).toMatchObject([{ status: 'draining' }]);
  await client.put(Buffer.from('bye'));
  client.close();
  await Promise.all([old.server.close(), other.server.close()]);
});

it('restores the state of the source however many SIGHUPs arrive', async () => {
  let hangingUp: NodeJS.Timeout | undefined;
  class HangingUpStore extends MemoryStore {
    override async stat(hashes: readonly BlobHash[], options: StatOptions = {}) {
      if ((await cluster.nodes())[0]!.status === 'maintenance') {
        child.kill('SIGHUP');
        hangingUp ??= setInterval(() => child.kill('SIGHUP'), 1);
      }
      return super.stat(hashes, options);
    }
  }
  const [old, other] = [await startTestServer({}), await serve(new HangingUpStore())];
  const client = connect(old.url);
  await client.put(Buffer.from('hello'));
  const cluster = await client.cluster();
  const child = spawnCairn(['move', other.url], { server: old.url });
  const [, signal] = await once(child, 'exit');
  clearInterval(hangingUp);
  const nodes = await cluster.nodes();
  await other.server.close();
  client.close();
  await old.server.close();
  expect(signal).toBe('SIGHUP');
  expect(nodes).toMatchObject([{ status: 'online' }]);
});

it("names the destination if that refuses the source's token", async () => {
  const [old, other] = [await startTestServer({}), await serve(new MemoryStore())];
  const [token, toToken] = [await addAdmin(old.url), await addAdmin(other.url)];
  const move = (...flags: string[]) =>
    runCairn(['move', other.url, ...flags], { server: old.url, env: { CAIRN_TOKEN: token } });
  const { stderr } = await move();
  expect(stderr).toContain(other.url);
  expect(stderr).toContain('--to-token');
  expect(stderr).not.toContain('unset it');
  expect(await move('--to-token', toToken)).toMatchObject({ code: exitCodes.ok, stderr: '' });
  await Promise.all([old.server.close(), other.server.close()]);
});

/** Returns the account's token. */
async function addAdmin(url: string): Promise<string> {
  const call = (method: string, body: object, headers = {}) =>
    fetch(`${url}/cairn.v1.AccountService/${method}`, {
      method: 'POST',
      body: JSON.stringify({ username: 'root', ...body }),
      headers: { 'content-type': 'application/json', ...headers },
    }).then((response) => response.json());
  await call('CreateUser', { password, roles: ['ROLE_ADMIN'] });
  return ((await call('CreateToken', {}, { authorization: basic('root') })) as { accessToken: string }).accessToken;
}

it('overwrites a file of the destination only with --replace', async () => {
  const [old, other] = [await startTestServer({}), await serve(new MemoryStore())];
  for (const { url } of [old, other]) await (await fetch(`${url}/files/a`, { method: 'PUT', body: url })).text();
  const read = async () => (await fetch(`${other.url}/files/a`)).text();
  const { stderr } = await runCairn(['move', other.url], { server: old.url });
  expect(stderr).toContain('--replace overwrites or deletes them');
  expect(await read()).toBe(other.url);
  expect(await runCairn(['move', other.url, '--replace'], { server: old.url })).toMatchObject({ code: exitCodes.ok });
  expect(await read()).toBe(old.url);
  await Promise.all([old.server.close(), other.server.close()]);
});
