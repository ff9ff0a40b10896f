// What the settings of a namespace mean for its blobs, and for the namespaces inside it.

import { hash, randomBytes } from 'node:crypto';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { hashHex } from '../../src/base/digest.js';
import { exitCodes } from '../../src/cli/terminal/exit-codes.js';
import type { NewToken } from '../../src/client/services/account-client.js';
import {
  ActionCache,
  ContentAddressableStorage,
  DigestFunction_Value,
} from '../../src/gen/build/bazel/remote/execution/v2/remote_execution_pb.js';
import { hashBytes } from '../../src/lib/blake3/hasher.js';
import { startTeams, type TeamCaller, type Teams } from '../support/access/teams.js';
import { runCairn } from '../support/processes/cairn-process.js';
import { formHeaders, formOf } from '../support/protocols/multipart.js';
import { startTier } from '../support/servers/tiers.js';

let data: string;
let teams: Teams;
let writer: TeamCaller;

beforeAll(async () => {
  data = await mkdtemp(join(tmpdir(), 'cairn-settings-'));
  teams = await startTeams(data, { workers: 1 });
  await (await teams.root.client.access()).setNamespace({ namespace: 'releases', isWriteOnce: true });
  writer = await teams.add('ci', ['writer']);
});
afterAll(() => teams.close().then(() => rm(data, { recursive: true })));

const hexOf = (bytes: Uint8Array) => hashHex(hashBytes(bytes));
const force = (caller: TeamCaller, hex: string) => caller.status(`DELETE /blobs/${hex}?force=true`);
const run = (...args: string[]) => runCairn(args, { server: teams.url, env: { CAIRN_TOKEN: teams.root.token! } });

it.each<[string, (namespace: string, content: Buffer) => Promise<unknown>]>([
  ['key', (namespace, content) => writer.http(`PUT /cache/${namespace}/key`, content)],
  [
    'file',
    (namespace, content) => writer.http('POST /api/v1/files', formOf({ name: `${namespace}/a`, content }), formHeaders),
  ],
  [
    'git-lfs object',
    (namespace, content) => writer.http(`PUT /lfs/${namespace}/objects/${hash('sha256', content)}`, content),
  ],
])('only an admin deletes the blob of a write-once %s', async (_, store) => {
  const [shared, ordinary] = [randomBytes(100), randomBytes(100)];
  await store('a', shared);
  await store('releases', shared);
  await store('b', ordinary);
  expect(await force(writer, hexOf(shared))).toBe(403);
  await expect(writer.client.delete([hashBytes(shared)], { force: true })).rejects.toMatchObject({
    code: 'permission_denied',
  });
  expect([await force(writer, hexOf(ordinary)), await force(teams.root, hexOf(shared))]).toEqual([204, 204]);
});

it('protects the outputs of a write-once action result and their chunks, also through a tier', async () => {
  const { digest } = await writer.client.put(randomBytes(3_000_000));
  const blobDigest = { hash: hashHex(digest.hash), sizeBytes: BigInt(digest.size) };
  const digestFunction = DigestFunction_Value.BLAKE3;
  await writer.rpc(ActionCache).updateActionResult({
    instanceName: 'releases',
    digestFunction,
    actionDigest: blobDigest,
    actionResult: { stdoutDigest: blobDigest },
  });
  const { chunkDigests } = await writer.rpc(ContentAddressableStorage).splitBlob({ blobDigest, digestFunction });
  expect(await writer.status(`DELETE /blobs/${blobDigest.hash}`)).toBe(403);
  expect(await force(writer, chunkDigests[1]!.hash)).toBe(403);
  for (const { token } of [teams.root, writer]) {
    const { url } = await startTier({ urls: [teams.url], token });
    expect(await force(teams.as(writer.token, url), blobDigest.hash)).toBe(403);
  }
});

it('does not pretend to turn off what another namespace turns on', async () => {
  const access = await teams.root.client.access();
  for (const namespace of ['oss', 'oss/docs']) await access.setNamespace({ namespace, isPublic: true });
  await expect(access.setNamespace({ namespace: 'oss/internal', isPublic: false })).rejects.toMatchObject({
    code: 'failed_precondition',
  });
  await access.setNamespace({ namespace: 'oss2', isPublic: false });
  expect(await run('namespace', 'set', 'oss', '--no-public')).toMatchObject({
    code: 0,
    stderr: expect.stringContaining('oss/docs'),
  });
  expect((await run('namespace', 'set', 'releases/beta', '--no-write-once')).stderr).toContain('releases: write-once');
  expect((await run('namespace', 'set', 'bazel/main', '--public')).stderr).toContain('their namespace is main');
});

it('gives an account only the rights that the command names', async () => {
  const add = (...args: string[]) => run('user', 'add', '--no-password', ...args);
  expect(await add('bob')).toMatchObject({ code: 0, stderr: expect.stringContaining('bob has no rights yet') });
  const bob = teams.as((await run('token', 'create', '--account', 'bob')).stdout.trim());
  const reads = () => Promise.all(['web', 'mobile'].map((team) => bob.get(`/cache/${team}/absent`)));
  expect(await reads()).toEqual([403, 403]);
  await run('user', 'grant', 'bob', 'web');
  expect(await reads()).toEqual([404, 403]);

  const both = await add('eve', '--role', 'writer', '--namespace', 'web');
  expect(both).toMatchObject({ code: exitCodes.usage, stderr: expect.stringContaining('user grant') });
  expect((await run('user', 'list')).stdout).not.toContain('eve');
  expect(await add('ann', '--namespace', 'web')).toMatchObject({ code: 0, stderr: '' });
});

it.each([
  [[], 'it allows read, write, delete, admin on the whole store'],
  [['--account', 'bob'], 'it allows all that the grants of its account allow'],
  [['--namespace', 'web=read,cache', '--expires', '1d'], 'it allows read, cache in web, and is valid until 2'],
  [['--namespace', 'web'], 'it allows read, write, delete in web\n'],
])('names the rights of a token with the flags %j', async (flags, rights) => {
  expect((await run('token', 'create', ...flags)).stderr).toContain(rights);
});

it.each<NewToken>([
  { operations: [] },
  { grants: [{ namespace: 'web', operations: [] }] },
  { seconds: 0 },
  { account: '' },
])('makes no unlimited token of %j', async (wanted) => {
  const accounts = await teams.root.client.accounts();
  await expect(accounts.createToken(wanted)).rejects.toMatchObject({ code: 'invalid_argument' });
});
