import { decodeJwt, SignJWT, UnsecuredJWT } from 'jose';
import { afterEach, beforeEach, expect, it, onTestFinished } from 'vitest';
import {
  issuerFetchPauseMilliseconds,
  issuerKeysRefreshMilliseconds,
} from '../../../../src/api/auth/oidc/issuer-keys.js';
import type { IssuerSettings } from '../../../../src/api/auth/oidc/issuer-settings.js';
import { Issuers } from '../../../../src/api/auth/oidc/issuers.js';
import { accessCheck } from '../../../../src/server/health/access-check.js';
import { basic } from '../../../support/access/accounts.js';
import { startIssuer, type TestIssuer } from '../../../support/access/oidc-provider.js';
import { signingKey } from '../../../support/access/signing-key.js';
import { startTeams } from '../../../support/access/teams.js';
import { formHeaders, formOf } from '../../../support/protocols/multipart.js';
import { startScriptedServer } from '../../../support/servers/scripted-server.js';
import { testDirectory } from '../../../support/servers/tiers.js';
import { ManualClock } from '../../../support/time/manual-clock.js';

const audience = 'https://cairn.example.com';
const pullRequest = { repository: 'acme/web', ref: 'refs/pull/7/merge' };
let issuer: TestIssuer;
let settings: IssuerSettings[];
let issuers: Issuers;
let passed: number;
let timers: ManualClock;

beforeEach(async () => {
  issuer = await startIssuer();
  const rules = [
    { claims: { repository: 'acme/{name}' }, grants: [{ namespace: '{name}/main', operations: ['read'] }] },
    {
      claims: { repository: 'acme/web', ref: 'refs/pull/{number}/*' },
      grants: [{ namespace: 'web/pr/{number}', operations: ['read', 'write'] }],
    },
  ] as const;
  settings = [{ url: issuer.url, audience, tokenSeconds: 7200, rules }];
  passed = 0;
  const started = Date.now();
  timers = new ManualClock();
  const logger = { error: () => {}, warn: () => {} };
  issuers = new Issuers({
    settings,
    clock: { now: () => started + passed, after: timers.after.bind(timers) },
    logger,
  });
});
afterEach(() => issuer.close());

const grantsOf = async (claims: Record<string, unknown>) =>
  (await issuers.authenticate(await issuer.token(audience, claims))).grants?.map(({ namespace }) => namespace);

it('gives the grants of all rules that match', async () => {
  expect(await grantsOf(pullRequest)).toEqual(['web/main', 'web/pr/7']);
  expect(await grantsOf({ ...pullRequest, ref: 'refs/pull/../main' })).toEqual(['web/main']);
  expect(await grantsOf({ repository: ['other/a', 'acme/mobile'] })).toEqual(['mobile/main']);
  expect(issuer.discoveriesCount).toBe(1);
  expect(issuers.findUnreachable()).toEqual([]);
});

it.each(['acme/web/x', 'acmeX/web', 'x/acme/web', 'acme/web\n', 'acme/..', 'ACME/web'])(
  'refuses the repository %j',
  (repository) => expect(grantsOf({ repository })).rejects.toThrow('no rule matches'),
);

it('refuses another audience, issuer, algorithm or key, and an expired token', async () => {
  const good = await issuer.token(audience, pullRequest);
  const claims = decodeJwt(good);
  const stranger = await startIssuer();
  onTestFinished(() => stranger.close());
  const ofStranger = await stranger.token(audience, pullRequest);
  const tokens = [
    await issuer.token('https://other.example.com', pullRequest),
    ofStranger,
    new UnsecuredJWT(claims).encode(),
    await new SignJWT(claims).setProtectedHeader({ alg: 'HS256' }).sign(new Uint8Array(32)),
    good.replace(/[^.]*$/, ofStranger.split('.')[2]!),
  ];
  for (const token of tokens)
    await expect(issuers.authenticate(token)).rejects.toMatchObject({ code: 'unauthenticated' });
  expect(stranger.discoveriesCount).toBe(0);
  await issuers.authenticate(good);
  passed = 7200_000;
  await expect(issuers.authenticate(good)).rejects.toThrow('it has expired');
});

it('follows a rotation of the keys', async () => {
  const before = await issuer.token(audience, pullRequest);
  await issuers.authenticate(before);
  await issuer.rotate();
  await expect(grantsOf(pullRequest)).rejects.toMatchObject({ code: 'unavailable' });
  passed = issuerFetchPauseMilliseconds;
  expect(await grantsOf(pullRequest)).toContain('web/pr/7');
  passed *= 2;
  await expect(issuers.authenticate(before)).rejects.toMatchObject({ code: 'unauthenticated' });
});

