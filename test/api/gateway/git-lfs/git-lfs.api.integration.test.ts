// The Batch API and the File Locking API of git-lfs, on a server with accounts.

import { createHash } from 'node:crypto';
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { lfsObjectsCountMax } from '../../../../src/api/gateway/git-lfs/batch.js';
import { lfsLockPathCharactersMax } from '../../../../src/api/gateway/git-lfs/lock-routes.js';
import { connect } from '../../../../src/client/connect.js';
import { LfsObjects } from '../../../../src/names/cache-key/lfs-objects.js';
import { password } from '../../../support/access/accounts.js';
import { suiteDirectory } from '../../../support/runner/suite-directory.js';
import { type Served, serve } from '../../../support/servers/served.js';
import { withDirectory } from '../../../support/stores/local-store.js';

const mediaType = 'application/vnd.git-lfs+json';
const oid = 'a'.repeat(64);
const tokens = { ann: '', bob: '', limitedBob: '', reader: '', stranger: 'wrong' };
type Caller = keyof typeof tokens;

interface Lock {
  readonly id: string;
  readonly path: string;
}

const data = suiteDirectory('lfs-api');
let served: Served;
beforeAll(async () => {
  served = await serve(undefined, { data, gateways: ['lfs'], insecure: true });
  const open = connect(served.url);
  await (await open.accounts()).addAccount({ name: 'root', roles: ['admin'], password });
  open.close();
  const client = connect(served.url, { user: 'root', password });
  const accounts = await client.accounts();
  for (const name of ['ann', 'bob', 'reader'] as const) {
    await accounts.addAccount({ name, roles: [name === 'reader' ? 'reader' : 'writer'] });
    tokens[name] = (await accounts.createToken({ account: name })).token;
  }
  tokens.limitedBob = (await accounts.createToken({ account: 'bob', operations: ['read', 'write'] })).token;
  client.close();
});
afterAll(() => served.server.close());

/** A POST if there is a body, and a GET otherwise. */
async function call(caller: Caller, path: string, body?: object, headers: Record<string, string> = {}) {
  const response = await fetch(`${served.url}/lfs/${path}`, {
    headers: { authorization: `Bearer ${tokens[caller]}`, 'content-type': mediaType, ...headers },
    ...(body && { method: 'POST', body: JSON.stringify(body) }),
  });
  expect(response.headers.get('content-type')).toBe(mediaType);
  return { status: response.status, headers: response.headers, json: JSON.parse(await response.text()) };
}

describe('batches', () => {
  const batch = (caller: Caller, fields: object, headers?: Record<string, string>) =>
    call(caller, 'a/objects/batch', { operation: 'upload', objects: [{ oid, size: 1 }], ...fields }, headers);

  it.each<[string, Caller, object, number]>([
    ['an upload by a reader', 'reader', {}, 403],
    ['too many objects', 'ann', { objects: Array(lfsObjectsCountMax + 1).fill({ oid, size: 1 }) }, 413],
    ['only other transfers', 'ann', { transfers: ['ssh'] }, 422],
    ['an upload of only invalid objects', 'ann', { objects: [{ oid: 'x', size: 1 }] }, 422],
  ])('refuses %s', async (_, caller, fields, status) => {
    expect(await batch(caller, fields)).toMatchObject({ status, json: { message: expect.any(String) } });
  });

  it('names the scheme of its credentials', async () => {
    const { status, headers } = await batch('stranger', {});
    expect([status, headers.get('lfs-authenticate')]).toEqual([401, 'Basic realm="cairn"']);
  });

  it('reports invalid objects one by one', async () => {
    const objects = [
      { oid: 'x', size: 1 },
      { oid, size: -1 },
      { oid, size: 1 },
    ];
    expect((await batch('ann', { objects, transfers: ['ssh', 'basic'] })).json).toMatchObject({
      transfer: 'basic',
      objects: [{ error: { code: 422 } }, { error: { code: 422 } }, { actions: { upload: {} } }],
    });
    expect((await batch('ann', { hash_algo: 'sha512' })).json.objects).toMatchObject([{ error: { code: 409 } }]);
  });

  it('returns the URL that the client used in front of proxies', async () => {
    const forwarded = {
      'x-forwarded-proto': 'https,http',
      'x-forwarded-host': 'git.example, inner.example',
      'x-forwarded-prefix': '/store/',
    };
    const { href } = (await batch('ann', {}, forwarded)).json.objects[0].actions.upload;
    expect(href).toBe(`https://git.example/store/lfs/a/objects/${oid}`);
  });

  it('calls a missing object by its SHA-256', async () => {
    expect((await call('reader', `a/objects/${oid}`)).json.message).toContain(`sha256:${oid}`);
  });
});

