// The callers that the operator has not admitted: one without credentials on a server with one public namespace, and a visitor of a proxy in
// front of a server without accounts.

import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { mkdir, readFile, writeFile } from 'node:fs/promises';
import { createServer, get } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { Code, ConnectError } from '@connectrpc/connect';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { gatewayNames } from '../../src/api/gateway/gateway-deps.js';
import { type Digest, hashHex, parseHash } from '../../src/base/digest.js';
import { encodeNode } from '../../src/format/tree/tree-node.js';
import { AccountService, Role } from '../../src/gen/cairn/v1/account_service_pb.js';
import { BlobService } from '../../src/gen/cairn/v1/blob_service_pb.js';
import { DeltaService } from '../../src/gen/cairn/v1/delta_service_pb.js';
import { RetentionService } from '../../src/gen/cairn/v1/retention_service_pb.js';
import { TierService } from '../../src/gen/cairn/v1/tier_service_pb.js';
import { TreeService } from '../../src/gen/cairn/v1/tree_service_pb.js';
import { Transport } from '../../src/gen/zako/v1/transport/transport_pb.js';
import { digestBlob } from '../../src/lib/blake3/hasher.js';
import type { ServerConfig } from '../../src/server/config/config.js';
import { created, lfs, messages, textOf } from '../support/access/named-operations.js';
import { methods, readRouteRules, routeRules, ruleOf, rulesThat } from '../support/access/permission-table.js';
import { startTeams, TeamCaller, type Teams } from '../support/access/teams.js';
import { file, leaf } from '../support/content/trees.js';
import { runCairn } from '../support/processes/cairn-process.js';
import { suiteDirectory } from '../support/runner/suite-directory.js';
import { serve } from '../support/servers/served.js';
import { seededRandom } from '../support/simulation/random.js';

const directory = suiteDirectory('strangers');
let count = 0;
const newDirectory = () => join(directory, `${++count}`);

/** A tree with one file. */
interface Stored {
  readonly blob: Digest;
  readonly tree: Digest;
  readonly sha256: string;
}

function treeOf(text: string) {
  const node = encodeNode(leaf(file('a.txt', text)));
  const sha256 = createHash('sha256').update(text).digest('hex');
  return { node, stored: { blob: digestBlob(Buffer.from(text)), tree: digestBlob(node), sha256 } };
}

async function storeTree(root: TeamCaller, name: string, text: string): Promise<Stored> {
  const { node, stored } = treeOf(text);
  // This also gives the blob its SHA-256 name.
  await created(root.http(`PUT /cas/${stored.sha256}`, text));
  await root.client.put(node);
  await root.rpc(TreeService).setNamedTree({ name, tree: stored.tree.hash });
  return stored;
}

type Read = (caller: TeamCaller, stored: Stored) => Promise<unknown> | AsyncIterable<unknown>;

const wire = ({ hash, size }: Digest) => ({ blake3: hash, sizeBytes: BigInt(size) });
const blobContent = ({ hash }: Digest) => ({ kind: { case: 'blob', value: hash } as const });
const blobPath = ({ blob }: Stored) => `/blobs/${hashHex(blob.hash)}`;
const overHttp =
  (method: string, pathOf: (stored: Stored) => string, headers?: Record<string, string>): Read =>
  async (caller, stored) => {
    const { status, text } = await caller.http(`${method} ${pathOf(stored)}`, undefined, headers);
    const code = { 401: Code.Unauthenticated, 403: Code.PermissionDenied, 404: Code.NotFound }[status];
    if (status >= 300) throw new ConnectError(text, code);
  };

