// The uploads of an application's visitors, who have narrow tokens and quotas.

import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { mib } from '../../../src/base/units.js';
import { connect as connectBrowser, storeFiles } from '../../../src/client/browser.js';
import { connect as connectNode } from '../../../src/client/client.js';
import { startTeams, type Teams } from '../../support/access/teams.js';
import { startCuttingProxy } from '../../support/network/cutting-proxy.js';
import { runCairn } from '../../support/processes/cairn-process.js';
import { suiteDirectory } from '../../support/runner/suite-directory.js';
import { seededRandom } from '../../support/simulation/random.js';

const random = seededRandom(1);
const randomBytes = (size: number) => Buffer.from(random.bytes(size));

const directory = suiteDirectory('visitors');
let teams: Teams;
let count = 0;
beforeAll(async () => {
  teams = await startTeams(directory);
  await (await teams.root.client.access()).setNamespace({ namespace: 'users/*', quotaBytes: 5 * mib });
});
afterAll(() => teams.close());

async function visit<Client extends { close(): void }>(
  connect: (url: string, options: { token(): Promise<string>; retryIntervalMilliseconds: number }) => Client,
  operations = ['read', 'write'],
) {
  const home = `users/${++count}`;
  const accounts = await teams.root.client.accounts();
  const proxy = await startCuttingProxy(teams.url);
  const ids: string[] = [];
  const token = async () => {
    const made = await accounts.createToken({ grants: [{ namespace: home, operations }], seconds: 900 });
    ids.push(made.id);
    return made.token;
  };
  const client = connect(proxy.url, { token, retryIntervalMilliseconds: 1 });
  onTestFinished(() => {
    client.close();
    return proxy.close();
  });
  return { home, client, proxy, ids, endToken: () => accounts.revokeToken('root', ids.at(-1)!) };
}

const isStored = async (name: string, content: Buffer) =>
  content.equals(await (await teams.root.client.files()).download(name));

describe.each([
  ['Node', connectNode],
  ['browsers', connectBrowser as unknown as typeof connectNode],
])('the client for %s', (_, connect) => {
  it('asks for a new token in any call, and shares it', async () => {
    const { home, client, ids, endToken } = await visit(connect);
    const files = await client.files();
    const content = randomBytes(2 * mib);
    const session = await files.createUploadSession(`${home}/a`, content.length);
    await endToken();
    await files.resume(session, content);
    await endToken();
    const { digest } = await client.put(content);
    await endToken();
    expect(content.equals(await client.bytes(digest))).toBe(true);
    expect(content.equals(await files.download(`${home}/a`))).toBe(true);
    expect(ids).toHaveLength(4);
  });

  it('resumes with a token that only writes', async () => {
    const { home, client, proxy } = await visit(connect, ['write']);
    const content = randomBytes(3 * mib);
    proxy.cutAfterBytesToServer = mib;
    await (await client.files()).upload(`${home}/a`, content);
    expect(await isStored(`${home}/a`, content)).toBe(true);
  });

  it('frees the quota of a canceled upload, and reports the usage', async () => {
    const { home, client } = await visit(connect);
    const files = await client.files();
    const controller = new AbortController();
    const options = { signal: controller.signal, onProgress: () => controller.abort() };
    await expect(files.upload(`${home}/a`, randomBytes(3 * mib), options)).rejects.toMatchObject({ code: 'canceled' });
    await files.upload(`${home}/b`, randomBytes(3 * mib));
    expect(await (await client.access()).namespaces()).toMatchObject([
      { namespace: 'users/*' },
      { namespace: home, namedBytes: 3 * mib, quotaBytes: 5 * mib },
    ]);
  });

  it('is refused by a quota before it sends the bytes', async () => {
    const { home, client, proxy } = await visit(connect);
    await expect((await client.files()).upload(`${home}/a`, randomBytes(6 * mib))).rejects.toMatchObject({
      code: 'no_space',
    });
    expect(proxy.bytesToServer).toBeLessThan(20_000);
  });

  it.each([1, 2 * mib])('takes an empty content type for none, at %i bytes', async (size) => {
    const { home, client } = await visit(connect);
    const files = await client.files();
    await files.upload(`${home}/a`, randomBytes(size), { contentType: '' });
    expect(await files.info(`${home}/a`)).toMatchObject({
      content_type: null,
    });
  });

  it('copies a version without moving its bytes, within its rights and quota', async () => {
    const { home, client, proxy } = await visit(connect);
    const [files, ofRoot] = [await client.files(), await teams.root.client.files()];
    const [source, content] = [`${home}/a`, randomBytes(2 * mib)];
    await ofRoot.upload(source, content, { contentType: 'image/png' });
    await ofRoot.upload(source, 'second');
    await ofRoot.upload('secret', 'secret');
    expect(await files.copy(source, `${home}/b`, { version: 1 })).toMatchObject({ content_type: 'image/png' });
    expect(await isStored(`${home}/b`, content)).toBe(true);
    expect(proxy.bytesToServer + proxy.bytesToClient).toBeLessThan(20_000);
    await expect(files.copy(source, `${home}/b`, { ifExists: 'fail' })).rejects.toMatchObject({
      code: 'already_exists',
    });
    await expect(files.copy(`${home}/b`, `${home}/c`)).rejects.toMatchObject({ code: 'no_space' });
    await expect(files.copy(source, 'other')).rejects.toMatchObject({ code: 'permission_denied' });
    await expect(files.copy('secret', `${home}/c`)).rejects.toMatchObject({ code: 'not_found' });
  });
});

it('copies with the command', async () => {
  for (const content of ['one', 'two']) await teams.root.http('PUT /files/drafts/a', content);
  const copy = (...flags: string[]) =>
    runCairn(['file', 'cp', 'drafts/a', 'kept/', ...flags], {
      server: teams.url,
      env: { CAIRN_TOKEN: teams.root.token! },
    });
  expect((await copy('--file-version', '1')).stdout).toMatch(/^f_\w+\tkept\/a\n$/);
  expect((await copy('--fail-if-exists')).code).not.toBe(0);
  expect(await teams.root.get('/files/kept/a')).toBe('one');
});

it('lets storeFiles work with a token that only writes, and check the quota first', async () => {
  const { home, client, proxy } = await visit(connectBrowser, ['write']);
  const store = async (content: Buffer<ArrayBuffer>) =>
    storeFiles({ blobs: client, files: await client.files() }, [{ name: `${home}/a`, content: new Blob([content]) }]);
  await expect(store(randomBytes(6 * mib))).rejects.toMatchObject({ code: 'no_space' });
  expect(proxy.bytesToServer).toBeLessThan(20_000);
  const content = randomBytes(3 * mib);
  await store(content);
  expect(await isStored(`${home}/a`, content)).toBe(true);
});
