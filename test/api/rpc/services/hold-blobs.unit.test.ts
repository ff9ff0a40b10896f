import { expect, it } from 'vitest';
import { ServingState } from '../../../../src/api/common/serving-state.js';
import { holdBlobs } from '../../../../src/api/rpc/services/hold-blobs.js';
import { systemClock } from '../../../../src/base/clock.js';

function begin() {
  const serving = new ServingState();
  const client = new AbortController();
  const hold = { hasEnded: false };
  const beginHold = async () => () => {
    hold.hasEnded = true;
  };
  const call = holdBlobs({ serving, clock: systemClock, beginHold }, client.signal);
  const end = async () => {
    for await (const _ of call);
  };
  return { serving, client, hold, call, end };
}

it('holds blobs until the client ends the call', async () => {
  const { client, hold, call, end } = begin();
  await call.next();
  expect(hold.hasEnded).toBe(false);
  client.abort();
  await end();
  expect(hold.hasEnded).toBe(true);
});

it('ends the call on drain, but keeps the hold for uploads in flight', async () => {
  const { serving, hold, call, end } = begin();
  await call.next();
  serving.setReadOnly('disk', 'no_space');
  serving.drain();
  await end();
  expect(hold.hasEnded).toBe(false);
});
