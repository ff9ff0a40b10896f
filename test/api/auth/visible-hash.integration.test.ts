// What a caller without `read` still gets: successful calls, and the digests of its own content. The access matrix has the rest.

import { hash } from 'node:crypto';
import { Code, ConnectError } from '@connectrpc/connect';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { formatHash, hashHex, withheldHash } from '../../../src/base/digest.js';
import { ActionCache } from '../../../src/gen/build/bazel/remote/execution/v2/remote_execution_pb.js';
import { FileService } from '../../../src/gen/cairn/v1/file_service_pb.js';
import { StreamService } from '../../../src/gen/cairn/v1/stream_service_pb.js';
import { TierService } from '../../../src/gen/cairn/v1/tier_service_pb.js';
import { TreeService } from '../../../src/gen/cairn/v1/tree_service_pb.js';
import { digestBlob } from '../../../src/lib/blake3/hasher.js';
import { encodeCacheKey, recordKeyOf, storedNameOf } from '../../../src/names/cache-key/cache-key.js';
import { actionDigest, content, created, treeNode } from '../../support/access/named-operations.js';
import { startTeams, type TeamCaller, type Teams } from '../../support/access/teams.js';
import { runCairn } from '../../support/processes/cairn-process.js';
import { suiteDirectory } from '../../support/runner/suite-directory.js';

const directory = suiteDirectory('visible-hash');
const digest = formatHash(digestBlob(Buffer.from(content)).hash);
let teams: Teams;
/** Two tokens of one account. */
let ann: TeamCaller;
let bob: TeamCaller;

beforeAll(async () => {
  teams = await startTeams(directory);
  const rights = { inbox: ['write', 'delete'], open: ['write'] };
  [ann, bob] = [await teams.scoped(rights), await teams.scoped(rights)];
  await (await teams.root.client.access()).setNamespace({ namespace: 'open', isPublic: true });
});
afterAll(() => teams.close());

const dataOf = async (caller: TeamCaller, ...request: Parameters<TeamCaller['http']>) =>
  JSON.parse((await caller.http(...request)).text).data;
const stream = ({ token }: TeamCaller, ...args: string[]) =>
  runCairn(['stream', ...args, '--token', token!], { server: teams.url, input: content });

it('gives the digest of a stream only to the publisher of all its bytes', async () => {
  expect((await stream(ann, 'publish', 'inbox/own')).stdout).toContain(digest);
  const { stdout, stderr } = await stream(bob, 'stop', 'inbox/own');
  expect([stdout, stderr]).toEqual([
    expect.stringContaining(formatHash(withheldHash)),
    expect.stringContaining('withheld'),
  ]);

  await ann.rpc(StreamService).appendRecords({ streamKey: 'inbox/shared' });
  await created(bob.http('POST /streams/inbox/shared', content));
  expect((await stream(ann, 'stop', 'inbox/shared')).stdout).toContain(formatHash(withheldHash));
});

it('lets any writer complete a session, but only its creator copy it and get its digests', async () => {
  const terms = { file_name: 'inbox/session', file_size: content.length };
  const { upload_id } = await dataOf(ann, 'POST /api/v1/uploads', terms);
  await ann.http(`PUT /api/v1/uploads/${upload_id}?offset=0`, content);
  const copy = { ...terms, copy_of: { upload_id, uploaded_size: content.length } };
  expect(await dataOf(bob, 'POST /api/v1/uploads', copy)).toMatchObject({ uploaded_size: 0 });
  expect(await dataOf(ann, 'POST /api/v1/uploads', copy)).toMatchObject({ uploaded_size: content.length });
  expect(await dataOf(bob, `POST /api/v1/uploads/${upload_id}/complete`)).toMatchObject({ version: 1, chunks: [] });
  expect(await dataOf(ann, `POST /api/v1/uploads/${upload_id}/complete`)).toMatchObject({ chunks: [{ digest }] });
});

it.each(['before', 'after'])('does not name a chunk that was lost %s the first completion', async (when) => {
  const { upload_id } = await dataOf(ann, 'POST /api/v1/uploads', { file_name: 'inbox/lost', file_size: when.length });
  await ann.http(`PUT /api/v1/uploads/${upload_id}?offset=0`, when);
  const complete = `POST /api/v1/uploads/${upload_id}/complete`;
  if (when === 'after') await ann.http(complete);
  const lost = digestBlob(Buffer.from(when));
  await teams.root.client.delete([lost], { force: true });
  const { status, text } = await bob.http(complete, '', { 'cairn-checksum': `sha256:${'1'.repeat(64)}` });
  expect(status).toBe(when === 'after' ? 500 : 409);
  expect(text).not.toContain(hashHex(lost.hash));
});

