// What a server with a worker, behind a proxy, records about its callers: in keys and versions, and in the audit log.

import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { tokenId } from '../../../src/api/audit/token-id.js';
import { hashHex } from '../../../src/base/digest.js';
import type { Writer } from '../../../src/base/names/writer.js';
import { ActionCache } from '../../../src/gen/build/bazel/remote/execution/v2/remote_execution_pb.js';
import { AccountService } from '../../../src/gen/cairn/v1/account_service_pb.js';
import { TierService } from '../../../src/gen/cairn/v1/tier_service_pb.js';
import { decodeCacheKey, encodeCacheKey, recordKeyOf } from '../../../src/names/cache-key/cache-key.js';
import { password } from '../../support/access/accounts.js';
import { signingKey } from '../../support/access/signing-key.js';
import { startTeams, type TeamCaller, type Teams } from '../../support/access/teams.js';
import { runCairn } from '../../support/processes/cairn-process.js';
import { formHeaders, formOf } from '../../support/protocols/multipart.js';
import { suiteDirectory } from '../../support/runner/suite-directory.js';
import { startTier } from '../../support/servers/tiers.js';

const directory = suiteDirectory('writers');
let teams: Teams;
let job: TeamCaller;
let writer: Writer;

beforeAll(async () => {
  const { jwk, sign } = signingKey();
  const rules = [{ claims: { sub: 'job' }, grants: [{ namespace: 'web', operations: ['read', 'write'] }] }] as const;
  teams = await startTeams(join(directory, 'data'), {
    workers: 1,
    auditLog: join(directory, 'audit'),
    trustedProxies: ['127.0.0.1/32'],
    issuers: [{ url: 'test', audience: 'cairn', tokenSeconds: 3600, rules, jwks: { keys: [jwk] } }],
  });
  await cairn('namespace', 'set', 'web/main', '--log-writes', '--public');
  const oidc = await sign({ run_id: '88', run_attempt: '2', actor: 'ann', jti: 'j1' });
  const { token, id } = await (await teams.as(oidc).client.accounts()).createToken({});
  job = teams.as(token);
  writer = { account: 'oidc:job', credential: `exchanged:${id}`, run: '88/2' };
});

afterAll(() => teams.close());

const cairn = async (...args: string[]) =>
  (await runCairn([...args, '--token', teams.root.token!], { server: teams.url })).stdout;
const parseLines = (text: string) =>
  text
    .split('\n')
    .slice(0, -1)
    .map((line) => JSON.parse(line));
const lines = async () => parseLines(await readFile(join(directory, 'audit'), 'utf8'));
const expectLines = (...expected: object[]) =>
  expect.poll(lines).toEqual(expect.arrayContaining(expected.map((each) => expect.objectContaining(each))));
const writersIn = async (...args: string[]) => parseLines(await cairn(...args, '--json')).map((each) => each.writer);
const from = (address: string) => ({ 'x-forwarded-for': `198.51.100.1, ${address}` });
const action = { actionDigest: { hash: 'a'.repeat(64), sizeBytes: 1n }, actionResult: {} };
const column = () => `\toidc:job ${writer.credential} run 88/2\n`;

async function putFile(caller: TeamCaller, name: string): Promise<string> {
  const { text } = await caller.http('POST /api/v1/files', formOf({ name, content: Buffer.from('x') }), formHeaders);
  return JSON.parse(text).data.file_id;
}

it('logs the issuer, run and actor of a job, and the ID of its exchanged token', () =>
  expectLines(
    { event: 'login', issuer: 'test', jti: 'j1', actor: 'ann', run: '88/2' },
    { credential: expect.stringMatching(/^oidc:/), token: expect.objectContaining({ id: tokenId(job.token!) }) },
  ));

