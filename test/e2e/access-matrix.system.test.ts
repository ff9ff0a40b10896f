// Every operation against every kind of caller, with and without workers: which callers get through, and what the others learn.

import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { DescMethod } from '@bufbuild/protobuf';
import { Code, ConnectError } from '@connectrpc/connect';
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest';
import { Router } from '../../src/api/http/router.js';
import { hashHex } from '../../src/base/digest.js';
import { AgentService } from '../../src/gen/cairn/v1/agent_service_pb.js';
import { BlobService } from '../../src/gen/cairn/v1/blob_service_pb.js';
import { MemberService } from '../../src/gen/cairn/v1/member_service_pb.js';
import { UploadRelayService } from '../../src/gen/cairn/v1/upload_relay_service_pb.js';
import { libraryOperations } from '../support/access/library-operations.js';
import {
  aFile,
  aTree,
  content,
  messages,
  type NamedOperation,
  namedOperations,
  treeNode,
} from '../support/access/named-operations.js';
import { methods, readRouteRules, routeRules, ruleOf, rulesThat } from '../support/access/permission-table.js';
import { promisedOutcome } from '../support/access/route-differences.js';
import { prepareSecrets, storeSecret } from '../support/access/secrets.js';
import { everything, type Probe, startTeams, type TeamCaller, type Teams } from '../support/access/teams.js';
import { outcomeOf } from '../support/protocols/s3-writer.js';
import { suiteDirectory } from '../support/runner/suite-directory.js';

const local = suiteDirectory('matrix-local');

/** By the start of a name: the namespace that it is in. */
const owners = {
  'team-a/x': 'team-a',
  'open/x': 'open',
  'team-ab/x': undefined,
  'team-a-x': undefined,
  'Team-a/x': undefined,
  'team-a%2Fx': undefined,
  'x/team-a/x': undefined,
  'team-a/../team-b/x': 'team-a',
  'team-b/../team-a/x': 'team-b',
};

/** By caller: its operations in each namespace, and under `*` everywhere. The namespace `open` is public. */
const rights: Record<string, Record<string, readonly string[]>> = {
  writer: { '*': everything },
  reader: { '*': ['read'] },
  'account of team-a': { 'team-a': everything },
  'token of team-b': { 'team-b': everything },
  'reading token of team-a': { 'team-a': ['read'], 'team-b': everything },
  'reader with a grant': { '*': ['read'], 'team-a': ['write'] },
  'short writing token of team-a': { 'team-a': ['write'] },
  'writing token that reads elsewhere': { 'team-a': ['write'], 'team-b': ['read'] },
  anonymous: {},
};

const streamingRules = methods.filter(({ methodKind }) => /^(client|bidi)/.test(methodKind)).map(ruleOf);
/** These read all names, so they run while there are few. */
const readsAll = ({ rule }: NamedOperation) => Number(/Measure|List(Str|Named|Pins)|LIST|Explain|metrics/.test(rule));
const cases = namedOperations
  .toSorted((a, b) => readsAll(b) - readsAll(a))
  .flatMap((each) =>
    (streamingRules.includes(each.rule) ? ['HTTP', 'WebSocket'] : ['HTTP']).map((over) => ({ over, ...each })),
  );

const isSession = (rule: string) => /\/api\/v1\/uploads|\/tus|FileService.*Upload|S3 .*Upload/.test(rule);

/** These make a call fail in each way that depends on stored content, and then succeed, and then repeat it. */
const variations: readonly Omit<Probe, 'onResponse'>[] = [
  { headers: { 'if-match': '"other"' }, fields: { ifMatch: 'other', atOffset: 1n, waitForBlob: true, dryRun: true } },
  {
    headers: { 'cairn-checksum': `sha256:${'1'.repeat(64)}`, 'x-amz-checksum-sha256': btoa('1'.repeat(32)) },
    fields: { sha256: new Uint8Array(32) },
  },
  { headers: { 'if-none-match': '*' }, fields: { failIfExists: true, expectedVersion: 0n } },
  {},
  {},
];

