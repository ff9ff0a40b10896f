// In each interface, a call that changes data refuses a name that it does not know, and a read ignores it.

import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { exitCodes } from '../../src/cli/terminal/exit-codes.js';
import * as browser from '../../src/client/browser.js';
import { type CairnClient, connect, type FileClient } from '../../src/client/client.js';
import { runCairn } from '../support/processes/cairn-process.js';
import { type FormFile, formHeaders, formOf } from '../support/protocols/multipart.js';
import { type CallOptions, FileServer } from '../support/servers/file-server.js';

let server: FileServer;
let client: CairnClient;
let files: FileClient;
/** A file with two versions, and a session that would add a third. */
let ids: Record<string, string>;
const hex = '0'.repeat(64);

beforeAll(async () => {
  server = await FileServer.start({ gateways: ['bazel', 'http', 'turbo', 'nx', 'lfs'] });
  client = connect(server.url);
  files = await client.files();
  await files.upload('d/a', 'first');
  const { file_id } = await files.upload('d/a', 'second');
  ids = { FILE: file_id, UPLOAD: (await files.createUploadSession('d/a', 0)).uploadId, HEX: hex };
});
afterAll(async () => {
  client.close();
  await server.close();
});

function send(line: string, options?: CallOptions) {
  const [method, path] = line.replace(/FILE|UPLOAD|HEX/, (name) => ids[name]!).split(' ');
  return server.ask(method!, path!.startsWith('/') ? path! : `/api/v1/${path}`, options);
}

async function expectUnchanged(): Promise<void> {
  expect((await files.versions('d/a')).versions.map(({ version }) => version)).toEqual([2, 1]);
}

const setNamespace = 'POST /cairn.v1.AccessService/SetNamespace';
const file = { name: 'd/a', content: 'third' };
const field = (name: string, content: string) => ({ field: name, name: '', content });
const form = (...parts: FormFile[]) => ({
  headers: formHeaders,
  body: Buffer.from(`${formOf(...parts)}`.replaceAll('; filename=""', '')),
});
const tus = (more = '') => ({
  headers: { 'tus-resumable': '1.0.0', 'upload-length': '0', 'upload-metadata': `filename ${btoa('d/a')}${more}` },
});

