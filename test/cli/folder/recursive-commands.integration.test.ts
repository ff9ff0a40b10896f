import { chmod, link, mkdir, readdir, readFile, stat, symlink, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { afterAll, beforeAll, expect, it, onTestFinished, vi } from 'vitest';
import { CairnError } from '../../../src/base/errors.js';
import type { CommandContext } from '../../../src/cli/command/command-context.js';
import { Destination } from '../../../src/cli/folder/destination.js';
import { FolderTransfer } from '../../../src/cli/folder/folder-transfer.js';
import { getFolder } from '../../../src/cli/folder/get-folder.js';
import { putFolder } from '../../../src/cli/folder/put-folder.js';
import { exitCodes } from '../../../src/cli/terminal/exit-codes.js';
import { FileClient } from '../../../src/client/files/file-client.js';
import { startTeams } from '../../support/access/teams.js';
import { snapshot, touches } from '../../support/disk/file-tree.js';
import { runCairn } from '../../support/processes/cairn-process.js';
import { suiteDirectory } from '../../support/runner/suite-directory.js';
import { FileServer } from '../../support/servers/file-server.js';
import { streamOf } from '../../support/servers/file-service.js';
import { seededRandom } from '../../support/simulation/random.js';

const directory = suiteDirectory('folder');
let server: FileServer;
let files: FileClient;

beforeAll(async () => {
  server = await FileServer.start();
  files = new FileClient({ addresses: [server.url] });
});

afterAll(async () => {
  files.close();
  await server.close();
});

const cairn = (...args: string[]) => runCairn(args, { server: server.url });
const path = (name: string) => join(directory, name);
const read = (name: string) => readFile(path(name), 'utf8');
const store = (...names: string[]) => files.uploadBatch(names.map((name) => ({ name, content: 'stored' })));

async function write(name: string, content: string | Uint8Array = name): Promise<void> {
  await mkdir(dirname(path(name)), { recursive: true });
  await writeFile(path(name), content);
}

/** Runs a transfer in this process, and makes a change before it compares its first files. */
function runInterrupted(work: (transfer: FolderTransfer) => Promise<void>, change: () => Promise<unknown>) {
  const ignore = () => {};
  const context = {
    signal: new AbortController().signal,
    output: { line: ignore, ready: ignore, flush: ignore },
    startProgress: () => ({ expect: ignore, advance: ignore, stop: ignore }),
    log: ignore,
    endWith: ignore,
  } as unknown as CommandContext;
  return FolderTransfer.run(files, context, 'put', (transfer) => {
    let changing: Promise<unknown> | undefined;
    transfer.findUnchanged = async () => {
      changing ??= change();
      await changing;
      return new Set();
    };
    return work(transfer);
  });
}

it('copies a directory there and back, and then only what has changed', async () => {
  for (const name of ['a', 'a.b/c', 'line\nbreak', 'q"%22\\', ' 文 ', '\uFEFFmark']) await write(`trip/${name}`);
  await write('trip/empty', '');
  await write('trip/large', seededRandom(1).bytes(1_500_000));
  expect(await cairn('file', 'put', '-r', `${path('trip')}/.`)).toMatchObject({
    code: 0,
    stderr: 'put 8 files (1.4 MiB)\n',
  });
  await write('trip/a', 'trip/A');
  expect((await cairn('file', 'put', '-r', path('trip'))).stdout).toMatch(/^f_\w+\ttrip\/a\n$/);
  expect((await cairn('file', 'get', '-r', 'trip', '-o', path('copy'))).code).toBe(0);
  expect(await snapshot(path('copy'))).toEqual(await snapshot(path('trip')));
  const before = await touches(path('copy'));
  expect(await cairn('file', 'get', '-r', 'trip/', '-o', path('copy'))).toMatchObject({ code: 0, stdout: '' });
  expect(await touches(path('copy'))).toEqual(before);
  const [tree] = /blake3:\w+/.exec((await cairn('sync', path('trip'))).stdout)!;
  expect((await cairn('file', 'snapshot', 'trip', 'album')).stdout).toBe(`album@1\t${tree}\n`);
  expect((await cairn('trees', 'open', 'album', 'again')).stdout).toBe('wrote 8 files, 0 unchanged, 0 skipped\n');
});

it('repairs a file that has lost a chunk, although its digest is known', async () => {
  await write('lost/small');
  await write('lost/large', seededRandom(2).bytes(1_500_000));
  const put = () => cairn('file', 'put', '-r', path('lost'));
  await put();
  expect((await put()).stderr).toContain('2 unchanged');
  for (const { file_id } of (await files.list({ prefix: 'lost/' })).files) {
    const { data } = await server.call('GET', `/api/v1/files/${file_id}/chunks`);
    expect((await cairn('rm', '--force', `${data!.chunks![0]!.digest}`)).code).toBe(0);
  }
  expect((await put()).stderr).toContain('put 2 files');
  await cairn('file', 'get', '-r', 'lost', '-o', path('found'));
  expect(await snapshot(path('found'))).toEqual(await snapshot(path('lost')));
});

it('stores all of a file that has grown since the directory was read', async () => {
  await write('growing/a', 'short');
  await runInterrupted(
    (transfer) => putFolder(transfer, path('growing'), 'growing/', {}),
    () => write('growing/a', 'much longer'),
  );
  expect((await cairn('file', 'get', 'growing/a')).stdout).toBe('much longer');
});

it('sends batches with their number of replicas', async () => {
  await Promise.all([write('replicated/a'), write('replicated/b')]);
  const uploadBatch = vi.spyOn(files, 'uploadBatch');
  onTestFinished(() => uploadBatch.mockRestore());
  await runInterrupted(
    (transfer) => putFolder(transfer, path('replicated'), 'replicated/', { copiesMin: 1 }),
    async () => {},
  );
  expect(uploadBatch.mock.calls).toMatchObject([[{ length: 2 }, { copiesMin: 1 }]]);
  expect((await files.list({ prefix: 'replicated/' })).total).toBe(2);
});

it('gets all pages of a folder that is moved meanwhile', async () => {
  await store(...Array.from({ length: 1000 }, (_, index) => `leaving/${index}`));
  await store('leaving/last');
  await runInterrupted(
    (transfer) => getFolder(transfer, 'leaving/', path('left'), false),
    () => files.moveFolder('leaving/', 'left/'),
  );
  expect(await readdir(path('left'))).toHaveLength(1001);
});

it('puts what links lead to with --follow-links, and names a loop', async () => {
  await write('hub/blobs/small');
  await write('hub/blobs/large', seededRandom(3).bytes(1_100_000));
  await mkdir(path('hub/model'));
  const links = { config: '../blobs/small', weights: '../blobs/large', all: '../blobs', up: '..', broken: 'none' };
  for (const [name, target] of Object.entries(links)) await symlink(target, path(`hub/model/${name}`));
  const { code, stderr } = await cairn('file', 'put', '-r', path('hub/model'), '--follow-links');
  expect(code).not.toBe(0);
  expect(stderr).toMatch(/target of link broken.*\n.*link up forms a loop.*\n.*4 files.*2 failed\n$/);
  expect((await files.list({ prefix: 'model/' })).files.map((file) => [file.file_name, file.file_size])).toEqual([
    ['model/all/large', 1_100_000],
    ['model/all/small', 15],
    ['model/config', 15],
    ['model/weights', 1_100_000],
  ]);
});

it('reports what it does not put', async () => {
  await write('mixed/a');
  await mkdir(path('mixed/empty'));
  await symlink('a', path('mixed/link'));
  await writeFile(Buffer.from(path('mixed/caf\xe9'), 'latin1'), '');
  const { code, stdout, stderr } = await cairn('file', 'put', '-r', path('mixed'), '--name', 'm');
  expect([code, stdout.split('\t')[1]]).toEqual([exitCodes.usage, 'm/a\n']);
  expect(stderr).toMatch(
    /not UTF-8\n.*empty: an empty directory\n.*link: a symbolic link; --follow-links .*\n.*2 skipped, 1 failed\n$/,
  );
  expect((await cairn('file', 'put', '-r', path('mixed'), path('mixed/empty'), '--name', 'm')).code).toBe(
    exitCodes.usage,
  );
});

it('writes nothing outside the destination, and names each file that it refuses', async () => {
  const refused = ['../x', '/x', 'b//c', 'a/b', 'into/x', 'link', 'directory'].map((name) => `odd/${name}`);
  await store('odd/a', 'odd/hard', ...refused);
  await write('box/outside', 'mine');
  await write('box/out/directory/kept');
  await symlink('..', path('box/out/into'));
  await symlink('../outside', path('box/out/link'));
  await link(path('box/outside'), path('box/out/hard'));
  const before = await snapshot(path('box'));
  const { code, stderr } = await cairn('file', 'get', '-r', 'odd', '-o', path('box/out'), '--overwrite');
  expect(code).not.toBe(0);
  for (const name of refused) expect(stderr).toContain(name);
  const written = expect.stringMatching(/ stored$/);
  expect(await snapshot(path('box'))).toEqual({ ...before, 'out/a': written, 'out/hard': written });
});

it('replaces a local file only with --overwrite, and keeps its mode', async () => {
  await store('work/a', 'work/b');
  await write('work/a', 'edited');
  await chmod(path('work/a'), 0o700);
  const get = (...flags: string[]) => cairn('file', 'get', '-r', 'work', '-o', path('work'), ...flags);
  expect([(await get()).code, await read('work/a'), await read('work/b')]).toEqual([
    exitCodes.failed,
    'edited',
    'stored',
  ]);
  expect([(await get('--overwrite')).code, await read('work/a'), (await stat(path('work/a'))).mode & 0o777]).toEqual([
    0,
    'stored',
    0o700,
  ]);
});

it('does not replace one downloaded file with another, as a file system that ignores case would', async () => {
  const destination = Destination.create(path('folded'));
  const place = ({ path, old }: ReturnType<Destination['prepare']>, text: string) =>
    destination.write(path, old, streamOf([Buffer.from(text)]));
  const early = destination.prepare('a');
  await place(early, 'first');
  for (const second of [early, destination.prepare('a')]) {
    await expect(place(second, 'second')).rejects.toMatchObject({ code: 'failed_precondition' });
  }
  expect([await readdir(path('folded')), await read('folded/a')]).toEqual([['a'], 'first']);
});

it('moves files and folders, reads ranges, and suggests -r for a folder', async () => {
  await store('mv/a', 'mv/b');
  expect((await cairn('file', 'mv', 'mv/a', 'mv/b')).code).toBe(exitCodes.failed);
  expect((await cairn('file', 'mv', 'mv/a', 'mv/sub/')).stdout).toMatch(/\tmv\/sub\/a\n$/);
  expect((await cairn('file', 'mv', 'mv', 'moved')).stdout).toBe('moved 2 files\n');
  expect((await cairn('file', 'mv', 'mv', 'moved')).code).toBe(exitCodes.notFound);
  expect((await cairn('file', 'get', 'moved/sub/a', '--range', '1:3')).stdout).toBe('tor');
  expect((await cairn('file', 'get', 'moved/sub/a', '--range', '7')).code).toBe(exitCodes.usage);
  expect((await cairn('file', 'get', 'moved')).stderr).toContain('file get -r moved');
});

it('deletes only the files below a folder, and only when confirmed', async () => {
  const kept = ['rm', 'rm.txt', 'rm2/a'];
  await store(...kept, 'rm/sub/a', ...Array.from({ length: 100 }, (_, index) => `rm/${index}`));
  const remove = (...args: string[]) => cairn('file', 'rm', ...args);
  for (const top of ['', '/']) expect((await remove('-r', '--yes', 'rm', top)).code).toBe(exitCodes.usage);
  expect((await remove('-r', '--yes', 'rm', 'rm.txt')).code).toBe(exitCodes.notFound);
  expect((await remove('--dry-run', 'rm')).code).toBe(exitCodes.usage);
  expect((await remove('rm2')).stderr).toContain('file rm -r rm2');
  expect(await remove('-r', 'rm', 'rm/sub')).toMatchObject({
    code: exitCodes.failed,
    stderr: expect.stringContaining('101 files with all versions'),
  });
  const planned = await remove('-r', '--yes', '--dry-run', 'rm/');
  expect(planned.stdout).toMatch(/^(f_\w+\trm\/.*\n){101}$/);
  const { code, stdout } = await remove('-r', '--yes', 'rm');
  expect([code, stdout.split('\n').sort()]).toEqual([0, planned.stdout.split('\n').sort()]);
  expect((await files.list({ prefix: 'rm' })).files.map(({ file_name }) => file_name)).toEqual(kept);
});

it('replaces files that fit a quota only one after the other, and stops at one that does not fit alone', async () => {
  const teams = await startTeams(path('teams'));
  onTestFinished(() => teams.close());
  const cairn = (...args: string[]) => runCairn(args, { server: teams.url, env: { CAIRN_TOKEN: teams.root.token! } });
  expect((await cairn('namespace', 'set', 'tight', '--quota', '6MiB', '--keep-last', '1', '--yes')).code).toBe(0);
  const random = seededRandom(2);
  for (const _ of [1, 2]) {
    for (const name of 'abcd') await write(`tight/${name}`, random.bytes(1_100_000));
    expect((await cairn('file', 'put', '-r', path('tight'))).stderr).toBe('put 4 files (4.2 MiB)\n');
  }
  await write('tight/e', random.bytes(3_000_000));
  const { code, stderr } = await cairn('file', 'put', '-r', path('tight'));
  expect(code).not.toBe(0);
  expect(stderr).toContain('of its quota');
});

it('sends a file again, alone, that found no space in its batch', async () => {
  await write('refused/a');
  const error = new CairnError('no_space', 'the quota is used up');
  const batch = vi.spyOn(files, 'uploadBatch').mockResolvedValueOnce([{ fileName: 'refused/a', error }]);
  onTestFinished(() => batch.mockRestore());
  await runInterrupted(
    (transfer) => putFolder(transfer, path('refused'), 'refused/', {}),
    async () => {},
  );
  expect(batch).toHaveBeenCalledOnce();
  expect((await files.list({ prefix: 'refused/' })).files).toMatchObject([{ file_name: 'refused/a', file_size: 9 }]);
});
