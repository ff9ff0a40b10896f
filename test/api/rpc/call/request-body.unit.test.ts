import { Code } from '@connectrpc/connect';
import { describe, expect, it } from 'vitest';
import type { NodeRequest } from '../../../../src/api/common/request-listener.js';
import { RequestBody } from '../../../../src/api/rpc/call/request-body.js';
import { type Clock, systemClock } from '../../../../src/base/clock.js';
import { collect, sequence } from '../../../conformance/wire-blobs.js';

const http1 = {} as NodeRequest;
const pieces = [new Uint8Array(3), new Uint8Array(4)];

/** A clock with one timer, which the test fires. */
function heldClock() {
  const held = { goOff: () => {}, canceledCount: 0 };
  const after: Clock['after'] = (_, callback) => {
    held.goOff = callback;
    return () => void held.canceledCount++;
  };
  return { held, clock: { ...systemClock, after } };
}

describe('RequestBody', () => {
  it('counts the bytes read', async () => {
    const body = new RequestBody({ request: http1, source: sequence(pieces), clock: systemClock });
    expect(await collect(body)).toEqual(pieces);
    expect(body.bytes).toBe(7);
  });

  it('fails with canceled when the connection broke', async () => {
    const broken = (async function* () {
      yield pieces[0]!;
      throw new Error('ECONNRESET');
    })();
    await expect(
      collect(new RequestBody({ request: http1, source: broken, clock: systemClock })),
    ).rejects.toMatchObject({
      code: Code.Canceled,
    });
  });

  it('keeps the rest when a reader ends early, and drains it later', async () => {
    let ended = false;
    const source = (async function* () {
      try {
        yield* pieces;
      } finally {
        ended = true;
      }
    })();
    const { held, clock } = heldClock();
    const body = new RequestBody({ request: http1, source, clock });
    for await (const _ of body) break;
    expect([ended, body.bytes]).toEqual([false, 3]);
    held.canceledCount = 0;
    await body.drain();
    expect([ended, body.bytes, held.canceledCount]).toEqual([true, 7, 1]);
  });

  it('stops draining after a timeout', async () => {
    let sent = 0;
    const endless = (async function* () {
      while (true) {
        sent++;
        await new Promise((resolve) => setImmediate(resolve));
        yield pieces[0]!;
      }
    })();
    let closed = false;
    const socket = { destroy: () => (closed = true) };
    const { held, clock } = heldClock();
    const body = new RequestBody({ request: { socket } as unknown as NodeRequest, source: endless, clock });
    for await (const _ of body) break;
    const drained = body.drain();
    held.goOff();
    await drained;
    expect(closed).toBe(true);
    expect(sent).toBeLessThan(10);
  });
});