describe('the server', () => {
  it.each<[string, string, CallOptions?]>([
    ['version', 'DELETE files/FILE?version=1'],
    ['version', 'DELETE files/FILE?version=2'],
    ['version', 'DELETE files/FILE', { json: { version: 1 }, version: 'h2' }],
    ['file-version', 'DELETE files/FILE?file-version=1'],
    ['keep_last', 'DELETE files/FILE?keep_last=1'],
    ['name', 'DELETE files/FILE?name=b'],
    ['dry_run', 'POST files/FILE/versions/prune?dry_run=true', { json: { keep_last: 1 } }],
    ['keepDaily', 'POST files/FILE/versions/prune', { json: { keep_last: 1, keepDaily: 7 } }],
    ['if_version', 'POST files/FILE/versions/1/restore?if_version=1'],
    ['if_match', 'POST files/FILE/rename', { json: { file_name: 'b', if_match: 'x' } }],
    ['overwrite', 'POST files?overwrite=false', form(file)],
    ['if_exists', 'POST files', form(file, field('if_exists', 'fail'))],
    ['if_exists', 'POST files', form({ ...file, content: 'x'.repeat(2 ** 21) }, field('if_exists', 'fail'))],
    ['if_exists', 'POST files/batch', form(field('if_exists', 'fail'), file)],
    ['ifExists', 'POST files/batch?ifExists=fail', form(file)],
    ['if_exists', 'POST files/stored?if_exists=fail', { json: { file_name: 'd/a', manifest: `blake3:${hex}` } }],
    ['if_exists', 'POST uploads?if_exists=fail', { json: { file_name: 'd/a', file_size: 0 } }],
    ['ifMatch', 'POST uploads/UPLOAD/complete?ifMatch=x'],
    ['dry_run', 'DELETE uploads/UPLOAD?dry_run'],
    ['if_exists', 'POST tus?if_exists=fail', tus()],
    ['if_exists', 'POST tus', tus(`,if_exists ${btoa('fail')}`)],
    ['only', 'POST folders/move?only=b', { json: { from: 'd/', to: 'e/' } }],
    ['if_version', 'POST folders/snapshot', { json: { prefix: 'd/', tree_name: 't', if_version: 0 } }],
    ['path', 'POST folders/open', { json: { tree: 't', prefix: 'd/', path: 'b' } }],
    ['dry_run', 'POST rebalance/start', { json: { strategy: 'balance_by_capacity', dry_run: true } }],
    ['parts_only', 'DELETE /blobs/HEX?parts_only=true'],
    ['dry_run', 'DELETE /cache/n/k?dry_run=1'],
    ['dry_run', 'DELETE /lfs/r/objects/HEX?dry_run=1'],
    ['if_exists', 'PUT /cache/n/k?if_exists=fail'],
    ['ifmatch', 'PUT /files/d/a?ifmatch=x'],
    ['version', 'DELETE /files/d/a?version=1'],
    ['if_exist', 'POST files?if_exist=fail', form(file)],
    ['if_exist', 'POST files', form(field('if_exist', 'fail'), file)],
    ['if_exist', 'POST uploads', { json: { file_name: 'd/a', file_size: 0, if_exist: 'fail' } }],
    [
      'sendr',
      'POST uploads',
      { json: { file_name: 'b', file_size: 0, copy_of: { upload_id: 'u', uploaded_size: 0, sendr: 'a' } } },
    ],
    ['afer', 'PUT uploads/UPLOAD?offset=0&afer=a'],
    [
      'vesion',
      'DELETE files/FILE',
      {
        headers: { 'content-type': 'application/x-www-form-urlencoded' },
        body: Buffer.from('vesion=1'),
        version: 'h2',
      },
    ],
    ['If-Match', 'POST tus', tus(`,If-Match ${btoa('x')}`)],
    ['copies', 'POST /blobs?copies=3'],
    ['at', 'POST /streams/s?at=0'],
    ['team', 'PUT /v8/artifacts/k?team=web'],
    ['why', 'PUT /v1/cache/k?why=1'],
    ['force', 'POST /lfs/r/locks/1/unlock?force=true'],
    ['expectedVersoin', 'POST /cairn.v1.TreeService/SetNamedTree', { json: { name: 't', expectedVersoin: 1 } }],
    ['ifMach', 'POST /cairn.v1.FileService/DeleteFile', { json: { name: 'd/a', ifMach: 'x' } }],
    ['why', 'POST /cairn.v1.BlobService/BatchWrite', { json: { why: 1 } }],
    ['why', 'POST /cairn.v1.BlobService/BatchWrite', { json: { why: 1 }, version: 'h2' }],
    ['READ', 'POST /cairn.v1.AccountService/CreateToken', { json: { operations: ['READ'] } }],
    ['content-range', 'PUT /cache/n/k', { headers: { 'content-range': 'bytes 0-0/2' }, body: Buffer.from('a') }],
    ['if_exists', 'PUT /ac/HEX?if_exists=fail'],
    ['if_exists', 'PUT /v8/artifacts/k?if_exists=fail'],
    ['grants', 'POST /cairn.v1.AccountService/CreateToken', { json: { grants: [{ namespace: 'a' }] } }],
    ['allow', 'POST /cairn.v1.AccountService/CreateScopedToken', { json: { grants: [{ allow: ['read'] }] } }],
    ['path', 'POST /cairn.v1.AccessService/CreateLink', { json: { treeName: 't', expiresIn: 9, path: 'a' } }],
    ['keep_daily', setNamespace, { json: { namespace: 'd', keep: { last: 1, keep_daily: 7 } } }],
    ['keepLast', setNamespace, { json: { namespace: 'd', keep: { keepLast: 3 } } }],
    ['days', setNamespace, { json: { namespace: 'd', keep: { last: 1, days: 5 } } }],
    ['keepDaily', setNamespace, { json: { namespace: 'd', keep: { last: 1 }, keepDaily: 7 } }],
    ['yearly', 'POST /cairn.v1.AccessService/PreviewNamespace', { json: { namespace: 'd', keep: { yearly: 5 } } }],
    ['keep_yearly', 'POST files/FILE/versions/prune', { json: { keep_last: 1, keep_yearly: 5 } }],
    ['dryRun', 'POST /cairn.v1.BlobService/Delete', { json: { dryRun: true } }],
    ['version', 'POST /cairn.v1.BlockService/DeleteNumberedFile', { json: { ino: 1, version: 1 } }],
    ['digest', 'POST /cairn.v1.RetentionService/RemovePins', { json: { name: 'p', digest: hex } }],
    ['streamId', 'POST /cairn.v1.StreamService/DeleteStream', { json: { streamKey: 's', streamId: 'i' } }],
    ['version', 'POST /cairn.v1.TreeService/DeleteNamedTree', { json: { name: 't', version: 1 } }],
  ])('refuses %s in %s', async (name, line, options) => {
    const { status, body } = await send(line, options);
    // The decoder of JSON messages quotes the name.
    expect([status, `${body}`.replaceAll('\\"', "'")]).toEqual([400, expect.stringMatching(`${name} is |'${name}'`)]);
    await expectUnchanged();
  });

  it('refuses an unknown field in the envelope of a streaming call', async () => {
    const json = Buffer.from('{"namespace":"http/n","dryRun":true}');
    const { body } = await send('POST /cairn.v1.RetentionService/ClearNamespace', {
      headers: { 'content-type': 'application/connect+json' },
      body: Buffer.concat([Buffer.of(0, 0, 0, 0, json.length), json]),
    });
    expect(`${body}`).toContain('invalid_argument');
  });

  it.each<[number, string, CallOptions?]>([
    [409, 'POST uploads/UPLOAD/complete?if_exists=fail'],
    [412, 'DELETE uploads/UPLOAD', { headers: { 'if-unmodified-since': new Date(0).toUTCString() } }],
    [409, 'POST files?if_exists=fail', form(file)],
    [
      200,
      'POST files',
      form(field('name', 'b'), field('type', 'text/plain'), field('relativePath', 'null'), { ...file, name: 'b' }),
    ],
    [201, 'POST tus', { headers: { ...tus(`,caption ${btoa('x')}`).headers, 'upload-length': '1' } }],
    [200, 'PUT /v8/artifacts/k?teamId=team_1&slug=web', { body: Buffer.from('a') }],
    [200, 'POST /v8/artifacts/events?why=1'],
    [200, 'GET files?why=1'],
    [200, 'POST files/batch/digests?why=1', { json: { files: [], why: 1 } }],
    [200, 'POST /cairn.v1.BlobService/FindMissing', { json: { why: 1 } }],
    [200, 'POST /cairn.v1.AccountService/ListUsers', { json: { why: 1 } }],
    [404, 'DELETE files/f_000000000000', { json: {}, version: 'h2' }],
    [404, 'DELETE files/f_000000000000', { headers: { 'content-type': 'application/json' } }],
    [200, setNamespace, { json: { namespace: 'e', keep: { last: 1, withinSeconds: 2 } } }],
    [200, 'POST /cairn.v1.BlobService/Delete', { json: { parts_only: true } }],
    [200, 'POST /cairn.v1.AccessService/CreateLink', { json: { file: { name: 'd/a', version: 1 }, expiresIn: 9 } }],
  ])('responds with %d to %s', async (status, line, options) => {
    expect((await send(line, options)).status).toBe(status);
    await expectUnchanged();
  });

  it('refuses an unknown parameter in each route whose description says so, and in no read', async () => {
    const paths: Record<string, object> = JSON.parse(`${(await send('GET openapi.json')).body}`).paths;
    for (const [path, methods] of Object.entries(paths)) {
      for (const [method, { description }] of Object.entries(methods)) {
        const { body } = await send(`${method.toUpperCase()} ${path.replace(/[{][a-z_]+[}]/g, 'x')}?why=1`);
        const changes = method !== 'get' && !/batch.(download|digests)$/.test(path);
        expect([method, path, `${body}`.includes('why is not'), description !== undefined]).toEqual([
          method,
          path,
          changes,
          changes,
        ]);
      }
    }
  });

  it('warns that a deletion without the parameter removes all versions', async () => {
    for (const line of ['DELETE files/FILE?keep_last=1', 'DELETE /files/d/a?version=1'])
      expect(`${(await send(line)).body}`).toContain('deletes all versions');
  });
});

