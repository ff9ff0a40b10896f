import { expect, it } from 'vitest';
import type { IssuerSettings } from '../../../../src/api/auth/oidc/issuer-settings.js';
import { Issuers } from '../../../../src/api/auth/oidc/issuers.js';
import type { Principal } from '../../../../src/api/auth/principal.js';
import { systemClock } from '../../../../src/base/clock.js';
import { errorCode } from '../../../../src/base/errors.js';
import { protocolLimits } from '../../../../src/base/limits/protocol.js';
import { signingKey } from '../../../support/access/signing-key.js';

const { jwk, sign } = signingKey();
const refused = 'unauthenticated';
const groups = Array.from({ length: 200 }, (_, index) => `group-${index}`);

function withRule(claims: Record<string, string>, namespace = 'n/{x}'): IssuerSettings {
  const rules = [{ claims, grants: [{ namespace, operations: ['read'] }] }] as const;
  return { url: 'test', audience: 'cairn', tokenSeconds: 3600, rules, jwks: { keys: [jwk] } };
}

const open = (settings: IssuerSettings) => new Issuers({ settings: [settings], clock: systemClock, logger: console });
const outcomeOf = (found: Promise<Principal>) =>
  found.then(({ grants }) => grants!.map(({ namespace }) => namespace).join(' '), errorCode);

it.each<[Record<string, string>, object, string]>([
  [{ '/k8s.io/account/name': '{x}' }, { 'k8s.io': { account: { name: 'ci' } } }, 'n/ci'],
  [{ '/a~1b/~01': '{x}' }, { 'a/b': { '~1': 7 } }, 'n/7'],
  [{ 'a.b/c': '{x}' }, { 'a.b/c': true }, 'n/true'],
  [{ '/a/b': '{x}' }, { '/a/b': 'ci' }, refused],
  [{ '/a/length': '{x}' }, { a: [] }, refused],
  [{ a: '{x}', constructor: '*' }, { a: 'ci' }, refused],
  [{ groups: 'team-{x}' }, { groups: ['team-a', 'other', null, 'team-b'] }, 'n/a n/b'],
  [{ ref: 'heads/{x}' }, { ref: 'heads/feature/login' }, refused],
  [{ ref: 'heads/{x...}' }, { ref: 'heads/feature/login' }, 'n/feature..login'],
  [{ ref: '{x...}' }, { ref: ['feature..login', 'a/.b', 'a//b', 'a/', '../a'] }, refused],
  [{ a: '{x}' }, { a: 'ci', sub: { toString: 1 } }, refused],
])('the rule %j maps %j to %s', async (patterns, claims, want) => {
  expect(await outcomeOf(open(withRule(patterns)).authenticate(await sign(claims)))).toBe(want);
});

it('limits the combinations of lists', async () => {
  const issuers = open(withRule({ a: '{x}', b: '{y}' }, '{x}/{y}'));
  expect((await issuers.authenticate(await sign({ a: groups, b: groups }))).grants).toHaveLength(
    protocolLimits.grantsCountMax,
  );
});

const teams = { teams: 'team-{x}' };

it.each<[string, IssuerSettings, string, object?]>([
  ['a wider grant', withRule(teams, 'n'), 'n/a n/b'],
  ['a narrower grant', withRule(teams, 'n/{x}/sub'), 'n/a/sub n/b/sub'],
  ['a narrower pattern', withRule({ teams: 'team-b' }, 'n/b'), 'n/b'],
  ['more claims that match', withRule({ ...teams, repository_id: '12', sub: 'job' }), 'n/a n/b'],
  ['another claim that differs', withRule({ ...teams, repository_id: '13' }), refused],
  ['another audience', { ...withRule(teams), audience: 'other' }, refused],
  ['another issuer', { ...withRule(teams), url: 'other' }, refused],
  ['a lifetime that has passed', { ...withRule(teams), tokenSeconds: 59 }, refused],
  ['a change, with a long list', withRule(teams, 'n'), 'n/a', { teams: [...groups, 'team-a'] }],
])('judges a running job after %s', async (_, changed, want, claims = {}) => {
  const token = await sign({ teams: ['team-a', 'team-b'], repository_id: 12, ...claims });
  const found = await open(withRule(teams)).authenticate(token);
  const exchanged = { ...found, job: { ...found.job!, exchangedAt: Date.now() - 60_000 } };
  expect(await outcomeOf((async () => open(changed).confirm(exchanged))())).toBe(want);
});