it('records the last writer of a key, and logs the writes of the namespace that asks for it', async () => {
  await job.http('PUT /cache/web/quiet/k', 'x');
  await teams.root.http('PUT /cache/web/main/k', 'first');
  await job.http('PUT /cache/web/main/k', 'x'.repeat(2 ** 21), from('192.0.2.1'));
  await job
    .rpc(ActionCache)
    .updateActionResult({ ...action, instanceName: 'web/main' }, { headers: from('192.0.2.2') });
  for (const namespace of ['http/web/quiet', 'bazel/web/main'])
    expect(await writersIn('cache', 'ls', namespace)).toEqual([writer]);
  // This path also serves Bazel's result.
  expect(await writersIn('cache', 'ls', 'http/web/main')).toEqual([writer, writer]);
  expect(await cairn('cache', 'ls', 'http/web/main', '--writer')).toContain(`\tk${column()}`);
  await expectLines(
    { event: 'write', account: 'root', name: 'http/web main/k' },
    { event: 'write', ...writer, name: 'http/web main/k', address: '192.0.2.1', outcome: 'ok' },
    { event: 'write', ...writer, name: expect.stringMatching(/^bazel\/web\/main .*a{64}/), address: '192.0.2.2' },
  );
  expect(JSON.stringify(await lines())).not.toContain('quiet');
});

it('records the writer of each version of a file or tree', async () => {
  const name = 'web/main/d/a';
  const id = await putFile(job, name);
  const post = async (path: string, body: object) =>
    JSON.parse((await job.http(`POST /api/v1/${path}`, body)).text).data;
  const tus = { 'tus-resumable': '1.0.0', 'upload-length': '0', 'upload-metadata': `filename ${btoa(name)}` };
  await job.http('POST /api/v1/tus', '', tus);
  await post(`uploads/${(await post('uploads', { file_name: name, file_size: 0 })).upload_id}/complete`, {});
  await teams.root.http(`POST /api/v1/files/${id}/versions/1/restore`);
  await post('folders/snapshot', { prefix: 'web/main/d/', tree_name: 'web/main/t' });
  await post('folders/open', { tree: 'web/main/t', prefix: 'web/' });
  await runCairn(['trees', 'set', 'web/main/u', 'web/main/t', '--token', job.token!], { server: teams.url });
  expect(await writersIn('file', 'versions', name)).toMatchObject([{ account: 'root' }, writer, writer, writer]);
  expect(await writersIn('trees', 'ls')).toEqual([writer, writer]);
  expect(await cairn('file', 'versions', 'web/a', '--writer')).toContain(column());
  expect(await cairn('trees', 'ls', '--writer')).toContain(column());
  await expectLines(
    ...[name, 'web/main/t', 'web/main/u', 'web/'].map((each) => ({ event: 'write', ...writer, name: each })),
    { event: 'write', account: 'root', name },
  );
  const guest = teams.as(undefined);
  expect(JSON.parse(`${await guest.get(`/api/v1/files/${id}/versions`)}`).data.versions[0].writer).toBeUndefined();
  expect(
    JSON.parse((await runCairn(['trees', 'ls', 'web/main/t', '--json'], { server: teams.url })).stdout).writer,
  ).toBeUndefined();
});

it("records a tier's client beside the tier", async () => {
  const tier = await startTier({ urls: [teams.url], token: (await teams.add('office', ['writer'])).token });
  await teams.as(job.token, tier.url).http('PUT /cache/web/far/k', 'x');
  expect(await writersIn('cache', 'ls', 'http/web/far')).toMatchObject([{ account: 'office', caller: writer }]);
});

it('takes no reported writer for the real one, and shows none to a guest', async () => {
  const name = { namespace: 'turbo/web/main', key: 'k' };
  const caller = { account: 'root', credential: 'password', run: '' };
  const { digest: blob } = await job.client.put('x');
  const [key, value] = [
    recordKeyOf(name),
    encodeCacheKey({ ...name, blob, details: {}, writtenAt: 0, writer: caller }),
  ];
  await job.rpc(TierService).writeKeys({ records: [{ key, value }] });
  const seenBy = async (reader: TeamCaller) =>
    decodeCacheKey((await reader.rpc(TierService).readKeys({ keys: [key] })).values[0]!)!.writer;
  expect([await seenBy(job), await seenBy(teams.as(undefined))]).toEqual([{ ...writer, caller }, undefined]);
});

