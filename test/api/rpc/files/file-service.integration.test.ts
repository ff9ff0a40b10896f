import { createHash } from 'node:crypto';
import { mkdtemp, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { gzipSync } from 'node:zlib';
import { type Client, Code, createClient, type Interceptor } from '@connectrpc/connect';
import { createConnectTransport, createGrpcWebTransport } from '@connectrpc/connect-node';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { FileService } from '../../../../src/gen/cairn/v1/file_service_pb.js';
import { hashBytes } from '../../../../src/lib/blake3/hasher.js';
import { collect } from '../../../conformance/wire-blobs.js';
import { everything, startTeams, type Teams } from '../../../support/access/teams.js';
import { seededRandom } from '../../../support/simulation/random.js';

const large = Buffer.from(seededRandom(1).bytes(1_300_000));
const [one, two] = [Buffer.from('one'), Buffer.from('two')];
const fails = (call: Promise<unknown>, code: Code) => expect(call).rejects.toMatchObject({ code });
const pathOf = (method: string) => `/${FileService.typeName}/${method}`;

describe.each([
  { title: 'gRPC-Web in a worker', settings: { workers: 1 }, isJson: false },
  { title: 'JSON on the fast path', settings: {}, isJson: true },
  { title: 'the general handler', settings: { fastPath: false }, isJson: false },
])('$title', ({ settings, isJson }) => {
  let directory: string;
  let teams: Teams;
  let files: Client<typeof FileService>;

  beforeAll(async () => {
    directory = await mkdtemp(join(tmpdir(), 'cairn-file-rpcs-'));
    teams = await startTeams(join(directory, 'data'), { auditLog: join(directory, 'audit'), ...settings });
    const asRoot: Interceptor = (next) => (call) => {
      call.header.set('authorization', `Bearer ${teams.root.token}`);
      return next(call);
    };
    const options = { baseUrl: teams.url, httpVersion: '1.1' as const, interceptors: [asRoot] };
    files = createClient(
      FileService,
      isJson
        ? createConnectTransport({ useBinaryFormat: false, useHttpGet: true, ...options })
        : createGrpcWebTransport(options),
    );
  });
  afterAll(async () => {
    await teams.close();
    await rm(directory, { recursive: true });
  });

  const read = async (request: Parameters<typeof files.readFile>[0]) =>
    Buffer.concat((await collect(files.readFile(request))).map(({ data }) => data));
  const write = async (name: string, data: Uint8Array = one, options = {}) =>
    (await files.writeFile({ name, data, ...options })).file!;
  const begin = async (name: string, data: Uint8Array, options = {}) =>
    (await files.createFileUpload({ name, size: BigInt(data.length), ...options })).upload!.uploadId;

  it('shares its files and versions with /files', async () => {
    const name = 'shared/ü +.txt';
    const first = await write(name, one, { contentType: 'text/plain' });
    expect(first).toMatchObject({ name, version: 1n, size: 3n, contentType: 'text/plain' });
    expect(await teams.root.status(`PUT /files/${encodeURI(name)}`, two, { 'if-match': `"${first.etag}"` })).toBe(200);
    expect([await read({ name }), await read({ name, version: 1n })]).toEqual([two, one]);
    expect((await files.getFile({ name, version: 1n })).file).toEqual(first);
    await fails(files.getFile({ name, version: 2n ** 64n - 1n }), Code.NotFound);
    await fails(read({ name: 'shared' }), Code.NotFound);
    await fails(files.getFile({}), Code.InvalidArgument);
  });

  it('reads ranges, and describes the version in the first response', async () => {
    const file = await write('ranges', large);
    const { length: size } = large;
    for (const [start, length] of [
      [0, size],
      [70_000, 9],
      [5, 600_000],
      [size - 2, 2 ** 60],
      [size, 1],
      [3, 0],
    ] as const) {
      const all = await collect(files.readFile({ name: 'ranges', offset: BigInt(start), length: BigInt(length) }));
      expect(Buffer.concat(all.map(({ data }) => data)).equals(large.subarray(start, start + length))).toBe(true);
      expect(all.map((each) => each.file)).toEqual([file, ...all.slice(1).map(() => undefined)]);
    }
    await fails(read({ name: 'ranges', offset: BigInt(size + 1) }), Code.OutOfRange);
    await write('empty', new Uint8Array(0));
    expect(await read({ name: 'empty' })).toHaveLength(0);
  });

  // The numbers of a name begin again only after a purge.
  it.each([
    { purge: true, code: Code.FailedPrecondition },
    { purge: false, code: Code.NotFound },
  ])('resumes a read after a new version, but not in another file of that name (purge: $purge)', async (after) => {
    const { name, version, etag } = await write(`replaced-${after.purge}`);
    const rest = { name, version, offset: 1n, ifMatch: etag };
    await write(name, two);
    expect(await read(rest)).toEqual(one.subarray(1));
    await files.deleteFile({ name, purge: after.purge });
    await write(name, two);
    await fails(read(rest), after.code);
  });

  it('pages through a folder, and through versions while more are added', async () => {
    for (const name of ['a', 'b/1', 'b/2', 'c', 'c', 'c']) await write(`list/${name}`);
    const page = await files.listFolder({ folder: 'list/', pageSize: 2 });
    expect(page).toMatchObject({ files: [{ name: 'list/a' }], folders: ['list/b/'] });
    const rest = await files.listFolder({ folder: 'list/', pageToken: page.nextPageToken });
    expect(rest).toMatchObject({ files: [{ name: 'list/c', version: 3n }], folders: [], nextPageToken: '' });
    await fails(files.listFolder({ pageToken: page.nextPageToken }), Code.InvalidArgument);
    await fails(files.listFolder({ folder: 'list' }), Code.InvalidArgument);
    const newest = await files.listFileVersions({ name: 'list/c', pageSize: 2 });
    expect(newest).toMatchObject({
      versions: [{ version: 3n, writer: { account: 'root' } }, { version: 2n }],
      totalCount: 3n,
    });
    await write('list/c');
    const oldest = await files.listFileVersions({ name: 'list/c', pageSize: 1, pageToken: newest.nextPageToken });
    expect(oldest).toMatchObject({ versions: [{ version: 1n }], nextPageToken: '' });
  });

  const writes: Record<string, typeof write> = {
    WriteFile: write,
    async CopyFile(newName, data, options) {
      const { name } = await write('source', data);
      return (await files.copyFile({ name, newName, ...options })).file!;
    },
    async CompleteFileUpload(name, data = one, options) {
      const uploadId = await begin(name, data, options);
      await files.uploadFilePart({ uploadId, data });
      return (await files.completeFileUpload({ uploadId, ...options })).file!;
    },
  };

  it.each(Object.entries(writes))('%s obeys every option, and the quota', async (name, store) => {
    const sha256 = createHash('sha256').update(one).digest();
    const options = { failIfExists: true, idempotencyKey: 'key', sha256 };
    const first = await store(name, one, options);
    await fails(store(name, two, { failIfExists: true }), Code.AlreadyExists);
    await fails(store(name, two, { ifMatch: '' }), Code.FailedPrecondition);
    await fails(store(`${name}.new`, two, { ifMatch: first.etag }), Code.FailedPrecondition);
    await fails(store(name, two, { sha256 }), Code.InvalidArgument);
    await fails(store(name, two, { copiesMin: 3 }), Code.FailedPrecondition);
    expect(await store(name, two, { ifMatch: first.etag })).toMatchObject({ version: 2n });
    await fails(store(name, one, { ifMatch: first.etag }), Code.FailedPrecondition);
    expect(await store(name, one, options)).toEqual(first);
    expect(await read({ name })).toEqual(two);
    await (await teams.root.client.access()).setNamespace({ namespace: 'small', quotaBytes: 10_000 });
    await fails(store('small/file', large.subarray(0, 20_000)), Code.ResourceExhausted);
  });

  it('lets only one of several conditional writes win', async () => {
    const { name, etag } = await write('contested');
    const outcomes = await Promise.allSettled(
      [1, 2, 3].map((byte) => write(name, Uint8Array.of(byte), { ifMatch: etag })),
    );
    expect(outcomes.filter(({ status }) => status === 'fulfilled')).toHaveLength(1);
  });

  it('finds an upload by its key, which has a limit', async () => {
    const request = { name: 'keyed upload', size: 2n, idempotencyKey: 'key' };
    const { uploadId } = (await files.createFileUpload(request)).upload!;
    await files.uploadFilePart({ uploadId, data: new Uint8Array(1) });
    expect((await files.createFileUpload(request)).upload).toMatchObject({ uploadId, offset: 1n });
    await files.abortFileUpload({ uploadId });
    await fails(files.createFileUpload({ ...request, idempotencyKey: 'k'.repeat(257) }), Code.InvalidArgument);
  });

  async function storeKeyed(name: string, data: Uint8Array, options = {}) {
    const request = { name, size: BigInt(data.length), idempotencyKey: 'key', ...options };
    const uploadId = await begin(name, data, request);
    await files.uploadFilePart({ uploadId, data });
    return { request, uploadId, file: (await files.completeFileUpload({ uploadId })).file };
  }

  it('reports a completed upload in a full quota, and lets the client repeat all its steps', async () => {
    await (await teams.root.client.access()).setNamespace({ namespace: 'once', quotaBytes: 30_000 });
    const { request, uploadId, file } = await storeKeyed('once/a', large.subarray(0, 20_000));
    await fails(files.getFileUpload({ uploadId }), Code.NotFound);
    const upload = { uploadId, offset: request.size };
    expect(await files.createFileUpload(request)).toMatchObject({ upload: { uploadId, offset: 0n }, file });
    for (const at of [0, 10_000]) {
      expect((await files.getFileUpload({ uploadId })).upload?.offset).toBe(BigInt(at));
      const part = { uploadId, offset: BigInt(at), data: large.subarray(at, at + 10_000) };
      expect((await files.uploadFilePart(part)).upload?.offset).toBe(BigInt(at + 10_000));
    }
    expect(await files.uploadFilePart(upload)).toMatchObject({ upload });
    await fails(files.uploadFilePart({ data: one, ...upload }), Code.Aborted);
    expect(await files.getFileUpload({ uploadId })).toMatchObject({ upload });
    expect((await files.completeFileUpload({ uploadId })).file).toEqual(file);
    await fails(files.getFileUpload({ uploadId }), Code.NotFound);
    await files.abortFileUpload({ uploadId: (await files.createFileUpload(request)).upload!.uploadId });
    expect((await files.getFile({ name: 'once/a' })).file).toEqual(file);
  });

  it('lets a repeated upload skip its parts if its checksum proves equal content', async () => {
    const sha256 = createHash('sha256').update(one).digest();
    const { request, uploadId, file } = await storeKeyed('proven', one, { sha256 });
    expect(await files.createFileUpload(request)).toMatchObject({ upload: { offset: 3n }, file });
    expect((await files.getFileUpload({ uploadId })).upload?.offset).toBe(3n);
    expect((await files.completeFileUpload({ uploadId })).file).toEqual(file);
  });

  it('never completes a repeated upload after other bytes, or with only some of its parts', async () => {
    const { request, uploadId, file } = await storeKeyed('edited', one);
    const send = (offset: bigint, text: string) => files.uploadFilePart({ uploadId, offset, data: Buffer.from(text) });
    await files.createFileUpload(request);
    await send(0n, 'o');
    await fails(files.completeFileUpload({ uploadId }), Code.InvalidArgument);
    await fails(send(1n, 'w'), Code.InvalidArgument);
    await fails(send(1n, 'ne'), Code.InvalidArgument);
    await fails(files.getFileUpload({ uploadId }), Code.InvalidArgument);
    await fails(files.completeFileUpload({ uploadId }), Code.InvalidArgument);
    expect(await teams.root.status(`POST /api/v1/uploads/${uploadId}/complete`)).toBe(400);
    await files.abortFileUpload({ uploadId });
    await fails(files.completeFileUpload({ uploadId }), Code.InvalidArgument);
    // A completion without any new part repeats its first response.
    expect((await files.createFileUpload(request)).upload?.offset).toBe(0n);
    expect((await files.completeFileUpload({ uploadId })).file).toEqual(file);
  });

  it('takes neither other terms nor a file that has gone for the completed upload', async () => {
    const { request } = await storeKeyed('terms', one);
    const expectNew = async (other = {}) => {
      const { upload, file } = await files.createFileUpload({ ...request, ...other });
      expect([upload?.offset, file]).toEqual([0n, undefined]);
    };
    for (const other of [
      { size: 4n },
      { contentType: 'a/b' },
      { sha256: new Uint8Array(32) },
      { failIfExists: true },
      { copiesMin: 1 },
    ])
      await expectNew(other);
    await files.renameFile({ name: 'terms', newName: 'renamed terms' });
    await expectNew();
    await write('terms', two, { idempotencyKey: 'key' });
    await expectNew();
  });

  it('tells a writer that cannot read a completed upload only whether all of it is equal', async () => {
    const { request, uploadId } = await storeKeyed('inbox/a', one);
    const writer = (await teams.scoped({ inbox: ['write'] })).rpc(FileService);
    expect((await writer.createFileUpload(request)).file?.etag).toMatch(/:0{64}$/);
    const send = (offset: bigint, text: string) => writer.uploadFilePart({ uploadId, offset, data: Buffer.from(text) });
    for (const first of ['t', 'o']) {
      await writer.createFileUpload(request);
      await fails(send(2n, 'e'), Code.Aborted);
      await send(0n, first);
      await fails(send(0n, first), Code.Aborted);
      expect((await writer.getFileUpload({ uploadId })).upload?.offset).toBe(1n);
      await expect(writer.completeFileUpload({ uploadId })).rejects.toThrow('1 of 3 bytes received');
      const ends = [() => send(1n, 'ne'), () => writer.completeFileUpload({ uploadId })];
      for (const end of ends) await (first === 'o' ? end() : expect(end()).rejects.toThrow('other content'));
    }
    await fails(writer.getFile({ name: 'inbox/a', withBlake3: true }), Code.PermissionDenied);
    const stranger = await teams.add('stranger', ['writer']);
    expect((await stranger.rpc(FileService).createFileUpload(request)).file).toBeUndefined();
  });

  it("gives the content's BLAKE3 on request", async () => {
    const contents = [Buffer.alloc(0), one, large];
    for (const data of contents) await write('hashed', data);
    for (const [index, data] of contents.entries()) {
      const { blake3 } = await files.getFile({ name: 'hashed', version: BigInt(index + 1), withBlake3: true });
      expect([...blake3]).toEqual([...hashBytes(data)]);
    }
    expect((await files.getFile({ name: 'hashed' })).blake3).toHaveLength(0);
  });

  it('resumes, completes and aborts uploads', async () => {
    const uploadId = await begin('parts', large);
    const first = { uploadId, data: large.subarray(0, 100_000) };
    await files.uploadFilePart(first);
    await fails(files.uploadFilePart(first), Code.Aborted);
    await fails(files.completeFileUpload({ uploadId }), Code.InvalidArgument);
    const { offset } = (await files.getFileUpload({ uploadId })).upload!;
    await fails(files.uploadFilePart({ uploadId, offset, data: large }), Code.InvalidArgument);
    await files.uploadFilePart({ uploadId, offset, data: large.subarray(Number(offset)) });
    expect(await files.completeFileUpload({ uploadId })).toEqual(await files.completeFileUpload({ uploadId }));
    expect((await read({ name: 'parts' })).equals(large)).toBe(true);
    const aborted = { uploadId: await begin('parts', one) };
    await files.abortFileUpload(aborted);
    await fails(files.getFileUpload(aborted), Code.NotFound);
    await fails(files.createFileUpload({ name: 'parts', size: 2n ** 63n }), Code.InvalidArgument);
  });

  it('renames and deletes on a condition, and audits every change', async () => {
    await (await teams.root.client.access()).setNamespace({ namespace: 'log', logsWrites: true });
    const { name, etag, fileId } = await write('log/old');
    const taken = await write('taken', two);
    await fails(files.renameFile({ name, newName: 'taken' }), Code.AlreadyExists);
    await fails(files.renameFile({ name, newName: 'new', ifMatch: taken.etag }), Code.FailedPrecondition);
    expect((await files.renameFile({ name, newName: 'new', ifMatch: etag })).file).toMatchObject({
      name: 'new',
      fileId,
    });
    await fails(read({ name }), Code.NotFound);
    await fails(files.deleteFile({ name: 'new', ifMatch: taken.etag }), Code.FailedPrecondition);
    await files.deleteFile({ name: 'new', ifMatch: etag });
    await fails(files.deleteFile({ name: 'new' }), Code.NotFound);
    for (const entry of [/"write".*"log\/old"/, /"move".*"new_name":"new"/, /"delete".*"name":"new"/])
      await expect.poll(() => readFile(join(directory, 'audit'), 'utf8')).toMatch(entry);
  });

  it('renames and copies into a folder', async () => {
    const { name } = await write('from/moved');
    expect((await files.copyFile({ name, newName: 'into/' })).file?.name).toBe('into/moved');
    await fails(files.renameFile({ name, newName: 'into/' }), Code.AlreadyExists);
    expect((await files.renameFile({ name, newName: '/' })).file?.name).toBe('moved');
    await write('marker/');
    expect((await files.renameFile({ name: 'marker/', newName: 'mark/' })).file?.name).toBe('mark/');
  });

  it('checks the rights to both names of a copy and a rename', async () => {
    await Promise.all([write('secret/a'), write('own/a')]);
    const member = (await teams.scoped({ own: everything, secret: ['delete'] })).rpc(FileService);
    for (const names of [
      { name: 'secret/a', newName: 'own/b' },
      { name: 'own/a', newName: 'secret/b' },
    ]) {
      await fails(member.copyFile(names), Code.PermissionDenied);
      await fails(member.renameFile(names), Code.PermissionDenied);
    }
    expect(await member.listFolder({})).toMatchObject({ files: [], folders: ['own/'], unreadable: false });
    for (const [folder, unreadable] of Object.entries({ 'own/none/': false, 'secret/': true, 'owner/': true }))
      expect(await member.listFolder({ folder })).toMatchObject({ files: [], unreadable });
  });

  it.each([
    ['WriteFile', { offset: 3 }],
    ['WriteFile', { expectedVersion: 7 }],
    ['DeleteFile', { version: 1 }],
    ['CreateFileUpload', { ifMatch: 'tag' }],
  ])('%s refuses %j, which it would not obey', async (method, restriction) => {
    const { name } = await write('restricted');
    expect(await teams.root.status(`POST ${pathOf(method)}`, { name, ...restriction })).toBe(400);
    expect(await read({ name })).toEqual(one);
  });

  it('serves only reads by GET, with the usual rights and limits', async () => {
    const { name } = await write('by-get');
    const get = (method: string, padding = 0, caller = teams.root) => {
      const message = gzipSync(JSON.stringify({ name }).padEnd(padding)).toString('base64url');
      return caller.http(`GET ${pathOf(method)}?encoding=json&base64=1&compression=gzip&message=${message}`);
    };
    expect(await get('DeleteFile')).toMatchObject({ status: 405 });
    expect(await get('GetFile')).toMatchObject({ status: 200, headers: { 'cache-control': 'private, no-cache' } });
    expect(await get('GetFile', 300_000)).toMatchObject({ status: 429 });
    expect(await get('GetFile', 300_000, teams.as(undefined))).toMatchObject({ status: 401 });
    expect(await teams.root.status(`GET ${pathOf('GetFile')}?encoding=grpc`)).toBe(415);
    expect(await teams.root.status(`GET ${pathOf('GetFile')}?encoding=json&compression=%0A`)).toBe(501);
  });
});
