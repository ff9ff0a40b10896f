// git-lfs objects on every route that takes a SHA-256, for callers that may not read their repository.

import { hash, randomBytes } from 'node:crypto';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { create, toBinary } from '@bufbuild/protobuf';
import { Code, ConnectError } from '@connectrpc/connect';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { hashHex, parseHash } from '../../../src/base/digest.js';
import {
  ActionCache,
  ActionResultSchema,
  ContentAddressableStorage,
  DirectorySchema,
} from '../../../src/gen/build/bazel/remote/execution/v2/remote_execution_pb.js';
import { TierService } from '../../../src/gen/cairn/v1/tier_service_pb.js';
import { ByteStream } from '../../../src/gen/google/bytestream/bytestream_pb.js';
import { hashBytes } from '../../../src/lib/blake3/hasher.js';
import { recordKeyOf } from '../../../src/names/cache-key/cache-key.js';
import { everything, startTeams, type TeamCaller, type Teams } from '../../support/access/teams.js';
import { startCuttingProxy } from '../../support/network/cutting-proxy.js';
import { startTier } from '../../support/servers/tiers.js';

function objectOf(data: Uint8Array) {
  const oid = hash('sha256', data);
  return {
    data,
    oid,
    digest: { hash: oid, sizeBytes: BigInt(data.length) },
    resourceName: `blobs/${oid}/${data.length}`,
  };
}
type LfsObject = ReturnType<typeof objectOf>;
type Requests<Result> = Record<string, (caller: TeamCaller, object: LfsObject) => Promise<Result>>;

/** Its bytes are a directory, so that GetTree can read them too. */
const newObject = (size = 20) =>
  objectOf(
    toBinary(DirectorySchema, create(DirectorySchema, { files: [{ name: randomBytes(size / 2).toString('hex') }] })),
  );
const storage = (caller: TeamCaller) => caller.rpc(ContentAddressableStorage);
const isFound = (call: Promise<unknown>) =>
  call.then(
    () => true,
    (error: unknown) => (ConnectError.from(error).code === Code.NotFound ? false : Promise.reject(error)),
  );
const isServed = async (caller: TeamCaller, path: string) => (await caller.status(`GET ${path}`)) === 200;

const reads: Requests<boolean> = {
  http: (caller, { oid }) => isServed(caller, `/cache/oss/cas/${oid}`),
  httpResult: (caller, { oid }) => isServed(caller, `/cache/oss/ac/${oid}`),
  result: (caller, { digest }) =>
    isFound(caller.rpc(ActionCache).getActionResult({ instanceName: 'oss', actionDigest: digest })),
  stream: (caller, { resourceName }) => isFound(Readable.from(caller.rpc(ByteStream).read({ resourceName })).toArray()),
  tree: (caller, { digest }) => isFound(Readable.from(storage(caller).getTree({ rootDigest: digest })).toArray()),
  batch: async (caller, { digest }) =>
    (await storage(caller).batchReadBlobs({ digests: [digest] })).responses[0]!.data.length > 0,
  missing: async (caller, { digest }) =>
    (await storage(caller).findMissingBlobs({ blobDigests: [digest] })).missingBlobDigests.length === 0,
  value: async (caller, { oid }) =>
    (await Readable.from(caller.rpc(TierService).readValue({ sha256: parseHash(oid), end: 100n })).toArray())[0].record
      .length > 0,
  alias: async (caller, { oid }) =>
    (await caller.rpc(TierService).readKeys({ keys: [parseHash(oid)] })).values[0]!.length > 0,
};

const lfsReads: Requests<boolean> = {
  object: (caller, { oid }) => isServed(caller, `/lfs/oss/objects/${oid}`),
  async lfsBatch(caller, { oid, data }) {
    const { text } = await caller.http(
      'POST /lfs/oss/objects/batch',
      {
        operation: 'download',
        objects: [{ oid, size: data.length }],
      },
      { accept: 'application/vnd.git-lfs+json', 'content-type': 'application/vnd.git-lfs+json' },
    );
    return 'actions' in JSON.parse(text).objects[0];
  },
};

const uploads: Requests<unknown> = {
  http: (caller, { oid, data }) => caller.status(`PUT /cache/web/cas/${oid}`, data),
  batch: (caller, { digest, data }) => storage(caller).batchUpdateBlobs({ requests: [{ digest, data }] }),
  stream: (caller, { resourceName, data }) =>
    caller
      .rpc(ByteStream)
      .write(Readable.from([{ resourceName: `uploads/u/${resourceName}`, data, finishWrite: true }])),
  async splice(caller, { digest, data }) {
    const chunks = [data.subarray(0, 10), data.subarray(10)].map(objectOf);
    await storage(caller).batchUpdateBlobs({ requests: chunks });
    await storage(caller).spliceBlob({ blobDigest: digest, chunkDigests: chunks.map((chunk) => chunk.digest) });
  },
};

async function expectReads(caller: TeamCaller, object: LfsObject, isAllowed: boolean, routes = reads): Promise<void> {
  for (const [name, read] of Object.entries(routes)) expect(await read(caller, object), name).toBe(isAllowed);
}

