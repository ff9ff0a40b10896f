// Reads of objects, signatures and refusals, through the GET fast path and the general handler, with and without workers.

import { once } from 'node:events';
import { readFile } from 'node:fs/promises';
import { get } from 'node:http';
import { join } from 'node:path';
import aws4 from 'aws4';
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { s3KeysOf } from '../../../src/api/auth/s3-keys.js';
import { CairnError } from '../../../src/base/errors.js';
import { truncateOmissions } from '../../../src/base/names/tree-omissions.js';
import { connect } from '../../../src/client/connect.js';
import { parseXml, textOf } from '../../../src/lib/object-store/s3/xml.js';
import { LevelKv } from '../../../src/meta/level-kv.js';
import { serverConfig, statelessNodeId } from '../../../src/server/config/config.js';
import { startServer } from '../../../src/server/embedded-server.js';
import { startTeams, type TeamCaller, type Teams } from '../../support/access/teams.js';
import { uploadTree } from '../../support/content/upload-tree.js';
import { flipInLog } from '../../support/disk/damage-blobs.js';
import { runCairn } from '../../support/processes/cairn-process.js';
import { ask } from '../../support/protocols/http-client.js';
import { S3Client, type S3Request } from '../../support/protocols/s3-client.js';
import { suiteDirectory } from '../../support/runner/suite-directory.js';
import { seededRandom } from '../../support/simulation/random.js';
import { clientOf, storeTree } from './odd-names.js';

const directory = suiteDirectory('s3');
const content = '0123456789';
const amzDate = (milliseconds: number) => new Date(milliseconds).toISOString().replace(/[-:]|\.\d+/g, '');