it("logs a read of another team's file, which looks absent", async () => {
  const id = await putFile(teams.root, 'mobile/secret');
  expect(await job.http(`GET /api/v1/files/${id}`)).toMatchObject({
    status: 404,
    text: expect.not.stringContaining('secret'),
  });
  await expectLines({
    event: 'refused',
    ...writer,
    outcome: 'not_found',
    reason: expect.stringContaining('mobile/secret'),
  });
});

it('logs each address that uses a token or a link, also after the revocation', async () => {
  const accounts = await teams.root.client.accounts();
  const { token, id } = await accounts.createToken({});
  const holder = teams.as(token);
  const { digest } = await holder.client.put('x');
  const link = new URL((await (await holder.client.access()).createLink({ blob: digest.hash }, 600)).url).pathname;
  const credentials = [`token:${id}`, `link:${tokenId(link.split('/')[2]!)}`];
  const use = async (address: string) => {
    await holder.http(`GET /blobs/${hashHex(digest.hash)}`, undefined, from(address));
    await teams.as(undefined).http(`GET ${link}`, undefined, from(address));
  };
  for (const address of ['192.0.2.3', '192.0.2.3', '2001:db8::4']) await use(address);
  await teams.root.rpc(AccountService).revokeToken({ id });
  await use('192.0.2.5');
  await expectLines(
    { event: 'link', credential: credentials[0], link: credentials[1] },
    ...credentials.map((credential) => ({ event: 'use', account: 'root', credential, address: '2001:db8::4' })),
    ...credentials.map((credential) => ({ event: 'refused', account: 'root', credential, address: '192.0.2.5' })),
  );
  expect((await lines()).filter(({ address }) => address === '192.0.2.3')).toHaveLength(2);
});

it("checks a password for the address of the proxy's client, and logs the logout", async () => {
  await (await teams.root.client.accounts()).addAccount({ name: 'ann', roles: ['reader'], password });
  const service = teams.as(undefined).rpc(AccountService);
  const { refreshToken } = await service.login({ username: 'ann', password }, { headers: from('192.0.2.6') });
  await service.logout({ refreshToken });
  await expectLines(
    { event: 'login', account: 'ann', credential: 'password', address: '192.0.2.6' },
    { event: 'logout', account: 'ann', credential: expect.stringMatching(/^login:/) },
  );
});

it('logs which versions a prune has deleted, and marks a dry run', async () => {
  const { root } = teams;
  for (const text of ['1', '2', '3']) {
    await root.http('PUT /files/pruned/a', text);
    await root.http('POST /api/v1/folders/snapshot', { prefix: 'pruned/', tree_name: 'pruned' });
    await runCairn(['block', 'write', '7', '--token', root.token!], { server: teams.url, input: text });
  }
  for (const flags of [['--dry-run'], [], []]) await cairn('file', 'prune', 'pruned/a', '--keep-last', '1', ...flags);
  await cairn('trees', 'prune', 'pruned', '--keep-last', '2');
  await cairn('block', 'prune', '7', '--keep-last', '2');
  const prunes = async () =>
    (await lines())
      .filter(({ event, method }) => event === 'delete' && /prune/i.test(method))
      .map(({ name, ino, dry_run, versions }) => [name ?? ino, dry_run, versions]);
  await expect.poll(prunes).toEqual([
    ['pruned/a', true, [2, 1]],
    ['pruned/a', undefined, [2, 1]],
    ['pruned/a', undefined, []],
    ['pruned', undefined, [1]],
    ['7', undefined, [1]],
  ]);
});