/** The code with which a call with an empty request fails before its first response. */
function codeOf(caller: TeamCaller, method: DescMethod): Promise<Code | undefined> {
  const call = (caller.rpc(method.parent) as Record<string, (request: unknown) => Promise<unknown>>)[method.localName]!;
  const response = call(/^(client|bidi)/.test(method.methodKind) ? messages({}) : {});
  const first =
    response instanceof Promise ? response : (response as AsyncIterable<unknown>)[Symbol.asyncIterator]().next();
  return first.then(
    () => undefined,
    (error) => ConnectError.from(error).code,
  );
}

describe.each([0, 3])('with %i workers', (workers) => {
  let directory: string;
  let teams: Teams;
  let callers: Record<string, TeamCaller>;
  let count = 0;
  const callerOver = (over: string, name: string) =>
    over === 'WebSocket' ? teams.overWebSocket(callers[name]!) : callers[name]!;

  beforeAll(async () => {
    directory = await mkdtemp(join(tmpdir(), 'cairn-matrix-'));
    teams = await startTeams(directory, { workers, s3Writes: true });
    const { root } = teams;
    await readRouteRules(root);
    await root.client.put(Buffer.from(content));
    await root.client.put(treeNode);
    await (await root.client.access()).setNamespace({ namespace: 'open', isPublic: true });
    const backend = await (await teams.add('app', ['writer'])).client.accounts();
    const short = await backend.createToken({
      grants: [{ namespace: 'team-a', operations: ['write'] }],
      seconds: 3600,
    });
    const elsewhere = await backend.createToken({
      grants: [
        { namespace: 'team-a', operations: ['write'] },
        { namespace: 'team-b', operations: ['read'] },
      ],
    });
    callers = {
      writer: await teams.add('writer', ['writer']),
      reader: await teams.add('reader', ['reader']),
      'account of team-a': await teams.add('ann', [], [{ namespace: 'team-a', operations: everything }]),
      'token of team-b': await teams.scoped(rights['token of team-b']!),
      'reading token of team-a': await teams.scoped(rights['reading token of team-a']!),
      'reader with a grant': await teams.add('bo', ['reader'], [{ namespace: 'team-a', operations: ['write'] }]),
      'short writing token of team-a': teams.as(short.token),
      'writing token that reads elsewhere': teams.as(elsewhere.token),
      anonymous: teams.as(undefined),
    };
  });
  afterAll(async () => {
    await teams.close();
    await rm(directory, { recursive: true });
  });

  it('has a case for every RPC, route and LMOF message that reaches names', () => {
    const tried = new Set(namedOperations.map(({ rule }) => rule));
    expect(
      rulesThat((permission) => /:(name|report)$/.test(permission))
        .filter((rule) => !tried.has(rule))
        .sort(),
    ).toEqual([
      // These four are for Bazel and Nx without a namespace, and have a test below.
      'GET /ac/{hash}',
      'GET /v1/cache/{hash}',
      'PUT /ac/{hash}',
      'PUT /v1/cache/{hash}',
      // namespaces.system.test.ts has these two.
      'cairn.v1.AccessService/ListNamespaces',
      'cairn.v1.TierService/GetCaller',
    ]);
  });

  it('lets a caller with grants reach only these without a name', () => {
    const short = (rule: string) => (rule.includes(' ') ? rule : rule.split('.').at(-1));
    expect(
      rulesThat((permission) => permission.endsWith(':blob'))
        .map(short)
        .sort(),
    ).toEqual([
      ...['BatchRead', 'BatchWrite', 'FindMissing', 'GetUploadOffset', 'ReadSlice', 'Stat', 'UploadPart'].map(
        (name) => `BlobService/${name}`,
      ),
      ...['QueryWriteStatus', 'Read', 'Write'].map((name) => `ByteStream/${name}`),
      'Capabilities/GetCapabilities',
      ...[
        'BatchReadBlobs',
        'BatchUpdateBlobs',
        'FindMissingBlobs',
        'GetTransportDetails',
        'GetTree',
        'NegotiateBlobs',
        'SpliceBlob',
        'SplitBlob',
      ].map((name) => `ContentAddressableStorage/${name}`),
      ...['ListChunks', 'Promote', 'ReadRanges'].map((name) => `DeltaService/${name}`),
      ...['GET /blobs/{hash}', 'GET /cas/{hash}', 'GET /status', 'GET /v8/artifacts/status'],
      ...['GET /{instance...}/cas/{hash}', 'MKCOL /cache/{namespace}/{key...}'],
      ...['POST /blobs', 'POST /v8/artifacts/events', 'PUT /blobs/{hash}'],
      ...['PUT /cas/{hash}', 'PUT /{instance...}/cas/{hash}'],
      ...[
        'RetentionService/ExtendLease',
        'RetentionService/HoldContent',
        'RetentionService/HoldParts',
        'TierService/GetUpstreamInfo',
      ],
      ...['Transport/Download', 'Transport/Upload'],
      ...['CheckTree', 'DiffTrees', 'ListTree', 'StatTree'].map((name) => `TreeService/${name}`),
    ]);
  });

  it.each(libraryOperations(local))('$rule needs $operation', async ({ operation, create, attempt }) => {
    const name = `team-a/x${++count}`;
    const id = await create(teams.root, name);
    const tried = ['token of team-b', 'short writing token of team-a', 'writing token that reads elsewhere'];
    for (const caller of [...tried, 'reading token of team-a', 'account of team-a']) {
      const isAllowed = rights[caller]!['team-a']?.includes(operation) === true;
      const own = isAllowed && operation !== 'read' ? `team-a/x${++count}` : name;
      const ownId = own === name ? id : await create(teams.root, own);
      expect(await attempt(callers[caller]!, own, ownId), caller).toBe(isAllowed);
    }
  });

  it.each(cases)('$rule over $over needs $operation', async ({ over, rule, operation, create, attempt }) => {
    const needsCredentials =
      rule.endsWith('/CreateLink') ||
      rule === 'S3 ListObjectVersions in files' ||
      rulesThat((each) => each === 'read:report' || each === 'read:metrics').includes(rule);
    const enough = rulesThat((each) => each === 'resume:name').includes(rule) ? ['read', 'write'] : [operation];
    const [outcomes, expected]: [string[], string[]] = [[], []];
    for (const [start, owner] of Object.entries(owners)) {
      // Trees and pins refuse such names.
      if (start.includes('..') && (/tree|snapshot|Pin/i.test(rule) || rule.endsWith('/CreateLink'))) continue;
      const isLookAlike = start !== 'team-a/x' && start !== 'open/x';
      let prepared: { readonly name: string; readonly id: string } | undefined;
      for (const caller of isLookAlike ? ['account of team-a'] : Object.keys(rights)) {
        const has = (namespace = '') => enough.some((each) => rights[caller]![namespace]?.includes(each));
        const isOpen =
          owner === 'open' &&
          operation === 'read' &&
          !isSession(rule) &&
          !rule.includes('/deleted-files') &&
          !(caller === 'anonymous' && needsCredentials);
        const next = `${start}${++count}`;
        prepared ??= { name: next, id: await create(teams.root, next) };
        const { name, id } = prepared;
        const passed = await attempt(callerOver(over, caller), name, id);
        if (passed) outcomes.push(`${caller}: ${name}`);
        const lacksRead =
          caller.includes('writing token') &&
          // These two read blobs by digest, which any grant to read allows.
          (/\/(folders\/open|Assemble)$/.test(rule)
            ? caller.startsWith('short')
            : /\/(folders\/snapshot|objects\/batch|deleted-files\/restore)$/.test(rule)) &&
          promisedOutcome('write only', rule, rule.split('/')[1]!) !== 'succeeds';
        if (((has('*') || has(owner)) && !lacksRead) || isOpen) expected.push(`${caller}: ${name}`);
        // A read or a refusal leaves the name as the next caller needs it.
        if (passed && operation !== 'read') prepared = undefined;
      }
    }
    if (isSession(rule)) await abortUploads();
    expect(outcomes).toEqual(expected);
  });

  /** Keeps the listing of uploads within one page. */
  async function abortUploads(): Promise<void> {
    const { text } = await teams.root.http('GET /api/v1/uploads');
    for (const [id] of text.matchAll(/u_\w{32}/g)) await teams.root.http(`DELETE /api/v1/uploads/${id}`);
  }

  it.each([
    ['account of team-a', 'HTTP', 403, Code.PermissionDenied],
    ['account of team-a', 'WebSocket', 403, Code.PermissionDenied],
    ['anonymous', 'HTTP', 401, Code.Unauthenticated],
    ['anonymous', 'WebSocket', 401, Code.Unauthenticated],
  ])('refuses %s over %s everything that concerns the whole store', async (name, over, status, code) => {
    const caller = callerOver(over, name);
    const rules = rulesThat((permission) => ['read', 'write', 'delete', 'admin', 'node'].includes(permission));
    const admitted: string[] = [];
    for (const rule of rules.filter((each) => routeRules.has(each))) {
      if ((await caller.status(rule.replace(/\{.*?\}/g, 'a'.repeat(64)))) !== status) admitted.push(rule);
    }
    // This server has none of these services.
    for (const method of methods.filter(
      ({ parent }) => ![AgentService, UploadRelayService, MemberService].some((absent) => absent === parent),
    )) {
      if (!rules.includes(ruleOf(method))) continue;
      if ((await codeOf(caller, method)) !== code) admitted.push(ruleOf(method));
    }
    expect(rules).toEqual(expect.arrayContaining(['cairn.v1.BlobService/List', 'DELETE /blobs/{hash}']));
    expect(admitted).toEqual([]);
  });

  it('lets every caller with a right to read get blobs by digest, and only writers store them', async () => {
    const privatePath = `/blobs/${hashHex((await teams.root.client.put(Buffer.from('in no public name'))).digest.hash)}`;
    for (const [name, caller] of Object.entries(callers)) {
      const mayWrite = Object.values(rights[name]!).some((operations) => operations.includes('write'));
      const mayRead = Object.values(rights[name]!).some((operations) => operations.includes('read'));
      expect((await caller.get(privatePath)) === 'in no public name', name).toBe(mayRead);
      expect((await caller.status('POST /blobs', name)) === 201, name).toBe(mayWrite);
      const refusals: unknown[] = [Code.PermissionDenied, Code.Unauthenticated];
      const outcome = await caller
        .rpc(BlobService)
        .uploadPart({})
        .catch((error) => ConnectError.from(error).code);
      expect(refusals.includes(outcome), name).toBe(!mayWrite);
    }
  });

  it('gives each caller the same outcome over WebSocket as over gRPC, in the streams of blobs', async () => {
    const rules = rulesThat((permission) => permission.endsWith(':blob')).filter((rule) =>
      streamingRules.includes(rule),
    );
    expect(rules).toContain('zako.v1.transport.Transport/Upload');
    for (const method of methods.filter((each) => rules.includes(ruleOf(each)))) {
      for (const name of Object.keys(callers)) {
        const expected = await codeOf(callers[name]!, method);
        expect(await codeOf(callerOver('WebSocket', name), method), `${name}: ${method.name}`).toBe(expected);
      }
    }
  });

  it('has a case for every route and every write call of S3', async () => {
    const find = vi.spyOn(Router.prototype, 'find');
    await teams.root.s3('');
    const { routes } = find.mock.contexts[0] as Router;
    find.mockRestore();
    // The rows of `namedOperations` have the objects and the listings, and the next test has the other calls.
    expect(routes.map(({ route }) => route.path)).toEqual(['/', '/{bucket}', '/{bucket}/', '/{bucket}/{key...}']);
    for (const { route } of routes) {
      const { GET: get, ...others } = route.methods;
      expect(get?.need).toBe('read:name');
      const target = route.path.slice(1).replace(/\{.*?\}/g, 'trees');
      for (const method of Object.keys(others))
        expect((await teams.root.s3(target, { method })).status).toBe(target === '' ? 404 : 405);
    }
    const calls = routes.flatMap(({ route }) => Object.values(route.methods).flatMap((method) => method.calls ?? []));
    const tried = namedOperations.map(({ rule, operation }) => `${rule} ${operation}:name`);
    const untried = calls.filter(({ name, need }) => !tried.includes(`S3 ${name} ${need}`));
    // Neither changes anything: `other` refuses the calls that Cairn lacks.
    expect(new Set(untried.map(({ name }) => name))).toEqual(new Set(['CreateBucket', 'other']));
  });

  it('serves CreateBucket to the callers that may write anywhere', async () => {
    for (const [name, caller] of Object.entries(callers)) {
      const mayWrite = Object.values(rights[name]!).some((operations) => operations.includes('write'));
      expect((await caller.s3('files', { method: 'PUT' })).status, name).toBe(mayWrite ? 200 : 403);
    }
  });

  it.each([
    { source: 'files/team-a/copied', create: aFile },
    { source: 'trees/team-a/copied@1/a.txt', create: aTree },
  ])('copies $source through S3 only for the callers that may read it', async ({ source, create }) => {
    await create(teams.root, 'team-a/copied');
    for (const [name, { s3Writer: s3 }] of Object.entries(callers)) {
      const has = (operation: string, namespace: string) =>
        ['*', namespace].some((each) => rights[name]![each]?.includes(operation));
      const writable = ['team-a', 'team-b'].find((namespace) => has('write', namespace));
      if (writable === undefined) continue;
      const key = `${writable}/x${++count}`;
      const uploadId = await s3.begin(key);
      // A refusal must not tell whether the source exists, or has this ETag.
      for (const [from, more, outcome] of [
        [source, {}, '200'],
        [`${source}x`, {}, '404 NoSuchKey'],
        [source, { 'x-amz-copy-source-if-match': '"other"' }, '412 PreconditionFailed'],
      ] as const) {
        const headers = { 'x-amz-copy-source': from, ...more };
        const copies = [await s3.copy(key, from, more), await s3.part(key, uploadId, 1, { headers })];
        expect(copies.map(outcomeOf), name).toEqual(
          Array(2).fill(has('read', 'team-a') ? outcome : '403 AccessDenied'),
        );
      }
      await s3.abort(key, uploadId);
    }
  });

  it.each([
    { call: 'ListBuckets', target: '', request: {} },
    { call: 'HeadBucket', target: 'files', request: { method: 'HEAD' } },
    { call: 'GetBucketLocation', target: 'trees/', request: { query: { location: '' } } },
  ])('serves $call to the callers that may read anywhere', async ({ target, request }) => {
    const access = await teams.root.client.access();
    await access.setNamespace({ namespace: 'open', isPublic: false });
    try {
      for (const [name, caller] of Object.entries(callers)) {
        const mayRead = Object.values(rights[name]!).some((operations) => operations.includes('read'));
        expect((await caller.s3(target, request)).status, name).toBe(mayRead ? 200 : 403);
      }
    } finally {
      await access.setNamespace({ namespace: 'open', isPublic: true });
    }
  });

  it('lets a grant for cache keys write no other name', async () => {
    const caller = await teams.scoped({ 'team-a': ['read', 'cache'] });
    const passed: string[] = [];
    for (const { rule, create, attempt } of namedOperations.filter(({ operation }) => operation === 'write')) {
      for (const name of [`team-a/c${count++}`, `team-b/c${count++}`]) {
        if (await attempt(caller, name, await create(teams.root, name))) passed.push(rule);
      }
    }
    expect(passed).toEqual([
      'build.bazel.remote.execution.v2.ActionCache/UpdateActionResult',
      'PUT /{instance...}/ac/{hash}',
      'PUT /cache/{namespace}/{key...}',
      'PUT /v8/artifacts/{hash}',
      'PUT /nx/{namespace...}/v1/cache/{hash}',
      'cairn.v1.TierService/WriteKeys',
      'cairn.v1.TierService/WriteValues',
      'cairn.v1.TierService/UploadValue',
      'cairn.v1.CacheService/CheckEntry',
      'cairn.v1.CacheService/SaveEntry',
    ]);
    expect(await caller.status('POST /blobs', 'an output')).toBe(201);
    const wider = (await caller.client.accounts()).createToken({
      grants: [{ namespace: 'team-a', operations: ['write'] }],
    });
    await expect(wider).rejects.toMatchObject({ code: 'permission_denied' });
  });

  it.each(['/v1/cache/key', `/ac/${'a'.repeat(64)}`])('keeps %s from the accounts of teams', async (path) => {
    for (const [method, body] of [['PUT', content], ['GET']]) {
      expect(await callers['account of team-a']!.status(`${method} ${path}`, body)).toBe(403);
      expect(await callers.writer!.status(`${method} ${path}`, body)).toBe(200);
    }
  });
});

