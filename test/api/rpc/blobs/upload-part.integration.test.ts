import { Code } from '@connectrpc/connect';
import { expect, it, onTestFinished } from 'vitest';
import { fileLimits } from '../../../../src/base/limits/file.js';
import { encodeDigest } from '../../../../src/client/transport/wire.js';
import { BlobService } from '../../../../src/gen/cairn/v1/blob_service_pb.js';
import { digestBlob } from '../../../../src/lib/blake3/hasher.js';
import { collect } from '../../../conformance/wire-blobs.js';
import { startTeams, TeamCaller } from '../../../support/access/teams.js';
import { MemoryObjectStore } from '../../../support/bucket/memory-object-store.js';
import { lowerLimits } from '../../../support/runner/lower-limits.js';
import { startTestServer, startTiers, testDirectory } from '../../../support/servers/tiers.js';
import { seededRandom } from '../../../support/simulation/random.js';

const content = Buffer.from(seededRandom(1).bytes(1_500_000));
const size = content.length;
const digest = encodeDigest(digestBlob(content));
const fails = (call: Promise<unknown>, code: Code) => expect(call).rejects.toMatchObject({ code });

function callerOf(url: string): TeamCaller {
  const caller = new TeamCaller(url, undefined);
  onTestFinished(() => caller.close());
  return caller;
}

async function send(caller: TeamCaller, start: number, end: number, fields = {}): Promise<number> {
  const request = { digest, offset: BigInt(start), data: content.subarray(start, end), ...fields };
  return Number((await caller.rpc(BlobService).uploadPart(request)).offset);
}

it.each([
  { name: 'two workers', start: () => startTestServer({ workers: 2 }) },
  { name: 'the general handler', start: () => startTestServer({ fastPath: false }) },
  { name: 'a tier', start: async () => (await startTiers()).tier },
  {
    name: 'a bucket',
    start: () => startTestServer({ bucket: { url: 's3://test', cacheBytesMax: 0, objects: new MemoryObjectStore() } }),
  },
])('stores a blob whose parts repeat, and reach $name on two connections', async ({ start }) => {
  const { url } = await start();
  const [a, b] = [callerOf(url), callerOf(url)];
  expect(await send(a, 0, 0)).toBe(0);
  await fails(send(a, 10, 20), Code.OutOfRange);
  expect(await send(a, 0, 400_000)).toBe(400_000);
  expect(await send(b, 0, 0)).toBe(400_000);
  expect(await send(b, 300_000, 900_000)).toBe(900_000);
  expect(await send(a, 100, 200)).toBe(900_000);
  await fails(send(a, 900_001, size), Code.OutOfRange);
  await fails(send(a, 900_000, size, { data: content }), Code.InvalidArgument);
  expect(await a.client.missing([digestBlob(content)])).toHaveLength(1);
  expect(await send(b, 900_000, size)).toBe(size);
  expect(Buffer.concat(await collect(a.client.get(digestBlob(content)))).equals(content)).toBe(true);
  expect(await send(a, 900_000, size)).toBe(size);
});

it('verifies the content, obeys the options, and keeps callers apart', async () => {
  const teams = await startTeams(await testDirectory());
  onTestFinished(() => teams.close());
  const [{ root }, other] = [teams, await teams.add('other', ['writer'])];
  await send(root, 0, 10, { data: new Uint8Array(10) });
  expect(await send(other, 0, 0)).toBe(0);
  await fails(send(root, 10, size), Code.InvalidArgument);
  expect(await send(root, 0, 0)).toBe(0);
  await fails(send(root, 0, 10, { copiesMin: 3 }), Code.FailedPrecondition);
  await Promise.all([send(root, 0, 10, { collectable: true }), send(root, 0, 20, { collectable: true })]);
  expect(await send(root, 20, size, { collectable: true })).toBe(size);
  const blobs = root.rpc(BlobService);
  expect((await blobs.list({ partsOnly: true })).digests).toHaveLength(1);
  expect(await send(root, 0, size)).toBe(size);
  expect(await blobs.uploadPart({ digest })).toMatchObject({ offset: BigInt(size), existed: true });
});

it('lets a renewed short token continue an upload, but no token with other grants or another parent', async () => {
  const teams = await startTeams(await testDirectory(), { workers: 1 });
  onTestFinished(() => teams.close());
  const short = (namespace: string) => teams.scoped({ [namespace]: ['write'] }, 900);
  await send(await short('ann'), 0, 10);
  const backend = await teams.root.client.accounts();
  const sibling = await teams.as((await backend.createToken({})).token).client.accounts();
  const grants = [{ namespace: 'ann', operations: ['write'] }];
  for (const other of [await short('bo'), teams.as((await sibling.createToken({ grants, seconds: 900 })).token)])
    await expect(send(other, 10, size)).rejects.toThrow('with these credentials');
  expect(await send(await short('ann'), 10, size)).toBe(size);
});

it.each([0, 2])('lets each short token begin its own upload, and renew it, with %i workers', async (workers) => {
  const teams = await startTeams(await testDirectory(), { workers });
  onTestFinished(() => teams.close());
  const short = () => teams.scoped({ inbox: ['write'] }, 900);
  const [first, second, renewed] = [await short(), await short(), await short()];
  await send(first, 0, 10, { data: new Uint8Array(10) });
  expect(await send(second, 0, 5)).toBe(5);
  expect(await send(second, 0, 0)).toBe(5);
  expect(await send(second, 5, 20)).toBe(20);
  expect(await send(renewed, 0, 0)).toBe(20);
  expect(await send(renewed, 20, size)).toBe(size);
});

it('limits the open uploads, but still takes a blob in one part', async () => {
  // On a slow machine, the first upload would stall and be replaced.
  lowerLimits(fileLimits, { openUploadsCountMax: 8, uploadStalledMilliseconds: Number.POSITIVE_INFINITY });
  const caller = callerOf((await startTestServer({})).url);
  for (let index = 0; index < fileLimits.openUploadsCountMax; index++)
    await send(caller, 0, 1, { digest: encodeDigest(digestBlob(Uint8Array.of(index, 0))) });
  await fails(send(caller, 0, 1), Code.ResourceExhausted);
  expect(await send(caller, 0, size)).toBe(size);
});
