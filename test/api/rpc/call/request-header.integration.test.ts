import { expect, it } from 'vitest';
import { boundedDeadline } from '../../../../src/api/rpc/call/deadline.js';
import { normalizeHeaders } from '../../../../src/api/rpc/call/request-header.js';
import { ask } from '../../../support/protocols/http-client.js';
import { serve } from '../../../support/servers/served.js';
import { MemoryStore } from '../../../support/stores/memory-store.js';

it.each([
  { header: 'connect-timeout-ms', value: '60000', want: '60000' },
  { header: 'connect-timeout-ms', value: '9999999999', want: '2147483647' },
  { header: 'connect-timeout-ms', value: '99999999999', want: '99999999999' },
  { header: 'grpc-timeout', value: '596H', want: '596H' },
  { header: 'grpc-timeout', value: '597H', want: '2147483S' },
  { header: 'grpc-timeout', value: '99999999M', want: '2147483S' },
  { header: 'grpc-timeout', value: '99999999m', want: '99999999m' },
  { header: 'grpc-timeout', value: 'soon', want: 'soon' },
])('$header: $value becomes $want', ({ header, value, want }) => {
  expect(boundedDeadline(header, value)).toBe(want);
});

it.each([
  { type: 'application/json; charset="UTF-8"', want: 'application/json', isText: false },
  { type: 'application/grpc-web+json;charset=utf8', want: 'application/grpc-web+json', isText: false },
  { type: 'application/json; charset=latin1', want: 'application/json; charset=latin1', isText: false },
  { type: 'application/grpc-web-text', want: 'application/grpc-web+proto', isText: true },
])('reads the type $type', ({ type, want, isText }) => {
  const header = new Headers({ 'content-type': type });
  expect(normalizeHeaders(header)).toEqual({ isText });
  expect(header.get('content-type')).toBe(want);
});

it('serves a call with the largest possible deadline, on the fast path and in the general handler', async () => {
  const { server, url } = await serve(new MemoryStore());
  const call = (method: string, headers: Record<string, string>, body: Uint8Array) =>
    ask('h1', `${url}/cairn.v1.BlobService/${method}`, { method: 'POST', headers, body });
  const json = { 'content-type': 'application/json', 'connect-timeout-ms': '9999999999' };
  expect(await call('List', json, Buffer.from('{}'))).toMatchObject({ status: 200 });
  const web = { 'content-type': 'application/grpc-web', 'grpc-timeout': '99999999H' };
  const { body } = await call('FindMissing', web, Buffer.alloc(5));
  expect(body.toString()).toContain('grpc-status: 0');
  const wrong = await ask('h1', `${url}/cairn.v1.BlobService/List`, {
    method: 'PUT',
    headers: json,
    body: Buffer.from('{}'),
  });
  expect(wrong).toMatchObject({ status: 405, headers: { allow: 'POST' } });
  await server.close();
});
