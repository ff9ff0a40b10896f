import { expect, it } from 'vitest';
import { systemRandom } from '../../../src/base/random.js';
import type { Forwarded } from '../../../src/meta/raft/exchange-codec.js';
import { ForwardedProposals } from '../../../src/meta/raft/forwarded-proposals.js';

const [leader, other] = [1, 2];

function follower() {
  const sent: Forwarded[] = [];
  const timers = new Set<() => void>();
  const proposals = new ForwardedProposals({
    clock: {
      after(_, callback) {
        timers.add(callback);
        return () => timers.delete(callback);
      },
    },
    random: systemRandom,
    send: (_, item) => sent.push(item) > 0,
    serve: async (command) => command,
  });
  const close = proposals.opened(leader);
  const outcome = proposals.propose(leader, Uint8Array.of(0), { signal: new AbortController().signal, timeoutMs: 1 });
  return { proposals, sent, timers, close, outcome };
}

it('takes only the outcome that its leader sends to this process', async () => {
  const { proposals, sent, outcome, timers } = follower();
  proposals.opened(other);
  proposals.receive(other, { type: 'result', id: sent[0]!.id, bytes: Uint8Array.of(1) });
  proposals.receive(leader, { type: 'result', id: follower().sent[0]!.id, bytes: Uint8Array.of(2) });
  proposals.receive(leader, { type: 'result', id: sent[0]!.id, bytes: Uint8Array.of(3) });
  expect([await outcome, timers.size]).toEqual([Uint8Array.of(3), 0]);
});

it.each<[string, (node: ReturnType<typeof follower>) => unknown, string]>([
  ["the leader's stream ends", ({ close }) => close(), 'unavailable'],
  ['the leader opens another stream', ({ proposals }) => proposals.opened(leader), 'unavailable'],
  ['its own stream ends', ({ proposals }) => proposals.fail(leader), 'unavailable'],
  ['its time is over', ({ timers: [timer] }) => timer!(), 'timeout'],
])('fails a proposal when %s', async (_, end, code) => {
  const node = follower();
  end(node);
  await expect(node.outcome).rejects.toMatchObject({ code });
});
