// Folders, their conversions to and from trees, and their URLs, on a server with accounts and a worker.

import { execFileSync } from 'node:child_process';
import { readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { formatHash, hashHex } from '../../../../src/base/digest.js';
import { FileClient } from '../../../../src/client/files/file-client.js';
import { longCall } from '../../../../src/client/files/long-call.js';
import { buildTree } from '../../../../src/format/tree/build-tree.js';
import type { TreeItem } from '../../../../src/format/tree/tree-item.js';
import { AccessService } from '../../../../src/gen/cairn/v1/access_service_pb.js';
import { hashBytes } from '../../../../src/lib/blake3/hasher.js';
import { everything, startTeams, type TeamCaller, type Teams } from '../../../support/access/teams.js';
import { convertBothWays, sharedConversions } from '../../../support/content/folder-conversions.js';
import { emptyDirectory, file, link, sorted } from '../../../support/content/trees.js';
import { runCairn } from '../../../support/processes/cairn-process.js';
import { suiteDirectory } from '../../../support/runner/suite-directory.js';
import { FileServer } from '../../../support/servers/file-server.js';

const directory = suiteDirectory('folders');
let teams: Teams;
let root: TeamCaller;
let files: FileClient;
const clients: FileClient[] = [];

function filesOf({ url, token }: TeamCaller): FileClient {
  clients.push(new FileClient({ addresses: [url], token }));
  return clients.at(-1)!;
}

beforeAll(async () => {
  teams = await startTeams(join(directory, 'data'), { workers: 1, auditLog: join(directory, 'audit') });
  root = teams.root;
  files = filesOf(root);
});

afterAll(async () => {
  for (const client of clients) client.close();
  await teams.close();
});

/** Each file contains its path. */
const put = (prefix: string, ...paths: string[]) =>
  files.uploadBatch(paths.map((path) => ({ name: prefix + path, content: path })));
const namesIn = async (prefix: string) => (await files.list({ prefix })).files.map(({ file_name }) => file_name);
const codeOf = (call: Promise<unknown>) =>
  call.then(
    () => 'ok',
    (error) => error.code,
  );
const cairnAs = ({ url, token }: TeamCaller, ...args: string[]) =>
  runCairn(args, { server: url, env: { CAIRN_TOKEN: token! } });
const linksIn = (html: unknown) => [...`${html}`.matchAll(/href="([^"]*)"/g)].map(([, href]) => href);
const tar = (flags: string, archive: unknown) =>
  execFileSync('tar', [flags], { input: `${archive}`, encoding: 'utf8' });

async function putTree(name: string, ...items: TreeItem[]): Promise<string> {
  for (const { path } of items) await root.client.put(Buffer.from(path));
  const { digest } = await buildTree(sorted(items), async (_, bytes) => void (await root.client.put(bytes)));
  await (await root.client.namedTrees()).set(name, digest.hash);
  return formatHash(digest.hash);
}

describe('conversions', () => {
  it.each([
    { chunkSharing: true, stored: sharedConversions.stored },
    { chunkSharing: false, stored: [2, 4, 2, 0] },
  ])(
    'outlive their sources and leave nothing behind, with chunk sharing $chunkSharing',
    async ({ chunkSharing, stored }) => {
      const server = await FileServer.start({ chunkSharing });
      expect(await convertBothWays(server.url).finally(() => server.close())).toEqual({ ...sharedConversions, stored });
    },
  );

  it('give a folder the tree that a client would build, and a new version only after a change', async () => {
    const paths = ['a.b', 'a/b', 'é', '\u{1F600}', '\uFFFC', ...Array.from({ length: 150 }, (_, i) => `many/${i}`)];
    await put('snap/', ...paths);
    await files.upload('snap/empty', '');
    const { digest } = await buildTree(sorted([...paths.map((path) => file(path)), file('empty', '')]), () => {});
    const first = await files.snapshot('snap/', 'snap');
    expect(first).toMatchObject({ name: 'snap', version: 1, tree: formatHash(digest.hash), count: 156 });
    expect(await files.snapshot('snap/', 'snap')).toEqual(first);
    await files.upload('snap/a/b', 'changed');
    expect(await files.snapshot('snap/', 'snap')).toMatchObject({ version: 2 });
    await files.openTree('snap@1', 'snap copy/');
    expect(await files.snapshot('snap copy/', 'copy')).toMatchObject({ tree: first.tree });
    expect((await files.folder({ prefix: 'snap/many/', pageSize: 1000 })).entries).toHaveLength(150);
    expect(await codeOf(files.snapshot('none/', 'snap'))).toBe('not_found');
  });

  it('replace differing files only on request, and report what a folder cannot have', async () => {
    const tree = await putTree('opened', file('a'), file('same'), file('z'), link('l', 'a'), emptyDirectory('e'));
    await put('opened/', 'same');
    await files.upload('opened/z', 'Z');
    expect(await codeOf(files.openTree('opened', 'opened/'))).toBe('already_exists');
    expect(await namesIn('opened/')).toEqual(['opened/same', 'opened/z']);
    expect(await files.openTree(tree, 'opened/', { overwrite: true })).toEqual({
      count: 3,
      unchanged: 1,
      skipped: 2,
      skipped_paths: ['e', 'l'],
    });
    expect((await files.list({ prefix: 'opened/' })).files.map(({ version }) => version)).toEqual([1, 1, 2]);
  });

  it.each(['../x', 'b//c', 'a/b', 'a/', '/b'])(
    'refuse the name %s, as archives do unless a segment is empty',
    async (path) => {
      const prefix = `odd-${hashHex(hashBytes(Buffer.from(path)))}/`;
      await put(prefix, 'a', path);
      const refusal = { code: 'invalid_argument', message: expect.stringContaining(prefix + path) };
      await expect(files.snapshot(prefix, 'odd')).rejects.toMatchObject(refusal);
      expect(await root.status(`HEAD /api/v1/folders/archive?prefix=${prefix}`)).toBe(
        ['b//c', '/b'].includes(path) ? 200 : 400,
      );
      expect(await root.get(`/files/${encodeURIComponent(prefix + path)}`)).toBe(path);
    },
  );

  it('report a result or a failure after keep-alives', async () => {
    await put('slow/', 'a');
    const snapshot = async (prefix: string) => {
      const { status, text } = await root.http('POST /api/v1/folders/snapshot?keep_alive_after=0', {
        prefix,
        tree_name: 'slow',
      });
      expect([status, text[0]]).toEqual([200, ' ']);
      return longCall({ data: async () => JSON.parse(text).data }, { method: 'POST', path: '', isIdempotent: true });
    };
    expect(await snapshot('slow/')).toMatchObject({ version: 1 });
    expect(await codeOf(snapshot('none/'))).toBe('not_found');
  });
});

describe('namespaces', () => {
  it('need rights on both sides', async () => {
    const ann = filesOf(await teams.scoped({ ann: everything, blind: ['write', 'delete'], shown: ['read'] }));
    await put('', 'ann/d/a', 'blind/d/a', 'shown/d/a');
    await putTree('blind/tree', file('a'));
    for (const [from, to] of [
      ['ann', 'shown'],
      ['blind', 'ann'],
      ['shown', 'ann'],
    ]) {
      const { file_id } = await files.infoByName(`${from}/d/a`);
      expect(await codeOf(ann.rename(file_id, `${to}/new`)), from).toBe('permission_denied');
      expect(await codeOf(ann.moveFolder(`${from}/d/`, `${to}/new/`)), from).toBe('permission_denied');
    }
    expect(await codeOf(ann.snapshot('blind/', 'ann/tree'))).toBe('permission_denied');
    expect(await codeOf(ann.snapshot('', 'ann/tree'))).toBe('permission_denied');
    expect(await codeOf(ann.openTree('blind/tree', 'ann/'))).toBe('permission_denied');
    expect(await ann.moveFolder('ann/d/', 'ann/e/')).toEqual({ count: 1 });
    await expect
      .poll(() => readFile(join(directory, 'audit'), 'utf8'))
      .toMatch(/"event":"move".*"name":"ann\/d\/","new_name":"ann\/e\/"/);
  });

  it('charge a move only to the quota that it enters, and keep write-once files in place', async () => {
    const access = await root.client.access();
    await access.setNamespace({ namespace: 'full', quotaBytes: 2000 });
    await access.setNamespace({ namespace: 'outer/once', isWriteOnce: true });
    const inside = await files.upload('full/a', '1234567');
    await files.upload('outer/b', '12');
    const outside = await files.upload('outer/b', '34');
    expect(await codeOf(files.rename(inside.file_id, 'full/sub/a'))).toBe('ok');
    expect(await codeOf(files.moveFolder('full/sub/', 'full/'))).toBe('ok');
    expect(await codeOf(files.rename(outside.file_id, 'full/b'))).toBe('no_space');
    expect(await codeOf(files.moveFolder('outer/', 'full/'))).toBe('no_space');
    expect(await codeOf(files.snapshot('full/', 'full/tree'))).toBe('no_space');
    const writer = filesOf(await teams.add('writer', ['writer']));
    const once = await writer.upload('outer/once/c', 'c');
    expect(await codeOf(writer.rename(once.file_id, 'c'))).toBe('permission_denied');
    expect(await codeOf(writer.moveFolder('outer/', 'elsewhere/'))).toBe('permission_denied');
    expect(await namesIn('outer/')).toEqual(['outer/b', 'outer/once/c']);
  });

  it('end the access by id and by link when a file leaves', async () => {
    const bo = await teams.scoped({ bo: ['read'] });
    const { file_id } = await files.upload('bo/a', 'a');
    const { path } = await bo
      .rpc(AccessService)
      .createLink({ target: { case: 'file', value: { name: 'bo/a' } }, expiresIn: 3600n });
    const read = () => Promise.all([bo.get(`/api/v1/files/${file_id}`), teams.as(undefined).get(`/${path}`)]);
    await files.rename(file_id, 'bo/b');
    expect(await read()).toEqual(['a', 'a']);
    await files.rename(file_id, 'secret/b');
    expect(await read()).toEqual([404, 403]);
  });
});

describe('URLs', () => {
  let reader: TeamCaller;
  const html = { accept: 'text/html,*/*;q=0.8' };
  beforeAll(async () => {
    await put('web/', 'd/a', 'd/a.b', 'd/sub/x', 'd/sub2/y', 'odd/<b>"#?:', 'site/index.html');
    await files.snapshot('web/', 'web');
    reader = await teams.scoped({ web: ['read'] });
  });

  it.each(['/api/v1/folders/archive?prefix=web/d/', '/trees/@web.tar?path=d'])('archive %s', async (path) => {
    const whole = await reader.http(`GET ${path}`);
    expect(tar('-t', whole.text)).toBe('a\na.b\nsub/x\nsub2/y\n');
    const form = new URLSearchParams({
      path: `${path}&only=sub&only=a&only=a&only=sub/x&only=sub2/y`,
      token: reader.token!,
      name: 'x.tar',
    });
    const saved = await teams.as(undefined).http('POST /save', `${form}`);
    expect([tar('-t', saved.text), tar('-xO', saved.text)]).toEqual(['a\nsub/x\nsub2/y\n', 'd/ad/sub/xd/sub2/y']);
    expect(
      await reader.status(`GET ${path}&only=a`, undefined, { 'if-none-match': `${whole.headers.etag ?? '"none"'}` }),
    ).toBe(200);
    const measured = await reader.http(`GET ${path}`, undefined, { via: '1.0 proxy' });
    expect([measured.text, measured.headers['content-length']]).toEqual([whole.text, `${whole.text.length}`]);
    const heads = ['', 'none/', '&only=none', '&only=sub/', '&only=a'.repeat(1001)].map((rest) =>
      reader.status(`HEAD ${path}${rest}`),
    );
    expect(await Promise.all(heads)).toEqual([200, 404, 404, 400, 400]);
  });

  it('show a caller only its namespaces', async () => {
    await put('web2/', 'hidden');
    expect(tar('-t', await reader.get('/api/v1/folders/archive'))).toMatch(/^(web\/.*\n)+$/);
    expect(linksIn(await reader.get('/files/'))).toEqual(['web/']);
    expect([await reader.get('/files/web2/'), await reader.get('/files/web3/')]).toEqual([403, 403]);
  });

  it('serve a file by name, with versions, ranges and conditions', async () => {
    await files.upload('named', 'first');
    const { file_id } = await files.upload('named', 'second');
    const { status, text, headers } = await root.http('GET /files/named', undefined, { range: 'bytes=1-3' });
    expect([status, text]).toEqual([206, 'eco']);
    expect(await root.status('GET /files/named', undefined, { 'if-none-match': `${headers.etag}` })).toBe(304);
    const paths = ['named?version=1', 'named?version=3', 'named?version=x', 'name', '%ff', 'web/d'];
    expect(await Promise.all(paths.map((path) => root.get(`/files/${path}`)))).toEqual([
      'first',
      404,
      400,
      404,
      400,
      307,
    ]);
    expect(await files.digest(file_id, { version: 1 })).toBe(formatHash(hashBytes(Buffer.from('first'))));
  });

  it.each(['/files/web/', '/trees/@web/'])('index %s as passive HTML', async (path) => {
    expect(linksIn((await reader.http(`GET ${path}d/`, undefined, html)).text)).toEqual([
      '../',
      'sub/',
      'sub2/',
      'a',
      'a.b',
    ]);
    const { text, headers } = await reader.http(`GET ${path}odd/`, undefined, html);
    expect(text).not.toContain('<b>');
    expect(headers['content-security-policy']).toContain('sandbox');
    expect(await reader.get(`${path}odd/${linksIn(text)[1]}`)).toBe('odd/<b>"#?:');
  });

  it('give an index a title, and a link to its archive', async () => {
    const shared = await runCairn(['link', 'web', '--token', reader.token!], { server: reader.url });
    for (const [caller, top, title] of [
      [reader, '/files/web/', 'Files/web/'],
      [reader, '/trees/@web/', 'web/'],
      [teams.as(undefined), new URL(shared.stdout).pathname, 'web/'],
    ] as const) {
      for (const [path, first] of [
        ['', 'd/a'],
        ['d/sub/', 'x'],
      ]) {
        const { text } = await caller.http(`GET ${top}${path}`, undefined, html);
        expect(text).toContain(`<title>${title}${path}</title>`);
        const { pathname, search } = new URL(
          /"([^"]*)">Download all/.exec(text)![1]!,
          `${reader.url}/proxy${top}${path}`,
        );
        const archive = await caller.get(pathname.slice('/proxy'.length) + search);
        expect(tar('-t', archive).split('\n')[0]).toBe(first);
      }
    }
  });

  it('explain a failed link in HTML, but only to browsers', async () => {
    const open = (headers: Record<string, string>) =>
      teams.as(undefined).http('GET /links/ended/a', undefined, headers);
    expect(await open(html)).toMatchObject({
      status: 403,
      headers: { 'content-type': 'text/html; charset=utf-8', 'cache-control': 'no-store' },
      text: expect.stringContaining('Ask the sender'),
    });
    const java = { accept: 'text/html, image/gif, image/jpeg, */*; q=0.2' };
    for (const headers of [{ accept: '*/*' }, { 'user-agent': 'rclone/v1' }, java]) {
      expect(JSON.parse((await open(headers)).text).code).toBe('permission_denied');
    }
  });

  it('list a directory as JSON for the clients that ask for it', async () => {
    const { etag } = (await reader.http('GET /trees/@web/d/', undefined, html)).headers;
    for (const accept of ['application/json', 'application/json, text/html', 'application/json, text/plain, */*']) {
      const { headers } = await reader.http('GET /trees/@web/d/', undefined, { accept, 'if-none-match': `${etag}` });
      expect(headers).toMatchObject({ 'content-type': 'application/json', vary: expect.stringContaining('accept') });
    }
    expect((await reader.http('GET /trees/@web/site/', undefined, html)).text).toBe('site/index.html');
  });
});

