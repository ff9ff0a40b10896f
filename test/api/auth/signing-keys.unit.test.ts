// Signing key rotation, on two nodes that share the metadata.

import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { mintToken } from '../../../src/api/auth/mint-token.js';
import { unrestrictedPrincipal } from '../../../src/api/auth/principal.js';
import { signingKeyOverlapSecondsMax, signingKeysEarlierCountMax } from '../../../src/api/auth/signing-keys.js';
import { CairnError, errorCode } from '../../../src/base/errors.js';
import { prefixRange, textKey } from '../../../src/meta/keys.js';
import type { KeyRange, KvStore, WatchBatch, WatchOptions } from '../../../src/meta/kv.js';
import { password, type TestAccounts, testAccounts } from '../../support/access/accounts.js';

let test: TestAccounts;
let other: TestAccounts;

beforeEach(async () => {
  test = await testAccounts();
  other = await testAccounts({ kv: test.kv, clock: test.clock });
  await test.add('root', 'admin');
});
afterEach(() => Promise.all([test, other].map(({ accounts }) => accounts.close())));

const hour = 3_600_000;

async function lastingOf({ accounts, clock }: TestAccounts): Promise<string> {
  const request = { name: 'root', label: '', operations: [], seconds: 0 };
  return (await mintToken(accounts, clock, unrestrictedPrincipal, request)).text;
}

const lasting = () => lastingOf(test);

/** Copies the store into a plain object, so that its methods can be replaced. */
function wrapped(kv: KvStore): KvStore {
  return {
    get: (...requested) => kv.get(...requested),
    range: (...requested) => kv.range(...requested),
    count: (...requested) => kv.count(...requested),
    txn: (txn) => kv.txn(txn),
    watch: (...requested) => kv.watch(...requested),
    compact: (revision) => kv.compact(revision),
    status: () => kv.status(),
    close: () => kv.close(),
  };
}

async function* silent(_range: KeyRange, { signal }: WatchOptions): AsyncGenerator<WatchBatch, never> {
  await new Promise((resolve) => signal?.addEventListener('abort', resolve));
  throw new CairnError('canceled', 'the watch was canceled');
}

async function outcome(on: TestAccounts, token: string): Promise<string> {
  const caller = { authorization: `Bearer ${token}`, address: '', certificateName: undefined };
  try {
    return (await on.accounts.authenticator.authenticate(caller)).name;
  } catch (error) {
    return errorCode(error);
  }
}

const count = (prefix: string) => test.kv.count(prefixRange(textKey(prefix)));

describe('a new signing key', () => {
  it('revokes all logins and tokens, and deletes their records', async () => {
    const token = await lasting();
    const { refreshToken } = await test.signIn.login('root', password, '');
    await test.accounts.rotateKey(0);
    expect(await outcome(test, token)).toBe('unauthenticated');
    expect(await other.signIn.refresh(refreshToken).catch(errorCode)).toBe('unauthenticated');
    expect([await count('auth/login/'), await count('auth/token/')]).toEqual([0, 0]);
    // Both nodes use the new key.
    const next = await lasting();
    expect(await outcome(test, next)).toBe('root');
    await expect.poll(() => outcome(other, next)).toBe('root');
    const { accessToken } = await other.signIn.login('root', password, '');
    expect(await outcome(test, accessToken)).toBe('root');
  });

  it('is used immediately by the rotating node, without waiting for the watch', async () => {
    // This watch never reports a change.
    const deaf = await testAccounts({ kv: { ...wrapped(test.kv), watch: silent }, clock: test.clock });
    const before = await lastingOf(deaf);
    expect(await outcome(deaf, before)).toBe('root');
    await deaf.accounts.rotateKey(hour / 1000);
    const after = await lastingOf(deaf);
    test.clock.pass(hour);
    // The first token was signed with the key that has now expired, the second with the new one.
    expect(await outcome(deaf, before)).toBe('unauthenticated');
    expect(await outcome(deaf, after)).toBe('root');
    const third = await testAccounts({ kv: test.kv, clock: test.clock });
    expect(await outcome(third, after)).toBe('root');
    await Promise.all([deaf, third].map(({ accounts }) => accounts.close()));
  });

  it('and revocations take effect on a node whose watch is down, since it caches nothing', async () => {
    let cut = () => {};
    const isCut = new Promise<void>((resolve) => {
      cut = resolve;
    });
    async function* cutOff(range: KeyRange, options: WatchOptions): AsyncGenerator<WatchBatch, never> {
      const batches = test.kv.watch(range, options)[Symbol.asyncIterator]();
      for (;;) {
        const next = await Promise.race([batches.next(), isCut]);
        if (next === undefined) throw new CairnError('unavailable', 'changes may go unheard');
        yield next.value;
      }
    }
    const disconnected = await testAccounts({ kv: { ...wrapped(test.kv), watch: cutOff }, clock: test.clock });
    const [kept, revoked] = [await lasting(), await lasting()];
    for (const token of [kept, revoked]) await expect.poll(() => outcome(disconnected, token)).toBe('root');
    cut();
    await new Promise(setImmediate);
    const [token] = await test.accounts.accountStore.tokens('root');
    await test.accounts.accountStore.revokeToken('root', token!.id);
    await test.accounts.rotateKey(hour / 1000);
    const outcomes = await Promise.all([kept, revoked, await lasting()].map((token) => outcome(disconnected, token)));
    expect(outcomes.sort()).toEqual(['root', 'root', 'unauthenticated']);
    await disconnected.accounts.close();
  });

  it('keeps earlier tokens valid during the overlap, and refreshed logins beyond it', async () => {
    const token = await lasting();
    const { refreshToken } = await test.signIn.login('root', password, '');
    await test.accounts.rotateKey(hour / 1000);
    expect([await count('auth/login/'), await count('auth/token/')]).toEqual([1, 1]);
    test.clock.pass(hour - 1000);
    for (const on of [test, other]) expect(await outcome(on, token)).toBe('root');
    const { accessToken, refreshToken: next } = await test.signIn.refresh(refreshToken);
    test.clock.pass(1000);
    // Even on a node that has just cached the token.
    for (const on of [test, other]) await expect.poll(() => outcome(on, token)).toBe('unauthenticated');
    expect(await outcome(test, accessToken)).toBe('root');
    await test.signIn.refresh(next);
  });

  it('can be rotated repeatedly, and without an overlap invalidates all earlier keys', async () => {
    const tokens: string[] = [];
    for (let i = 0; i < signingKeysEarlierCountMax; i++) {
      tokens.push(await lasting());
      await test.accounts.rotateKey(hour / 1000);
    }
    for (const token of tokens) expect(await outcome(test, token)).toBe('root');
    expect(await test.accounts.rotateKey(hour / 1000).catch(errorCode)).toBe('no_space');
    expect(await test.accounts.rotateKey(signingKeyOverlapSecondsMax + 1).catch(errorCode)).toBe('invalid_argument');
    expect(await test.accounts.rotateKey(-1).catch(errorCode)).toBe('invalid_argument');
    await test.accounts.rotateKey(0);
    for (const token of tokens) expect(await outcome(test, token)).toBe('unauthenticated');
    await test.accounts.rotateKey(1);
  });

  it('is the same for nodes that start later', async () => {
    const token = await lasting();
    await test.accounts.rotateKey(hour / 1000);
    const third = await testAccounts({ kv: test.kv, clock: test.clock });
    expect(await outcome(third, token)).toBe('root');
    expect(await outcome(third, await lasting())).toBe('root');
    await third.accounts.close();
  });
});
