// Every HTTP route that stores a file, against every option of an upload.

import { hash } from 'node:crypto';
import { gzipSync } from 'node:zlib';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { uploadToLink } from '../../../../src/client/browser.js';
import type { FileClient } from '../../../../src/client/client.js';
import type { VersionOptions } from '../../../../src/names/file/version-options.js';
import { startRecordingProxy } from '../../../clients/recording-proxy.js';
import { startTeams, type Teams } from '../../../support/access/teams.js';
import { suiteDirectory } from '../../../support/runner/suite-directory.js';

const directory = suiteDirectory('upload-options');
const content = 'Grüße';
const size = Buffer.byteLength(content);
const type = 'text/plain';
let teams: Teams;
let files: FileClient;
let count = 0;
beforeAll(async () => {
  teams = await startTeams(directory);
  files = await teams.root.client.files();
  await files.upload('source', content);
});
afterAll(() => teams.close());

type Headers = Record<string, string>;

/** Rejects with the error code of the response's header. */
async function send(line: string, body?: string | Buffer | FormData, headers: Headers = {}): Promise<Response> {
  const [method, path] = line.split(' ') as [string, string];
  const authorization = `Bearer ${teams.root.token}`;
  const response = await fetch(teams.url + path, {
    method,
    body: body ?? null,
    headers: { authorization, ...headers },
  });
  if (!response.ok) throw new Error(`${response.headers.get('cairn-error')}`);
  return response;
}

const post = (path: string, body: object, headers: Headers) =>
  send(`POST ${path}`, JSON.stringify(body), { 'content-type': 'application/json', ...headers });
const dataOf = async <T>(response: Promise<Response>) => ((await (await response).json()) as { data: T }).data;

interface Upload {
  readonly name: string;
  readonly ifExists: 'version' | 'fail';
  readonly headers: Headers;
}

function form(path: string, { name, ifExists, headers }: Upload) {
  const body = new FormData();
  body.set('file', new Blob([content], { type }), name);
  return send(`POST ${path}?if_exists=${ifExists}`, body, headers);
}

async function linkFor({ name, ifExists }: Upload): Promise<string> {
  const terms = { uploadFile: name, bytesMax: size, overwrite: ifExists === 'version' };
  return new URL((await (await teams.root.client.access()).createLink(terms)).url).pathname;
}

/** Sends the upload's options with one of a session's requests. */
function session(step: 'create' | 'part' | 'complete', isLink = false) {
  return async (upload: Upload) => {
    const at = (each: typeof step) => (each === step ? upload : { ifExists: 'version', headers: {} });
    const start = isLink ? `${await linkFor(upload)}/session` : '/api/v1/uploads';
    const terms = {
      file_name: isLink ? undefined : upload.name,
      file_size: size,
      content_type: type,
      if_exists: isLink ? undefined : at('create').ifExists,
    };
    const { upload_id: id } = await dataOf<{ upload_id: string }>(post(start, terms, at('create').headers));
    const path = isLink ? start : `${start}/${id}`;
    await send(`PUT ${path}?offset=0`, content, at('part').headers).catch(async (error: unknown) => {
      expect(await dataOf(send(`GET ${path}`))).toMatchObject({ uploaded_size: 0 });
      throw error;
    });
    await send(
      `POST ${path}/complete${isLink ? '' : `?if_exists=${at('complete').ifExists}`}`,
      undefined,
      at('complete').headers,
    );
    await expect(send(`GET ${path}`)).rejects.toThrow('not_found');
  };
}

