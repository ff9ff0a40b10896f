import { expect, it } from 'vitest';
import { systemClock } from '../../../src/base/clock.js';
import { LeaderCalls } from '../../../src/meta/raft/leader-calls.js';
import type { PeerClient } from '../../../src/meta/raft/peer-calls.js';

it('asks nobody any more when the node is being stopped', async () => {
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
  const calling = calls.call(refuse, refuse, (answer) => answer === 'refused');
  await expect(calling).rejects.toMatchObject({ code: 'unavailable' });
  expect(asked).toBe(1);
});