it.each([
  [{ filename: 'a.jpg', relativePath: 'trip/2024/a.jpg' }, 'trip/2024/a.jpg'],
  [{ name: 'edited.jpg', relativePath: '/trip/2025/a.jpg' }, 'trip/2025/edited.jpg'],
  [{ filename: 'single.jpg', relativePath: 'null' }, 'single.jpg'],
  [{ filename: 'own/a.jpg', relativePath: 'trip/a.jpg' }, 'own/a.jpg'],
])('puts a tus upload with %o into its folder', async (metadata, name) => {
  const { headers } = await root.http('POST /api/v1/tus', 'x', {
    'tus-resumable': '1.0.0',
    'upload-length': '1',
    'content-type': 'application/offset+octet-stream',
    'upload-metadata': Object.entries(metadata)
      .map(([key, value]) => `${key} ${btoa(value)}`)
      .join(','),
  });
  expect((await files.info(`${headers['x-file-id']}`)).file_name).toBe(name);
});

it('renames into a folder', async () => {
  await put('into/', 'a');
  expect(await files.rename('into/a', 'into/sub/')).toMatchObject({ file_name: 'into/sub/a' });
});

it('archives, snapshots and downloads the files whose names end in a slash', async () => {
  await files.uploadBatch(['slash/', 'slash/empty/'].map((name) => ({ name, content: '' })));
  await put('slash/', 'd/', 'd/a', 'd/e/', 'd/z', 'z/');
  const [d, e, z] = await Promise.all(
    ['d/', 'd/e/', 'z/'].map(async (path) => path + (await files.find(`slash/${path}`))!.file_id),
  );
  await put('slash/', d!);
  const paths = ['d/a', e, d, `${d}_`, 'd/z', 'empty', z];
  const listed = tar('-t', await root.get('/api/v1/folders/archive?prefix=slash/'));
  expect(listed.trim().split(/\/?\n/)).toEqual(paths);
  expect(await files.snapshot('slash/', 'slash')).toMatchObject({ count: 6 });
  expect(await root.get(`/trees/@slash/${d}_`)).toBe('d/');
  const copy = join(directory, 'slash');
  expect(await cairnAs(root, 'file', 'get', '-r', 'slash', '-o', copy)).toMatchObject({ code: 0 });
  expect((await readdir(copy, { recursive: true })).sort()).toEqual([...paths, 'd', 'd/e', 'z'].sort());
});

it.each([
  ['deep/', undefined],
  ['deep/ow', undefined],
  ['deep/own/sub/', undefined],
  ['deep/owner/', true],
])('says whether the empty listing of %s is unreadable: %s', async (prefix, unreadable) => {
  const member = await teams.scoped({ 'deep/own': ['read'] });
  for (const route of ['folders?', 'files?', 'files?after=&'])
    expect(JSON.parse(`${await member.get(`/api/v1/${route}prefix=${prefix}`)}`).data.unreadable).toBe(unreadable);
  const { code, stdout, stderr } = await cairnAs(member, 'file', 'ls', prefix);
  expect([code, stdout, stderr.includes(prefix)]).toEqual([0, '', unreadable ?? false]);
});
