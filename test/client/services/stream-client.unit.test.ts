// Publishers and followers during an outage, over a scripted transport and a clock that skips every wait.

import type { Transport } from '@connectrpc/connect';
import { describe, expect, it, vi } from 'vitest';
import { CairnError } from '../../../src/base/errors.js';
import { Publication } from '../../../src/client/services/publication.js';
import { StreamClient } from '../../../src/client/services/stream-client.js';
import { seededRandom } from '../../support/simulation/random.js';
import { ManualClock } from '../../support/time/manual-clock.js';

const minute = 60_000;

class SkippingClock extends ManualClock {
  override after(milliseconds: number, callback: () => void): () => void {
    setImmediate(() => this.advance(milliseconds));
    return super.after(milliseconds, callback);
  }
}

interface Outage {
  readonly minutes: number;
  /** How many calls get their first response during the outage. */
  readonly responsesCount: number;
  /** Only the stop fails. */
  readonly isAtStop?: boolean;
}

/** A client of a server whose stream takes, or has, one record of three bytes. */
function clientWith({ minutes, responsesCount, isAtStop }: Outage) {
  const clock = new SkippingClock();
  const endsAt = clock.now() + minutes * minute;
  const refuse = () => {
    if (clock.now() < endsAt) throw new CairnError('unavailable', 'away');
  };
  let callsCount = 0;
  async function* responses(name: string, requests: AsyncIterable<{ records?: unknown }>) {
    if (!isAtStop && callsCount++ >= responsesCount) refuse();
    const incoming = requests[Symbol.asyncIterator]();
    await incoming.next();
    yield { streamId: 'id', endOffset: 0n, nextOffset: 0n, records: [] };
    if (!isAtStop) refuse();
    if (name === 'Subscribe') yield { nextOffset: 3n, records: [{ offset: 0n, data: Buffer.from('one') }] };
    else while (!(await incoming.next()).done) yield { streamId: 'id', endOffset: 3n };
  }
  const transport = {
    async stream({ name }: { name: string }, _signal: unknown, _ms: unknown, _header: unknown, requests: never) {
      return { message: responses(name, requests) };
    },
    async unary() {
      refuse();
      return { message: { status: { streamId: 'id', stats: { totalBytes: 3n }, blake3: new Uint8Array(32) } } };
    },
  } as unknown as Transport;
  return new StreamClient({ transport, clock, random: seededRandom(1) });
}

const calls = {
  publish: async (client: StreamClient, options: object) =>
    (await client.publish('log', ['one'], { ...options, stopAtEnd: true })).size,
  async follow(client: StreamClient, options: object) {
    let size = 0;
    for await (const { bytes } of client.follow('log', { ...options, from: 0 })) size += bytes.length;
    return size;
  },
};

describe.each(['publish', 'follow'] as const)('%s', (name) => {
  const outageMilliseconds = 15 * minute;

  it.each([
    { kind: 'a restart', responsesCount: 1 },
    { kind: 'maintenance', responsesCount: Number.POSITIVE_INFINITY },
  ])('waits through $kind with one report, but not for ever', async ({ responsesCount }) => {
    const onOutage = vi.fn();
    const run = (minutes: number) =>
      calls[name](clientWith({ minutes, responsesCount }), { outageMilliseconds, onOutage });
    expect(await run(10)).toBe(3);
    expect(onOutage).toHaveBeenCalledTimes(1);
    await expect(run(16)).rejects.toMatchObject({ code: 'unavailable' });
  });

  it.each([
    { when: 'by default', responsesCount: 1, options: {} },
    { when: 'if no server has responded', responsesCount: 0, options: { outageMilliseconds } },
  ])('gives up soon $when', async ({ responsesCount, options }) => {
    const client = clientWith({ minutes: 1, responsesCount });
    await expect(calls[name](client, options)).rejects.toMatchObject({ code: 'unavailable' });
  });
});

it('waits through an outage between the last record and the stop', async () => {
  const client = clientWith({ minutes: 10, responsesCount: 0, isAtStop: true });
  const { blob } = await client.publish('log', ['one'], { outageMilliseconds: 15 * minute, stopAtEnd: true });
  expect(blob).toBeDefined();
});

it('releases a failed call while its source is quiet', async () => {
  const quiet = { [Symbol.asyncIterator]: () => ({ next: () => new Promise<never>(() => {}) }) };
  const publication = new Publication(quiet, { streamKey: 'log' });
  const failed = publication.requests();
  await failed.next();
  publication.acknowledge('id', 0);
  const waiting = failed.next();
  await new Promise(setImmediate);
  await publication.requests().next();
  expect(await Promise.race([waiting, new Promise(setImmediate)])).toMatchObject({ done: true });
});
