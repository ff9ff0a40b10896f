import { expect, it } from 'vitest';
import { systemClock } from '../../../src/base/clock.js';
import { CairnError, errorCode } from '../../../src/base/errors.js';
import { systemRandom } from '../../../src/base/random.js';
import { type Failover, resumeUpload } from '../../../src/client/blobs/resume-upload.js';
import { Attempts } from '../../../src/client/transport/attempts.js';

/** A script has the client's calls in order, each with its server, its start or `?` for a query, and its outcome. */
it.each([
  { name: 'makes one call if nothing fails', script: 'a - ok' },
  {
    name: 'stays with a server while it progresses',
    servers: 'ab',
    script: 'a - unavailable, a ? 3, a 3 unavailable, a ? 6, a 6 unavailable, a ? 6, b ? 0, b 0 ok',
  },
  {
    name: 'counts retries only since the last progress',
    script: 'a - timeout, a ? 3, a 3 timeout, a ? 6, a 6 timeout, a ? 6, a 6 timeout',
  },
  { name: 'starts again if the offset is refused', script: 'a - unavailable, a ? internal, a ? internal, a 0 ok' },
  { name: 'starts again if the upload has expired', script: 'a - conflict, a ? 3, a 3 out_of_range, a 0 ok' },
  { name: 'reports wrong content', script: 'a - conflict, a ? 3, a 3 digest_mismatch, a 0 digest_mismatch' },
  { name: 'does not retry if retries are off', retryCount: 0, script: 'a - unavailable' },
])('$name', async ({ script, servers = 'a', retryCount = 1 }) => {
  const outcomes = script.split(', ').map((step) => step.split(' ')[2]!);
  const calls: string[] = [];
  let server = '';
  const respond = async (request: string) => {
    const outcome = outcomes[calls.length] ?? 'internal';
    calls.push(`${server} ${request} ${outcome}`);
    if (!/^(ok|\d+)$/.test(outcome)) throw new CairnError(outcome as CairnError['code'], 'scripted');
    return outcome;
  };
  const attempts = new Attempts([...servers], { retryCount, retryIntervalMilliseconds: 0 }, systemClock, systemRandom);
  const call: Failover['call'] = (attempt, policy) =>
    attempts.call((name) => {
      server = name;
      return attempt(() => expect.unreachable());
    }, policy);
  const result = await resumeUpload(
    { retryCount, call },
    {
      send: (_, start) => respond(`${start ?? '-'}`),
      getOffset: () => respond('?').then(Number),
      hasSourceFailed: () => false,
      signal: undefined,
    },
  ).catch(errorCode);
  expect([calls.join(', '), result]).toEqual([script, outcomes.at(-1)]);
});
