import { describe, expect, it } from 'vitest';
import { CairnError, type ErrorCode } from '../../../src/base/errors.js';
import { Attempts } from '../../../src/client/transport/attempts.js';
import { seededRandom } from '../../support/simulation/random.js';
import { ManualClock } from '../../support/time/manual-clock.js';

type Outcomes = Readonly<Record<string, ErrorCode | 'done'>>;

const attemptsOn = (outcomes: Outcomes, retryCount: number) =>
  new Attempts(Object.keys(outcomes), { retryCount, retryIntervalMilliseconds: 1 }, new ManualClock(), seededRandom(1));

/** Calls servers that each succeed or fail with a code. Returns the order in which they were tried, and the outcome. */
async function call(
  outcomes: Outcomes,
  { calls = 1, retryCount = 5, attempts = attemptsOn(outcomes, retryCount) } = {},
) {
  const asked: string[] = [];
  const attempt = async (server: string) => {
    asked.push(server);
    const outcome = outcomes[server]!;
    if (outcome !== 'done') throw new CairnError(outcome, server);
    return server;
  };
  let outcome = '';
  for (let i = 0; i < calls; i++) {
    outcome = await attempts.call(attempt, { mayRetry: () => true }).catch((error: CairnError) => error.code);
  }
  return [asked.join(' '), outcome];
}

describe.each(['no_space', 'no_node'] as const)('a server that rejects new work (%s)', (code) => {
  it('causes a failover to another, which also gets the next call', async () => {
    expect(await call({ a: code, b: 'done' }, { calls: 2 })).toEqual(['a b b', 'b']);
  });

  it('is tried only once if all servers reject the call', async () => {
    expect(await call({ a: code, b: code })).toEqual(['a b', code]);
    expect(await call({ a: code })).toEqual(['a', code]);
  });
});

it('tries every server once, even without retries', async () => {
  expect(await call({ a: 'unavailable', b: 'timeout', c: 'unavailable', d: 'done' }, { retryCount: 0 })).toEqual([
    'a b c d',
    'd',
  ]);
  expect(await call({ a: 'unavailable', b: 'unavailable' }, { retryCount: 0 })).toEqual(['a b', 'unavailable']);
});

it('does not skip a server because a concurrent call failed over', async () => {
  const outcomes: Outcomes = { a: 'unavailable', b: 'done', c: 'unavailable' };
  const attempts = attemptsOn(outcomes, 0);
  const asked: string[] = [];
  const outcome = await attempts.call(
    async (server) => {
      asked.push(server);
      if (outcomes[server] === 'done') return server;
      // A concurrent call found `b` unreachable.
      if (server === 'a') for (const lost of ['a', 'b']) attempts.leave(lost);
      throw new CairnError('unavailable', server);
    },
    { mayRetry: () => true },
  );
  expect([asked, outcome]).toEqual([['a', 'c', 'b'], 'b']);
});

it('avoids a server after its response was interrupted', async () => {
  const outcomes: Outcomes = { a: 'done', b: 'done' };
  const attempts = attemptsOn(outcomes, 0);
  expect(await call(outcomes, { attempts })).toEqual(['a', 'a']);
  attempts.leave('a');
  attempts.leave('a');
  expect(await call(outcomes, { attempts })).toEqual(['b', 'b']);
});
