import { expect, it } from 'vitest';
import { clientReplayBufferBytesMax, RequestEnvelopes } from '../../../src/client/grpc/request-envelopes.js';

const half = clientReplayBufferBytesMax / 2;

it.each([
  { name: 'within the replay buffer', lengths: [half, half], want: [] },
  { name: 'a first one that exceeds the buffer alone', lengths: [3 * half], want: [] },
  { name: 'beyond the buffer', lengths: [half, half, half, half], want: [3, 3] },
])('frees only envelopes that no other attempt sends: $name', async ({ lengths, want }) => {
  async function* open() {
    for (const [index, length] of lengths.entries()) yield new Uint8Array(length).fill(index);
  }
  const freed: unknown[] = [];
  const envelopes = new RequestEnvelopes(open, true, (envelope) => {
    freed.push(envelope[0]);
    envelope.fill(0xff);
  });
  for (let attempt = 0; attempt < 2; attempt++) {
    envelopes.begin();
    for (const index of lengths.keys()) {
      const envelope = (await envelopes.envelope(index))!;
      expect(envelope[0]).toBe(index);
      envelopes.markSent(envelope);
    }
  }
  expect(freed).toEqual(want);
});

it('replays every envelope although a read of the failed attempt ends during the next one', async () => {
  async function* open() {
    for (const index of [0, 1, 2]) yield new Uint8Array(half).fill(index);
  }
  const envelopes = new RequestEnvelopes(open, false);
  envelopes.begin();
  await envelopes.envelope(0);
  await envelopes.envelope(1);
  const late = envelopes.envelope(2);
  expect(envelopes.canRepeat).toBe(true);
  envelopes.begin();
  await late;
  const sent = [];
  for (const index of [0, 1, 2, 3]) sent.push((await envelopes.envelope(index))?.[0]);
  expect(sent).toEqual([0, 1, 2, undefined]);
});
