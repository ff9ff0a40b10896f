// Links that upload a file, with and without workers.

import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { errorCode } from '../../../src/base/errors.js';
import { fileLimits } from '../../../src/base/limits/file.js';
import { mib } from '../../../src/base/units.js';
import { uploadToLink } from '../../../src/client/client.js';
import { startTeams, type Teams } from '../../support/access/teams.js';
import { startCuttingProxy } from '../../support/network/cutting-proxy.js';
import { runCairn } from '../../support/processes/cairn-process.js';
import { lowerLimits } from '../../support/runner/lower-limits.js';
import { suiteDirectory } from '../../support/runner/suite-directory.js';
import { seededRandom } from '../../support/simulation/random.js';

const random = seededRandom(1);
const randomBytes = (size: number) => Buffer.from(random.bytes(size));

describe.each([0, 1])('with %i workers', (workers) => {
  const directory = suiteDirectory('upload-links');
  const large = randomBytes(3 * mib);
  let teams: Teams;
  let count = 0;
  beforeAll(async () => {
    teams = await startTeams(directory, { workers });
    await (await teams.root.client.access()).setNamespace({ namespace: 'users/*', quotaBytes: 5 * mib });
  });
  afterAll(() => teams.close());

  async function newLink(terms: { bytesMax?: number; contentType?: string; overwrite?: boolean } = {}) {
    const name = `users/${++count}/photo`;
    const maker = await teams.add(`app${count}`, [], [{ namespace: 'users', operations: ['write'] }]);
    const sign = async (seconds?: number) =>
      (await (await maker.client.access()).createLink({ uploadFile: name, bytesMax: 8 * mib, ...terms }, seconds)).url;
    const url = await sign();
    const files = await teams.root.client.files();
    const sessions = async () => (await files.listUploadSessions()).filter(({ fileName }) => fileName === name);
    return { name, url, sign, files, sessions, path: new URL(url).pathname, holder: teams.as(undefined) };
  }

  async function interrupt(url: string, keepOnCancel: boolean) {
    const controller = new AbortController();
    const options = { keepOnCancel, signal: controller.signal, onProgress: () => controller.abort() };
    await expect(uploadToLink(url, large, options)).rejects.toMatchObject({ code: 'canceled' });
  }

  it('stores one file with a plain PUT, and recognizes a retry', async () => {
    const { name, path, holder, files } = await newLink({ bytesMax: 5, contentType: 'image/png' });
    for (const _ of ['first', 'retry'])
      expect(await holder.status(`PUT ${path}`, 'hello', { 'idempotency-key': 'k' })).toBe(201);
    expect(await holder.status(`PUT ${path}`, 'other')).toBe(409);
    expect(await holder.status(`POST ${path}/session`, { file_size: 1 })).toBe(409);
    expect(await holder.status(`PUT ${path}?if_exists=version`, 'other')).toBe(400);
    expect(await holder.status(`POST ${path}/session`, { file_size: 1, if_exists: 'version' })).toBe(400);
    const writer = { account: `app${count}`, credential: expect.stringMatching(/^link:/) };
    expect((await files.versions(name)).versions).toMatchObject([{ file_size: 5, content_type: 'image/png', writer }]);
  });

  it('adds versions only with overwrite, also through sessions', async () => {
    const { url } = await newLink({ overwrite: true });
    for (const [index, content] of ['', large.subarray(0, 2 * mib), large.subarray(mib)].entries()) {
      expect(await uploadToLink(url, content, { contentType: 'a/b' })).toMatchObject({
        version: index + 1,
        content_type: 'a/b',
      });
    }
  });

  it('refuses everything else, and stores nothing', async () => {
    const { name, url, path, holder, files, sessions } = await newLink({ bytesMax: 5, contentType: 'image/png' });
    const token = path.split('/').at(-1)!;
    const before = await teams.root.client.usage();
    const refused: [number, ...Parameters<typeof holder.http>][] = [
      [413, `PUT ${path}`, 'longer'],
      [400, `PUT ${path}`, 'a', { 'content-type': 'text/html' }],
      [400, `PUT ${path}`, 'a', { 'content-type': 'image/png; a=b, text/html' }],
      [400, `PUT ${path}`, 'a', { 'content-encoding': 'gzip' }],
      [400, `PUT ${path}`, 'a', { 'content-range': 'bytes 0-0/5' }],
      [403, `PUT ${path}/other`, 'a'],
      [403, `PUT ${path.slice(0, -4)}`, 'a'],
      [405, `GET ${path}`],
      [405, `DELETE ${path}`],
      [403, `GET /links/${token}`],
      [403, `PUT /links/${token}`, 'a'],
      [401, `PUT /files/${name}`, 'a', { authorization: `Bearer ${token}` }],
      [413, `POST ${path}/session`, { file_size: 6 }],
      [400, `POST ${path}/session`, { file_size: 1, content_type: 'text/html' }],
    ];
    for (const [status, ...request] of refused)
      expect(await holder.status(...request), JSON.stringify(request)).toBe(status);
    expect((await fetch(url, { method: 'PUT', body: new Blob(['longer']).stream(), duplex: 'half' })).status).toBe(400);
    expect([await files.find(name), await sessions(), await teams.root.client.usage()]).toEqual([
      undefined,
      [],
      before,
    ]);
  });

  it('takes no link that reads', async () => {
    await teams.root.http('PUT /files/read', 'a');
    const { url } = await (await teams.root.client.access()).createLink({ file: 'read' });
    expect(await teams.as(undefined).status(`PUT /links/upload/${url.split('/')[4]}`, 'b')).toBe(403);
  });

  it.each([
    { uploadFile: 'users/a/' },
    { uploadFile: 'users/a/../b' },
    { bytesMax: -1 },
    { bytesMax: undefined },
    { contentType: 'image/*' },
    { type: 'image/png' },
    { stableSeconds: 60 },
  ])('is not made with %j', async (terms) => {
    await expect(newLink(terms as object)).rejects.toMatchObject({ code: 'invalid_argument' });
  });

  it("has one session, which ends with its maker's right", async () => {
    const { path, holder, sessions } = await newLink();
    for (const size of [2, 1]) await holder.http(`POST ${path}/session`, { file_size: size });
    expect(await holder.status(`POST ${path}/session`, { file_size: 3, file_name: 'users/other' })).toBe(400);
    expect((await sessions()).map(({ fileSize }) => fileSize)).toEqual([1]);
    const accounts = await teams.root.client.accounts();
    await accounts.setGrant(`app${count}`, { namespace: 'users', operations: ['read', 'cache'] });
    for (const line of [
      'PUT ',
      'GET /session',
      'GET /session/chunks',
      'PUT /session?offset=0',
      'POST /session/complete',
      'DELETE /session',
    ]) {
      expect(await holder.status(line.replace(' ', ` ${path}`), ''), line).toBe(403);
    }
  });

  it('resumes after broken connections', async () => {
    const { name, path, files } = await newLink();
    const proxy = await startCuttingProxy(teams.url);
    onTestFinished(() => proxy.close());
    proxy.cutAfterBytesToServer = mib;
    await uploadToLink(proxy.url + path, new Blob([large]), { retryIntervalMilliseconds: 1 });
    expect(large.equals(await files.download(name))).toBe(true);
  });

  it.each([
    ['continues the same content', large, true],
    ['starts other content again', randomBytes(large.length), false],
  ])('%s through a new link', async (_, content, continues) => {
    // The quota cannot take both sessions.
    lowerLimits(fileLimits, { uploadIdleMilliseconds: 100 });
    const { name, path, holder, sign, files } = await newLink();
    await holder.http(`POST ${path}/session`, { file_size: large.length, sender: 'first' });
    await holder.http(`PUT ${path}/session?offset=0`, large.subarray(0, 2 * mib));
    const progress: number[] = [];
    await uploadToLink(await sign(60), content, { onProgress: (bytes) => progress.push(bytes) });
    expect(progress[0] === 2 * mib).toBe(continues);
    expect(content.equals(await files.download(name))).toBe(true);
  });

  it('obeys the quota, and frees it when the upload is canceled', async () => {
    const { url, sessions } = await newLink();
    await expect(uploadToLink(url, new Uint8Array(6 * mib))).rejects.toMatchObject({
      code: 'no_space',
      message: expect.not.stringMatching(/\d/),
    });
    await interrupt(url, false);
    expect(await sessions()).toEqual([]);
    await interrupt(url, true);
    expect(await sessions()).toHaveLength(1);
  });

  it('completes and aborts a session only for its sender and its link', async () => {
    const [{ path, holder, sessions }, other] = [await newLink(), await newLink()];
    await holder.http(`POST ${path}/session`, { file_size: 0, sender: 'a' });
    const { uploadId } = (await sessions())[0]!;
    for (const [line, status] of [
      [`DELETE ${other.path}/session?upload_id=${uploadId}`, 404],
      [`DELETE ${path}/session?sender=b`, 409],
      [`POST ${path}/session/complete?sender=b`, 409],
      [`POST ${path}/session/complete?sender=a`, 200],
      [`POST ${path}/session/complete?sender=b`, 409],
      [`POST ${path}/session/complete?sender=a`, 200],
    ] as const)
      expect(await holder.status(line), line).toBe(status);
  });

  it('stores the file of one of two devices, and tells the other', async () => {
    const { name, url, files, sessions } = await newLink();
    const contents = [randomBytes(2 * mib), randomBytes(2 * mib)];
    const outcomes = await Promise.all(
      contents.map((content) => uploadToLink(url, content).then(() => 'stored', errorCode)),
    );
    expect([...outcomes].sort()).toEqual(['already_exists', 'stored']);
    expect(contents[outcomes.indexOf('stored')]!.equals(await files.download(name))).toBe(true);
    expect(await sessions()).toEqual([]);
  });

  it('is made by the command', async () => {
    const args = ['link', 'inbox/a', '--upload-file', '1KiB', '--content-type', 'text/plain'];
    const url = (await runCairn(args, { server: teams.url, env: { CAIRN_TOKEN: teams.root.token! } })).stdout.trim();
    await expect(uploadToLink(url, 'a'.repeat(1025))).rejects.toMatchObject({ code: 'too_large' });
    expect(await uploadToLink(url, 'a'.repeat(1024))).toMatchObject({
      file_name: 'inbox/a',
      content_type: 'text/plain',
    });
  });
});