it('does not call an object lost whose push ends during the download', () =>
  withDirectory(async (data) => {
    const { server, url } = await serve(undefined, { data, gateways: ['lfs'], workers: 0 });
    const object = `${url}/lfs/a/objects/${createHash('sha256').update('content').digest('hex')}`;
    const confirm = vi.spyOn(LfsObjects.prototype, 'confirm').mockImplementationOnce(async () => {
      await fetch(object, { method: 'PUT', body: 'content' });
      return false;
    });
    onTestFinished(() => confirm.mockRestore());
    try {
      expect((await fetch(object)).status).toBe(404);
      expect(await (await fetch(object)).text()).toBe('content');
    } finally {
      await server.close();
    }
  }));

describe('locks', () => {
  const lock = async (caller: Caller, repository: string, path: string): Promise<Lock> =>
    (await call(caller, `${repository}/locks`, { path })).json.lock;
  const unlock = async (caller: Caller, repository: string, { id }: Lock, force = false) =>
    (await call(caller, `${repository}/locks/${id}/unlock`, { force })).status;

  it('gives a path to one of several concurrent callers, per repository', async () => {
    const callers = ['ann', 'bob', 'ann', 'bob'] as const;
    const responses = await Promise.all(callers.map((caller) => call(caller, 'race/locks', { path: 'a.psd' })));
    expect(responses.map(({ status }) => status).sort()).toEqual([201, 409, 409, 409]);
    const winner = responses.findIndex(({ status }) => status === 201);
    expect(responses[winner]!.json.lock).toMatchObject({
      path: 'a.psd',
      owner: { name: callers[winner] },
      locked_at: expect.stringMatching(/^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\dZ$/),
    });
    for (const { json } of responses) expect(json.lock).toEqual(responses[winner]!.json.lock);
    expect((await call('ann', 'race/2/locks', { path: 'a.psd' })).status).toBe(201);
  });

  it('lets the owner unlock, and others only with force and the permission to delete', async () => {
    expect((await call('reader', 'force/locks', { path: 'a.psd' })).status).toBe(403);
    const first = await lock('ann', 'force', 'a.psd');
    expect(await unlock('bob', 'force', first)).toBe(403);
    expect(await unlock('reader', 'force', first, true)).toBe(403);
    expect(await unlock('limitedBob', 'force', first, true)).toBe(403);
    expect(await unlock('ann', 'elsewhere', first)).toBe(404);
    expect(await unlock('bob', 'force', first, true)).toBe(200);
    const second = await lock('limitedBob', 'force', 'a.psd');
    expect(await unlock('ann', 'force', first, true)).toBe(404);
    expect(await unlock('limitedBob', 'force', second)).toBe(200);
    expect((await call('reader', 'force/locks')).json).toEqual({ locks: [] });
  });

  it('lists and verifies in pages, and finds a lock by path or id', async () => {
    const anns = await Promise.all(['a', 'b', 'ü/c d'].map((path) => lock('ann', 'pages', path)));
    const bobs = await Promise.all(['e', 'f'].map((path) => lock('bob', 'pages', path)));
    const found = { locks: [] as Lock[], ours: [] as Lock[], theirs: [] as Lock[], pages: 0 };
    for (let cursor: string | undefined = ''; cursor !== undefined; found.pages++) {
      const listed = await call('reader', `pages/locks?limit=2&cursor=${cursor}`);
      const { ours, theirs, next_cursor: next } = (await call('ann', 'pages/locks/verify', { limit: 2, cursor })).json;
      expect(listed.json.next_cursor).toBe(next);
      found.locks.push(...listed.json.locks);
      found.ours.push(...ours);
      found.theirs.push(...theirs);
      cursor = next as string | undefined;
    }
    const sorted = (locks: Lock[]) => [...locks].sort((a, b) => (a.id < b.id ? -1 : 1));
    expect(found).toEqual({ locks: sorted([...anns, ...bobs]), ours: sorted(anns), theirs: sorted(bobs), pages: 3 });
    const find = async (query: Record<string, string>) =>
      (await call('reader', `pages/locks?${new URLSearchParams(query)}`)).json.locks;
    expect(await find({ path: 'ü/c d' })).toEqual([anns[2]]);
    expect(await find({ id: bobs[0]!.id })).toEqual([bobs[0]]);
    expect(await find({ id: bobs[0]!.id, path: 'a' })).toEqual([]);
  });

  it.each<[string, object?]>([
    ['a/locks?limit=many'],
    ['a/locks?cursor=x'],
    ['a/locks/verify', { limit: -1 }],
    ['a/locks', { path: '' }],
    ['a/locks', { path: 'p'.repeat(lfsLockPathCharactersMax + 1) }],
  ])('refuses bad input to %s', async (path, body) => {
    expect((await call('ann', path, body)).status).toBe(400);
  });
});
