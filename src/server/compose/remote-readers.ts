// Counts the readers of a live stream on the other nodes of the cluster.

import type { Clock } from '../../base/clock.js';
import { limits } from '../../base/limits.js';
import type { Random } from '../../base/random.js';
import { transportOver } from '../../client/grpc/connect-transport.js';
import { StreamClient } from '../../client/services/stream-client.js';
import type { NodeView } from '../open/follow-nodes.js';

export interface RemoteReadersDeps {
  readonly nodeView: Pick<NodeView, 'nodes' | 'peers'>;
  readonly nodeId: string;
  readonly clock: Clock;
  readonly random: Random;
}

/** A node that fails or times out counts as having no readers. */
export function readersElsewhere({ nodeView, nodeId, clock, random }: RemoteReadersDeps) {
  return async (key: string): Promise<number> => {
    const others = nodeView.nodes.list().filter((node) => node.isOnline && node.nodeId !== nodeId);
    if (others.length === 0) return 0;
    const late = new AbortController();
    const cancel = clock.after(limits.readersQueryMillisecondsMax, () => late.abort());
    const counts = others.map(async ({ url }) => {
      const streams = new StreamClient({ transport: transportOver(nodeView.peers.transportTo(url)), clock, random });
      return (await streams.status(key, { signal: late.signal })).readers;
    });
    const results = await Promise.allSettled(counts);
    cancel();
    return results.reduce((sum, result) => sum + (result.status === 'fulfilled' ? result.value : 0), 0);
  };
}