describe.each([{ fastPath: false, workers: 0 }, { workers: 1 }])('with %j', (settings) => {
  let data: string;
  let teams: Teams;
  let web: TeamCaller;
  let mobile: TeamCaller;
  let other: TeamCaller;

  beforeAll(async () => {
    data = await mkdtemp(join(tmpdir(), 'cairn-objects-'));
    teams = await startTeams(data, { ...settings, publicBlobs: true });
    await (await teams.root.client.access()).setNamespace({ namespace: 'oss', isPublic: true });
    web = await teams.scoped({ web: everything });
    mobile = await teams.scoped({ mobile: everything });
    other = await teams.scoped({ other: everything });
  });
  afterAll(() => teams.close().then(() => rm(data, { recursive: true })));

  /** Also stores public action results that have the object as their output. */
  async function store(folder = '/lfs/mobile/app/objects', object = newObject()): Promise<LfsObject> {
    expect(await teams.root.status(`PUT ${folder}/${object.oid}`, object.data)).toBe(200);
    const actionResult = create(ActionResultSchema, { stdoutDigest: object.digest });
    await teams.root
      .rpc(ActionCache)
      .updateActionResult({ instanceName: 'oss', actionDigest: object.digest, actionResult });
    await teams.root.status(`PUT /cache/oss/ac/${object.oid}`, toBinary(ActionResultSchema, actionResult));
    return object;
  }

  async function expectUploadsToCount(uploader: TeamCaller, requests = uploads, size?: number): Promise<void> {
    for (const [name, upload] of Object.entries(requests)) {
      const object = await store(undefined, newObject(size));
      await upload(uploader, { ...object, data: newObject(size).data }).catch(() => {});
      expect(await reads.missing!(uploader, object), name).toBe(false);
      await upload(uploader, object);
      const callers = [uploader, web, teams.as(other.token, uploader.url)];
      expect(await Promise.all(callers.map((caller) => reads.missing!(caller, object))), name).toEqual([
        true,
        true,
        false,
      ]);
    }
  }

  it('serves a recorded object only to the readers of its repositories', async () => {
    const all = { ...reads, ...lfsReads };
    const object = await store();
    for (const caller of [web, teams.as(undefined)]) await expectReads(caller, object, false, all);
    for (const caller of [mobile, teams.root]) await expectReads(caller, object, true, all);
    expect(await isServed(web, `/blobs/${hashHex(hashBytes(object.data))}`)).toBe(true);
    const later = await store('/cache/mobile/cas');
    await expectReads(web, later, true, all);
    await expectReads(web, await store(undefined, later), false, all);
  });

  it('neither splits a hidden object, nor splices it into another', async () => {
    const { digest, data } = await store();
    const splice = { blobDigest: objectOf(Buffer.concat([data, data])).digest, chunkDigests: [digest, digest] };
    for (const caller of [web, mobile]) {
      expect(await isFound(storage(caller).splitBlob({ blobDigest: digest }))).toBe(caller === mobile);
      expect(await isFound(storage(caller).spliceBlob(splice))).toBe(caller === mobile);
    }
  });

  it('records an object in another repository only with its bytes', async () => {
    const object = await store();
    const path = `/lfs/web/site/objects/${object.oid}`;
    for (const body of ['', newObject().data])
      expect(await web.status(`PUT ${path}`, body)).toBeGreaterThanOrEqual(400);
    expect(await web.get(path)).toBe(404);
    expect(await web.status(`PUT ${path}`, object.data)).toBe(200);
    await expectReads(web, object, true);
    expect(await web.status(`DELETE ${path}`)).toBe(204);
    await expectReads(web, object, false);
  });

  it('serves an object to a caller that has uploaded its bytes', async () => {
    await expectUploadsToCount(web);
    await expectUploadsToCount(web, { http: uploads.http! }, 5_000_000);
  });

  it('never hides the empty blob', async () => {
    await expectReads(web, await store(undefined, objectOf(new Uint8Array(0))), true, { missing: reads.missing! });
  });

  it('does not take the storage key of a cache key for a SHA-256', async () => {
    await mobile.status('PUT /cache/mobile/key', 'value');
    const oid = hashHex(recordKeyOf({ namespace: 'http/mobile', key: 'key' }));
    const object = { ...newObject(), oid, resourceName: `blobs/${oid}/5` };
    await expectReads(web, object, false, { http: reads.http!, stream: reads.stream! });
  });

  it('applies on a tier, also to its copies while the upstream is away', async () => {
    const link = await startCuttingProxy(teams.url);
    onTestFinished(() => link.close());
    const office = settings.workers ? teams.root : await teams.scoped({ web: everything, mobile: ['read'] });
    const { url } = await startTier({ urls: [link.url], token: office.token });
    const caller = teams.as(web.token, url);
    const [object, unrecorded] = [await store(), await store('/cache/mobile/cas')];
    await expectReads(teams.as(mobile.token, url), object, true);
    await expectReads(caller, object, false);
    await expectReads(caller, unrecorded, true);
    await expectUploadsToCount(caller);
    link.refuses = true;
    link.cutAll();
    // The tier has kept no alias, which it could serve after it has forgotten the readers.
    expect(await reads.http!(teams.as(mobile.token, url), object)).toBe(false);
    expect([await reads.http!(caller, object), await reads.http!(caller, unrecorded)]).toEqual([false, true]);
  });
});