describe('the library', () => {
  const large = Buffer.alloc(2 ** 21);
  const grant = { namespace: 'a', operations: ['read'] };
  const upload = {
    ifMach: '*',
    if_exists: 'fail',
    failIfExists: true,
    overwrite: false,
    ifNoneMatch: '*',
    expectedVersion: 1,
  };
  const deletion = { version: 1, fileVersion: 1, keepLast: 1, dryRun: true };
  const rule = { keepDaily: 7, dryRun: true };
  const pruning = { daily: 7, dry_run: true, before: 2 };
  const content = new Blob(['x']);
  const calls: [string, object, (given: object) => Promise<unknown>][] = [
    ['upload', upload, (o) => files.upload('d/a', large, o)],
    ['uploadStream', upload, (o) => files.uploadStream('d/a', 1, 'x', o)],
    ['uploadResumable', upload, (o) => files.uploadResumable('d/a', large.length, () => large, o)],
    ['uploadBatch', { ifMatch: '*' }, (o) => files.uploadBatch([file], o)],
    ['a file of a batch', { ifExists: 'fail' }, (o) => files.uploadBatch([{ ...file, ...o }])],
    [
      'storeFiles',
      { ifExists: 'fail' },
      (o) =>
        browser.storeFiles(
          { blobs: client, files: new browser.FileClient({ addresses: [server.url] }) },
          [{ name: 'd/a', content }],
          o,
        ),
    ],
    ['createUploadSession', { ifMatch: '*' }, (o) => files.createUploadSession('d/a', 0, o)],
    ['resume', { ifExists: 'fail' }, async (o) => files.resume(await files.createUploadSession('d/a', 0), '', o)],
    ['addStored', upload, (o) => files.addStored('d/a', hex, o)],
    ['delete', { ...deletion, file_name: 'b', if_match: 'x' }, (o) => files.delete('d/a', o)],
    ['rename', { dryRun: true }, (o) => files.rename('d/a', 'e', o)],
    ['restore', { ifVersion: 1 }, (o) => files.restore('d/a', 1, o)],
    ['moveFolder', { only: ['b'] }, (o) => files.moveFolder('d/', 'e/', o)],
    ['snapshot', { exclude: ['a'] }, (o) => files.snapshot('d/', 't', o)],
    ['openTree', { version: 1 }, (o) => files.openTree('t', 'd/', o)],
    ['the rule for files', rule, (o) => files.prune('d/a', { last: 1, ...o }).next()],
    ['prune', pruning, (o) => files.prune('d/a', { last: 1 }, o).next()],
    ['copy', { ifExist: 'fail' }, (o) => files.copy('d/a', 'e', o)],
    ['complete', { ifMach: '*' }, async (o) => (await files.createUploadSession('d/a', 0)).complete(undefined, o)],
    ['uploadToLink', { overwrite: false }, (o) => browser.uploadToLink(`${server.url}/links/upload/x`, 'x', o)],
    ['startRebalance', { rate: 1 }, (o) => files.startRebalance(o)],
    ['put', { expected: hex }, (o) => client.put('x', o)],
    ['putFile', { copies: 2 }, (o) => client.putFile(import.meta.filename, o)],
    ['putSmall', { copies: 2 }, (o) => client.putSmall([], o)],
    ['putMany', { copies: 2 }, (o) => client.putMany([], o)],
    ['pin', { seconds: 9 }, async (o) => (await client.retention()).pin('p', hex, o)],
    ['streams.append', { offset: 0 }, async (o) => (await client.streams()).append('s', ['x'], o)],
    ['streams.publish', { at: 0 }, async (o) => (await client.streams()).publish('s', [], o)],
    ['blocks.append', { index: 0 }, async (o) => (await client.blocks()).append(1, [], o)],
    ['trees.removePath', { maxRemove: 1 }, async (o) => (await client.namedTrees()).removePath('t', 'a', o)],
    ['blobs.delete', { dryRun: true, asParts: true }, (o) => client.delete([hex], o)],
    ['trees.set', { ifVersion: 0 }, async (o) => (await client.namedTrees()).set('t', hex, o)],
    ['trees.delete', deletion, async (o) => (await client.namedTrees()).delete('t', o)],
    ['trees.prune', rule, async (o) => (await client.namedTrees()).prune('t', { last: 1, ...o }).next()],
    ['blocks.write', { ifVersion: 1 }, async (o) => (await client.blocks()).write(1, 'x', o)],
    ['blocks.truncate', { dryRun: true }, async (o) => (await client.blocks()).truncate(1, 0, o)],
    ['blocks.remove', { ...deletion, index: 0 }, async (o) => (await client.blocks()).remove(1, o)],
    ['blocks.prune', pruning, async (o) => (await client.blocks()).prune(1, { last: 1 }, o).next()],
    ['streams.stop', { streamId: 'i' }, async (o) => (await client.streams()).stop('s', o)],
    ['streams.remove', { streamId: 'i' }, async (o) => (await client.streams()).remove('s', o)],
    ['collect', { dryRun: true }, async (o) => (await client.retention()).collect(o).next()],
    ['clearNamespace', { key: 'k' }, async (o) => (await client.retention()).clearNamespace('http/n', o)],
    ['deleteCacheKey', { dryRun: true }, async (o) => (await client.retention()).deleteCacheKey('http/n', 'k', o)],
    ['unpin', { hash: hex }, async (o) => (await client.retention()).unpin('p', undefined, o)],
    [
      'createToken',
      { namespace: 'a', allow: ['read'], role: 'reader', username: 'ann', expiresIn: 9, expiresAt: new Date() },
      async (o) => (await client.accounts()).createToken(o),
    ],
    [
      'a grant',
      { allow: ['read'] },
      async (o) => (await client.accounts()).createToken({ grants: [{ ...grant, ...o }] }),
    ],
    ['setGrant', { seconds: 9 }, async (o) => (await client.accounts()).setGrant('ann', { ...grant, ...o })],
    [
      'addAccount',
      { namespace: 'a' },
      async (o) => (await client.accounts()).addAccount({ name: 'ann', roles: ['writer'], ...o }),
    ],
    [
      'a tree link',
      { path: 'a', version: 1, expires: '1m' },
      async (o) => (await client.access()).createLink({ tree: 't', ...o }),
    ],
    [
      'a file link',
      { version: 1, length: 9, expiresIn: 1 },
      async (o) => (await client.access()).createLink({ file: 'd/a' }, 9, o),
    ],
    [
      'setNamespace',
      { writeOnce: true, public: false, quota: 9 },
      async (o) => (await client.access()).setNamespace({ namespace: 'a', ...o }),
    ],
  ];

  it.each(calls)('refuses in %s each of %o', async (_, options, call) => {
    for (const [id, value] of Object.entries(options)) {
      await expect(call({ [id]: value })).rejects.toMatchObject({ code: 'invalid_argument', subject: { id } });
    }
    await expectUnchanged();
  });

  it('deletes a file by its only version', async () => {
    const { file_id } = await files.upload('single', 'x');
    expect((await send(`DELETE files/${file_id}?version=2`)).status).toBe(400);
    await expect(files.delete('single', 2 as never)).rejects.toThrow("is not the file's only version");
    await files.delete('single', { version: 1 });
    expect(await files.find('single')).toBeUndefined();
  });
});

it.each([
  ['--version', 'file rm d/a --version 1'],
  ['--file-version', 'file rm d/a --file-version 1'],
  ['--dry-run', 'file rm d/a --dry-run'],
  ['--allow', 'token create --namespace a=read,write --allow read'],
])('the command refuses %s in %s', async (flag, line) => {
  const result = await runCairn(line.split(' '), { server: server.url });
  expect(result).toMatchObject({ code: exitCodes.usage, stderr: expect.stringContaining(flag) });
  await expectUnchanged();
});