it('shows the sessions of a public namespace only to callers with a right of their own there', async () => {
  const terms = { file_name: 'open/ann/unfinished', file_size: content.length };
  const { upload_id } = await dataOf(ann, 'POST /api/v1/uploads', terms);
  await ann.http(`PUT /api/v1/uploads/${upload_id}?offset=0`, content);
  const seenWith = async (rights: Record<string, string[]>) => {
    const caller = await teams.scoped(rights);
    const usage = await runCairn(['du', '--token', caller.token!], { server: teams.url });
    return [
      (await caller.http('GET /api/v1/uploads')).text.includes(upload_id),
      usage.stdout.includes(terms.file_name),
      await caller.status(`GET /api/v1/uploads/${upload_id}`),
      await caller.status(`GET /api/v1/uploads/${upload_id}/chunks`),
    ];
  };
  expect(await seenWith({ 'open/ann': ['write'] })).toEqual([true, true, 200, 200]);
  expect(await seenWith({ 'open/ann': ['read'] })).toEqual([true, true, 200, 200]);
  expect(await seenWith({ 'open/bob': ['read', 'write'] })).toEqual([false, false, 404, 404]);
});

it('hides the session of an upload link from other writers, which could guess its ID', async () => {
  const { url } = await (await teams.root.client.access()).createLink({ uploadFile: 'inbox/linked', bytesMax: 9 });
  const { upload_id } = await dataOf(teams.as(undefined), `POST ${new URL(url).pathname}/session`, { file_size: 9 });
  expect(await bob.status(`GET /api/v1/uploads/${upload_id}`)).toBe(404);
  expect(await teams.root.status(`GET /api/v1/uploads/${upload_id}`)).toBe(200);
});

it.each([9, 0])('does not publish the tus metadata of a public file that lacks %i bytes', async (length) => {
  const metadata = `filename ${btoa('open/a')},email ${btoa('ann@example.com')}`;
  const tus = { 'tus-resumable': '1.0.0', 'upload-length': `${length}`, 'upload-metadata': metadata };
  const { location } = (await ann.http('POST /api/v1/tus', '', tus)).headers;
  const responses = [];
  for (const caller of [teams.root, ann, bob, teams.as(undefined)])
    responses.push(await caller.http(`HEAD /api/v1/${location}`));
  expect(responses.map(({ status, headers }) => headers['upload-metadata'] ?? status)).toEqual([
    metadata,
    metadata,
    200,
    401,
  ]);
});

it('returns an equal tree of another writer without that writer', async () => {
  await ann.client.put(content);
  const { hash } = (await ann.client.put(treeNode)).digest;
  const set = async (caller: TeamCaller) =>
    (await caller.rpc(TreeService).setNamedTree({ name: 'inbox/tree', tree: hash })).tree!;
  expect((await set(ann)).writer).toBeDefined();
  const { tree, writer } = await set(bob);
  expect([Buffer.from(tree).toString('hex'), writer]).toEqual([hashHex(hash), undefined]);
});

it('does not return the equivalent result that a write-once key has kept', async () => {
  await (await teams.root.client.access()).setNamespace({ namespace: 'inbox/once', isWriteOnce: true });
  await ann
    .rpc(ActionCache)
    .updateActionResult({ instanceName: 'inbox/once', actionDigest, actionResult: { stdoutRaw: Uint8Array.of(1) } });
  // The same `stdout_raw`, and an empty `execution_metadata`.
  const { digest: blob } = await bob.client.put(Uint8Array.of(0x2a, 1, 1, 0x4a, 0));
  const name = storedNameOf({ namespace: 'bazel/inbox/once', key: `1/${actionDigest.hash}/1` });
  const records = [{ key: recordKeyOf(name), value: encodeCacheKey({ ...name, blob, details: {}, writtenAt: 1 }) }];
  expect((await bob.rpc(TierService).writeKeys({ records })).values[0]).toHaveLength(0);
});

it('gives the tag of an upload to another token that sends its checksum, and explains a tag of zeros', async () => {
  const [name, data, zeros] = ['inbox/renewed', Buffer.from(content), formatHash(withheldHash)];
  const { uploadId } = (await ann.rpc(FileService).createFileUpload({ name, size: BigInt(data.length) })).upload!;
  const files = bob.rpc(FileService);
  await files.uploadFilePart({ uploadId, data });
  const complete = (proof?: string) =>
    files.completeFileUpload({ uploadId, ...(proof && { sha256: hash('sha256', proof, 'buffer') }) }).then(
      ({ file }) => file!.etag,
      (error) => ConnectError.from(error).code,
    );
  const outcomes = [await complete('a guess'), await complete(), await complete('a guess'), await complete(content)];
  const { etag } = (await teams.root.rpc(FileService).getFile({ name })).file!;
  expect(outcomes).toEqual([Code.InvalidArgument, zeros, Code.InvalidArgument, etag]);
  const checksum = { 'cairn-checksum': `sha256:${hash('sha256', content)}` };
  expect((await dataOf(bob, `POST /api/v1/uploads/${uploadId}/complete`)).chunks).toEqual([]);
  expect((await dataOf(bob, `POST /api/v1/uploads/${uploadId}/complete`, undefined, checksum)).chunks).toHaveLength(1);

  await expect(files.writeFile({ name, ifMatch: zeros })).rejects.toMatchObject({
    code: Code.FailedPrecondition,
    message: expect.stringContaining('withheld'),
  });
  expect(await bob.http(`PUT /files/${name}`, 'next', { 'if-match': `"${zeros}"` })).toMatchObject({
    status: 412,
    text: expect.stringContaining('withheld'),
  });
  await files.writeFile({ name, ifMatch: etag });
});
