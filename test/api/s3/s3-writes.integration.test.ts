// Puts, copies and deletes through S3, with and without workers.

import { hash, randomBytes } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { s3KeysOf } from '../../../src/api/auth/s3-keys.js';
import { CairnError } from '../../../src/base/errors.js';
import { NamedFiles } from '../../../src/names/file/named-files.js';
import { startServer } from '../../../src/server/embedded-server.js';
import { startTeams, type TeamCaller, type Teams } from '../../support/access/teams.js';
import { runCairn } from '../../support/processes/cairn-process.js';
import { S3Client } from '../../support/protocols/s3-client.js';
import { chunkedPut, type Framing, fieldOf, outcomeOf, S3Writer } from '../../support/protocols/s3-writer.js';
import { suiteDirectory } from '../../support/runner/suite-directory.js';
import { clientOf, storeTree } from './odd-names.js';

const directory = suiteDirectory('s3-writes');
const outcome = async (response: ReturnType<S3Writer['get']>) => outcomeOf(await response);
const base64 = (hex: string) => Buffer.from(hex, 'hex').toString('base64');
const md5Tag = (content: string | Buffer) => `"${hash('md5', content)}"`;
/** The check values of the CRC catalogue, and the hashes of the same text. */
const digits = '123456789';
const checksums = {
  'x-amz-checksum-crc32': base64('cbf43926'),
  'x-amz-checksum-crc32c': base64('e3069283'),
  'x-amz-checksum-crc64nvme': base64('ae8b14860a799888'),
  'x-amz-checksum-sha1': hash('sha1', digits, 'base64'),
  'x-amz-checksum-sha256': hash('sha256', digits, 'base64'),
  'content-md5': hash('md5', digits, 'base64'),
};

