// A deleted file in its grace period, through the server's protocols and the command.

import { randomBytes } from 'node:crypto';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { kib } from '../../src/base/units.js';
import { FileService } from '../../src/gen/cairn/v1/file_service_pb.js';
import { startTeams, type TeamCaller, type Teams } from '../support/access/teams.js';
import { runCairn } from '../support/processes/cairn-process.js';
import { fieldOf, outcomeOf } from '../support/protocols/s3-writer.js';
import { suiteDirectory } from '../support/runner/suite-directory.js';

const directory = suiteDirectory('deleted-files');

describe.each([0, 2])('with %i workers', (workers) => {
  let teams: Teams;
  let root: TeamCaller;
  const run = (...args: string[]) => runCairn(args, { server: teams.url, env: { CAIRN_TOKEN: root.token! } });
  const cairn = async (...args: string[]) => {
    const { code, stdout, stderr } = await run(...args);
    expect(code, stderr).toBe(0);
    return stdout;
  };
  const write = async (name: string, ...contents: (string | Buffer)[]) => {
    for (const content of contents) expect(outcomeOf(await root.s3Writer.put(name, content))).toBe('200');
    return (await root.client.files()).info(name);
  };
  const deletedNames = async (prefix: string) =>
    (await Array.fromAsync((await root.client.files()).deleted({ prefix }))).map(({ file_name }) => file_name);
  const deleteVersion = async (name: string, versionId: string, headers = {}) =>
    outcomeOf(await root.s3Writer.get(name, { method: 'DELETE', query: { versionId }, headers }));

  beforeAll(async () => {
    teams = await startTeams(join(directory, `data-${workers}`), { workers, s3Writes: true });
    root = teams.root;
    await cairn('namespace', 'set', 'open', '--public', '--yes');
  });
  afterAll(() => teams.close());

  it('is absent for reads, listings, links and snapshots, also once its name is in use again', async () => {
    const [name, visitor] = ['open/gone/a.txt', teams.as(undefined)];
    const { file_id: id, manifest } = await write(name, 'first secret', 'second secret');
    await write('open/gone/b.txt', 'other');
    const { url } = await (await root.client.access()).createLink({ file: id });
    const paths = [
      `/files/${name}?version=1`,
      `/files/${name}?version=2`,
      `/api/v1/files/${id}`,
      `/api/v1/files/${id}/versions`,
    ];
    const statuses = () =>
      Promise.all([...paths, new URL(url, teams.url).pathname].map((path) => root.status(`GET ${path}`)));
    const byDigest = () => visitor.status(`GET /blobs/${manifest!.slice('blake3:'.length)}`);
    expect([await statuses(), await byDigest()]).toEqual([Array(5).fill(200), 200]);

    await root.s3Writer.delete(name);
    expect([await statuses(), await root.get(`/files/${name}`), await byDigest()]).toEqual([
      Array(5).fill(404),
      404,
      401,
    ]);
    expect(await cairn('file', 'ls', 'open/gone/')).not.toContain('a.txt');
    expect((await root.s3('files', { query: { versions: '', prefix: 'open/gone/' } })).text).not.toContain('a.txt');
    expect(await (await root.client.files()).snapshot('open/gone/', 'snapshot')).toMatchObject({ count: 1 });
    expect(await visitor.status('GET /api/v1/deleted-files?prefix=open/')).toBe(401);
    const stranger = await teams.scoped({ other: ['read'] });
    expect(await stranger.get('/api/v1/deleted-files?prefix=open/')).toContain('"files":[]');

    const again = await root.http(`PUT /files/${name}`, 'third');
    expect([again.status, JSON.parse(again.text).data.version]).toEqual([201, 3]);
    expect([await statuses(), await byDigest()]).toEqual([Array(5).fill(404), 401]);
  });

  it('outlasts GC, and returns with its id and its versions', async () => {
    const { file_id: id } = await write('back', 'first', 'second');
    await root.rpc(FileService).deleteFile({ name: 'back' });
    await cairn('gc');
    expect(await cairn('file', 'ls', '--deleted', 'back')).toMatch(new RegExp(`^${id}\t6\tback\t20.*Z\n$`));
    expect(await cairn('du')).toContain('(deleted) back');
    expect(await cairn('file', 'restore', 'back')).toBe('2\n');
    expect([await root.get(`/api/v1/files/${id}`), await root.get('/files/back?version=1')]).toEqual([
      'second',
      'first',
    ]);
    expect(await run('file', 'restore', 'back')).toMatchObject({
      code: 3,
      stderr: expect.stringContaining('no deleted file'),
    });
  });

  it('under --keep-within gives its only version to the file that has replaced it', async () => {
    await cairn('namespace', 'set', 'ml', '--keep-within', '7d', '--yes');
    await root.s3Writer.put('ml/table', 'good', { 'x-amz-meta-run': '1' });
    await root.s3Writer.delete('ml/table');
    await write('ml/table', 'bad');
    expect(await cairn('file', 'versions', 'ml/table')).toMatch(/^2\t3\t\S+\t\n1\t4\t\S+\tdeleted, kept until \S+\n$/);
    expect(await cairn('file', 'restore', 'ml/table', '1')).toBe('3\n');
    expect(await root.s3Writer.get('ml/table')).toMatchObject({ text: 'good', headers: { 'x-amz-meta-run': '1' } });
  });

  it('under --keep-within is also what a delete by versionId leaves, and returns with its folder', async () => {
    await write('ml/set/a', 'first', 'second');
    await write('ml/set/b', 'good');
    for (const versionId of ['1', '2']) await deleteVersion('ml/set/a', versionId);
    await root.s3Writer.delete('ml/set/b');
    await write('ml/set/b', 'bad');
    await cairn('gc');
    expect(await cairn('file', 'restore', '-r', 'ml/set')).toBe('2\tml/set/a\n3\tml/set/b\n');
    expect(await cairn('file', 'restore', '-r', 'ml/set')).toBe('');
    expect([await root.get('/files/ml/set/a'), await root.get('/files/ml/set/b')]).toEqual(['second', 'good']);
    expect([await cairn('file', 'restore', 'ml/set/a', '1'), await root.get('/files/ml/set/a')]).toEqual([
      '3\n',
      'first',
    ]);
    expect(await run('file', 'restore', '-r', 'ml/none')).toMatchObject({ code: 3 });
  });

  it('counts against no quota until it is restored', async () => {
    await cairn('namespace', 'set', 'quota', '--quota', '100KiB', '--yes');
    await write('quota/a', randomBytes(40 * kib), randomBytes(40 * kib));
    await expect
      .poll(async () => (await root.s3Writer.put('quota/a', randomBytes(40 * kib))).text)
      .toMatch(/Earlier versions of files take 40(\.0)? KiB.*--keep-last/);
    await root.s3Writer.delete('quota/a');
    await write('quota/b', randomBytes(90 * kib));
    expect((await run('file', 'restore', 'quota/a')).stderr).toContain('quota');
    await write('quota/a', 'small');
    expect(await deletedNames('quota/')).toEqual(['quota/a']);
  });

  it.each<[string, (name: string) => Promise<unknown>]>([
    ['rm', (name) => cairn('file', 'rm', '--yes', name)],
    ['rm-r', (name) => cairn('file', 'rm', '-r', '--yes', name.slice(0, -2))],
    ['http', (name) => root.http(`DELETE /files/${name}?purge=true`)],
    ['rpc', (name) => root.rpc(FileService).deleteFile({ name, purge: true })],
  ])('stays when %s purges its successor, which leaves none', async (how, purge) => {
    const name = `${how}/a`;
    await write(name, 'first', 'second');
    await root.s3Writer.delete(name);
    await write(name, 'new', 'newer');
    await purge(name);
    expect([await deletedNames(name), await root.get(`/files/${name}`)]).toEqual([[name], 404]);
    expect([await cairn('file', 'restore', name), await root.get(`/files/${name}`)]).toEqual(['2\n', 'second']);
  });

  it.each([['purged/a'], ['-r', 'purged']])('is purged by file rm --deleted %s', async (...args) => {
    await write('purged/a', 'first', 'second');
    await root.s3Writer.delete('purged/a');
    await write('purged/a', 'stays');
    expect((await run('file', 'rm', '--deleted', ...args)).stderr).toContain('1 deleted file with');
    expect(await run('file', 'rm', '--deleted', '--yes', ...args, 'none')).toMatchObject({ code: 3 });
    expect(await cairn('file', 'rm', '--deleted', '--dry-run', ...args)).toContain('purged/a');
    expect(await deletedNames('purged/')).toEqual(['purged/a']);
    await cairn('file', 'rm', '--deleted', '--yes', ...args);
    expect([await deletedNames('purged/'), await root.get('/files/purged/a')]).toEqual([[], 'stays']);
  });

  it('needs the rights to read and to write for a restore', async () => {
    await write('team/a', 'first', 'second');
    await root.s3Writer.delete('team/a');
    const restore = async (...operations: string[]) =>
      (await teams.scoped({ team: operations })).status('POST /api/v1/deleted-files/restore', { file_name: 'team/a' });
    expect([await restore('read'), await restore('write'), await restore('read', 'write')]).toEqual([403, 403, 200]);
  });

  it('replaces no write-once file, and none that fails the condition of the restore', async () => {
    const files = await root.client.files();
    for (const name of ['once/a', 'matched']) {
      await write(name, 'first', 'second');
      await root.s3Writer.delete(name);
    }
    await cairn('namespace', 'set', 'once', '--write-once', '--yes');
    await write('once/a', 'new');
    const writer = await (await teams.scoped({ once: ['read', 'write'] })).client.files();
    for (const version of [undefined, 1])
      await expect(writer.restore('once/a', version)).rejects.toMatchObject({ code: 'already_exists' });

    const { manifest: other } = await files.info('once/a');
    const refusal = { code: 'failed_precondition' };
    await expect(files.restore('matched', undefined, { ifMatch: other })).rejects.toMatchObject(refusal);
    const { manifest } = await write('matched', 'third');
    for (const version of [undefined, 1])
      await expect(files.restore('matched', version, { ifMatch: other })).rejects.toMatchObject(refusal);
    expect([await root.get('/files/once/a'), await root.get('/files/matched')]).toEqual(['new', 'third']);
    await files.restore('matched', undefined, { ifMatch: manifest });
    expect(await root.get('/files/matched')).toBe('second');
  });

  it('is gone after an erasure', async () => {
    const { manifest } = await write('erased', 'first', 'erased content');
    await root.s3Writer.delete('erased');
    await cairn('gc', '--erase');
    expect([await deletedNames(''), await root.status(`GET /blobs/${manifest!.slice('blake3:'.length)}`)]).toEqual([
      [],
      404,
    ]);
  });

  it('is not what a delete by versionId leaves', async () => {
    const [name, visitor] = ['open/versions', teams.as(undefined)];
    const { manifest } = await write(name, 'first', 'second', 'withdrawn');
    const read = async (versionId?: string) => {
      const response = await visitor.s3Writer.get(name, { query: { versionId } });
      return response.status === 200 ? response.text : outcomeOf(response);
    };
    const byDigest = () => visitor.status(`GET /blobs/${manifest!.slice('blake3:'.length)}`);
    expect([await read(), await read('1'), await byDigest()]).toEqual(['withdrawn', 'first', 200]);
    expect(await deleteVersion(name, '1', { 'if-match': '"other"' })).toBe('412 PreconditionFailed');
    for (const versionId of ['1', '3', '9']) expect(await deleteVersion(name, versionId)).toBe('204');
    expect([await read(), await read('1'), await read('3'), await byDigest()]).toEqual([
      'second',
      '404 NoSuchVersion',
      '404 NoSuchVersion',
      401,
    ]);
    expect(await deleteVersion(name, 'x')).toBe('400 InvalidArgument');
    expect(await write(name, 'fourth')).toMatchObject({ version: 4 });
    const deleted = await root.s3Writer.deleteMany(
      [2, 4].map((id) => ({ xml: `<Key>${name}</Key><VersionId>${id}</VersionId>` })),
    );
    expect([deleted.text.includes('<Error>'), await read(), await deletedNames(name)]).toEqual([
      false,
      '404 NoSuchKey',
      [],
    ]);
  });

  it('is in a bucket with versioning, whose versions only a caller with credentials lists', async () => {
    const statusOf = async (bucket: string) => fieldOf(await root.s3(bucket, { query: { versioning: '' } }), 'Status');
    expect([await statusOf('files'), await statusOf('trees')]).toEqual(['Enabled', undefined]);
    const list = async (query: object) =>
      outcomeOf(await teams.as(undefined).s3('files', { query: { prefix: 'open/', ...query } }));
    expect([await list({}), await list({ versions: '' })]).toEqual(['200', '403 AccessDenied']);
  });
});
