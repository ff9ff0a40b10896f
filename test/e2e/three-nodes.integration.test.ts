// A real cluster in `npm test`. Other tests run beside it, so each step may wait for an election.

import { expect, it, vi } from 'vitest';
import { useCluster } from '../support/cluster/shared-cluster.js';
import { noise } from '../support/content/edits.js';

const cluster = useCluster();
const retried = <T>(step: () => Promise<T>) => vi.waitFor(step, { timeout: 120_000, interval: 200 });

const put = (url: string, bytes: Buffer) =>
  retried(async () => {
    const response = await fetch(`${url}/files/report`, { method: 'PUT', body: new Uint8Array(bytes) });
    expect(response.ok, await response.text()).toBe(true);
  });

const get = (url: string) =>
  retried(async () => {
    const response = await fetch(`${url}/files/report`);
    const bytes = Buffer.from(await response.arrayBuffer());
    expect(response.status).toBeLessThan(500);
    return bytes;
  });

it('serves a file from the other nodes after the leader is killed, and stores its next version', async () => {
  const { group } = cluster();
  const [first, second] = [noise(1, 3_000_000), noise(2, 3_000_000)];
  const leader = await vi.waitUntil(() => group.leader(), 120_000);
  await put(group.urlOf(leader)!, first);
  await group.kill(leader);
  const [one, other] = group.urls as [string, string];
  expect([first.equals(await get(one)), first.equals(await get(other))]).toEqual([true, true]);
  await put(one, second);
  expect(second.equals(await get(other))).toBe(true);
});
