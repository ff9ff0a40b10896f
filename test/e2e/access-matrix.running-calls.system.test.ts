// Every operation that changes a name against every change of rights between its admission and its body.

import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, describe, expect, it, vi } from 'vitest';
import { rulesOf } from '../../src/api/rpc/call/method-rules.js';
import type { AccountClient } from '../../src/client/services/account-client.js';
import { RetentionService } from '../../src/gen/cairn/v1/retention_service_pb.js';
import { content, namedOperations, textOf, treeNode } from '../support/access/named-operations.js';
import { methods } from '../support/access/permission-table.js';
import { labelOf, promisedOutcome } from '../support/access/route-differences.js';
import { everything, startTeams, type Teams } from '../support/access/teams.js';
import { suiteDirectory } from '../support/runner/suite-directory.js';

const directory = suiteDirectory('running-calls');
const tokenSeconds = 600;
/** A batch request of git-lfs changes nothing. */
const changes = namedOperations.filter(
  ({ operation, rule }) => operation !== 'read' && !rule.endsWith('/objects/batch'),
);
/** These have no body, so the server does not wait for their clients. */
const withoutBody =
  /^DELETE |\/(restore|complete)$|^POST \/api\/v1\/tus\/?$|^S3 (.*Copy|Create|Abort|List|DeleteObject$)/;

interface Account {
  readonly name: string;
  readonly tokenId: string;
  readonly parentId: string;
}

type Change = (accounts: AccountClient, account: Account) => unknown;
const expire: Change = () => vi.setSystemTime(Date.now() + 2000 * tokenSeconds);
const removeGrant =
  (namespace: string): Change =>
  (accounts, { name }) =>
    accounts.setGrant(name, { namespace, operations: [] });
const revokeParent: Change = (accounts, { name, parentId }) => accounts.revokeToken(name, parentId);

const columns: [string, readonly Change[], passes: (rule: string) => boolean][] = [
  ['a revocation', [(accounts, { name, tokenId }) => accounts.revokeToken(name, tokenId)], () => false],
  ['the loss of its grant', [removeGrant('team')], () => false],
  ['the loss of another grant', [removeGrant('unrelated')], () => true],
  ['an expiry', [expire, removeGrant('unrelated')], (rule) => promisedOutcome('expiry', labelOf(rule)) === 'succeeds'],
  ['an expiry, and the revocation of the parent', [expire, revokeParent], () => false],
  ['an expiry, and the loss of its grant', [expire, removeGrant('team')], () => false],
  [
    'an expiry, and the removal of the account',
    [expire, (accounts, { name }) => accounts.removeAccount(name)],
    () => false,
  ],
];

afterEach(() => void vi.useRealTimers());

it('takes only these streams for endless', () => {
  expect(methods.flatMap((method) => (rulesOf(method)?.isEndless ? method.name : [])).sort()).toEqual([
    ...['HoldParts', 'MessageStream', 'NegotiateBlobs', 'Publish', 'Subscribe', 'SyncEvents'],
    ...['WatchEvents', 'WatchKeys', 'WatchNodes', 'WatchTask'],
  ]);
  // A call that streams in both directions is most likely endless too.
  const others = methods.filter((each) => each.methodKind === 'bidi_streaming' && !rulesOf(each)?.isEndless);
  const ofClients = others.filter((each) => !['public', 'node'].includes(rulesOf(each)!.need));
  expect(ofClients.map(({ name }) => name)).toEqual(['Assemble']);
});

describe.each([0, 3])('with %i workers', (workers) => {
  let teams: Teams;
  let count = 0;

  beforeAll(async () => {
    teams = await startTeams(join(directory, `${workers}`), { workers, s3Writes: true });
    for (const bytes of [content, treeNode]) await teams.root.client.put(bytes);
  });
  afterAll(() => teams.close());

  /** An account with a short token, as the backend of a web application makes it. */
  async function addAccount(accounts: AccountClient) {
    const name = `app${++count}`;
    const grants = ['team', 'unrelated', 'open'].map((namespace) => ({ namespace, operations: everything }));
    await accounts.addAccount({ name, roles: [], grants });
    const parent = await accounts.createToken({ account: name });
    const backend = await teams.as(parent.token).client.accounts();
    const { id, token } = await backend.createToken({ grants, seconds: tokenSeconds });
    return { name, tokenId: id, parentId: parent.id, token };
  }

  it.each(columns)('decides the calls that meet %s', async (_, steps, passes) => {
    // GC would otherwise delete what the previous case has released, and so change the token.
    await Array.fromAsync((await teams.root.client.retention()).collect());
    const accounts = await teams.root.client.accounts();
    const account = await addAccount(accounts);
    const changed = Promise.withResolvers<void>();
    const outcomes: Promise<string>[] = [];
    const expected: string[] = [];
    for (const { rule, create, attempt } of changes.filter(({ rule }) => !withoutBody.test(rule))) {
      const [name, caller, admitted] = [`team/x${++count}`, teams.as(account.token), Promise.withResolvers<void>()];
      const id = await create(teams.root, name);
      caller.beforeBody = () => {
        admitted.resolve();
        return changed.promise;
      };
      const outcome = attempt(caller, name, id).catch(String);
      expect(await Promise.race([admitted.promise, outcome]), `${rule} waits for its body`).toBeUndefined();
      outcomes.push(outcome.then((passed) => `${rule}: ${passed}`).finally(() => caller.close()));
      expected.push(`${rule}: ${passes(rule)}`);
    }
    for (const step of steps) await step(accounts, account);
    const state = () => textOf(teams.root.rpc(RetentionService).getChangeToken({}));
    const before = await state();
    changed.resolve();
    expect(await Promise.all(outcomes)).toEqual(expected);
    expect((await state()) === before).toBe(!passes(''));
  });
});
