import { expect, it } from 'vitest';
import { systemClock } from '../../../src/base/clock.js';
import { LeaderCalls } from '../../../src/meta/raft/leader-calls.js';
import type { PeerClient } from '../../../src/meta/raft/peer-calls.js';

it('forwards no more calls once the node is shutting down', async () => {
  const calls = new LeaderCalls({
    clock: systemClock,
    status: () => ({ role: 'follower', leader: 2 }),
    clientOf: () => ({}) as PeerClient,
  });
  let asked = 0;
  const refuse = async () => {
    asked++;
    setImmediate(() => calls.close());
    return 'refused';
  };
  const calling = calls.call(refuse, refuse, (response) => response === 'refused');
  await expect(calling).rejects.toMatchObject({ code: 'unavailable' });
  expect(asked).toBe(1);
});
