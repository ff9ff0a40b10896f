import { describe, expect, it } from 'vitest';
import { CairnError, type ErrorCode } from '../../../src/base/errors.js';
import { Attempts } from '../../../src/client/transport/attempts.js';
import { ManualClock } from '../../support/manual-clock.js';
import { seededRandom } from '../../support/random.js';

type Answers = Readonly<Record<string, ErrorCode | 'done'>>;

const attemptsOn = (answers: Answers, retryCount: number) =>
  new Attempts(Object.keys(answers), { retryCount, retryIntervalMilliseconds: 1 }, new ManualClock(), seededRandom(1));

/** Calls servers of which each answers, or fails with a code. Returns the order in which they were asked, and the outcome. */
async function call(answers: Answers, { calls = 1, retryCount = 5, attempts = attemptsOn(answers, retryCount) } = {}) {
  const asked: string[] = [];
  const attempt = async (server: string) => {
    asked.push(server);
    const answer = answers[server]!;
    if (answer !== 'done') throw new CairnError(answer, server);
    return server;
  };
  let outcome = '';
  for (let i = 0; i < calls; i++) {
    outcome = await attempts.call(attempt, { mayRepeat: () => true }).catch((error: CairnError) => error.code);
  }
  return [asked.join(' '), outcome];
}

describe.each(['no_space', 'no_node'] as const)('a server that takes nothing new (%s)', (code) => {
  it('has its work done by another, which then gets the next call, too', async () => {
    expect(await call({ a: code, b: 'done' }, { calls: 2 })).toEqual(['a b b', 'b']);
  });

  it('is asked once when all are like it', async () => {
    expect(await call({ a: code, b: code })).toEqual(['a b', code]);
    expect(await call({ a: code })).toEqual(['a', code]);
  });
});

it('every server is asked once, however few repetitions there may be', async () => {
  expect(await call({ a: 'unavailable', b: 'timeout', c: 'unavailable', d: 'done' }, { retryCount: 0 })).toEqual([
    'a b c d',
    'd',
  ]);
  expect(await call({ a: 'unavailable', b: 'unavailable' }, { retryCount: 0 })).toEqual(['a b', 'unavailable']);
});

it('a server is not passed over because others have left one meanwhile', async () => {
  const answers: Answers = { a: 'unavailable', b: 'done', c: 'unavailable' };
  const attempts = attemptsOn(answers, 0);
  const asked: string[] = [];
  const outcome = await attempts.call(
    async (server) => {
      asked.push(server);
      if (answers[server] === 'done') return server;
      // Another call has found that `b` was not there.
      if (server === 'a') for (const lost of ['a', 'b']) attempts.leave(lost);
      throw new CairnError('unavailable', server);
    },
    { mayRepeat: () => true },
  );
  expect([asked, outcome]).toEqual([['a', 'c', 'b'], 'b']);
});

it('a server whose answer broke off does not get the next call', async () => {
  const answers: Answers = { a: 'done', b: 'done' };
  const attempts = attemptsOn(answers, 0);
  expect(await call(answers, { attempts })).toEqual(['a', 'a']);
  attempts.leave('a');
  attempts.leave('a');
  expect(await call(answers, { attempts })).toEqual(['b', 'b']);
});
