// Which tokens a token may manage, and which are revoked with the login or token that created them.

import { Code, ConnectError, createClient, createRouterTransport } from '@connectrpc/connect';
import { afterEach, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { childrenPrefix, loginKey, tokenKey } from '../../../src/api/auth/account-records.js';
import { tokensPerAccountCountMax } from '../../../src/api/auth/account-store.js';
import { failedLoginsByNameCountMax } from '../../../src/api/auth/failed-logins.js';
import { freshLoginSeconds } from '../../../src/api/auth/mint-token.js';
import { callerKey, principalKey } from '../../../src/api/rpc/call/call-state.js';
import { permissionOfMethod } from '../../../src/api/rpc/call/method-rules.js';
import { accountService } from '../../../src/api/rpc/services/account-service.js';
import { errorCode } from '../../../src/base/errors.js';
import { accessLimits } from '../../../src/base/limits/access.js';
import { metadataLimits } from '../../../src/base/limits/metadata.js';
import { AccountService, Operation } from '../../../src/gen/cairn/v1/account_service_pb.js';
import { prefixRange } from '../../../src/meta/keys.js';
import { basic, password, type TestAccounts, testAccounts } from '../../support/access/accounts.js';
import { lowerLimits } from '../../support/runner/lower-limits.js';
import { settle } from '../../support/time/settle.js';

let test: TestAccounts;
beforeEach(async () => {
  test = await testAccounts();
  await test.add('root', 'admin');
  await test.add('ann', 'writer');
  await test.add('rob', 'reader');
});
afterEach(() => test.accounts.close());

const callerWith = (authorization: string) => ({ authorization, address: '192.0.2.1', certificateName: undefined });

/** A client of the service in this process. Its errors carry the code of the `CairnError` as their message. */
function as(authorization: string) {
  const caller = callerWith(authorization);
  const transport = createRouterTransport((router) => router.service(AccountService, accountService(test)), {
    router: {
      interceptors: [
        (next) => async (request) => {
          try {
            const permission = permissionOfMethod(`${AccountService.typeName}/${request.method.name}`);
            request.contextValues
              .set(callerKey, caller)
              .set(principalKey, await test.accounts.authorizer.admit(caller, permission));
            return await next(request);
          } catch (error) {
            throw new ConnectError(errorCode(error), Code.Unknown);
          }
        },
      ],
    },
  });
  return createClient(AccountService, transport);
}

const outcomeOf = (call: Promise<unknown>) =>
  call.then(
    () => 'ok',
    (error: ConnectError) => error.rawMessage,
  );
const isValid = async ({ bearer }: { bearer: string }) => (await outcomeOf(as(bearer).getUser({}))) === 'ok';

async function create(by: string, request: Parameters<ReturnType<typeof as>['createToken']>[0] = {}) {
  const { accessToken, token } = await as(by).createToken(request);
  return { bearer: `Bearer ${accessToken}`, id: token!.id, expiresAt: token!.expiresAtMs };
}

describe.each([
  { account: 'ann', kind: 'with fewer rights than its account' },
  { account: 'rob', kind: 'that was restricted to all that its account may do' },
])('a token $kind', ({ account }) => {
  it('manages no token but itself', async () => {
    const main = await create(basic(account));
    const limited = await create(basic(account), { operations: [Operation.READ] });
    const client = as(limited.bearer);
    const child = await create(limited.bearer);
    expect(await outcomeOf(as(child.bearer).revokeToken({ id: main.id }))).toBe('permission_denied');
    expect(await outcomeOf(client.revokeToken({ id: main.id }))).toBe('permission_denied');
    expect(await client.listTokens({})).toMatchObject({ tokens: [{ id: limited.id }], totalCount: 1n });
    await client.revokeToken({ id: limited.id });
    expect([await isValid(main), await isValid(limited), await isValid(child)]).toEqual([true, false, false]);
  });
});

it('reads the token records of 0.2.0, and limits one by its operations', async () => {
  const stored = async (id: string, operations: string[]) => {
    const value = Buffer.from(JSON.stringify({ version: 1, label: '', operations, createdAt: 1 }));
    await test.kv.txn({ success: [{ kind: 'put', key: tokenKey('ann', id), value }] });
    return as(
      `Bearer ${await test.accounts.signed.sign({ kind: 'token', name: 'ann', id, turn: 0, expiresAt: undefined })}`,
    );
  };
  const [limited, full] = [await stored('a', ['read']), await stored('b', ['read', 'write', 'delete'])];
  expect(await outcomeOf(limited.revokeToken({ id: 'b' }))).toBe('permission_denied');
  expect(await outcomeOf(full.revokeToken({ id: 'a' }))).toBe('ok');
});

describe('the descendants of a token', () => {
  async function family() {
    const parent = await create(basic('root'));
    const child = await create(parent.bearer, { username: 'ann' });
    const grandchild = await create(child.bearer);
    const other = await create(basic('ann'));
    expect(await isValid(grandchild)).toBe(true);
    return { parent, child, grandchild, other };
  }
  const leftOfAnn = async () => (await test.accounts.accountStore.tokens('ann')).map(({ id }) => id);

  it.each<[string, (parent: { bearer: string; id: string }) => Promise<unknown>]>([
    ['it is revoked', ({ id }) => as(basic('root')).revokeToken({ id })],
    ['it revokes itself', ({ bearer, id }) => as(bearer).revokeToken({ id })],
    ['its account is removed', () => test.add('heir', 'admin').then(() => test.accounts.accountStore.remove('root'))],
  ])('lose their records when %s', async (_, end) => {
    const { parent, grandchild, other } = await family();
    await end(parent);
    expect(await leftOfAnn()).toEqual([other.id]);
    expect(await isValid(grandchild)).toBe(false);
    expect(await test.kv.count(prefixRange(childrenPrefix()))).toBe(0);
  });

  it.each(['while this server runs', 'before this server starts'])('end when 0.2.0 revokes it %s', async (when) => {
    const { parent, other } = await family();
    const isStopped = when.startsWith('before');
    if (isStopped) await test.accounts.close();
    await test.kv.txn({ success: [{ kind: 'delete', range: { start: tokenKey('root', parent.id) } }] });
    if (isStopped) test = await testAccounts(test);
    await expect.poll(leftOfAnn).toEqual([other.id]);
  });

  it('leave nothing behind when they are revoked first', async () => {
    const { parent, child } = await family();
    await as(basic('ann')).revokeToken({ id: child.id });
    expect(await isValid(parent)).toBe(true);
    expect(await test.kv.count(prefixRange(childrenPrefix()))).toBe(0);
  });

  it('cannot be created once it is revoked', async () => {
    const parent = { name: 'ann', kind: 'login', id: 'gone' } as const;
    expect(await test.kv.get(loginKey('ann', 'gone'))).toBeUndefined();
    const made = test.accounts.accountStore.createToken('ann', {
      label: '',
      operations: [],
      expiresAt: undefined,
      parent,
    });
    await expect(made).rejects.toMatchObject({ code: 'conflict' });
  });
});

interface Login {
  /** Credentials that are valid now. */
  bearer(): Promise<string>;
  logOut(): Promise<unknown>;
}

async function savedLogin(label: string): Promise<Login> {
  const { bearer, id } = await create(basic('ann'), { label, expiresIn: 86_400n });
  return { bearer: async () => bearer, logOut: () => as(bearer).revokeToken({ id }) };
}

async function refreshedLogin(): Promise<Login> {
  let { refreshToken } = await test.signIn.login('ann', password, '');
  return {
    async bearer() {
      const tokens = await test.signIn.refresh(refreshToken);
      ({ refreshToken } = tokens);
      return `Bearer ${tokens.accessToken}`;
    },
    logOut: () => test.signIn.logout(refreshToken),
  };
}

describe.each([
  { kind: 'Login', logIn: refreshedLogin },
  { kind: 'cairn login', logIn: () => savedLogin('login on laptop') },
  { kind: 'the web UI', logIn: () => savedLogin('browser') },
])('a login by $kind', ({ logIn }) => {
  it.each<[string, (login: Login) => Promise<unknown>]>([
    ['logout', (login) => login.logOut()],
    ['a new password', () => as(basic('ann')).setPassword({ password: 'another horse', oldPassword: password })],
  ])('creates tokens that outlive %s only while it is fresh', async (_, end) => {
    const login = await logIn();
    test.clock.pass(freshLoginSeconds * 1000);
    const early = await create(await login.bearer());
    // A login created with another login is no fresher than that one.
    const second = await create(await login.bearer(), { label: 'browser', expiresIn: 600n });
    test.clock.pass(1);
    const bearer = await login.bearer();
    const late = await create(bearer);
    expect((await create(second.bearer)).expiresAt).toBe(second.expiresAt);
    expect([early.expiresAt, typeof late.expiresAt]).toEqual([undefined, 'bigint']);
    await end(login);
    expect([await isValid({ bearer }), await isValid(early), await isValid(late)]).toEqual([false, true, false]);
  });
});

it("sets an admin's own password by a token only with the old one", async () => {
  const client = as((await create(basic('root'), { expiresIn: 60n })).bearer);
  const request = { password: 'another horse' };
  expect(await outcomeOf(client.setPassword(request))).toBe('unauthenticated');
  expect(await outcomeOf(client.setPassword({ ...request, username: 'root', oldPassword: 'wrong horse' }))).toBe(
    'unauthenticated',
  );
  expect(await outcomeOf(client.setPassword({ ...request, username: 'ann' }))).toBe('ok');
  expect(await outcomeOf(client.setPassword({ ...request, oldPassword: password }))).toBe('ok');
});

it('accepts many concurrent logins with the right password', async () => {
  const logins = Array.from({ length: failedLoginsByNameCountMax + 4 }, () =>
    outcomeOf(as('').login({ username: 'ann', password })),
  );
  expect(new Set(await Promise.all(logins))).toEqual(new Set(['ok']));
});

describe('short scoped tokens', () => {
  async function short(by: string, seconds = 900) {
    const request = { grants: [{ namespace: 'users/a' }], expiresIn: BigInt(seconds) };
    const { accessToken, token } = await as(by).createScopedToken(request);
    return { bearer: `Bearer ${accessToken}`, id: token!.id };
  }
  async function many(by: string, count: number) {
    const all = [];
    while (all.length < count) all.push(await short(by));
    return all;
  }
  const rowsCount = async () =>
    (await test.kv.count(prefixRange(tokenKey('ann')))) + (await test.kv.count(prefixRange(childrenPrefix())));

  it('exceed the limit of other tokens, and are listed and revoked like them', async () => {
    const backend = await create(basic('ann'));
    const all = await many(backend.bearer, tokensPerAccountCountMax + 44);
    const lasting = await create(backend.bearer);
    const listed: string[] = [];
    let pageToken = '';
    do {
      const page = await as(backend.bearer).listTokens({ pageSize: 100, pageToken });
      listed.push(...page.tokens.map(({ id }) => id));
      pageToken = page.nextPageToken;
    } while (pageToken !== '');
    expect(listed).toEqual([backend, lasting, ...all].map(({ id }) => id).sort());
    await as(backend.bearer).revokeToken({ id: all[0]!.id });
    expect([await isValid(all[0]!), await isValid(all.at(-1)!)]).toEqual([false, true]);
  });

  it('read no other live token, and empty no cache, when they are made or have expired', async () => {
    const backend = await create(basic('ann'));
    await short(backend.bearer, 5);
    await many(backend.bearer, 20);
    test.clock.pass(5000);
    await settle();
    const [range, count] = [vi.spyOn(test.kv, 'range'), vi.spyOn(test.kv, 'count')];
    const forget = vi.spyOn(test.accounts.authenticator, 'forget');
    expect(await isValid(await short(backend.bearer))).toBe(true);
    await settle();
    expect(range.mock.settledResults.flatMap(({ value }) => value.items)).toHaveLength(1);
    expect([count.mock.calls, forget.mock.calls]).toEqual([[], []]);
    expect(await rowsCount()).toBe(1 + 2 * 21);
  });

  it('end with their parent on every server, with their own children, and leave no rows', async () => {
    const other = await testAccounts(test);
    onTestFinished(() => other.accounts.close());
    const backend = await create(basic('ann'));
    const all = await many(backend.bearer, 300);
    const grandchild = await short(all[150]!.bearer);
    const admit = async () => other.accounts.authorizer.admit(callerWith(all[7]!.bearer), 'account');
    await admit();
    await as(basic('ann')).revokeToken({ id: backend.id });
    expect([await isValid(all[299]!), await isValid(grandchild), await rowsCount()]).toEqual([false, false, 0]);
    await expect.poll(() => admit().catch(errorCode)).toBe('unauthenticated');
  });

  it('end with their parent before their records are deleted', async () => {
    const backend = await create(basic('ann'));
    const visitor = await short(backend.bearer);
    await test.accounts.close();
    await test.kv.txn({ success: [{ kind: 'delete', range: { start: tokenKey('ann', backend.id) } }] });
    expect(await isValid(visitor)).toBe(false);
  });

  it('end with their account, even if one transaction cannot delete them all', async () => {
    lowerLimits(metadataLimits, { kvDeletedCountMax: 280, kvPageCountMax: 256 });
    await many((await create(basic('ann'))).bearer, 300);
    await as(basic('root')).deleteUser({ username: 'ann' });
    expect(await rowsCount()).toBe(0);
  });

  it('are counted once for concurrent callers', async () => {
    const count = vi.spyOn(test.kv, 'count');
    const token = { label: '', operations: [], expiresAt: test.clock.now() + 9000, isShort: true };
    await Promise.all(Array.from({ length: 8 }, () => test.accounts.accountStore.createToken('ann', token)));
    expect(count).toHaveBeenCalledTimes(1);
  });

  it('have a limit, which a visitor cannot use up', async () => {
    lowerLimits(accessLimits, { shortTokensPerAccountCountMax: 10 });
    const backend = await create(basic('ann'));
    await many((await short(backend.bearer)).bearer, 12);
    await many(backend.bearer, 9);
    expect(await outcomeOf(short(backend.bearer))).toBe('no_space');
    test.clock.pass(900_000);
    expect(await outcomeOf(short(backend.bearer))).toBe('ok');
  });
});
