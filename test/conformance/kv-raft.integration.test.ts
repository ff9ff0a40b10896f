// The metadata suite on a real three-node Raft group, with disks and sockets. Tests rotate over the nodes. Full servers
// would write their own rows, and consume revisions that the suite counts.

import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll } from 'vitest';
import { metadataLimits } from '../../src/base/limits/metadata.js';
import { RaftKv } from '../../src/meta/raft/raft-kv.js';
import type { RaftNode } from '../../src/meta/raft/raft-node.js';
import { bootstrapGroup, type StartedNode } from '../support/cluster/raft-nodes.js';
import { changeLimits } from '../support/runner/lower-limits.js';
import { kvSuite } from './kv.js';

let directory: string;
let group: readonly StartedNode[];
let asked = 0;
let restoreLimits: () => void;

beforeAll(async () => {
  // No node fails here, but the three share a thread, which a slow machine can block for seconds.
  restoreLimits = changeLimits(metadataLimits, {
    raftSilenceMilliseconds: 600_000,
    raftCallMillisecondsMax: 600_000,
    raftRequestTicks: 12_000,
  });
  directory = await mkdtemp(join(tmpdir(), 'cairn-raft-'));
  group = await bootstrapGroup(directory, 3);
});

afterAll(async () => {
  restoreLimits();
  await Promise.all(group.map(({ kv }) => kv.close()));
  await rm(directory, { recursive: true, force: true });
});

kvSuite({
  name: 'three nodes of a Raft group',
  isLevelBehind: true,
  async open() {
    const kv = new RaftKv(lasting(group[asked++ % group.length]!.node));
    return { kv, close: () => kv.close() };
  },
});

/** Wraps the node so that closing a store does not stop it. */
function lasting(node: RaftNode): RaftNode {
  return new Proxy(node, {
    get(_, name) {
      if (name === 'close') return async () => {};
      const value = Reflect.get(node, name, node);
      return typeof value === 'function' ? value.bind(node) : value;
    },
  });
}