const routes = {
  'PUT /files/{name}': ({ name, ifExists, headers }) =>
    send(`PUT /files/${name}?if_exists=${ifExists}`, content, { 'content-type': type, ...headers }),
  'POST /api/v1/files': (upload) => form('/api/v1/files', upload),
  async 'POST /api/v1/files/batch'(upload) {
    if ((await dataOf<{ failed: number }>(form('/api/v1/files/batch', upload))).failed > 0)
      throw new Error('the item failed');
  },
  async 'POST /api/v1/files/stored'({ name, ifExists, headers }) {
    const { manifest } = await files.info('source');
    await post('/api/v1/files/stored', { file_name: name, manifest, content_type: type, if_exists: ifExists }, headers);
  },
  'POST /api/v1/uploads': session('create'),
  'POST /api/v1/uploads/{upload_id}/complete': session('complete'),
  'PUT /links/upload/{token}': async (upload) =>
    send(`PUT ${await linkFor(upload)}`, content, { 'content-type': type, ...upload.headers }),
  'POST /links/upload/{token}/session': session('create', true),
  'POST /links/upload/{token}/session/complete': session('complete', true),
  tus: ({ name, ifExists, headers }) =>
    send(`POST /api/v1/tus${ifExists === 'fail' ? '?if_exists=fail' : ''}`, content, {
      'tus-resumable': '1.0.0',
      'content-type': 'application/offset+octet-stream',
      'upload-length': `${size}`,
      'upload-metadata': `filename ${btoa(name)},filetype ${btoa(type)}`,
      ...headers,
    }),
} satisfies Record<string, (upload: Upload) => Promise<unknown>>;

const partRoutes = {
  'PUT /api/v1/uploads/{upload_id}': session('part'),
  'PUT /links/upload/{token}/session': session('part', true),
};

/** The routes that refuse every precondition. */
const unconditional = /batch$|uploads$|links|tus/;

/** A file with one version, and the checks of uploads over it. */
async function existingFile(route: (upload: Upload) => Promise<unknown>) {
  const name = `file-${++count}`;
  await files.upload(name, 'earlier');
  const upload = (headers: Headers, ifExists: Upload['ifExists'] = 'version') => route({ name, headers, ifExists });
  const latest = async () => (await files.versions(name)).versions[0]!;
  return {
    name,
    upload,
    latest,
    async refuses(code: string, ...request: Parameters<typeof upload>) {
      await expect(upload(...request)).rejects.toThrow(new RegExp(`^(${code}|the item failed)$`));
      expect(await latest()).toMatchObject({ version: 1 });
    },
    async stores(headers: Headers = {}) {
      await upload(headers);
      expect(`${await files.download(name)}`).toBe(content);
      return latest();
    },
  };
}

/** The tests of S3's writes cover `s3Headers`. */
const options: Record<
  Exclude<keyof VersionOptions, 's3Headers'>,
  (file: Awaited<ReturnType<typeof existingFile>>, route: string) => Promise<void>
> = {
  ifExists: ({ refuses }, route) => refuses(route === 'tus' ? 'invalid_argument' : 'already_exists', {}, 'fail'),
  async when({ refuses, stores, latest }, route) {
    await refuses('failed_precondition', { 'if-match': '"stale"' });
    await refuses('failed_precondition', { 'if-none-match': '*' });
    await refuses('failed_precondition', { 'if-unmodified-since': 'Sat, 01 Jan 2000 00:00:00 GMT' });
    const met = { 'if-match': `"${(await latest()).manifest}"` };
    await (unconditional.test(route) ? refuses('failed_precondition', met) : stores(met));
  },
  contentType: async ({ stores }) => expect(await stores()).toMatchObject({ content_type: type }),
  writer: async ({ stores }) => expect(await stores()).toMatchObject({ writer: { account: 'root' } }),
  async expectedSha256({ refuses, stores }) {
    await refuses('digest_mismatch', { 'cairn-checksum': `sha256:${hash('sha256', 'other')}` });
    await stores({ 'cairn-checksum': `sha256:${hash('sha256', content)}` });
  },
  async copiesMin({ refuses, stores }) {
    await refuses('failed_precondition', { 'cairn-copies': '3' });
    await stores({ 'cairn-copies': '1' });
  },
  async idempotencyKey({ name, upload, stores, latest }) {
    await stores({ 'idempotency-key': 'key' });
    await files.upload(name, 'later');
    await upload({ 'idempotency-key': 'key' });
    expect(await latest()).toMatchObject({ version: 3 });
  },
};