describe.each([0, 2])('with %i workers', (workers) => {
  const auditLog = join(directory, `audit-${workers}`);
  let teams: Teams;
  let s3: S3Writer;
  let secret: string;
  const as = (caller: Pick<TeamCaller, 'token'>) => {
    const client = clientOf(teams, caller);
    onTestFinished(() => client.close());
    return new S3Writer(client);
  };
  const cairn = async (...args: string[]) => {
    const { code, stderr } = await runCairn(args, { server: teams.url, env: { CAIRN_TOKEN: teams.root.token! } });
    expect(code, stderr).toBe(0);
  };

  beforeAll(async () => {
    teams = await startTeams(join(directory, `data-${workers}`), { workers, auditLog, s3Writes: true });
    s3 = new S3Writer({ send: (...request) => teams.root.s3(...request) });
    secret = s3KeysOf(teams.root.token!).secretAccessKey;
  });
  afterAll(() => teams.close());

  describe('a Put', () => {
    it.each([0, 9, 70_000, 3 << 20])(
      'of %i bytes adds the version that PUT /files would, with its MD5 as its ETag',
      async (size) => {
        const [key, content] = [`put/${size} é+`, randomBytes(size)];
        const { headers } = await teams.root.http(`PUT /files/${encodeURI(key)}`, content);
        const [oldTag, etag] = [`${headers.etag}`.replace(/blake3:(\w+)/, '$1-1'), md5Tag(content)];
        expect((await s3.get(key)).headers.etag).toBe(oldTag);
        expect(await s3.put(key, content)).toMatchObject({ status: 200, headers: { etag, 'x-amz-version-id': '2' } });
        expect(await s3.get(key)).toMatchObject({ bytes: content, headers: { etag } });
        expect((await s3.get(key)).headers).not.toHaveProperty('cairn-md5');
        expect(fieldOf(await s3.client.send('files', { query: { prefix: key } }), 'ETag')).toBe(etag);
        expect((await teams.root.http(`HEAD /files/${encodeURI(key)}`)).headers.etag).toBe(headers.etag);
      },
    );

    it.each(Object.entries(checksums))('verifies %s', async (name, value) => {
      const key = `checksum/${name}`;
      expect(await outcome(s3.put(key, '123456780', { [name]: value }))).toBe('400 BadDigest');
      expect(await outcome(s3.get(key))).toBe('404 NoSuchKey');
      expect(await outcome(s3.put(key, digits, { [name]: value }))).toBe('200');
    });

    it.each([9, 200_000])('verifies the signed hash of %i bytes', async (size) => {
      const headers = { 'X-Amz-Content-Sha256': hash('sha256', 'other') };
      expect(await outcome(s3.put('hash', randomBytes(size), headers))).toBe('400 XAmzContentSHA256Mismatch');
      expect(await outcome(s3.get('hash'))).toBe('404 NoSuchKey');
    });

    describe.each([
      { mode: 'signed chunks', isSigned: true, hasTrailer: false },
      { mode: 'signed chunks and a trailer', isSigned: true, hasTrailer: true },
      { mode: 'unsigned chunks and a trailer', isSigned: false, hasTrailer: true },
    ])('in $mode', ({ mode, isSigned, hasTrailer }) => {
      const put = (key: string, content: Buffer, more: Partial<Framing> = {}) => {
        const trailer = ['x-amz-checksum-sha256', hash('sha256', content, 'base64')] as const;
        const framing = { chunkBytes: 8192, ...(isSigned && { secret }), ...(hasTrailer && { trailer }) };
        return s3.get(`${mode}/${key}`, chunkedPut(content, { ...framing, ...more }));
      };

      it.each([0, 1, 8192, 300_000])('stores %i bytes without their framing', async (size) => {
        const content = randomBytes(size);
        expect(await outcome(put('whole', content))).toBe('200');
        const { bytes, headers } = await s3.get(`${mode}/whole`);
        expect([bytes, headers['content-encoding']]).toEqual([content, undefined]);
      });

      it('stores nothing of a body with any changed byte, or that is cut', async () => {
        const content = Buffer.from('abcdefghij');
        let length = 0;
        await put('intact', content, {
          chunkBytes: 6,
          change(body) {
            length = body.length;
            return body;
          },
        });
        // The last line breaks carry nothing.
        for (let at = 0; at < length - 4; at += workers === 0 ? 1 : 7) {
          const flip = (body: string) => `${body.slice(0, at)}${body[at] === '7' ? '8' : '7'}${body.slice(at + 1)}`;
          for (const change of [flip, (body: string) => body.slice(0, at)])
            expect(await outcome(put('damaged', content, { chunkBytes: 6, change })), `${at}`).toMatch(/^40[03] /);
        }
        expect(await outcome(s3.get(`${mode}/damaged`))).toBe('404 NoSuchKey');
      });
    });

    it('never stores framing that the request has not declared in full', async () => {
      const framed = '1\r\na\r\n0\r\n\r\n';
      expect(await outcome(s3.put('framed', framed, { 'content-encoding': 'aws-chunked' }))).toBe('400 InvalidRequest');
      expect(await outcome(s3.put('framed', framed, { 'x-amz-decoded-content-length': '1' }))).toBe(
        '400 IncompleteBody',
      );
      expect(await outcome(s3.get('framed'))).toBe('404 NoSuchKey');
    });

    it.each([
      ['x-amz-server-side-encryption', 'AES256'],
      ['x-amz-server-side-encryption-customer-algorithm', 'AES256'],
      ['x-amz-object-lock-mode', 'COMPLIANCE'],
      ['x-amz-acl', 'public-read'],
      ['x-amz-grant-read', 'id=a'],
      ['x-amz-tagging', 'a=b'],
      ['x-amz-storage-class', 'GLACIER'],
      ['x-amz-write-offset-bytes', '1'],
      ['x-amz-checksum-xxhash3', 'AAAA'],
      ['content-range', 'bytes 0-0/2'],
      ['if-none-match', '"a"'],
    ])('with %s is refused', async (name, value) => {
      expect(await outcome(s3.put('refused', 'a', { [name]: value }))).toBe('501 NotImplemented');
      expect(await outcome(s3.get('refused'))).toBe('404 NoSuchKey');
    });

    it('keeps metadata and content headers, also through a move and a restore', async () => {
      const kept = {
        'x-amz-meta-mtime': '1.5',
        'x-amz-meta-empty': '',
        'x-amz-meta-note': '<b>"a"</b>',
        'content-type': 'text/csv',
        'content-encoding': 'gzip',
        'content-disposition': 'attachment; filename="a.csv"',
        'cache-control': 'max-age=60',
      };
      await s3.put('meta/a', 'no gzip', { 'x-amz-acl': 'private', 'x-amz-storage-class': 'STANDARD', ...kept });
      await s3.put('meta/a', 'later');
      expect(Object.keys((await s3.get('meta/a')).headers).filter((each) => each.includes('-meta-'))).toEqual([]);
      await cairn('file', 'restore', 'meta/a', '1');
      await cairn('file', 'mv', 'meta/a', 'meta/b');
      for (const method of ['GET', 'HEAD'])
        expect((await s3.get('meta/b', { method })).headers).toMatchObject({ etag: md5Tag('no gzip'), ...kept });
      // The stored time must not decide a condition.
      const headers = { 'if-unmodified-since': 'Sat, 01 Jan 2000 00:00:00 GMT' };
      expect(await outcome(s3.get('meta/b', { headers }))).toBe('412 PreconditionFailed');
      expect((await teams.root.http('GET /files/meta/b')).headers['content-encoding']).toBeUndefined();
      await fetch(
        clientOf(teams, teams.root).presign('files/meta/c', { method: 'PUT', query: { 'x-amz-meta-name': 'é' } }),
        { method: 'PUT', body: 'a' },
      );
      expect((await s3.get('meta/c')).headers['x-amz-meta-name']).toBe('=?UTF-8?B?w6k=?=');
      expect(await outcome(s3.put('meta/d', '', { 'x-amz-meta-a': 'a'.repeat(2047) }))).toBe('200');
      expect(await outcome(s3.put('meta/d', '', { 'x-amz-meta-a': 'a'.repeat(2048) }))).toBe('400 MetadataTooLarge');
    });

    it.each([
      [
        'attachment; filename="Müller \\"1\\".pdf"; size=1',
        "attachment; filename*=UTF-8''M%C3%BCller%20%221%22.pdf; size=1",
      ],
      ['inline;filename=é', "inline; filename*=UTF-8''%C3%A9"],
      [`inline; filename="é"; filename*=UTF-8''%C3%A9`, "inline; filename*=UTF-8''%C3%A9"],
    ])('encodes the name in %s', async (given, want) => {
      const url = clientOf(teams, teams.root).presign('files/named', { method: 'PUT' });
      for (const value of [given, Buffer.from(given).toString('latin1')]) {
        expect((await fetch(url, { method: 'PUT', body: 'a', headers: { 'content-disposition': value } })).status).toBe(
          200,
        );
        expect((await s3.get('named')).headers['content-disposition']).toBe(want);
      }
    });

    it('obeys its conditions, of which one of many wins', async () => {
      expect(await outcome(s3.put('if', 'a', { 'if-match': '"a"' }))).toBe('404 NoSuchKey');
      const race = async (headers: Record<string, string>) => {
        const puts = Array.from({ length: 20 }, () => outcome(s3.put('if', randomBytes(8), headers)));
        expect((await Promise.all(puts)).sort()).toEqual(['200', ...Array(19).fill('412 PreconditionFailed')]);
      };
      await race({ 'if-none-match': '*' });
      await race({ 'if-match': (await s3.get('if')).headers.etag! });
      await race({ 'if-match': (await s3.get('if')).headers.etag!.slice(1, -1) });
    });

    it("with a condition gets its first result in an SDK's retry", async () => {
      const put = (id: string) =>
        outcome(s3.put('retried', 'a', { 'if-none-match': '*', 'amz-sdk-invocation-id': id }));
      expect([await put('1'), await put('1'), await put('2')]).toEqual(['200', '200', '412 PreconditionFailed']);
    });

    it('to a presigned URL takes no header that the signature does not cover', async () => {
      await s3.put('secret', 'secret');
      const query = { 'x-amz-checksum-crc32': 'AAAAAA==' };
      const url = clientOf(teams, teams.root).presign('files/presigned', { method: 'PUT', query });
      expect((await fetch(url, { method: 'PUT', body: 'mine' })).status).toBe(200);
      expect((await fetch(url, { method: 'PUT', headers: { 'x-amz-copy-source': 'files/secret' } })).status).toBe(403);
      expect((await s3.get('presigned')).text).toBe('mine');
    });

    it("of a folder's marker adds one version at most, and none above the caller's namespace", async () => {
      const member = as(await teams.scoped({ 'team/ml': ['read', 'write'] }));
      for (const key of ['team/', 'team/ml/', 'team/ml/']) expect(await outcome(member.put(key, ''))).toBe('200');
      expect(await outcome(s3.get('team/'))).toBe('404 NoSuchKey');
      expect((await s3.get('team/ml/')).headers['x-amz-version-id']).toBe('1');
      for (const [key, body] of [
        ['team/', 'a'],
        ['other/', ''],
        ['team/m/', ''],
      ] as const)
        expect(await outcome(member.put(key, body)), key).toBe('403 AccessDenied');
    });

    it('obeys write-once and quotas', async () => {
      await cairn('namespace', 'set', 'once', '--write-once', '--quota', '100KiB', '--yes');
      const markers = await Promise.all(Array.from({ length: 20 }, () => outcome(s3.put('once/folder/', ''))));
      expect(new Set(markers)).toEqual(new Set(['200']));
      expect(await outcome(s3.put('once/a', 'a'))).toBe('200');
      expect(await outcome(s3.put('once/a', 'b'))).toBe('403 AccessDenied');
      expect(await outcome(s3.create('once/a'))).toBe('403 AccessDenied');
      expect(await outcome(s3.put('once/b', randomBytes(110_000)))).toBe('403 QuotaExceeded');
    });
  });

  describe('a copy', () => {
    it('keeps or replaces the metadata, and can name a version', async () => {
      const { etag } = (await s3.put('copy/a b', 'one', { 'x-amz-meta-a': '1', 'content-type': 'text/x-a' })).headers;
      await s3.put('copy/a b', 'two');
      expect(fieldOf(await s3.copy('copy/b', '/files/copy/a%20b?versionId=1', { 'x-amz-meta-a': '2' }), 'ETag')).toBe(
        etag,
      );
      expect(await s3.get('copy/b')).toMatchObject({
        text: 'one',
        headers: { 'x-amz-meta-a': '1', 'content-type': 'text/x-a' },
      });
      expect(await outcome(s3.copy('copy/b', 'files/copy/b'))).toBe('400 InvalidRequest');
      const replace = { 'x-amz-metadata-directive': 'REPLACE', 'x-amz-meta-a': '2', 'content-type': 'text/x-a' };
      expect(await outcome(s3.copy('copy/b', 'files/copy/b', replace))).toBe('200');
      expect(await s3.get('copy/b')).toMatchObject({ text: 'one', headers: { etag, 'x-amz-meta-a': '2' } });
    });

    it('onto itself adds a version, also with the same metadata', async () => {
      const metadata = { 'content-type': 'text/x-a', 'x-amz-meta-a': '1' };
      await s3.put('copy/touched', 'a', metadata);
      const { headers } = await s3.copy('copy/touched', 'files/copy/touched', {
        'x-amz-metadata-directive': 'REPLACE',
        ...metadata,
      });
      expect(headers['x-amz-version-id']).toBe('2');
    });

    it('of a file that fails slowly has the status of its error', async () => {
      await s3.put('copy/slow', 'a');
      const slow = vi.spyOn(NamedFiles.prototype, 'addStored').mockImplementation(async () => {
        await setTimeout(2500);
        throw new CairnError('no_space', 'the disk is full');
      });
      onTestFinished(() => slow.mockRestore());
      expect(await outcome(s3.copy('copy/refused', 'files/copy/slow'))).toBe('507 InsufficientStorage');
    });

    it('reads a tree', async () => {
      const large = randomBytes(1 << 20).toString('hex');
      await storeTree(teams.root, 'set', { large, empty: '' });
      for (const [path, text] of Object.entries({ large, empty: '' })) {
        expect(await outcome(s3.copy(`copy/${path}`, `trees/set@1/${path}`))).toBe('200');
        const copy = await s3.get(`copy/${path}`);
        expect([copy.text === text, copy.headers.etag]).toEqual([true, md5Tag(text)]);
      }
    });

    it('needs its source, the right to read it, and its conditions', async () => {
      const { etag } = (await s3.put('source', 'a')).headers;
      const member = as(await teams.scoped({ copy: ['read', 'write'] }));
      expect(await outcome(member.copy('copy/c', 'files/source'))).toBe('403 AccessDenied');
      expect(await outcome(s3.copy('copy/c', 'files/none'))).toBe('404 NoSuchKey');
      expect(await outcome(s3.copy('copy/c', 'none/source'))).toBe('404 NoSuchBucket');
      for (const headers of [{ 'x-amz-copy-source-if-match': '"a"' }, { 'x-amz-copy-source-if-none-match': etag! }])
        expect(await outcome(s3.copy('copy/c', 'files/source', headers))).toBe('412 PreconditionFailed');
      const headers = { 'x-amz-copy-source-if-match': etag!, 'if-none-match': '*' };
      expect(await outcome(s3.copy('copy/c', 'files/source', headers))).toBe('200');
      expect(await outcome(s3.copy('copy/c', 'files/source', headers))).toBe('412 PreconditionFailed');
    });
  });

  describe('a delete', () => {
    it('deletes all versions, but never for another call, or against its condition', async () => {
      await s3.put('gone', 'one');
      const { etag } = (await s3.put('gone', 'two')).headers;
      expect(await outcome(s3.get('gone', { method: 'DELETE', query: { tagging: '' } }))).toBe('501 NotImplemented');
      expect(await outcome(s3.delete('gone', { 'if-match': '"a"' }))).toBe('412 PreconditionFailed');
      expect([await outcome(s3.delete('gone', { 'if-match': etag! })), await outcome(s3.delete('gone'))]).toEqual([
        '204',
        '204',
      ]);
      expect(await outcome(s3.get('gone', { query: { versionId: '1' } }))).toBe('404 NoSuchKey');
    });

    it('of many keys reports each, and logs those that it has deleted', async () => {
      const keys = ['many/a&b', 'many/kept', 'others/a'];
      for (const key of keys) await s3.put(key, 'a');
      const member = as(await teams.scoped({ many: ['read', 'delete'] }));
      const stale = { xml: '<Key>many/kept</Key><ETag>"a"</ETag>' };
      const { text } = await member.deleteMany(['many/a&b', 'many/none', stale, 'others/a']);
      expect(text.match(/<(Deleted|Error)>|(?<=<Code>)\w+/g)).toEqual([
        '<Deleted>',
        '<Deleted>',
        '<Error>',
        'PreconditionFailed',
        '<Error>',
        'AccessDenied',
      ]);
      expect(await Promise.all(keys.map(async (key) => (await s3.get(key)).status))).toEqual([404, 200, 200]);
      await expect.poll(() => readFile(auditLog, 'utf8')).toContain('"names":["many/a&b"]');
      expect((await member.deleteMany(['many/kept'], '<Quiet>true</Quiet>')).text).not.toContain('Deleted');
      expect(await outcome(member.deleteMany(Array(1001).fill('many/a')))).toBe('400 MalformedXML');
    });

    it('of many keys takes a document that is full of carriage returns', async () => {
      expect((await s3.deleteMany(['none'], '\r'.repeat(3 << 20))).text).toContain('<Deleted>');
    });

    it('of many keys counts the markup before it parses any', async () => {
      const attributes = Array.from({ length: 25_000 }, (_, index) => `a${index}=""`);
      for (const more of ['<a/>'.repeat(12_500), `<a ${attributes.join(' ')}/>`])
        expect((await s3.deleteMany(['none'], more)).text).toContain('too many elements');
      const keys = Array.from({ length: 1000 }, (_, index) => `${'day=1/'.repeat(20)}${index}`);
      expect((await s3.deleteMany(keys)).text.match(/<Deleted>/g)).toHaveLength(1000);
    });
  });

  it('creates only the bucket that exists, and writes no tree', async () => {
    const send = (target: string, method: string, query = {}) => outcome(teams.root.s3(target, { method, query }));
    expect(await send('files', 'PUT')).toBe('200');
    expect(await send('files', 'PUT', { versioning: '' })).toBe('501 NotImplemented');
    expect(await send('files', 'DELETE')).toBe('501 NotImplemented');
    expect(await send('new', 'PUT')).toBe('404 NoSuchBucket');
    for (const method of ['PUT', 'POST', 'DELETE'])
      expect(await send('trees/set@1/large', method)).toBe('405 MethodNotAllowed');
  });
});

it('writes to the embedded server, which needs a port for that', async () => {
  await expect(startServer({ s3Writes: true })).rejects.toThrow('--listen s3=');
  const server = await startServer({ s3Port: 0, s3Writes: true });
  const client = new S3Client(server.s3Url!, { accessKeyId: 'any', secretAccessKey: 'any' });
  onTestFinished(() => server.close().finally(() => client.close()));
  expect(await client.outcome('files/a', chunkedPut(Buffer.from(digits), { chunkBytes: 4, secret: 'any' }))).toBe(
    '200',
  );
  // The main listener has the same paths, and must not take such calls for the upload of their bodies.
  const misled = new S3Client(server.url, { accessKeyId: 'any', secretAccessKey: 'any' });
  onTestFinished(() => misled.close());
  for (const request of [
    { headers: { 'x-amz-copy-source': 'files/b' } },
    { query: { tagging: '' }, body: '<Tagging/>' },
  ])
    expect((await misled.send('files/a', { method: 'PUT', ...request })).text).toContain('--listen s3=');
  expect(await misled.outcome('files/b', { method: 'PUT', query: { 'x-id': 'PutObject' }, body: 'b' })).toBe('201');
  expect(await (await fetch(`${server.url}/files/a`)).text()).toBe(digits);
});
