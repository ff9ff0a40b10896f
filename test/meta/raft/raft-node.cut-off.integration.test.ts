// The bound of docs/concepts/guarantees.md: real Raft nodes on a virtual clock, under the reads of cache keys.

import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { expect, it, onTestFinished } from 'vitest';
import { digestBlob } from '../../../src/lib/blake3/hasher.js';
import { FollowedRows } from '../../../src/meta/followed-rows.js';
import { raftTickMilliseconds } from '../../../src/meta/raft/start-driver.js';
import { encodeCacheKey, lookUpCacheKey, recordKeyOf } from '../../../src/names/cache-key/cache-key.js';
import { type ClusterKeyRecordsDeps, clusterKeyRecordsOf } from '../../../src/server/backend/cluster-key-records.js';
import { FollowedMap } from '../../../src/store/replicated/placement/followed-map.js';
import { bootstrapGroup, type StartedNode } from '../../support/cluster/raft-nodes.js';
import { MemoryKeyRecords } from '../../support/stores/memory-key-records.js';
import { ManualClock } from '../../support/time/manual-clock.js';

const name = { namespace: 'http/team', key: 'key' };
const blob = digestBlob(Buffer.from('value'));

/** The node is the only replica of the key, so only its contact with the group decides. */
async function cacheOn({ kv, name: self }: StartedNode, clock: ManualClock) {
  const rows = await FollowedRows.open({ kv, clock, prefix: 'cluster/', onFailed() {} });
  // With the clock stopped, only closing the node ends a reload that waits for a leader.
  onTestFinished(() => void rows.close());
  const map = new FollowedMap({
    self,
    rows,
    nodes: { find: () => undefined, list: () => [], onChange: () => () => {} },
  });
  const placement = { bits: 0, partitions: [{ replicas: [self], joining: [], leaving: [] }] };
  Object.defineProperty(map, 'placement', { value: placement });
  const keyRecords = new MemoryKeyRecords();
  await keyRecords.write([
    { key: recordKeyOf(name), bytes: encodeCacheKey({ ...name, blob, writtenAt: 1, details: {} }) },
  ]);
  const { replicated } = clusterKeyRecordsOf({ keyRecords, map, clock } as unknown as ClusterKeyRecordsDeps);
  return async () => ((await lookUpCacheKey(replicated, name)) === undefined ? 'miss' : 'hit');
}

it.each(['leader', 'follower'])(
  'a %s that is cut off hits for as long as an election may take, misses after five seconds, and later refuses',
  async (role) => {
    const directory = await mkdtemp(join(tmpdir(), 'cairn-cut-off-'));
    onTestFinished(() => rm(directory, { recursive: true, force: true }));
    const clock = new ManualClock();
    const tick = () => clock.advance(raftTickMilliseconds);
    const ticking = setInterval(tick, 20);
    onTestFinished(() => clearInterval(ticking));
    const nodes = await bootstrapGroup(directory, 3, {}, { clock });
    onTestFinished(async () => void (await Promise.all(nodes.map(({ kv }) => kv.close()))));
    const hasLeader = ({ node }: StartedNode) => node.status().leader !== 0;
    const lookups = await Promise.all(nodes.map((node) => cacheOn(node, clock)));
    clearInterval(ticking);
    const isSettled = async () => {
      tick();
      // With the clock stopped, the messages in flight arrive.
      await pause(50);
      return (
        nodes.every(hasLeader) && (await Promise.all(lookups.map((lookUp) => lookUp()))).every((is) => is === 'hit')
      );
    };
    await expect.poll(isSettled, { interval: 1 }).toBe(true);
    const at = nodes.findIndex(({ node }) => node.status().role === role);
    await Promise.all(nodes.filter((_, index) => index !== at).map(({ kv }) => kv.close()));
    const advance = async (milliseconds: number) => {
      for (let passed = 0; passed < milliseconds; passed += raftTickMilliseconds) {
        tick();
        await pause(0);
      }
    };

    await advance(2900);
    expect(await lookups[at]!()).toBe('hit');
    await advance(2100);
    await expect.poll(lookups[at]!).toBe('miss');

    await advance(8000);
    // The clock stands still, so a call that waited for a leader would never end.
    const { kv } = nodes[at]!;
    const key = Buffer.from('key');
    await expect(kv.get(key)).rejects.toMatchObject({ code: 'unavailable' });
    await expect(kv.txn({ success: [{ kind: 'put', key, value: key }] })).rejects.toMatchObject({
      code: 'unavailable',
    });
    expect(await kv.get(key, { stale: true })).toBeUndefined();
  },
);