describe.each(Object.entries(routes))('%s', (line, route) => {
  it.each(Object.entries(options))('obeys %s', async (_, check) => check(await existingFile(route), line));
});

it('has a row for every route that stores a file', async () => {
  const { paths } = (await (await send('GET /api/v1/openapi.json')).json()) as { paths: Record<string, object> };
  const others =
    /\/(nodes|maintenance|recovery|rebalance|raft|cluster|folders)\b|\/(check|download|digests|rename|restore|prune)$/;
  const writes = Object.entries(paths)
    .flatMap(([path, methods]) => Object.keys(methods).map((method) => `${method.toUpperCase()} ${path}`))
    .filter((line) => /^(POST|PUT|PATCH) /.test(line) && !others.test(line));
  expect([...writes, 'tus'].sort()).toEqual(Object.keys({ ...routes, ...partRoutes }).sort());
});

describe.each(Object.entries({ ...routes, ...partRoutes }).filter(([line]) => line.startsWith('PUT')))(
  'the body of %s',
  (_, route) => {
    it.each([
      ['content-md5', (text: string) => hash('md5', text, 'base64')],
      ['content-md5', (text: string) => hash('md5', text, 'hex')],
      ['content-digest', (text: string) => `sha-256=:${hash('sha256', text, 'base64')}:`],
      ['content-digest', (text: string) => `unknown=:AA==:, sha-512=:${hash('sha512', text, 'base64')}:`],
    ])('must match its %s', async (header, digestOf) => {
      const { refuses, stores } = await existingFile(route);
      await refuses('digest_mismatch', { [header]: digestOf('other') });
      await stores({ [header]: digestOf(content) });
    });
  },
);

it('sends a small file through a link in parts if a proxy refuses it whole', async () => {
  const link = await linkFor({ name: 'proxied', ifExists: 'fail', headers: {} });
  const { url } = await startRecordingProxy(teams.url, (line) => line === `PUT ${link}` && { refusal: 413 });
  await uploadToLink(url + link, content);
  expect(`${await files.download('proxied')}`).toBe(content);
});

it('takes the digest of a compressed body as it is sent', async () => {
  const body = gzipSync(content);
  await send('PUT /files/gzip', body, { 'content-encoding': 'gzip', 'content-md5': hash('md5', body, 'base64') });
  expect(`${await files.download('gzip')}`).toBe(content);
});

it.each([
  ['text/plain', 'text/plain; charset=utf-8'],
  ['text/csv; charset=latin1', 'text/csv; charset=latin1'],
  ['text/html', 'text/html'],
])('changes a type to %s with a copy, and shows it as %s', async (contentType, shown) => {
  const { name } = await existingFile(async () => {});
  for (const _ of ['first', 'again'])
    expect(await files.copy(name, name, { contentType })).toMatchObject({ version: 2 });
  const { url } = await (await teams.root.client.access()).createLink({ file: name, inline: true });
  expect((await fetch(url)).headers.get('content-type')).toBe(shown);
});

it.each(['GET /files/absent', 'DELETE /files/absent', 'GET /api/v1/absent', `GET /blobs/${'0'.repeat(64)}`])(
  'names the error of %s in a header',
  async (line) => {
    await expect(send(line)).rejects.toThrow('not_found');
  },
);

it.each([
  ['b', true],
  ['a/z', false],
  ['a', false],
  ['a/z/inner', false],
  ['a//z', false],
])('archives a name with empty segments beside %s: %s', async (other, fits) => {
  const prefix = `folder-${++count}/`;
  for (const name of ['/a//z', other]) await files.upload(prefix + name, '');
  const archive = send(`GET /api/v1/folders/archive?prefix=${prefix}`);
  if (fits) expect(await (await archive).text()).toMatch(/^a\/z\0/);
  else await expect(archive).rejects.toThrow('invalid_argument');
});