describe.each([0, 2])('with %i workers', (workers) => {
  const [data, auditLog] = [join(directory, `data-${workers}`), join(directory, `audit-${workers}`)];
  let teams: Teams;
  const putFile = (name: string, text: string) => teams.root.http(`PUT /files/${name}`, text);
  /** A new connection begins on the fast path. */
  const as = (caller: Pick<TeamCaller, 'token'> = teams.root) => {
    const client = clientOf(teams, caller);
    onTestFinished(() => client.close());
    return client;
  };

  beforeAll(async () => {
    teams = await startTeams(data, { workers, auditLog });
    await putFile('ml/a.txt', content);
    await putFile('ml/empty', '');
    await storeTree(teams.root, 'ml/set', { 'a.txt': content, empty: '', 'folder/b': 'b' });
  });
  afterAll(() => teams.close());

  describe.each(['files/ml/', 'trees/ml/set@1/', 'trees/ml/set@latest/'])('an object in %s', (folder) => {
    const [key, bucket, prefix] = [`${folder}a.txt`, folder.slice(0, 5), `${folder.slice(6)}a.txt`];

    it('has the same size, ETag and time in a listing and in both reads', async () => {
      const [listed] = (await as().list(bucket, { prefix })).objects;
      for (const method of ['GET', 'HEAD']) {
        const { headers, text } = await as().send(key, { method, headers: { 'accept-encoding': 'gzip, zstd' } });
        const [size, time] = [Number(headers['content-length']), Date.parse(headers['last-modified']!)];
        expect({ key: prefix, size, etag: headers.etag, time }).toEqual(listed);
        expect([text, headers['content-type']]).toEqual([method === 'GET' ? content : '', 'text/plain; charset=utf-8']);
        expect(headers['content-security-policy']).toContain('sandbox');
      }
      expect(listed!.etag).toMatch(/^"[0-9a-f]{64}-1"$/);
    });

    it.each([
      { range: 'bytes=2-4', want: '206 234' },
      { range: 'bytes=7-99', want: '206 789' },
      { range: 'bytes=-2', want: '206 89' },
      { range: 'bytes=0-1,4-5', want: `200 ${content}` },
      { range: 'bytes=10-', want: '416 InvalidRange' },
    ])('gives $want for $range', async ({ range, want }) => {
      const { status, text, code } = await as().send(key, { headers: { range } });
      expect(`${status} ${code ?? text}`).toBe(want);
      const head = await as().send(key, { method: 'HEAD', headers: { range } });
      expect([head.status, head.text]).toEqual([status, '']);
      if (code === undefined) expect(head.headers['content-length']).toBe(`${text.length}`);
    });

    it('has no range if it is empty', async () => {
      expect(await as().outcome(`${folder}empty`, { headers: { range: 'bytes=0-5' } })).toBe('416 InvalidRange');
      expect(await as().outcome(`${folder}empty`)).toBe('200');
    });

    it('is one part', async () => {
      const part = (name: string, partNumber: string, request: S3Request = {}) =>
        as().send(folder + name, { query: { partNumber }, ...request });
      const headers = { 'content-range': 'bytes 0-9/10', 'x-amz-mp-parts-count': '1' };
      expect(await part('a.txt', '1')).toMatchObject({ status: 206, text: content, headers });
      expect(await part('a.txt', '1', { method: 'HEAD' })).toMatchObject({ status: 206, headers });
      expect(await part('empty', '1')).toMatchObject({ status: 200, text: '' });
      expect(await part('a.txt', '2')).toMatchObject({ status: 416, code: 'InvalidPartNumber' });
      expect(await part('a.txt', '0')).toMatchObject({ status: 400 });
      expect(await part('a.txt', '1', { headers: { range: 'bytes=0-1' } })).toMatchObject({ code: 'InvalidRequest' });
    });

    it('states its size in the refusal of a range', async () => {
      for (const [name, size] of [
        ['empty', 0],
        ['a.txt', 10],
      ]) {
        const { text } = await as().send(`${folder}${name}`, { headers: { range: 'bytes=10-15' } });
        expect(text).toContain(
          `<RangeRequested>bytes=10-15</RangeRequested><ActualObjectSize>${size}</ActualObjectSize>`,
        );
      }
    });

    it('has no tags', async () => {
      expect((await as().send(key, { query: { tagging: '' } })).text).toContain('<TagSet></TagSet>');
      expect(await as().outcome(`${key}x`, { query: { tagging: '' } })).toBe('404 NoSuchKey');
    });

    it('may be embedded by any page, but only with a presigned URL', async () => {
      const headers = { 'sec-fetch-site': 'cross-site', 'sec-fetch-mode': 'no-cors' };
      expect((await ask('h1', as().presign(key), { headers })).status).toBe(200);
      expect(await as().outcome(key, { headers })).toBe('403 AccessDenied');
    });

    it('obeys conditions', async () => {
      const { etag = '', 'last-modified': time = '' } = (await as().send(key)).headers;
      const earlier = new Date(Date.parse(time) - 1000).toUTCString();
      const cases: [Record<string, string>, string][] = [
        [{ 'if-match': etag, 'if-unmodified-since': earlier }, '200'],
        [{ 'if-match': etag.slice(1, -1) }, '200'],
        [{ 'if-match': '"other"' }, '412 PreconditionFailed'],
        [{ 'if-none-match': etag.slice(1, -1) }, '304'],
        [{ 'if-modified-since': time }, '304'],
        [{ 'if-modified-since': earlier }, '200'],
        [{ 'if-unmodified-since': time }, '200'],
        [{ 'if-unmodified-since': earlier }, '412 PreconditionFailed'],
      ];
      for (const [headers, want] of cases)
        expect(await as().outcome(key, { headers }), JSON.stringify(headers)).toBe(want);
    });

    it('is NoSuchKey only if it is missing', async () => {
      for (const path of ['b.txt', '', 'a.txt/', 'folder', 'x/../a.txt', '/a.txt'])
        expect(await as().outcome(folder + path), path).toBe('404 NoSuchKey');
    });

    it('is served to a presigned URL, over both versions of HTTP, until that expires', async () => {
      const query = { 'X-Amz-Expires': '60', 'response-content-disposition': 'attachment; filename="a b.txt"' };
      const url = as().presign(key, { query });
      for (const version of ['h1', 'h2'] as const) {
        const { body, headers } = await ask(version, url);
        expect([`${body}`, headers['content-disposition']]).toEqual([content, query['response-content-disposition']]);
      }
      const split = { 'response-content-type': 'a\r\nb: c' };
      expect(await as().outcome(key, { query: split })).toBe('400 InvalidArgument');
      const old = as().presign(key, { query: { ...query, 'X-Amz-Date': amzDate(Date.now() - 120_000) } });
      const forever = as().presign(key, { query: { 'X-Amz-Expires': '604801' } });
      const others = [old, forever, url.replace('a.txt?', 'empty?'), url.replace('Expires=60', 'Expires=61')];
      const codes = others.map(async (each) => /<Code>(\w+)/.exec(`${(await ask('h1', each)).body}`)?.[1]);
      expect(await Promise.all(codes)).toEqual([
        'AccessDenied',
        'AuthorizationHeaderMalformed',
        'SignatureDoesNotMatch',
        'SignatureDoesNotMatch',
      ]);
    });
  });

  it('serves the versions of a file, each with its own ETag', async () => {
    await putFile('ml/versions', 'one');
    await putFile('ml/versions', 'two');
    const read = (versionId?: string) => as().send('files/ml/versions', { query: { versionId } });
    const all = [await read('1'), await read('2'), await read(), await read('null')];
    expect(all.map(({ text, headers }) => `${text} ${headers['x-amz-version-id']}`)).toEqual([
      'one 1',
      'two 2',
      'two 2',
      'two 2',
    ]);
    for (const name of ['etag', 'x-amz-meta-mtime']) expect(all[0]!.headers[name]).not.toBe(all[1]!.headers[name]);
    expect([(await read('3')).code, (await read('x')).code]).toEqual(['NoSuchVersion', 'InvalidArgument']);
  });

  it('streams large objects', async () => {
    const large = Buffer.from(seededRandom(1).bytes(3 << 20)).toString('hex');
    await putFile('ml/large', large);
    await storeTree(teams.root, 'ml/large', { large });
    for (const key of ['files/ml/large', 'trees/ml/large@1/large'])
      expect((await as().send(key)).text === large, key).toBe(true);
  });

  it('gives no 404 and no empty listing for a removed version, or for damage', async () => {
    const secret = 'content that is about to be damaged';
    await storeTree(teams.root, 'ml/gone', { a: '1' });
    await storeTree(teams.root, 'ml/gone', { a: secret });
    await putFile('ml/damaged', secret);
    await (await teams.root.client.namedTrees()).delete('ml/gone@1');
    for (const version of ['ml/gone@1/', 'ml/gone@2000-01-01/', 'ml/never@latest/']) {
      expect(await as().outcome(`trees/${version}a`)).toBe('410 VersionGone');
      expect(await as().outcome(`trees/${version}a`, { method: 'HEAD' })).toBe('410');
      expect(await as().outcome('trees', { query: { prefix: version } })).toBe('410 VersionGone');
    }
    await flipInLog(data, Buffer.from(secret));
    // The second read finds the blob marked as missing.
    for (const key of ['trees/ml/gone@2/a', 'trees/ml/gone@2/a', 'files/ml/damaged'])
      expect(await as().outcome(key), key).toBe('500 InternalError');
    expect(await as().outcome('trees/ml/gone@2/a', { method: 'HEAD' })).not.toBe('404');
  });

  it('gives no 404 for a path that a sync has skipped, nor do /trees and links', async () => {
    const { client, token } = teams.root;
    const tree = await uploadTree(client, { 'c/0': 'chunk', 'c/kept': 'older', link: { link: 'c' } });
    const many = Array.from({ length: 16 }, (_, at) => `${at}`.padEnd(1000, 'x'));
    const paths = ['c/1', 'c/kept', 'locked'];
    const overflowing = { patterns: [], paths: [...many.slice(2), 'y'.repeat(4000)] };
    const cases = [
      {
        paths,
        incomplete: true,
        want: { 410: ['c/1', 'link/1', 'locked/a/b'], 404: ['c/10', 'c/7'], 200: ['c/kept'] },
      },
      { paths, incomplete: false, want: { 404: ['c/1'] } },
      { paths: many.slice(1), incomplete: true, want: { 404: ['c/7'] } },
      // The record says that it has dropped further paths, or is so full that an older client may have.
      {
        paths: truncateOmissions({ ...overflowing, incomplete: true }).paths,
        incomplete: true,
        want: { 410: ['c/7'] },
      },
      { paths: many, incomplete: true, want: { 410: ['c/7'], 200: ['c/0'] } },
    ];
    for (const [at, { want, ...omitted }] of cases.entries()) {
      const name = `skipped-${at}`;
      await (await client.namedTrees()).set(name, tree, { omissions: { patterns: [], ...omitted } });
      const { url } = await (await client.access()).createLink({ tree: name });
      for (const [status, path] of Object.entries(want).flatMap(([key, all]) =>
        all.map((each: string) => [key, each]),
      )) {
        const code = { 410: ' NotStored', 404: ' NoSuchKey' }[Number(status)] ?? '';
        expect(await as().outcome(`trees/${name}@latest/${path}`), path).toBe(status + code);
        const headers = { authorization: `Bearer ${token}` };
        for (const base of [`${teams.url}/trees/@${name}/`, url]) {
          for (const method of ['GET', 'HEAD'])
            expect((await ask('h1', base + path, { method, headers })).status, base + path).toBe(Number(status));
        }
      }
    }
    expect(await as().outcome('trees/skipped-0@1/c/1', { method: 'HEAD' })).toBe('410');
  });

  it('gives 410 for a removed number or date, as do /trees and links', async () => {
    const { client, token } = teams.root;
    for (const a of '123') await storeTree(teams.root, 'ml/pruned', { a });
    const { url } = await (await client.access()).createLink({ tree: 'ml/pruned@1' });
    const get = (at: string) => ask('h1', at, { headers: { authorization: `Bearer ${token}` } });
    const read = (path: string) => get(`${teams.url}/trees/@ml%2Fpruned${path}`);
    const statuses = (...paths: string[]) => Promise.all(paths.map(async (path) => (await read(path)).status));
    expect(await statuses('@1/a', '@1/b', '@2000-01-01/a')).toEqual([200, 404, 404]);
    await (await client.namedTrees()).delete('ml/pruned@1');
    expect(await statuses('@1/a', '@1/', '@1.tar', '@2000-01-01/a')).toEqual([410, 410, 410, 410]);
    expect(await statuses('@2/a', '@2/b', '@4/a')).toEqual([200, 404, 404]);
    const [byName, byLink] = [await read('@1/a'), await get(`${url}a`)];
    expect([byName.headers['cairn-error-reason'], byLink.status]).toEqual(['version_removed', 410]);
    expect([byName, byLink].map(({ body }) => `${body}`.includes('ml/pruned@2'))).toEqual([true, false]);
    await (await client.namedTrees()).delete('ml/pruned');
    expect(await statuses('/a', '@2/a')).toEqual([410, 410]);
    await storeTree(teams.root, 'ml/pruned', { a: 'other' });
    expect(await statuses('/a', '@1/a', '@2/a', '@4/a')).toEqual([200, 410, 410, 200]);
    expect(await as().outcome('trees/ml/pruned@1/a')).toBe('410 VersionGone');
  });

  it('gives no listing or archive that covers a path which a sync could not read', async () => {
    const { client, token } = teams.root;
    const files = { 'c/0': 'chunk', 'c/kept': 'older', 'cd/0': '', link: { link: 'c' }, 'e/to': { link: '../c/1' } };
    const tree = await uploadTree(client, files);
    const cases = [
      {
        omitted: { paths: ['c/1'], unreadPaths: ['c/1'] },
        prefixes: { 410: ['', 'c', 'c/', 'c/1', 'link/', 'e/'], 200: ['c/0', 'c/10', 'cd/'] },
        urls: {
          410: ['/', '/c/', '/link/', '.tar', '.tar?path=c', '.tar?only=c', '.tar?path=link&only=0&only=1'],
          200: ['/cd/', '.tar?path=cd', '.tar?only=cd', '.tar?path=c&only=0', '.tar?only=c/0'],
        },
      },
      {
        omitted: { paths: ['locked'], unreadPaths: ['locked'] },
        prefixes: { 410: ['locked/', 'locked/a/b'] },
        urls: { 410: ['.tar?only=locked/a'] },
      },
      // The record has dropped further paths.
      { omitted: { paths: [''], unreadPaths: [''] }, prefixes: { 410: ['cd/'] }, urls: { 410: ['/cd/'] } },
      // The sync has kept the previous content, has read a file that changed, or has left out only what it should.
      ...[{ paths: ['c/kept', 'cd'] }, { changedPaths: ['c/0'] }, { paths: ['socket'] }].map((omitted) => ({
        omitted,
        prefixes: { 200: [''] },
        urls: { 200: ['/', '.tar'] },
      })),
    ];
    const each = (want: object) =>
      Object.entries(want).flatMap(([status, all]: [string, string[]]) => all.map((text) => [text, status] as const));
    for (const [at, { omitted, prefixes, urls }] of cases.entries()) {
      const name = `partial-${at}`;
      const omissions = { patterns: [], paths: [], incomplete: true, ...omitted };
      await (await client.namedTrees()).set(name, tree, { omissions });
      for (const [prefix, status] of each(prefixes)) {
        const outcome = await as().outcome('trees', { query: { prefix: `${name}@latest/${prefix}` } });
        expect(outcome, `${name} ${prefix}`).toBe(status === '410' ? '410 NotStored' : status);
      }
      const { url } = await (await client.access()).createLink({ tree: name });
      for (const base of [`${teams.url}/trees/@${name}`, url.slice(0, -1)]) {
        for (const [path, status] of each(urls)) {
          const response = await ask('h1', base + path, { headers: { authorization: `Bearer ${token}` } });
          expect(`${response.status}`, base + path).toBe(status);
        }
      }
    }
    expect(await as().outcome('trees', { query: { prefix: 'partial-' } })).toBe('410 NotStored');
    expect(await as().outcome('trees', { query: { prefix: 'partial-', delimiter: '/' } })).toBe('200');
  });

  it('gives no 404 and no empty listing while the metadata is unavailable', async () => {
    const client = as();
    expect(await client.outcome('files/ml/a.txt')).toBe('200');
    const down = () => Promise.reject(new CairnError('unavailable', 'the metadata is down'));
    const spies = [vi.spyOn(LevelKv.prototype, 'get'), vi.spyOn(LevelKv.prototype, 'range')];
    for (const spy of spies) spy.mockImplementation(down);
    const outcomes = await Promise.all([
      ...['files/ml/other', 'trees/other@1/a', 'trees/other@latest/a'].map((key) => client.outcome(key)),
      client.outcome('files/ml/a.txt', { query: { versionId: '7' } }),
      client.outcome('files', { query: { prefix: 'ml/' } }),
      ...['', 'ml/', 'ml/set@', 'ml/set@1/'].map((prefix) => client.outcome('trees', { query: { prefix } })),
    ]).finally(() => {
      for (const spy of spies) spy.mockRestore();
    });
    expect(new Set(outcomes)).toEqual(new Set(['503 ServiceUnavailable']));
  });

  it('has two buckets', async () => {
    expect([...(await as().send('')).text.matchAll(/<Name>(\w+)/g)].map(([, name]) => name)).toEqual([
      'files',
      'trees',
    ]);
    expect(await as().outcome('trees/', { method: 'HEAD' })).toBe('200');
    expect((await as().send('files', { query: { location: '' } })).text).toMatch(/<LocationConstraint.*>auto</);
    for (const target of ['blobs', 'blobs/a', 'api/v1/files'])
      expect(await as().outcome(target)).toBe('404 NoSuchBucket');
  });

  it('lists the buckets in pages', async () => {
    const first = (await as().send('', { query: { 'max-buckets': '1' } })).text;
    expect(first).toMatch(/<Buckets><Bucket><Name>files<((?!trees).)*<ContinuationToken>files</);
    const second = (await as().send('', { query: { 'max-buckets': '1', 'continuation-token': 'files' } })).text;
    expect([second.includes('trees'), /files|ContinuationToken/.test(second)]).toEqual([true, false]);
  });

  it('lists the versions of files in pages of any size', async () => {
    for (const name of ['a', 'a', 'a', 'b/1', 'b/2', 'c', 'd', 'd']) await putFile(`versions/${name}`, name);
    const list = async (bucket: string, query: S3Request['query']) => {
      const found: string[] = [];
      for (let markers = {}; ;) {
        const page = parseXml((await as().send(bucket, { query: { versions: '', ...query, ...markers } })).text);
        const fields = ['Key', 'Prefix', 'VersionId', 'IsLatest'];
        for (const entry of page.children.filter(({ name }) => /^(Version|CommonPrefixes)$/.test(name)))
          found.push(fields.flatMap((field) => textOf(entry, field) ?? []).join(' '));
        if (textOf(page, 'IsTruncated') === 'false') return found.sort();
        markers = {
          'key-marker': textOf(page, 'NextKeyMarker'),
          'version-id-marker': textOf(page, 'NextVersionIdMarker'),
        };
      }
    };
    const all = ['a 1 false', 'a 2 false', 'a 3 true', 'b/', 'c 1 true', 'd 1 false', 'd 2 true'];
    for (const size of ['1', '2', '3', '4', '7', '1000']) {
      const found = await list('files', { prefix: 'versions/', delimiter: '/', 'max-keys': size });
      expect(found, size).toEqual(all.map((entry) => `versions/${entry}`));
    }
    const ofTree = ['a.txt', 'empty', 'folder/b'].map((path) => `ml/set@1/${path} null true`);
    expect(await list('trees', { prefix: 'ml/set@1/', 'max-keys': '2' })).toEqual(ofTree);
  });

  it('accepts a signature over a repeated header', async () => {
    const request = { host: new URL(teams.s3Url).host, path: '/files/ml/a.txt', headers: { 'x-amz-twice': 'a,b' } };
    const { headers } = aws4.sign({ service: 's3', ...request }, s3KeysOf(teams.root.token!));
    const sent = get(teams.s3Url + request.path, { agent: false, headers: { ...headers, 'x-amz-twice': ['a', 'b'] } });
    const [response] = await once(sent, 'response');
    expect(response.resume().statusCode).toBe(200);
  });

  it('refuses every write, with the commands that write, and every other call', async () => {
    const writes: [string, S3Request][] = [
      ['files/ml/a.txt', { method: 'PUT', body: 'new', headers: { 'if-none-match': '*' } }],
      ['files/ml/a.txt', { method: 'DELETE' }],
      ['files/ml/a.txt', { method: 'POST', query: { uploads: '' } }],
      ['files', { method: 'POST', query: { delete: '' }, body: '<Delete/>' }],
      ['new', { method: 'PUT' }],
    ];
    for (const [target, request] of writes) {
      const { status, code, text } = await as().send(target, request);
      expect([status, code]).toEqual([405, 'MethodNotAllowed']);
      expect(text).toMatch(/cairn sync.*cairn file put/);
    }
    for (const target of ['', 'files', 'files/ml/a.txt']) {
      for (const call of ['acl', 'lifecycle', 'uploads', 'uploadId', 'attributes'])
        expect(await as().outcome(target, { query: { [call]: '' } }), call).toBe('501 NotImplemented');
    }
    expect((await as().send('files/ml/a.txt', { query: { 'x-id': 'GetObject', v: '2' } })).text).toBe(content);
    expect((await as().send('files', { query: { prefix: 'ml/a', metadata: 'true' } })).text).toContain('ml/a.txt');
  });

  describe('credentials', () => {
    const key = 'files/ml/a.txt';
    const withKeys = (keys: ReturnType<typeof s3KeysOf>, request?: S3Request) => {
      const client = new S3Client(teams.s3Url, keys);
      return client.outcome(key, request).finally(() => client.close());
    };

    it('need the secret, even after the key id has been used', async () => {
      const keys = s3KeysOf(teams.root.token!);
      expect(await withKeys(keys)).toBe('200');
      expect(await withKeys({ ...keys, secretAccessKey: 'guess' })).toBe('403 SignatureDoesNotMatch');
      expect(await withKeys({ ...keys, accessKeyId: 'AKIAEXAMPLE' })).toBe('403 InvalidAccessKeyId');
      const { secretAccessKey } = s3KeysOf((await teams.scoped({ other: ['read'] })).token!);
      expect(await withKeys({ ...keys, secretAccessKey })).toBe('403 SignatureDoesNotMatch');
      const headers = { 'X-Amz-Date': amzDate(Date.now() - 3_600_000) };
      expect(await withKeys(keys, { headers })).toBe('403 RequestTimeTooSkewed');
    });

    it('cover the path and the host', async () => {
      const { host } = new URL(teams.s3Url);
      const { headers } = aws4.sign({ service: 's3', host, path: `/${key}` }, s3KeysOf(teams.root.token!));
      const { Host: _, ...signed } = headers as Record<string, string>;
      const statusOf = async (version: 'h1' | 'h2', path: string, more = {}) =>
        (await ask(version, `${teams.s3Url}/${path}`, { headers: { ...signed, ...more } })).status;
      for (const version of ['h1', 'h2'] as const) {
        const statuses = [key, 'files/ml/empty', `${key}?versionId=1`].map((path) => statusOf(version, path));
        expect(await Promise.all([...statuses, statusOf(version, key, { host: 'localhost' })])).toEqual([
          200, 403, 403, 403,
        ]);
      }
    });

    it('of another kind are refused', async () => {
      const anonymous = as({ token: undefined });
      for (const authorization of ['AWS key:signature', `Bearer ${teams.root.token}`])
        expect(await anonymous.outcome(key, { headers: { authorization } })).toBe('400 AuthorizationHeaderMalformed');
    });

    it('that name a header twice, or a long region, are refused before they are hashed', async () => {
      const time = amzDate(Date.now());
      const outcome = (region: string, names: string) => {
        const credential = `id/${time.slice(0, 8)}/${region}/s3/aws4_request`;
        const authorization = `AWS4-HMAC-SHA256 Credential=${credential}, SignedHeaders=${names}, Signature=0`;
        return as({ token: undefined }).outcome(key, { headers: { authorization, 'x-amz-date': time } });
      };
      expect(await outcome('auto', 'a;host')).toBe('403 InvalidAccessKeyId');
      expect(await outcome('auto', 'a;a;host')).toBe('400 AuthorizationHeaderMalformed');
      expect(await outcome('r'.repeat(65), 'host')).toBe('400 AuthorizationHeaderMalformed');
    });

    it.each([
      { flags: [], operations: ['read'] },
      { flags: ['--allow', 'read,write'], operations: ['read', 'write'] },
    ])('of an admin allow $operations with $flags', async ({ flags, operations }) => {
      const args = ['token', 'create', '--s3', '--json', '--token', teams.root.token!, ...flags];
      const made = JSON.parse((await runCairn(args, { server: teams.url })).stdout);
      expect([made.operations, made.s3.AWS_ACCESS_KEY_ID]).toEqual([operations, s3KeysOf(made.token).accessKeyId]);
    });

    it('are not needed in a public namespace', async () => {
      const anonymous = as({ token: undefined });
      expect(await anonymous.outcome(key)).toBe('403 AccessDenied');
      await putFile('open/a', content);
      await (await teams.root.client.access()).setNamespace({ namespace: 'open', isPublic: true });
      expect([await anonymous.outcome('files/open/a'), await anonymous.outcome(key)]).toEqual([
        '200',
        '403 AccessDenied',
      ]);
      expect((await anonymous.list('files')).keys).toEqual(['open/a']);
    });

    it('from the command only read, appear in the audit log, and end with their token', async () => {
      const args = ['token', 'create', '--s3', '--namespace', 'ml/a.txt', '--token', teams.root.token!];
      const { stdout, stderr } = await runCairn(args, { server: teams.url });
      const [, accessKeyId = '', secretAccessKey = ''] =
        /^export AWS_ACCESS_KEY_ID=([\w-]+)\nexport AWS_SECRET_ACCESS_KEY=([\w-]+)\n/.exec(stdout) ?? [];
      const [keys, id] = [{ accessKeyId, secretAccessKey }, /token (\w+)/.exec(stderr)![1]!];
      const client = new S3Client(teams.s3Url, keys);
      onTestFinished(() => client.close());
      const outcomes = [key, 'files/ml', 'files/ml/', 'files/ml/empty', 'trees/ml/set@1/a.txt'].map((each) =>
        client.outcome(each),
      );
      expect(await Promise.all(outcomes)).toEqual([
        '200',
        '404 NoSuchKey',
        '404 NoSuchKey',
        '403 AccessDenied',
        '403 AccessDenied',
      ]);
      const accounts = await teams.root.client.accounts();
      const grants = [];
      for await (const token of accounts.tokens(undefined)) if (token.id === id) grants.push(token.grants);
      expect(grants).toEqual([[{ namespace: 'ml/a.txt', operations: ['read'] }]]);
      await accounts.revokeToken(undefined, id);
      expect(await withKeys(keys)).toBe('403 InvalidAccessKeyId');
      const events = async () => (await readFile(auditLog, 'utf8')).split('\n').filter((line) => line.includes(id));
      await expect
        .poll(events)
        .toEqual(expect.arrayContaining([expect.stringMatching(/"use"/), expect.stringMatching(/"refused"/)]));
      expect(await readFile(auditLog, 'utf8')).not.toContain(secretAccessKey);
    });

    it('outlast a rotation of the signing key only by its overlap', async () => {
      const keys = s3KeysOf((await teams.scoped({ ml: ['read'] })).token!);
      const accounts = await teams.root.client.accounts();
      await accounts.rotateKey(3600);
      expect(await withKeys(keys)).toBe('200');
      await accounts.rotateKey(0);
      expect(await withKeys(keys)).toMatch(/^403/);
    });
  });
});