describe.each([0, 3])('with secret content and %i workers', (workers) => {
  const directory = suiteDirectory('secrets');
  let teams: Teams;
  let count = 0;
  let hasSecret: (response: Buffer) => boolean;
  /** None of them may read `inbox`. */
  let weaker: Record<string, TeamCaller>;

  beforeAll(async () => {
    teams = await startTeams(directory, { workers, s3Writes: true });
    const { client } = teams.root;
    for (const bytes of [content, treeNode]) await client.put(bytes);
    await (await client.access()).setNamespace({ namespace: 'open', isPublic: true });
    hasSecret = await prepareSecrets(teams.root);
    await (await client.access()).setNamespace({ namespace: 'inbox/once', isWriteOnce: true });
    const everywhere = await (await client.accounts()).createToken({ operations: ['write', 'delete'] });
    weaker = {
      write: await teams.scoped({ inbox: ['write'], own: everything }),
      delete: await teams.scoped({ inbox: ['delete'] }),
      cache: await teams.scoped({ inbox: ['cache'] }),
      'write and delete everywhere': teams.as(everywhere.token),
      'another team': await teams.scoped({ own: everything }),
      anonymous: teams.as(undefined),
    };
  });
  afterAll(() => teams.close());

  /** For each caller, the parts of its responses that have a secret. */
  async function secretsFor(callers: Record<string, TeamCaller>, operation: NamedOperation, namespace = 'inbox') {
    const found: string[] = [];
    let stored: { readonly name: string; readonly id: string } | undefined;
    for (const [callerName, caller] of Object.entries(callers)) {
      const next = `${namespace}/x${++count}`;
      stored ??= { name: next, id: await storeSecret(teams.root, operation, next, namespace === 'inbox' ? 2 : 1) };
      const { name, id } = stored;
      const parts: Buffer[] = [];
      let isRefused = false;
      for (const variation of variations) {
        if (isRefused && variation !== variations.at(-1)) continue;
        caller.probe = { ...variation, onResponse: (part) => parts.push(part) };
        isRefused = await operation.attempt(caller, name, id).then(
          (passed) => !passed,
          () => false,
        );
        // Only a refusal leaves the secret for the next caller.
        if (!isRefused) stored = undefined;
      }
      caller.probe = undefined;
      expect(parts).not.toHaveLength(0);
      found.push(...parts.filter(hasSecret).map((part) => `${callerName}: ${part}`));
    }
    return found;
  }

  it.each(namedOperations)('$rule gives no digest to a caller that may not read', async (operation) => {
    expect(await secretsFor(weaker, operation)).toEqual([]);
    if (operation.operation !== 'write') return;
    expect(await secretsFor({ write: weaker.write! }, operation, 'inbox/once')).toEqual([]);
  });

  it.each([
    '/restore',
    '/prune',
    '/complete',
    'GET /api/v1/tus/',
    'PruneNamedTree',
    'StopStream',
    'ListPins',
    'ListFolder',
    'GetActionResult',
    'FindEntry',
    'ReadValue',
    'GET /cache',
    'GET /nx',
    'LMOF DOWNLOAD',
    'S3 HeadObject in files',
    'S3 ListObjects in trees',
    'S3 CompleteMultipartUpload',
  ])('finds the secret in what %s gives to a caller that may read', async (part) => {
    const operation = namedOperations.find(({ rule }) => rule.includes(part))!;
    expect(await secretsFor({ reader: await teams.scoped({ inbox: everything }) }, operation)).not.toEqual([]);
  });
});
