// Multipart uploads through S3, with and without workers.

import { hash, randomBytes } from 'node:crypto';
import { join } from 'node:path';
import { crc32 } from 'node:zlib';
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { mib } from '../../../src/base/units.js';
import { MultipartUploads } from '../../../src/names/file/session/multipart-uploads.js';
import { startTeams, type Teams } from '../../support/access/teams.js';
import { all } from '../../support/content/trees.js';
import { runCairn } from '../../support/processes/cairn-process.js';
import { fieldOf, outcomeOf, S3Writer } from '../../support/protocols/s3-writer.js';
import { suiteDirectory } from '../../support/runner/suite-directory.js';
import { seededRandom } from '../../support/simulation/random.js';

const directory = suiteDirectory('s3-multipart');
const outcome = async (response: ReturnType<S3Writer['get']>) => outcomeOf(await response);
const content = randomBytes(11 * mib);
const [first, second] = [content.subarray(0, 5 * mib), content.subarray(5 * mib)];
const crcOf = (bytes: Uint8Array) => Buffer.from(crc32(bytes).toString(16).padStart(8, '0'), 'hex');

describe.each([0, 2])('with %i workers', (workers) => {
  let teams: Teams;
  let s3: S3Writer;
  const cairn = async (...args: string[]) => {
    const { code, stdout, stderr } = await runCairn(args, {
      server: teams.url,
      env: { CAIRN_TOKEN: teams.root.token! },
    });
    expect(code, stderr).toBe(0);
    return stdout;
  };
  const manifestOf = async (name: string) => (await teams.root.http(`HEAD /files/${name}`)).headers.etag!;
  const collect = async () => all((await teams.root.client.retention()).collect());

  beforeAll(async () => {
    teams = await startTeams(join(directory, `data-${workers}`), { workers, s3Writes: true });
    s3 = new S3Writer({ send: (...request) => teams.root.s3(...request) });
  });
  afterAll(() => teams.close());

  it('joins the chosen parts, which arrive in any order and outlast GC, into the file of a whole upload', async () => {
    const uploadId = await s3.begin('joined', { 'x-amz-meta-a': '1', 'content-type': 'text/x-a' });
    const last = await s3.add('joined', uploadId, 9000, { body: second });
    const replaced = await s3.add('joined', uploadId, 2, { body: 'replaced' });
    const [part] = await Promise.all([
      s3.add('joined', uploadId, 2, { body: first }),
      s3.add('joined', uploadId, 5, { body: 'unused' }),
    ]);
    await collect();
    expect(await outcome(s3.get('joined'))).toBe('404 NoSuchKey');
    expect(await outcome(s3.complete('joined', uploadId, [replaced, last]))).toBe('400 InvalidPart');
    expect(await outcome(s3.complete('joined', uploadId, [last, part]))).toBe('400 InvalidPartOrder');
    expect(await outcome(s3.complete('joined', uploadId, []))).toBe('400 MalformedXML');
    const completed = await s3.complete('joined', uploadId, [part, last]);
    await collect();
    const etag = fieldOf(completed, 'ETag');
    expect(await s3.get('joined')).toMatchObject({
      bytes: content,
      headers: { etag, 'x-amz-meta-a': '1', 'content-type': 'text/x-a' },
    });
    await s3.put('whole', content);
    expect(await manifestOf('joined')).toBe(await manifestOf('whole'));
    // Only a true retry gets the result again.
    expect(await s3.complete('joined', uploadId, [part, last])).toMatchObject({
      text: completed.text,
      headers: { 'x-amz-version-id': '1' },
    });
    expect(await outcome(s3.complete('joined', uploadId, [part]))).toBe('404 NoSuchUpload');
    expect(await outcome(s3.part('joined', uploadId, 1, { body: 'late' }))).toBe('404 NoSuchUpload');
    await s3.delete('joined');
    expect(await outcome(s3.complete('joined', uploadId, [part, last]))).toBe('404 NoSuchUpload');
  });

  it('takes a small part only as the last, which may be empty', async () => {
    const uploadId = await s3.begin('small');
    const parts = [await s3.add('small', uploadId, 1, { body: 'a' }), await s3.add('small', uploadId, 2, { body: '' })];
    expect(await outcome(s3.complete('small', uploadId, parts))).toBe('400 EntityTooSmall');
    expect(await outcome(s3.complete('small', uploadId, parts.slice(1)))).toBe('200');
    expect(await s3.get('small')).toMatchObject({ status: 200, text: '' });
  });

  it('copies ranges of a file into its own manifest', async () => {
    await s3.put('source', content);
    const manifest = await manifestOf('source');
    const uploadId = await s3.begin('copied');
    const copy = (range: string) => ({
      headers: { 'x-amz-copy-source': 'files/source', 'x-amz-copy-source-range': `bytes=${range}` },
    });
    expect(await outcome(s3.part('copied', uploadId, 1, copy(`0-${content.length}`)))).toBe('400 InvalidArgument');
    const ranges = [`0-${first.length - 1}`, `${first.length}-${content.length - 1}`];
    const parts = await Promise.all(ranges.map((range, index) => s3.add('copied', uploadId, index + 1, copy(range))));
    await Promise.all([s3.delete('source'), s3.delete('whole')]);
    await collect();
    expect(await outcome(s3.complete('copied', uploadId, parts))).toBe('200');
    expect(await manifestOf('copied')).toBe(manifest);
    expect((await s3.get('copied')).bytes).toEqual(content);
  });

  it('verifies the checksums of parts and of the object, and its size and condition', async () => {
    const [ofFirst, ofSecond, wrong] = [first, second, Buffer.of(1)].map((bytes) =>
      crcOf(bytes).toString('base64'),
    ) as [string, string, string];
    const composite = crcOf(Buffer.concat([crcOf(first), crcOf(second)])).toString('base64');
    for (const right of [`${composite}-2`, composite, crcOf(content).toString('base64')]) {
      const key = `checked/${right}`;
      const uploadId = await s3.begin(key, { 'x-amz-checksum-algorithm': 'CRC32' });
      expect(
        await outcome(s3.part(key, uploadId, 1, { body: first, headers: { 'x-amz-checksum-crc32': wrong } })),
      ).toBe('400 BadDigest');
      const one = await s3.add(key, uploadId, 1, { body: first, headers: { 'x-amz-checksum-crc32': ofFirst } });
      const two = await s3.add(key, uploadId, 2, { body: second });
      const complete = (stated: readonly string[], headers = {}) => {
        const parts = [one, two].map((part, index) => ({
          more: `<ChecksumCRC32>${stated[index]}</ChecksumCRC32>`,
          ...part,
        }));
        return outcome(s3.complete(key, uploadId, parts, headers));
      };
      expect([await complete([wrong, ofSecond]), await complete([ofFirst, wrong])]).toEqual([
        '400 InvalidPart',
        '400 InvalidPart',
      ]);
      const refusals = [
        [{ 'x-amz-checksum-crc32': wrong }, '400 BadDigest'],
        [{ 'x-amz-checksum-crc32': `${composite}-3` }, '400 BadDigest'],
        [{ 'x-amz-checksum-sha256': hash('sha256', first, 'base64') }, '400 BadDigest'],
        [{ 'x-amz-mp-object-size': '1' }, '400 InvalidRequest'],
        [{ 'if-match': '"a"' }, '404 NoSuchKey'],
      ] as const;
      for (const [headers, want] of refusals) expect(await complete([ofFirst, ofSecond], headers)).toBe(want);
      expect(await complete([ofFirst, ofSecond], { 'x-amz-checksum-crc32': right, 'if-none-match': '*' })).toBe('200');
    }
  });

  it("verifies the object's CRC without reading its parts", async () => {
    const headersOf = (bytes: Uint8Array) => ({ 'x-amz-checksum-crc32': crcOf(bytes).toString('base64') });
    const uploadId = await s3.begin('combined');
    const parts = await Promise.all(
      [first, second].map((body, index) => s3.add('combined', uploadId, index + 1, { body, headers: headersOf(body) })),
    );
    const { complete } = MultipartUploads.prototype;
    const read = vi.fn();
    const spy = vi.spyOn(MultipartUploads.prototype, 'complete').mockImplementation(function (
      this: MultipartUploads,
      id,
      choice,
    ) {
      return complete.call(this, id, { ...choice, select: (stored) => choice.select(stored, read) });
    });
    onTestFinished(() => spy.mockRestore());
    const completeAs = (bytes: Uint8Array) =>
      outcome(s3.complete('combined', uploadId, parts, { 'x-amz-checksum-type': 'FULL_OBJECT', ...headersOf(bytes) }));
    expect([await completeAs(first), await completeAs(content)]).toEqual(['400 BadDigest', '200']);
    expect([spy.mock.calls.length, read.mock.calls.length]).toEqual([2, 0]);
  });

  it('leaves no dead space at the seams of its parts', async () => {
    const own = await startTeams(join(directory, `seams-${workers}`), { workers, s3Writes: true });
    onTestFinished(() => own.close());
    await own.root.s3Writer.putInParts('seams', Buffer.from(seededRandom(1).bytes(64 * mib)), 8 * mib);
    await own.runTasks(60);
    const { bytes, deadBytes = 0 } = await own.root.client.usage();
    expect(bytes! + deadBytes).toBeLessThan(65 * mib);
  });

  it('counts its parts in the quota until a writer aborts it', async () => {
    await cairn('namespace', 'set', 'quota', '--quota', '8MiB', '--yes');
    const member = await teams.scoped({ quota: ['write'] });
    const writer = new S3Writer({ send: (...request) => member.s3(...request) });
    const uploadId = await writer.begin('quota/a');
    // The second is a retry.
    for (const _ of [1, 2]) await writer.add('quota/a', uploadId, 1, { body: first });
    expect(await outcome(writer.part('quota/a', uploadId, 2, { body: first }))).toBe('403 QuotaExceeded');
    expect(await outcome(writer.put('quota/b', first))).toBe('403 QuotaExceeded');
    // A session of the same name must not take its place.
    expect(await member.status('POST /api/v1/uploads', { file_name: 'quota/a', file_size: first.length })).toBe(507);
    expect(await cairn('file', 'uploads')).toMatch(/\s5242880\s+5242880\s.*quota\/a/);
    expect(await outcome(writer.abort('quota/a', uploadId))).toBe('204');
    expect(await outcome(writer.abort('quota/a', uploadId))).toBe('404 NoSuchUpload');
    expect(await outcome(writer.put('quota/b', first))).toBe('200');
  });

  it('belongs to its key, and to S3', async () => {
    const uploadId = await s3.begin('own');
    const route = `/api/v1/uploads/${uploadId}`;
    expect(await teams.root.status(`POST ${route}/complete`)).toBe(412);
    const part = await s3.add('own', uploadId, 1, { body: 'a' });
    const others = [
      s3.part('other', uploadId, 1, { body: 'b' }),
      s3.complete('other', uploadId, [part]),
      s3.abort('other', uploadId),
    ];
    expect(new Set(await Promise.all(others.map(outcome)))).toEqual(new Set(['404 NoSuchUpload']));
    const session = await (await teams.root.client.files()).createUploadSession('own', 1);
    expect(await outcome(s3.part('own', session.uploadId, 1, { body: 'b' }))).toBe('404 NoSuchUpload');
    expect(await outcome(s3.abort('own', session.uploadId))).toBe('404 NoSuchUpload');
    expect(await outcome(s3.complete('own', uploadId, [part]))).toBe('200');
  });

  describe('a listing of uploads', () => {
    const valuesOf = ({ text }: { text: string }, name: string) =>
      text.match(new RegExp(`(?<=<${name}>)[^<]*`, 'g')) ?? [];
    const list = (query: Record<string, string>, { client } = s3) =>
      client.send('files', { query: { uploads: '', ...query } });

    it('has pages and folders, also while the listed uploads are aborted', async () => {
      const keys = ['list/a', 'list/a', 'list/a', 'list/a-b', 'list/a/1', 'list/a/2', 'list/é'];
      const ids = await Promise.all([...keys, 'lisu'].map((key) => s3.begin(key)));
      await (await teams.root.client.files()).createUploadSession('list/ordered', 1);
      const all = await list({ prefix: 'list/' });
      expect(valuesOf(all, 'Key')).toEqual(keys);
      expect(valuesOf(all, 'UploadId').toSorted()).toEqual(ids.slice(0, -1).toSorted());
      const seen: string[] = [];
      for (let markers = {}, isTruncated = true; isTruncated;) {
        const page = await list({ prefix: 'list/', delimiter: '/', 'max-uploads': '1', ...markers });
        const [key, next] = [fieldOf(page, 'Key'), (name: string) => fieldOf(page, `Next${name}Marker`) ?? ''];
        seen.push(key ?? valuesOf(page, 'Prefix')[1]!);
        if (seen.length === 1) await s3.abort(key!, fieldOf(page, 'UploadId')!);
        markers = { 'key-marker': next('Key'), 'upload-id-marker': next('UploadId') };
        isTruncated = fieldOf(page, 'IsTruncated') === 'true';
      }
      expect(seen).toEqual([...keys.slice(0, 4), 'list/a/', 'list/é']);
    });

    it('shows a caller that only writes its own, and nobody those of a key that it may not write', async () => {
      const { s3Writer: writer } = await teams.scoped({ inbox: ['write'], shown: ['read'] });
      const { s3Writer: member } = await teams.scoped({ inbox: ['read', 'write'] });
      await Promise.all([writer.begin('inbox/own'), s3.begin('shown/other')]);
      const uploadId = await s3.begin('inbox/other');
      const checksum = crcOf(Buffer.from('a')).toString('base64');
      await s3.add('inbox/other', uploadId, 1, { body: 'a', headers: { 'x-amz-checksum-crc32': checksum } });
      expect(valuesOf(await list({}, writer), 'Key')).toEqual(['inbox/own']);
      expect(valuesOf(await list({}, member), 'Key')).toEqual(['inbox/other', 'inbox/own']);
      expect(await outcome(list({ prefix: 'shown/' }, writer))).toBe('403 AccessDenied');
      const checksums = async (by: S3Writer) =>
        valuesOf(await by.get('inbox/other', { query: { uploadId } }), 'ChecksumCRC32');
      expect([await checksums(writer), await checksums(member)]).toEqual([[], [checksum]]);
      expect(fieldOf(await writer.get('inbox/other', { query: { uploadId } }), 'ETag')).toMatch(/^"0{64}-1"$/);
    });

    it('has the parts in pages, with the ETags that complete the upload', async () => {
      const uploadId = await s3.begin('parted');
      for (const number of [10_000, 2, 30]) await s3.add('parted', uploadId, number, { body: `${number}` });
      const page = (query = {}) => s3.get('parted', { query: { uploadId, 'max-parts': '2', ...query } });
      const one = await page();
      const two = await page({ 'part-number-marker': fieldOf(one, 'NextPartNumberMarker') });
      expect(
        [one, two].map((each) => ['PartNumber', 'Size', 'IsTruncated'].flatMap((name) => valuesOf(each, name))),
      ).toEqual([
        ['2', '30', '1', '2', 'true'],
        ['10000', '5', 'false'],
      ]);
      expect(await outcome(s3.get('other', { query: { uploadId } }))).toBe('404 NoSuchUpload');
      expect(await outcome(s3.complete('parted', uploadId, [{ number: 10_000, etag: fieldOf(two, 'ETag')! }]))).toBe(
        '200',
      );
      expect(await outcome(page())).toBe('404 NoSuchUpload');
    });
  });

  it('gives the result of a running completion to its retries', async () => {
    const uploadId = await s3.begin('repeated');
    const parts = await Promise.all([first, second].map((body, at) => s3.add('repeated', uploadId, at + 1, { body })));
    const completions = Array.from({ length: 4 }, () => outcome(s3.complete('repeated', uploadId, parts)));
    expect(await Promise.all(completions)).toEqual(['200', '200', '200', '200']);
    expect((await s3.get('repeated', { method: 'HEAD' })).headers['x-amz-version-id']).toBe('1');
  });

  it('keeps the connection of a slow completion alive, and then sends its result or breaks off', async () => {
    const { complete } = MultipartUploads.prototype;
    const slow = vi.spyOn(MultipartUploads.prototype, 'complete').mockImplementation(async function (
      this: MultipartUploads,
      ...call
    ) {
      await new Promise((resolve) => setTimeout(resolve, 4500));
      return complete.apply(this, call);
    });
    onTestFinished(() => slow.mockRestore());
    const uploadId = await s3.begin('slow');
    const part = await s3.add('slow', uploadId, 1, { body: 'a' });
    const failing = expect(s3.complete('slow', 'none', [part])).rejects.toMatchObject({ code: 'ECONNRESET' });
    const behindProxy = outcome(s3.complete('slow', 'none', [part], { via: '1.0 proxy' }));
    const [done] = await Promise.all([s3.complete('slow', uploadId, [part]), failing]);
    expect(await behindProxy).toBe('404 NoSuchUpload');
    expect(done.text).toMatch(/^<\?xml [^>]*>\n +<CompleteMultipartUploadResult/);
  });
});