/** The reads by digest that clients need for a public name. */
const fetches: readonly (readonly [rule: string, read: Read])[] = [
  ['GET /blobs/{hash}', overHttp('GET', blobPath)],
  ['GET /blobs/{hash}', overHttp('HEAD', blobPath)],
  ['GET /blobs/{hash}', overHttp('GET', blobPath, { range: 'bytes=1-2' })],
  ['GET /blobs/{hash}', overHttp('GET', blobPath, { accept: 'application/vnd.cairn.slice' })],
  ['GET /trees/{tree}.tar', overHttp('GET', ({ tree }) => `/trees/${hashHex(tree.hash)}.tar`)],
  ['GET /trees/{tree}/{path...}', overHttp('GET', ({ tree }) => `/trees/${hashHex(tree.hash)}/`)],
  [
    'GET /trees/{tree}/{path...}',
    overHttp('GET', ({ tree }) => `/trees/${hashHex(tree.hash)}/a.txt`, { range: 'bytes=1-2' }),
  ],
  ['Transport/Download', (caller, { blob }) => caller.rpc(Transport).download({ metadata: { digest: wire(blob) } })],
  [
    'Transport/Download',
    (caller, { blob }) => caller.rpc(Transport).download({ metadata: { digest: wire(blob), range: { start: 1n } } }),
  ],
  [
    'BlobService/BatchRead',
    (caller, { blob }) =>
      caller.rpc(BlobService).batchRead({ digests: [wire(treeOf('public').stored.blob), wire(blob)] }),
  ],
  ['BlobService/Stat', (caller, { blob }) => caller.rpc(BlobService).stat({ hashes: [blob.hash] })],
  ['BlobService/ReadSlice', (caller, { blob }) => caller.rpc(BlobService).readSlice({ hash: blob.hash })],
  [
    'DeltaService/ListChunks',
    (caller, { blob }) => caller.rpc(DeltaService).listChunks({ content: blobContent(blob) }),
  ],
  [
    'DeltaService/ReadRanges',
    (caller, { blob }) => caller.rpc(DeltaService).readRanges({ content: blobContent(blob), ranges: [{ start: 0n }] }),
  ],
  ['TreeService/ListTree', (caller, { tree }) => caller.rpc(TreeService).listTree({ tree: tree.hash })],
  ['TreeService/StatTree', (caller, { tree }) => caller.rpc(TreeService).statTree({ tree: tree.hash })],
  [
    'TreeService/DiffTrees',
    (caller, { tree }) =>
      caller.rpc(TreeService).diffTrees({ oldTree: tree.hash, newTree: treeOf('public').stored.tree.hash }),
  ],
  [
    'TreeService/DiffTrees',
    (caller, { tree }) =>
      caller.rpc(TreeService).diffTrees({ oldTree: treeOf('public').stored.tree.hash, newTree: tree.hash }),
  ],
  [
    'RetentionService/HoldContent',
    (caller, { tree }) =>
      caller
        .rpc(RetentionService)
        .holdContent({ holdId: new Uint8Array(16), content: { case: 'tree', value: tree.hash } }),
  ],
];

/** The routes that take a hash in place of a name. */
const hashedReads: Readonly<Record<string, Read>> = {
  'a SHA-256 below /cache': overHttp('GET', ({ sha256 }) => `/cache/open/cas/${sha256}`),
  'a BLAKE3 below /cache': overHttp('GET', ({ blob }) => `/cache/open/cas/${hashHex(blob.hash)}`),
  'a git-lfs object': overHttp('GET', ({ sha256 }) => `/lfs/open/objects/${sha256}`),
  async 'a git-lfs batch'(caller, { sha256, blob }) {
    const batch = { operation: 'download', objects: [{ oid: sha256, size: blob.size }] };
    const { text } = await caller.http('POST /lfs/open/objects/batch', batch, lfs);
    if (!text.includes('"actions"')) throw new ConnectError(text, Code.NotFound);
  },
  ReadValue: (caller, { blob }) => caller.rpc(TierService).readValue({ blake3: blob.hash, end: 100n }),
  async ReadKeys(caller, { sha256 }) {
    const { values } = await caller.rpc(TierService).readKeys({ keys: [Buffer.from(sha256, 'hex')] });
    if (values[0]!.length === 0) throw new ConnectError('absent', Code.NotFound);
  },
};

const outcomeOf = (call: ReturnType<Read>) =>
  textOf(call).then(
    () => 'ok',
    (error) => Code[ConnectError.from(error).code],
  );

/** Calls the method with an empty request, and waits for its first response. */
async function callEmpty(caller: TeamCaller, method: (typeof methods)[number], headers = {}): Promise<unknown> {
  const client = caller.rpc(method.parent) as Record<string, (...call: unknown[]) => ReturnType<Read>>;
  const response = client[method.localName]!(/^(client|bidi)/.test(method.methodKind) ? messages({}) : {}, { headers });
  return response instanceof Promise ? response : response[Symbol.asyncIterator]().next();
}

async function startWithPublic(settings: Partial<ServerConfig>) {
  const teams = await startTeams(newDirectory(), settings);
  await readRouteRules(teams.root);
  await (await teams.root.client.access()).setNamespace({ namespace: 'open', isPublic: true });
  const open = await storeTree(teams.root, 'open/tree', 'public');
  // Its name begins like the public one.
  return { teams, open, secret: await storeTree(teams.root, 'opened/tree', 'private') };
}

