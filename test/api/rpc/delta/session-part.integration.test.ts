// Assemble as a part of an upload session, by a stock client and by the library.

import { hash as hashOf } from 'node:crypto';
import type { MessageInitShape } from '@bufbuild/protobuf';
import { ConnectError } from '@connectrpc/connect';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { kib, mib } from '../../../../src/base/units.js';
import { FileClient } from '../../../../src/client/client.js';
import { codeOfCall } from '../../../../src/client/transport/error-codes.js';
import { encodeDigest } from '../../../../src/client/transport/wire.js';
import type { Chunk } from '../../../../src/format/chunk/chunk.js';
import { createCutter } from '../../../../src/format/chunk/chunking.js';
import { encodeLeaf } from '../../../../src/format/chunk/manifest-node.js';
import { WholeChunks } from '../../../../src/format/delta/chunk-list.js';
import { type AssembleRequestSchema, DeltaService } from '../../../../src/gen/cairn/v1/delta_service_pb.js';
import { digestBlob, hashBytes } from '../../../../src/lib/blake3/hasher.js';
import { everything, startTeams, type TeamCaller, type Teams } from '../../../support/access/teams.js';
import { noise } from '../../../support/content/edits.js';
import { all } from '../../../support/content/trees.js';
import { startCuttingProxy } from '../../../support/network/cutting-proxy.js';
import { suiteDirectory } from '../../../support/runner/suite-directory.js';

type Request = MessageInitShape<typeof AssembleRequestSchema>;

const directory = suiteDirectory('session-part');
const chunking = { kind: 'fastcdc', averageBytes: 64 * kib } as const;
const bytes = noise(1, mib);
const cutter = new WholeChunks(createCutter(chunking), mib);
const chunkOf = (chunk: Uint8Array): Chunk => ({
  digest: digestBlob(chunk),
  sha256: hashOf('sha256', chunk, 'buffer'),
});
const chunks = [...Array.from(cutter.push(bytes), chunkOf), ...Array.from(cutter.finish(), chunkOf)];
const sizeOf = (list: readonly Chunk[]) => list.reduce((sum, { digest }) => sum + digest.size, 0);
const chunksDigest = {
  blake3: hashBytes(Buffer.concat(chunks.map(({ digest }) => digest.hash))),
  sizeBytes: BigInt(bytes.length),
};
let teams: Teams;
let files: FileClient;

beforeAll(async () => {
  teams = await startTeams(directory, { chunking });
  files = await teams.root.client.files();
  await files.upload('stored', bytes);
});

afterAll(() => teams.close());

const named = (list: readonly Chunk[]): Request => ({
  steps: [
    {
      length: BigInt(sizeOf(list)),
      chunks: list.map(({ digest }) => encodeDigest(digest)),
      chunkSha256s: Buffer.concat(list.map(({ sha256 }) => sha256)),
    },
  ],
});
const sent = (data: Uint8Array): Request => ({ steps: [{ length: BigInt(data.length) }], data });

/** Returns the error code. */
function append(caller: TeamCaller, uploadId: string, offset: number, header: object, ...steps: Request[]) {
  async function* stream(): AsyncGenerator<Request> {
    yield { header: { session: { uploadId, offset: BigInt(offset), sender: 'test' }, chunksDigest, ...header } };
    yield* steps;
  }
  return all(caller.rpc(DeltaService).assemble(stream())).then(
    () => 'ok',
    (error: unknown) => codeOfCall(ConnectError.from(error).code, ConnectError.from(error).metadata.get('cairn-error')),
  );
}

async function expectLikeStored(name: string): Promise<void> {
  expect((await files.info(name)).manifest).toBe((await files.info('stored')).manifest);
}

it.each([0, 1, chunks[0]!.digest.size, 500_000, bytes.length - 1])(
  'continues a session at offset %i, and gives the manifest of a whole upload',
  async (offset) => {
    const session = await files.createUploadSession(`at ${offset}`, bytes.length);
    await session.uploadChunk(bytes.subarray(0, offset));
    const gap = bytes.subarray(sizeOf(chunks.slice(0, 2)), sizeOf(chunks.slice(0, 4)));
    const steps = [named(chunks.slice(0, 2)), sent(gap), named(chunks.slice(4))];
    expect(await append(teams.root, session.uploadId, offset, {}, ...steps)).toBe('ok');
    await session.complete();
    await expectLikeStored(`at ${offset}`);
  },
);

it('keeps what has arrived before a bad message, from GC too, and takes the rest as bytes', async () => {
  const own = noise(2, mib);
  await files.upload('deleted', own);
  const first = chunkOf(Array.from(new WholeChunks(createCutter(chunking), mib).push(own), (one) => one.slice())[0]!);
  const session = await files.createUploadSession('kept', own.length);
  const end = first.digest.size + 10;
  const steps = [named([first]), sent(own.subarray(first.digest.size, end)), {}];
  expect(await append(teams.root, session.uploadId, 0, { chunksDigest: undefined }, ...steps)).toBe('invalid_argument');
  await files.delete('deleted');
  await all((await teams.root.client.retention()).collect());
  await session.refresh();
  expect(session.uploadedSize).toBe(end);
  await files.resume(session, own.subarray(end));
  expect(own.equals(await files.download('kept'))).toBe(true);
});

