// Conditional writes (RFC 9110 section 13).

import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { formHeaders, formOf } from '../../support/protocols/multipart.js';
import { type CallOptions, FileServer } from '../../support/servers/file-server.js';

let server: FileServer;
beforeAll(async () => {
  server = await FileServer.start();
});
afterAll(() => server.close());

const form = { headers: formHeaders, body: formOf({ name: 'name', content: 'new' }) };
const upload = async (content: string) => {
  const { data } = await server.call('POST', '/api/v1/files', { ...form, body: formOf({ name: 'name', content }) });
  return `/api/v1/files/${data?.file_id}`;
};
const head = async (path: string) => (await server.ask('HEAD', path)).headers;

/** The paths of a file with two versions, and of an upload with three bytes. */
let file: string;
let session: string;
beforeEach(async () => {
  await upload('first');
  file = await upload('second');
  const { data } = await server.call('POST', '/api/v1/uploads', { json: { file_name: 'name', file_size: 3 } });
  session = `/api/v1/uploads/${data?.upload_id}`;
  await server.call('PUT', `${session}?offset=0`, { body: Buffer.from('abc') });
});

interface Change extends CallOptions {
  readonly name: string;
  readonly method: string;
  readonly path: () => string;
  /** The resource that the conditions refer to. */
  readonly about: () => string;
}

const changes: readonly Change[] = [
  { name: 'deleting a file', method: 'DELETE', path: () => `${file}?purge=true`, about: () => file },
  { name: 'restoring a version', method: 'POST', path: () => `${file}/versions/1/restore`, about: () => file },
  {
    name: 'renaming a file',
    method: 'POST',
    path: () => `${file}/rename`,
    about: () => file,
    json: { file_name: 'other' },
  },
  { name: 'storing a version', method: 'POST', path: () => '/api/v1/files', about: () => file, ...form },
  { name: 'completing an upload', method: 'POST', path: () => `${session}/complete`, about: () => file },
  { name: 'sending a part', method: 'PUT', path: () => `${session}?offset=3`, about: () => session },
  { name: 'aborting an upload', method: 'DELETE', path: () => session, about: () => session },
];

describe.each(changes)('$name', ({ method, path, about, headers, body, json }) => {
  const change = async (conditions: Record<string, string>) => {
    const { status } = await server.ask(method, path(), { headers: { ...headers, ...conditions }, body, json });
    return status;
  };
  const state = async () => [await head(file), await head(session)].map(({ etag }) => etag);

  it('does nothing when a condition does not hold', async () => {
    const before = await state();
    const { etag } = await head(about());
    for (const conditions of [
      { 'if-match': '"other"' },
      { 'if-match': `W/${etag}` },
      { 'if-none-match': '*' },
      { 'if-none-match': etag! },
    ]) {
      expect(await change(conditions), JSON.stringify(conditions)).toBe(412);
    }
    expect(await state()).toEqual(before);
  });

  it('succeeds when it holds', async () => {
    const { etag } = await head(about());
    expect(await change({ 'if-match': `"other", ${etag}`, 'if-none-match': '"other"' })).toBe(200);
  });
});

it('a condition is evaluated atomically with the change', async () => {
  const { etag } = await head(file);
  const responses = Array.from({ length: 8 }, (_, i) =>
    server.ask('POST', '/api/v1/files', {
      headers: { ...formHeaders, 'if-match': etag! },
      body: formOf({ name: 'name', content: `change ${i}` }),
    }),
  );
  const statuses = (await Promise.all(responses)).map(({ status }) => status);
  expect(statuses.sort()).toEqual([200, ...Array(7).fill(412)]);
});

it('dates distinguish versions that were stored within one second', async () => {
  const first = (await head(file))['last-modified']!;
  file = await upload('third');
  expect((await server.ask('DELETE', file, { headers: { 'if-unmodified-since': first } })).status).toBe(412);
  const unmodified = async (date: string) => {
    const { status } = await server.ask('GET', file, { headers: { 'if-modified-since': date } });
    return status === 304;
  };
  expect(await unmodified(first)).toBe(false);
  const modified = Date.parse((await server.call('GET', `${file}/info`)).data?.modified_at as unknown as string);
  const end = new Date(modified + 1000).toUTCString();
  expect(await unmodified(end)).toBe(true);
  expect((await server.ask('DELETE', file, { headers: { 'if-unmodified-since': end } })).status).toBe(200);
});

it('all other write routes refuse conditions', async () => {
  const { paths } = JSON.parse(`${(await server.ask('GET', '/api/v1/openapi.json')).body}`) as {
    paths: Record<string, Record<string, unknown>>;
  };
  const all = Object.entries(paths).flatMap(([path, methods]) =>
    Object.keys(methods)
      .filter((method) => method !== 'get')
      .map((method) => ({ method: method.toUpperCase(), path: path.replaceAll(/\{\w+\}/g, '1') })),
  );
  const others = all.filter(
    ({ method, path }) =>
      // A link's session has the handlers of `uploads/1`.
      (method === 'POST' || !path.endsWith('/session')) &&
      !/\/(files|files\/1|files\/stored|uploads\/1|restore|rename|complete)$/.test(path),
  );
  expect(others.length).toBeGreaterThan(5);
  for (const { method, path } of [
    ...others,
    { method: 'POST', path: '/blobs' },
    { method: 'POST', path: '/api/v1/tus' },
  ]) {
    for (const name of ['if-match', 'if-none-match', 'if-unmodified-since']) {
      const { status } = await server.ask(method, path, { headers: { [name]: '*' } });
      expect([method, path, name, status]).toEqual([method, path, name, 412]);
    }
  }
});
