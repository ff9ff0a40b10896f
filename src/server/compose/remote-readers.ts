// Asks the other nodes of the cluster how many readers a live stream has there.

import type { Clock } from '../../base/clock.js';
import { limits } from '../../base/limits.js';
import type { Random } from '../../base/random.js';
import { transportOver } from '../../client/grpc/connect-transport.js';
import { StreamClient } from '../../client/services/stream-client.js';
import type { OpenedNodes } from '../open/follow-nodes.js';

export interface ReadersElsewhereDeps {
  readonly opened: Pick<OpenedNodes, 'nodes' | 'peers'>;
  /** This node. */
  readonly nodeId: string;
  readonly clock: Clock;
  readonly random: Random;
}

/** Nodes that do not answer soon count none. */
export function readersElsewhere({ opened, nodeId, clock, random }: ReadersElsewhereDeps) {
  return async (key: string): Promise<number> => {
    const others = opened.nodes.list().filter((node) => node.isOnline && node.nodeId !== nodeId);
    if (others.length === 0) return 0;
    const late = new AbortController();
    const cancel = clock.after(limits.readersQueryMillisecondsMax, () => late.abort());
    const counts = others.map(async ({ url }) => {
      const streams = new StreamClient({ transport: transportOver(opened.peers.transportTo(url)), clock, random });
      return (await streams.status(key, { signal: late.signal })).readers;
    });
    const asked = await Promise.allSettled(counts);
    cancel();
    return asked.reduce((sum, answer) => sum + (answer.status === 'fulfilled' ? answer.value : 0), 0);
  };
}