it('refuses a part that does not fit its session or its caller, and changes nothing', async () => {
  const session = await files.createUploadSession('refused', bytes.length);
  const [{ uploadId }, stranger] = [session, await teams.scoped({ elsewhere: everything })];
  const wrongFirst = chunks.with(0, { ...chunks[0]!, sha256: new Uint8Array(32) });
  const absent = chunkOf(noise(3, 8 * kib));
  const short = { steps: [{ ...named(chunks).steps![0]!, chunkSha256s: new Uint8Array(32) }] } as Request;
  for (const [label, code, offset, header, step = named(chunks), caller = teams.root] of [
    ['another offset', 'conflict', 1, {}],
    ['steps beyond the offset', 'out_of_range', 0, { resumeOffset: 1n }],
    ['another last sender', 'conflict', 0, { session: { uploadId, after: 'other' } }],
    ['a long sender', 'invalid_argument', 0, { session: { uploadId, sender: 'x'.repeat(65) } }],
    ['no session', 'not_found', 0, { session: { uploadId: `u_${'0'.repeat(32)}` } }],
    ['a file', 'invalid_argument', 0, { file: { name: 'other' } }],
    ['another size', 'invalid_argument', 0, { chunksDigest: { ...chunksDigest, sizeBytes: 1n } }],
    ['too few checksums', 'invalid_argument', 0, {}, short],
    ['a wrong checksum', 'corrupt', 0, {}, named(wrongFirst)],
    ['a missing chunk', 'not_found', 0, {}, named([absent])],
    ['a stranger', 'not_found', 0, {}, named(chunks), stranger],
  ] as [string, string, number, object, Request?, TeamCaller?][]) {
    expect.soft(await append(caller, uploadId, offset, header, step), label).toBe(code);
  }
  await session.refresh();
  expect(session.uploadedSize).toBe(0);
});

it('deletes a session whose chunks lack their digest', async () => {
  const { uploadId } = await files.createUploadSession('wrong', bytes.length);
  const steps = [named([chunks[1]!, chunks[0]!]), named(chunks.slice(2))];
  expect(await append(teams.root, uploadId, 0, {}, ...steps)).toBe('digest_mismatch');
  expect(await files.listUploadSessions({ name: 'wrong' })).toEqual([]);
});

it.each(['a step', 'a base'])("lets no false checksum of %s get into another caller's upload", async (source) => {
  const name = `victim/${source}`;
  const liar = await teams.scoped({ victim: everything });
  const { uploadId } = await (await liar.client.files()).createUploadSession(name, bytes.length);
  // The server checks the first chunk. The second has the checksum of the victim's bytes, but other content.
  const { digest } = await liar.client.put(noise(4, chunks[1]!.digest.size));
  const claimed = [chunks[0]!, { digest, sha256: chunks[1]!.sha256 }];
  const base = { kind: { case: 'manifest', value: (await liar.client.put(encodeLeaf(claimed))).digest.hash } };
  const reuse = { steps: [{ baseStart: 0n, length: BigInt(sizeOf(claimed)), reusesChunks: true }] };
  const [header, step] = source === 'a base' ? [{ base }, reuse] : [{}, named(claimed)];
  expect(await append(liar, uploadId, 0, header, step)).toBe('ok');
  await files.uploadResumable(name, bytes.length, (start) => bytes.subarray(start));
  await expectLikeStored(name);
});

it('lets a job with a new token continue a delta, although the quota has no room for a second session', async () => {
  const content = noise(9, 8 * mib);
  await files.upload('large', content);
  const listed = Array.from(new WholeChunks(createCutter(chunking), mib).push(content), chunkOf).slice(0, 70);
  await (await teams.root.client.access()).setNamespace({ namespace: 'job', quotaBytes: 12 * mib });
  const first = await teams.scoped({ job: everything });
  const { uploadId } = await (await first.client.files()).createUploadSession('job/file', content.length);
  const end = sizeOf(listed) + 10;
  const steps = [named(listed), sent(content.subarray(sizeOf(listed), end))];
  expect(await append(first, uploadId, 0, { chunksDigest: undefined }, ...steps)).toBe('ok');
  const progress: number[] = [];
  const second = await (await teams.scoped({ job: everything })).client.files();
  await second.uploadResumable('job/file', content.length, (start) => content.subarray(start), {
    onProgress: (count) => progress.push(count),
  });
  expect(progress[0]).toBe(end);
  expect(content.equals(await files.download('job/file'))).toBe(true);
});

it.each([
  { route: 'by chunks', stored: 'other', target: 'new', seed: 5 },
  { route: 'against a base', stored: 'edited', target: 'edited', seed: 7 },
])('continues an upload $route on a link that keeps breaking', async ({ stored, target, seed }) => {
  const [old, fresh] = [noise(seed, 9 * mib), noise(seed + 1, 9 * mib)];
  await files.upload(stored, old);
  const proxy = await startCuttingProxy(teams.url);
  proxy.cutAfterBytesToServer = 4 * mib;
  const client = new FileClient({ addresses: [proxy.url], token: teams.root.token, retryIntervalMilliseconds: 20 });
  onTestFinished(() => proxy.close().finally(() => client.close()));
  const content = Buffer.concat([old.subarray(0, 5 * mib), fresh, old.subarray(5 * mib)]);
  const progress: number[] = [];
  await client.upload(target, content, { onProgress: (count) => progress.push(count) });
  expect(proxy.bytesToServer).toBeLessThan(15 * mib);
  expect(content.equals(await files.download(target))).toBe(true);
  expect(progress).toEqual(progress.toSorted((a, b) => a - b));
  expect(new Set(progress).size).toBeGreaterThan(8);
  expect(progress.at(-1)).toBe(content.length);
});