it('keeps the fetched keys when the rules change, and stops fetching for a removed issuer', async () => {
  await grantsOf(pullRequest);
  issuers.replace([{ ...settings[0]!, rules: settings[0]!.rules.slice(1) }]);
  expect([await grantsOf(pullRequest), issuer.discoveriesCount]).toEqual([['web/pr/7'], 1]);
  issuers.replace([]);
  expect(timers.waiting).toBe(0);
});

it('tries each key on a token without a kid, and fetches again if none fits', async () => {
  const [first, second, third] = [signingKey(), signingKey(), signingKey()];
  let keys = [first.jwk, second.jwk];
  const server = await startScriptedServer(() => ({ body: JSON.stringify({ keys }) }));
  onTestFinished(server.close);
  issuers.replace([{ ...settings[0]!, url: 'test', audience: 'cairn', jwks: `${server.url}/keys` }]);
  const present = async ({ sign }: typeof first) => issuers.authenticate(await sign(pullRequest));
  await present(second);
  keys = [third.jwk];
  passed += issuerFetchPauseMilliseconds;
  await present(third);
  passed += issuerFetchPauseMilliseconds;
  await expect(present(second)).rejects.toMatchObject({ code: 'unauthenticated' });
});

it('drops a withdrawn key although no token arrives, and stops fetching when it is closed', async () => {
  const token = await issuer.token(audience, pullRequest);
  await issuers.authenticate(token);
  await issuer.rotate();
  timers.advance(issuerKeysRefreshMilliseconds);
  await expect.poll(() => timers.waiting).toBe(1);
  await expect(issuers.authenticate(token)).rejects.toMatchObject({ code: 'unavailable' });
  issuers.close();
  expect(timers.waiting).toBe(0);
});

it('admits known keys while a fetch hangs, and reports that the issuer is away for an unknown one', async () => {
  const known = await issuer.token(audience, pullRequest);
  await issuers.authenticate(known);
  await issuer.rotate();
  const unknown = await issuer.token(audience, pullRequest);
  issuer.isSilent = true;
  passed = issuerKeysRefreshMilliseconds + 1;
  const waiting = Promise.allSettled([unknown, unknown].map((token) => issuers.authenticate(token)));
  expect(await Promise.race([waiting, issuers.authenticate(known)])).toMatchObject({ name: 'oidc:job' });
  await expect.poll(() => issuer.discoveriesCount).toBe(2);
  issuer.close();
  expect(await waiting).toMatchObject(Array(2).fill({ reason: { code: 'unavailable' } }));
  expect(accessCheck(issuers, undefined).read(true)).toMatchObject([{ code: 'issuer_unreachable' }]);
});

it('a server takes the token as a bearer token or a password, and exchanges it for a longer one', async () => {
  const teams = await startTeams(await testDirectory(), { issuers: settings, workers: 1 });
  onTestFinished(() => teams.close());
  const token = await issuer.token(audience, pullRequest);
  const accounts = await teams.as(token).client.accounts();
  const longer = await accounts.createToken({});
  expect(longer.expiresAt).toBeGreaterThan(1000 * decodeJwt(token).exp! + 3000_000);
  await expect(accounts.createToken({ seconds: 7201 })).rejects.toMatchObject({ code: 'invalid_argument' });
  await expect(accounts.createToken({ account: 'root' })).rejects.toMatchObject({ code: 'permission_denied' });
  const brief = await accounts.createToken({ seconds: 600 });
  const again = await (await teams.as(brief.token).client.accounts()).createToken({});
  expect(again.expiresAt).toBe(brief.expiresAt);
  for (const authorization of [`Bearer ${token}`, basic('any', token), `Bearer ${longer.token}`]) {
    const put = (name: string) => teams.as(undefined).status(`PUT /cache/${name}/k`, 'x', { authorization });
    expect([await put('web/pr/7'), await put('web/pr/8'), await put('web/main')]).toEqual([200, 403, 403]);
  }
});

it("a job's links and tokens keep its own grants, but not those of a public namespace", async () => {
  const teams = await startTeams(await testDirectory(), { issuers: settings });
  onTestFinished(() => teams.close());
  const settle = async (isPublic: boolean) =>
    (await teams.root.client.access()).setNamespace({ namespace: 'open', isPublic });
  await settle(true);
  const job = teams.as(await issuer.token(audience, pullRequest));
  const links: string[] = [];
  for (const name of ['web/main/a', 'open/a']) {
    await teams.root.http('POST /api/v1/files', formOf({ name, content: Buffer.from('x') }), formHeaders);
    links.push((await (await job.client.access()).createLink({ file: name }, 60)).url);
  }
  const { grants } = await (await job.client.accounts()).createToken({});
  expect(grants?.map(({ namespace }) => namespace)).toEqual(['web/main', 'web/pr/7']);
  const statuses = () => Promise.all(links.map(async (link) => (await fetch(link, { method: 'HEAD' })).status));
  expect(await statuses()).toEqual([200, 200]);
  await settle(false);
  expect(await statuses()).toEqual([200, 403]);
});