describe.each([{ workers: 0 }, { workers: 2 }, { workers: 0, fastPath: false }])(
  'with one public namespace and %j',
  (settings) => {
    let teams: Teams;
    let [open, secret] = [] as Stored[] as [Stored, Stored];
    let anonymous: TeamCaller;
    /** Each with the code of its refusals. */
    let strangers: readonly (readonly [TeamCaller, string])[];

    beforeAll(async () => {
      ({ teams, open, secret } = await startWithPublic(settings));
      anonymous = teams.as(undefined);
      strangers = [
        [anonymous, 'Unauthenticated'],
        [await teams.add('bob', []), 'PermissionDenied'],
        [await teams.scoped({ inbox: ['write'] }), 'PermissionDenied'],
      ];
    });
    afterAll(() => teams.close());

    it('has a case for every read by digest that a public namespace admits', () => {
      const untried = rulesThat((permission) => permission === 'fetch:blob').filter(
        (rule) => !fetches.some(([tried]) => rule.endsWith(tried)),
      );
      // These take no digest.
      expect(new Set(untried)).toEqual(
        new Set([
          'GET /status',
          'GET /v8/artifacts/status',
          'POST /v8/artifacts/events',
          'cairn.v1.TierService/GetUpstreamInfo',
        ]),
      );
    });

    it.each(fetches)(
      '%s serves only the content of public names, and does not tell what else exists',
      async (_, read) => {
        for (const [caller, refusal] of strangers) {
          const outcomes = [open, secret, treeOf('absent').stored].map((stored) => outcomeOf(read(caller, stored)));
          expect(await Promise.all(outcomes)).toEqual(['ok', refusal, refusal]);
        }
        expect(await outcomeOf(read(await teams.scoped({ other: ['read'] }), secret))).toBe('ok');
      },
    );

    it.each(Object.entries(hashedReads))('%s does not lead to a private blob', async (_, read) => {
      for (const [caller, refusal] of strangers)
        expect([refusal, 'NotFound']).toContain(await outcomeOf(read(caller, secret)));
      expect(await outcomeOf(read(await teams.scoped({ open: ['read'] }), secret))).toBe('ok');
    });

    it('refuses every other read by digest, and names the flag', async () => {
      const rules = rulesThat((permission) => permission === 'read:blob');
      expect(rules).toEqual(expect.arrayContaining(['cairn.v1.BlobService/FindMissing', 'GET /cas/{hash}']));
      for (const [caller] of strangers) {
        for (const rule of rules.filter((each) => routeRules.has(each)))
          expect((await caller.http(rule.replace(/\{.*?\}/g, open.sha256))).text, rule).toContain('--public-blobs');
        for (const method of methods.filter((each) => rules.includes(ruleOf(each))))
          await expect(callEmpty(caller, method), method.name).rejects.toThrow('--public-blobs');
      }
    });

    it('follows no reference of a public file that has the bytes of a private node', async () => {
      const files = await teams.root.client.files();
      const { manifest } = await files.info((await files.upload('hidden/file', Buffer.from('a hidden file'))).file_id);
      const root = parseHash(manifest!);
      await files.upload('open/manifest', Buffer.concat(await Array.fromAsync(teams.root.client.get(root))));
      const hidden = treeOf('in a hidden tree');
      await storeTree(teams.root, 'hidden/tree', 'in a hidden tree');
      await files.upload('open/node', hidden.node);
      for (const hash of [root, hidden.stored.tree.hash])
        expect(await anonymous.status(`GET /blobs/${hashHex(hash)}`)).toBe(200);

      for (const [rule, read] of fetches)
        expect(await outcomeOf(read(anonymous, hidden.stored)), rule).toBe('Unauthenticated');
      const ranges = { content: { kind: { case: 'manifest', value: root } }, ranges: [{ start: 0n }] } as const;
      expect(await outcomeOf(anonymous.rpc(DeltaService).readRanges({ ...ranges, ranges: [...ranges.ranges] }))).toBe(
        'Unauthenticated',
      );
      await files.rename('hidden/file', 'open/file');
      expect(await outcomeOf(anonymous.rpc(DeltaService).readRanges({ ...ranges, ranges: [...ranges.ranges] }))).toBe(
        'ok',
      );
    });

    it('does not explain a private blob to an account without rights', async () => {
      const explain = ({ blob }: Stored) =>
        outcomeOf(strangers[1]![0].rpc(RetentionService).explainBlob({ hash: blob.hash }));
      expect([await explain(open), await explain(secret)]).toEqual(['ok', 'PermissionDenied']);
    });

    it.each([[[]], [['--path', 'folder']]])('shows the changes in a checkout without credentials: %j', async (part) => {
      const [source, copy] = [newDirectory(), newDirectory()];
      await mkdir(join(source, 'folder'), { recursive: true });
      for (const name of ['a.txt', 'b.txt']) await writeFile(join(source, 'folder', name), name);
      await teams.root.client.sync(source, { name: 'open/changed' });
      const run = (...args: string[]) => runCairn(args, { server: teams.url });
      expect((await run('checkout', 'open/changed', copy, ...part)).code).toBe(0);
      expect(await run('changes', copy)).toMatchObject({ code: 0, stdout: '' });
      await writeFile(join(copy, part.length > 0 ? '' : 'folder', 'a.txt'), 'edited');
      expect((await run('changes', copy)).stdout).toMatch(/^M .*a\.txt\n$/);
    });

    it('fails a dry run with an invalid token, instead of taking every blob for missing', async () => {
      const source = newDirectory();
      await mkdir(source);
      await writeFile(join(source, 'a.txt'), 'public');
      const run = await runCairn(['sync', source, '--dry-run'], { server: teams.url, env: { CAIRN_TOKEN: 'wrong' } });
      expect([run.code === 0, run.stdout]).toEqual([false, '']);
    });

    it('lets an account without rights make a link to a public name, but not to a digest', async () => {
      const access = await strangers[1]![0].client.access();
      const { url } = await access.createLink({ tree: 'open/tree' }, 60);
      expect(await (await fetch(`${url}a.txt`)).text()).toBe('public');
      await expect(access.createLink({ blob: secret.blob }, 60)).rejects.toMatchObject({ code: 'permission_denied' });
    });

    it('follows the moves, versions and deletes of files, and the settings of namespaces', async () => {
      const { root } = teams;
      const files = await root.client.files();
      const readable = async () => {
        const texts = ['first', 'second'];
        const read = await Promise.all(texts.map((text) => anonymous.get(blobPath(treeOf(text).stored))));
        return read.filter((each) => each !== 401);
      };
      const { file_id: fileId } = await files.upload('drafts/logo', Buffer.from('first'));
      expect(await readable()).toEqual([]);
      await files.rename(fileId, 'open/logo');
      expect(await readable()).toEqual(['first']);
      await files.upload('open/logo', Buffer.from('second'));
      expect(await readable()).toEqual(['first', 'second']);
      await Array.fromAsync(files.prune(fileId, { last: 1 }));
      expect(await readable()).toEqual(['second']);
      await files.rename(fileId, 'drafts/logo');
      expect(await readable()).toEqual([]);
      const access = await root.client.access();
      await access.setNamespace({ namespace: 'drafts', isPublic: true });
      await expect.poll(readable).toEqual(['second']);
      await access.setNamespace({ namespace: 'drafts', isPublic: false });
      await expect.poll(readable).toEqual([]);
    });

    it('lets a client without credentials check out a public tree, and update it after its version is removed', async () => {
      const [source, copy] = [newDirectory(), newDirectory()];
      const large = Buffer.from(seededRandom(1).bytes(12 << 20));
      await mkdir(source);
      for (let index = 0; index < 1500; index++) await writeFile(join(source, `${index}.txt`), `${index}`);
      for (const version of [1, 2]) {
        await writeFile(join(source, 'large'), large.fill(version, 5 << 20, 6 << 20));
        await teams.root.client.sync(source, { name: 'open/data' });
        if (version === 2) await (await teams.root.client.namedTrees()).delete('open/data@1');
        await anonymous.client.checkout('open/data', copy, { update: version === 2 });
        expect(large.equals(await readFile(join(copy, 'large')))).toBe(true);
      }
      expect(await readFile(join(copy, '1499.txt'), 'utf8')).toBe('1499');
    });

    it('serves a public git-lfs object', async () => {
      const { sha256 } = treeOf('a model').stored;
      await created(teams.root.http(`PUT /lfs/open/objects/${sha256}`, 'a model'));
      expect(await anonymous.get(`/lfs/open/objects/${sha256}`)).toBe('a model');
    });
  },
);

