// The cases of writes that Ceph's s3-tests have, and that the comparison with MinIO cannot reach: overlapping requests, and
// the headers that MinIO treats in its own way.

import { afterAll, beforeAll, expect, it } from 'vitest';
import { startTeams, type Teams } from '../../support/access/teams.js';
import { chunkedPut, outcomeOf, type S3Writer } from '../../support/protocols/s3-writer.js';
import { suiteDirectory } from '../../support/runner/suite-directory.js';

const directory = suiteDirectory('s3-edge-cases');
const outcome = async (response: ReturnType<S3Writer['get']>) => outcomeOf(await response);
let teams: Teams;
let s3: S3Writer;

beforeAll(async () => {
  teams = await startTeams(directory, { s3Writes: true });
  s3 = teams.root.s3Writer;
});
afterAll(() => teams.close());

it.each(['', 'YWJj', 'no base64'])('refuses the Content-MD5 %j', async (md5) => {
  expect(await outcome(s3.put('md5', 'a', { 'content-md5': md5 }))).toBe('400 InvalidDigest');
});

it.each([
  ['gzip, aws-chunked', 'gzip'],
  ['aws-chunked, deflate, gzip', 'deflate, gzip'],
  ['aws-chunked, aws-chunked', undefined],
])('returns the Content-Encoding %j as %j', async (sent, kept) => {
  const request = chunkedPut(Buffer.from('a'), { chunkBytes: 1, trailer: ['x-amz-checksum-crc32', '6Le+Qw=='] });
  await s3.get(sent, { ...request, headers: { ...request.headers, 'content-encoding': sent } });
  const { text, headers } = await s3.get(sent);
  expect([text, headers['content-encoding']]).toEqual(['a', kept]);
});

it('keeps Expires, also in a copy', async () => {
  const expires = 'Thu, 01 Jan 2037 00:00:00 GMT';
  await s3.put('expires', 'a', { expires });
  await s3.copy('expires too', 'files/expires');
  expect((await s3.get('expires too')).headers.expires).toBe(expires);
});

it('lets the Put that ends last win, unless the other has broken its condition', async () => {
  const overtaken = (headers = {}) =>
    outcome(s3.get('both', { method: 'PUT', body: 'slow', headers, beforeBody: () => s3.put('both', 'quick') }));
  expect([await overtaken(), (await s3.get('both')).text]).toEqual(['200', 'slow']);
  const headers = { 'if-match': (await s3.get('both')).headers.etag };
  expect([await overtaken(headers), (await s3.get('both')).text]).toEqual(['412 PreconditionFailed', 'quick']);
});

it('keeps the part that ends last, and the old object until the completion', async () => {
  await s3.put('resent', 'old');
  const uploadId = await s3.begin('resent');
  const beforeBody = () => s3.add('resent', uploadId, 1, { body: 'quick' });
  const part = await s3.add('resent', uploadId, 1, { body: 'slow', beforeBody });
  expect((await s3.get('resent')).text).toBe('old');
  expect(await outcome(s3.complete('resent', uploadId, [part, part]))).toBe('400 InvalidPartOrder');
  await s3.complete('resent', uploadId, [part]);
  expect((await s3.get('resent')).text).toBe('slow');
});

it.each(['abort', 'complete'] as const)('refuses a part that ends after %s', async (call) => {
  const uploadId = await s3.begin(call);
  const part = await s3.add(call, uploadId, 1, { body: 'a' });
  const late = s3.part(call, uploadId, 1, { body: 'b', beforeBody: () => s3[call](call, uploadId, [part]) });
  expect(await outcome(late)).toBe('404 NoSuchUpload');
  expect((await teams.root.http('GET /api/v1/uploads')).text).not.toContain(uploadId);
});

it('refuses a Put before it asks for the body', async () => {
  const beforeBody = () => Promise.reject(new Error('the server has asked for the body'));
  const { s3Writer: reader } = await teams.scoped({ early: ['read'], other: ['write'] });
  expect(await outcome(reader.get('early/a', { method: 'PUT', body: 'a', beforeBody }))).toBe('403 AccessDenied');
  expect(await outcome(s3.part('early/a', 'none', 1, { body: 'a', beforeBody }))).toBe('404 NoSuchUpload');
});

it('takes If-Match: * for any existing object', async () => {
  const any = { 'if-match': '*' };
  const uploadId = await s3.begin('any');
  const parts = [await s3.add('any', uploadId, 1, { body: 'a' })];
  const write = async () => [
    await outcome(s3.put('any', 'a', any)),
    await outcome(s3.complete('any', uploadId, parts, any)),
  ];
  expect(await write()).toEqual(['404 NoSuchKey', '404 NoSuchKey']);
  await s3.put('any', '');
  expect(await write()).toEqual(['200', '200']);
  for (const _ of ['existing', 'missing']) expect(await outcome(s3.delete('any', any))).toBe('204');
  expect(await outcome(s3.get('any'))).toBe('404 NoSuchKey');
});

it.each([' ', '_', 'a?versionId=2', 'a%20b', 'a+b'])('copies an earlier version of the key %j', async (key) => {
  for (const body of ['first', 'second']) await s3.put(key, body);
  const source = `files/${encodeURIComponent(key)}?versionId=1`;
  const uploadId = await s3.begin('part copy');
  await s3.complete('part copy', uploadId, [
    await s3.add('part copy', uploadId, 1, { headers: { 'x-amz-copy-source': source } }),
  ]);
  expect((await s3.copy('copy', source)).headers['x-amz-copy-source-version-id']).toBe('1');
  for (const copy of ['copy', 'part copy']) {
    expect((await s3.get(copy)).text).toBe('first');
    await s3.delete(copy);
  }
});
