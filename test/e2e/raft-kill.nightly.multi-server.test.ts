// Three Raft nodes as real processes. The leader is killed repeatedly while clients read and write. No acknowledged
// write may be lost, and the history of each key must be linearizable.

import { setTimeout as sleep } from 'node:timers/promises';
import { expect } from 'vitest';
import { isLinearizable } from '../sim/linearizability.js';
import { RegisterClient } from '../support/cluster/register-client.js';
import { useCluster } from '../support/cluster/shared-cluster.js';
import { itRandom } from '../support/simulation/it-random.js';

const kills = 2;
const clientsPerKey = 3;

const cluster = useCluster();

itRandom('survives repeated kills of its leader under load', 1, async (random) => {
  const { group } = cluster();
  const keys = ['a', 'b', 'c'].map((name) => `register ${name} ${random.seed}`);
  let isOver = false;
  let nextValue = 1;
  const anyServer = () => group.urls[random.below(Math.max(1, group.urls.length))];
  const clients = keys.flatMap((key) =>
    Array.from({ length: clientsPerKey }, () => new RegisterClient(key, anyServer)),
  );
  let acked = 0;
  const load = clients.map(async (client) => {
    while (!isOver) {
      const dice = random.below(3);
      const value = nextValue++;
      const isAcked =
        dice === 0
          ? await client.read()
          : dice === 1
            ? await client.write(value)
            : await client.compareAndSet(lastSeen(client), value);
      if (isAcked) acked++;
      // Without a pause, the clients would starve the servers of CPU.
      await sleep(2);
    }
  });

  for (let kill = 0; kill < kills; kill++) {
    let leader: string | undefined;
    await expect.poll(async () => (leader = await group.leader())).toBeDefined();
    await group.kill(leader!);
    const before = acked;
    // Another node takes over and serves requests.
    await expect.poll(() => acked).toBeGreaterThan(before + clients.length);
    await group.start(leader!);
  }
  isOver = true;
  await Promise.all(load);

  for (const key of keys) {
    const histories = clients
      .filter((_, i) => keys[Math.floor(i / clientsPerKey)] === key)
      .map(({ history }) => history);
    const history = histories.flat();
    expect(history.filter(({ returned }) => returned !== undefined).length).toBeGreaterThan(10 * kills);
    expect(isLinearizable(history), key).toBe(true);
  }
  await group.settled();
});

/** The last value that the client saw, for compare-and-swap. */
function lastSeen({ history }: RegisterClient): number | undefined {
  const last = history.findLast(({ returned }) => returned !== undefined)?.operation;
  if (last === undefined) return undefined;
  return last.kind === 'cas' ? (last.swapped === true ? last.to : last.from) : last.value;
}
