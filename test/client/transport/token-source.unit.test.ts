import { expect, it } from 'vitest';
import { CairnError } from '../../../src/base/errors.js';
import { TokenSource } from '../../../src/client/transport/token-source.js';
import { HeldClock } from '../../support/access/accounts.js';

const call = { isRepeatable: () => true, signal: undefined, wasClosed: () => false };
const echo = async (authorization: string) => authorization;

function sourceOf(lifetimeSeconds: number) {
  const clock = new HeldClock();
  let count = 0;
  const ask = () => `${++count}.${btoa(JSON.stringify({ exp: clock.now() / 1000 + lifetimeSeconds }))}.`;
  return { clock, source: new TokenSource(ask, clock), askedCount: () => count };
}

it('shares one token, and replaces it shortly before it expires', async () => {
  const { clock, source, askedCount } = sourceOf(100);
  for (const [seconds, count] of [
    [0, 1],
    [80, 1],
    [15, 2],
  ] as const) {
    clock.pass(1000 * seconds);
    await Promise.all([source.authorized(echo, call), source.authorized(echo, call)]);
    expect(askedCount()).toBe(count);
  }
});

it('keeps a token that only the local clock takes for expired', async () => {
  const { source } = sourceOf(-100);
  expect(await source.authorized(echo, call)).toBe(await source.authorized(echo, call));
});

it.each([
  [true, 2],
  [false, 1],
])('repeats a refused call at most once (repeatable: %s)', async (isRepeatable, count) => {
  const { source, askedCount } = sourceOf(100);
  const refuse = () => Promise.reject(new CairnError('unauthenticated', 'refused'));
  await expect(source.authorized(refuse, { ...call, isRepeatable: () => isRepeatable })).rejects.toMatchObject({
    code: 'unauthenticated',
  });
  expect(askedCount()).toBe(count);
});

it('asks again after the function has failed', async () => {
  const results = [() => Promise.reject(new Error('offline')), () => undefined as never, () => 'good\n'];
  const source = new TokenSource(() => results.shift()!());
  await expect(source.authorized(echo, call)).rejects.toMatchObject({ code: 'unauthenticated' });
  await expect(source.authorized(echo, call)).rejects.toMatchObject({ code: 'invalid_argument' });
  expect(await source.authorized(echo, call)).toBe('Bearer good');
});