it('lets a client without credentials verify a public file whose manifest has several nodes', async () => {
  const { teams } = await startWithPublic({ chunking: { kind: 'fixed', chunkBytes: 4096 } });
  onTestFinished(() => teams.close());
  const content = Buffer.from(seededRandom(1).bytes(12 << 20));
  const { file_id: fileId } = await (await teams.root.client.files()).upload('open/large', content);
  expect(content.equals(await (await teams.as(undefined).client.files()).download(fileId))).toBe(true);
});

it('serves every blob by its digest with --public-blobs', async () => {
  const { teams, secret } = await startWithPublic({ publicBlobs: true });
  onTestFinished(() => teams.close());
  for (const [rule, read] of [...fetches, ...Object.entries(hashedReads)])
    expect(await outcomeOf(read(teams.as(undefined), secret)), rule).toBe('ok');
});

describe('behind a proxy, without accounts', () => {
  const forwarded = [
    { 'x-forwarded-for': '192.0.2.7' },
    { 'x-forwarded-for': '', forwarded: 'for=192.0.2.7' },
    { 'x-real-ip': '192.0.2.7' },
  ];

  async function start(settings: Partial<ServerConfig>): Promise<TeamCaller> {
    const { server, url } = await serve(undefined, { data: newDirectory(), gateways: gatewayNames, ...settings });
    const caller = new TeamCaller(url, 'the token of a job');
    onTestFinished(() => server.close());
    onTestFinished(() => caller.close());
    return caller;
  }

  it.each([0, 2])('every route and method refuses a visitor, with %i workers', async (workers) => {
    const caller = await start({ workers });
    await readRouteRules(caller);
    await created(caller.http('PUT /files/a.txt', 'local'));
    const blob = `GET ${blobPath(treeOf('local').stored)}`;
    const admitted: string[] = [];
    for (const headers of forwarded) {
      for (const rule of [blob, 'GET /files/a.txt', ...routeRules.keys()]) {
        const { status } = await caller.http(rule.replace(/\{.*?\}/g, 'a'.repeat(64)), undefined, headers);
        if (status !== 403) admitted.push(rule);
      }
      for (const method of methods)
        if ((await outcomeOf(callEmpty(caller, method, headers))) !== 'PermissionDenied') admitted.push(ruleOf(method));
    }
    expect(admitted).toEqual([]);
    expect(await caller.get('/files/a.txt')).toBe('local');
  });

  it('cairn status names the refusal', async () => {
    const { url } = await start({});
    const proxy = createServer((incoming, response) => {
      const headers = { ...incoming.headers, ...forwarded[0] };
      get(url + incoming.url, { headers }, (reply) => reply.pipe(response.writeHead(reply.statusCode!, reply.headers)));
    });
    await once(proxy.listen(0, '127.0.0.1'), 'listening');
    onTestFinished(() => void proxy.close());
    const server = `http://127.0.0.1:${(proxy.address() as AddressInfo).port}`;
    expect((await runCairn(['status'], { server })).stderr).toContain('refuses requests from a proxy');
  });

  it.each([
    ['--allow-host', { allowedHosts: ['cairn.test'] }],
    ['--trusted-proxy', { trustedProxies: ['127.0.0.1/32'] }],
  ])('%s needs --insecure, or --require-accounts for a first account from this machine', async (flag, settings) => {
    await expect(start(settings)).rejects.toMatchObject({
      code: 'failed_precondition',
      message: expect.stringMatching(new RegExp(`^${flag} .*--insecure`)),
    });
    const insecure = await start({ ...settings, insecure: true });
    expect(await insecure.status('PUT /files/a.txt', 'a', forwarded[0])).toBe(201);

    const { url } = await start({ ...settings, requireAccounts: true, workers: 1 });
    const visitor = new TeamCaller(url, undefined);
    onTestFinished(() => visitor.close());
    const create = (headers = {}) =>
      outcomeOf(visitor.rpc(AccountService).createUser({ username: 'root', roles: [Role.ADMIN] }, { headers }));
    for (const headers of forwarded) expect(await create(headers)).toBe('PermissionDenied');
    const first = { username: 'root', roles: ['ROLE_ADMIN'] };
    expect(await visitor.status('POST /cairn.v1.AccountService/CreateUser', first, { host: 'cairn.test' })).toBe(403);
    expect(await create()).toBe('ok');
  });
});