it('accepts any key without accounts, on the embedded server, and keeps its host check', async () => {
  const server = await startServer({ s3Port: 0, logLevel: 'silent' });
  const [client, s3] = [connect(server.url), new S3Client(server.s3Url!, { accessKeyId: 'a', secretAccessKey: 'b' })];
  onTestFinished(async () => {
    client.close();
    s3.close();
    await server.close();
  });
  await (await client.files()).uploadBatch([{ name: 'a', content: Buffer.from(content) }]);
  expect((await s3.send('files/a')).text).toBe(content);
  const { status, body } = await ask('h1', `${server.s3Url}/files/a`, { headers: { host: 'attacker.example' } });
  expect([status, `${body}`]).toEqual([403, expect.stringContaining('<Code>AccessDenied')]);
});

it('adds to the default listener, and leaves the name of a stateless server as it is', () => {
  const withS3 = serverConfig({ listen: [{ protocol: 's3', host: '127.0.0.1', port: 9001 }] });
  expect(withS3.listen.map(({ protocol, port }) => `${protocol} ${port}`)).toEqual(['all 9000', 's3 9001']);
  expect(statelessNodeId(withS3)).toBe(statelessNodeId(serverConfig()));
});

it.each([
  { flags: ['--listen', 's3=0.0.0.0:0'], cause: 'a server without accounts' },
  { flags: ['--listen', 's3=127.0.0.1:0', '--cache', '1GiB', '--upstream', 'http://127.0.0.1:1'], cause: 'a tier' },
])('does not start with $flags', async ({ flags, cause }) => {
  const args = ['serve', '--data', join(directory, 'refused'), '--workers', '0', '--listen', '127.0.0.1:0', ...flags];
  const { code, stderr } = await runCairn(args, { ownProcess: true });
  expect([code === 0, stderr]).toEqual([false, expect.stringContaining(cause)]);
});
