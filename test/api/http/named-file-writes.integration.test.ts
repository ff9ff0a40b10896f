import { hash } from 'node:crypto';
import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { connect } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { gzipSync } from 'node:zlib';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { keyedUploadsCountMax } from '../../../src/names/file/retried-uploads.js';
import { startTeams, type Teams } from '../../support/access/teams.js';
import { ask, type HttpVersion, type TestRequest } from '../../support/protocols/http-client.js';
import { seededRandom } from '../../support/simulation/random.js';

describe.each([0, 1])('PUT and DELETE under /files with %d workers', (workers) => {
  let directory: string;
  let teams: Teams;
  beforeAll(async () => {
    directory = await mkdtemp(join(tmpdir(), 'cairn-named-'));
    teams = await startTeams(directory, { workers });
    await (await teams.root.client.access()).setNamespace({ namespace: 'small', quotaBytes: 100_000 });
    await put('taken', 'first');
  });
  afterAll(() => teams.close().then(() => rm(directory, { recursive: true })));

  const authorization = () => `Bearer ${teams.root.token}`;
  const request = (method: string, path: string, { headers, body }: TestRequest = {}, version: HttpVersion = 'h1') =>
    ask(version, teams.url + path, { method, body, headers: { ...headers, authorization: authorization() } });

  async function send(method: string, name: string, headers = {}, content?: string | Uint8Array) {
    const body = typeof content === 'string' ? Buffer.from(content) : content;
    const response = await request(method, `/files/${name}`, { headers, body });
    return { status: response.status, etag: response.headers.etag, ...JSON.parse(response.body.toString()) };
  }
  const put = (name: string, content: string | Uint8Array, headers = {}) => send('PUT', name, headers, content);
  const get = (name: string) => request('GET', `/files/${name}`);

  /** Sends the head of a PUT that expects `100 Continue`, and returns the first status. */
  async function announce(name: string, lines: string) {
    const socket = connect(Number(new URL(teams.url).port), '127.0.0.1');
    socket.write(
      `PUT /files/${name} HTTP/1.1\r\nhost: localhost\r\nauthorization: ${authorization()}\r\nexpect: 100-continue\r\n${lines}\r\n\r\n`,
    );
    return { socket, status: Number(String((await once(socket, 'data'))[0]).split(' ')[1]) };
  }

  it.each([0, 5, 300_000, 7_000_000])('stores %d bytes, with or without a length', async (size) => {
    const [name, bytes] = [`a%20b/%C3%A9${size}`, seededRandom(size).bytes(size)];
    const first = await put(name, bytes, { 'content-length': `${size}`, 'content-type': 'text/x; charset=koi8-r' });
    expect(first).toMatchObject({ status: 201, data: { file_name: `a b/é${size}`, file_size: size, version: 1 } });
    const info = await (await teams.root.client.files()).info(first.data.file_id);
    expect(info.content_type).toBe('text/x; charset=koi8-r');
    expect(await put(name, bytes, { 'transfer-encoding': 'chunked' })).toMatchObject({ status: 200, etag: first.etag });
    expect((await request('PUT', `/files/${name}`, { body: bytes }, 'h2')).status).toBe(200);
    const { body, headers } = await get(name);
    expect(body.equals(bytes)).toBe(true);
    expect(headers).toMatchObject({ etag: first.etag, 'x-file-id': first.data.file_id, 'cairn-file-version': '3' });
  });

  it('lists all chunks of a small file, and only the first of a large one', async () => {
    const small = (await put('listed', seededRandom(1).bytes(2 ** 20))).data;
    expect(small.chunks).toHaveLength(small.chunk_count);
    const large = (await put('listed', seededRandom(1).bytes(7_000_000))).data;
    expect(large.chunks).toHaveLength(small.chunk_count);
    expect(large.chunk_count).toBeGreaterThan(small.chunk_count);
  });

  it.each(['v=1', 'verison=1', '.txt'])('deletes nothing for the query %s', async (query) => {
    expect(await send('DELETE', `taken?${query}`)).toMatchObject({ status: 400 });
    expect(String((await get('taken')).body)).toBe('first');
  });

  it('warns a caller that selects a version to delete', async () => {
    expect(JSON.stringify(await send('DELETE', 'taken?version=1'))).toContain('deletes all versions: prune');
  });

  it("explains the URL of a version to a caller that writes it like a tree's", async () => {
    expect(String((await get('taken@1')).body)).toContain('write ?version=1');
  });

  it('stores the content of a compressed body', async () => {
    await put('zipped', gzipSync('text'), { 'content-encoding': 'gzip' });
    expect(String((await get('zipped')).body)).toBe('text');
  });

  it.each([
    { why: 'a folder', name: 'folder/', want: 400 },
    { why: 'a name with NUL', name: 'a%00', want: 400 },
    { why: 'a name that is not UTF-8', name: '%ff', want: 400 },
    { why: 'a part of a file', name: 'taken', lines: ['content-range: bytes 5-200004/200005'], want: 400 },
    { why: 'a form', name: 'taken', lines: ['content-type: multipart/form-data; boundary=a'], want: 400 },
    { why: 'a version', name: 'taken?version=1', want: 400 },
    { why: 'an append', name: 'taken?append=true', want: 400 },
    { why: 'a restriction of another call', name: 'taken?overwrite=no', want: 400 },
    { why: 'a taken name', name: 'taken?if_exists=fail', want: 409 },
    { why: 'a failed condition', name: 'taken', lines: ['if-none-match: *'], want: 412 },
    { why: 'more than the quota', name: 'small/a', want: 507 },
  ])('refuses $why before the body', async ({ name, lines = [], want }) => {
    const { socket, status } = await announce(name, ['content-length: 200000', ...lines].join('\r\n'));
    socket.destroy();
    expect(status).toBe(want);
  });

  it('applies the quota to a body without a length', async () => {
    expect(await put('small/b', new Uint8Array(200_000), { 'transfer-encoding': 'chunked' })).toMatchObject({
      status: 507,
    });
  });

  it.each(['content-length: 20', 'transfer-encoding: chunked'])(
    'stores nothing of a cut body with %s',
    async (line) => {
      const { socket, status } = await announce('cut', line);
      expect(status).toBe(100);
      await once(socket.end('3\r\nabc\r\n').resume(), 'close');
      expect((await put('cut', 'whole')).status).toBe(201);
      await send('DELETE', 'cut');
    },
  );

  it('replaces and deletes only the version that a condition names', async () => {
    const stale = { 'if-match': (await put('edited', 'one')).etag };
    const current = { 'if-match': (await put('edited', 'two', stale)).etag };
    expect(await put('edited', 'three', stale)).toMatchObject({ status: 412, code: 1001 });
    expect((await send('DELETE', 'edited', stale)).status).toBe(412);
    expect((await send('DELETE', 'edited?version=1')).status).toBe(400);
    for (const body of ['dry_run=true', '{"dry_run":true}']) {
      const headers = { 'content-type': 'application/x-www-form-urlencoded', 'content-length': `${body.length}` };
      expect((await send('DELETE', 'edited', headers, body)).status).toBe(400);
    }
    expect(String((await get('edited')).body)).toBe('two');
    expect((await send('DELETE', 'edited', current)).status).toBe(200);
    expect((await get('edited')).status).toBe(404);
    expect(await send('DELETE', 'edited')).toMatchObject({ status: 404, code: 1002 });
  });

  it('adds one version for each idempotency key, also after other writers', async () => {
    const keyed = (key: string, query = '') => put(`keyed${query}`, key, { 'idempotency-key': key });
    const [first, concurrent] = await Promise.all([keyed('a'), keyed('a')]);
    expect(concurrent).toEqual(first);
    for (let other = 1; other < keyedUploadsCountMax; other++) await keyed(`${other}`);
    expect([await keyed('a'), await keyed('a', '?if_exists=fail')]).toEqual([first, first]);
    expect((await put('keyed', 'other content', { 'idempotency-key': 'a' })).status).toBe(400);
    expect((await keyed('b')).data.version).toBe(keyedUploadsCountMax + 1);
  });

  it.each([0, 100, 5_000_000])('stores %i bytes only with the right checksum', async (size) => {
    const bytes = Buffer.alloc(size, 'checked');
    const putWith = (checksum: string) => put(`checked-${size}`, bytes, { 'cairn-checksum': checksum });
    for (const wrong of ['md5:00', `sha256:${hash('sha256', 'other')}`])
      expect((await putWith(wrong)).status).toBe(400);
    const { data } = await putWith(`sha256:${hash('sha256', bytes)}`);
    expect(data).toMatchObject({ version: 1, chunks: (await put('unchecked', bytes)).data.chunks });
  });

  it('repeats the response for a file that the quota cannot take twice', async () => {
    for (const headers of [{}, { 'content-length': '80000' }, { 'transfer-encoding': 'chunked' }]) {
      expect((await put('small/c', new Uint8Array(80_000), { 'idempotency-key': 'a', ...headers })).status).toBe(201);
    }
  });
});
