// Real Raft nodes in the test's own process, with real disks and real connections over loopback.

import { join } from 'node:path';
import { systemClock } from '../../../src/base/clock.js';
import { systemRandom } from '../../../src/base/random.js';
import { nodeFileSystem } from '../../../src/lib/log/node-file-system.js';
import { RaftKv } from '../../../src/meta/raft/raft-kv.js';
import { RaftNode, type RaftNodeDeps, type RaftNodeOptions } from '../../../src/meta/raft/raft-node.js';
import { freePorts } from '../network/free-ports.js';

export interface StartedNode {
  readonly name: string;
  readonly options: NodeOptions;
  readonly node: RaftNode;
  readonly kv: RaftKv;
}

const silent = { warn: () => {}, info: () => {} };

type NodeOptions = Partial<RaftNodeOptions> & Pick<RaftNodeOptions, 'name' | 'listen'>;

/** `metadata`: a database for the group to begin with. */
export async function startNode(
  directory: string,
  options: NodeOptions,
  metadata?: string,
  logger: RaftNodeDeps['logger'] = silent,
  renewals?: RaftNodeDeps['renewals'],
  more: Partial<RaftNodeDeps> = {},
): Promise<StartedNode> {
  const node = await RaftNode.open({
    options: { initialMembers: [], join: [], votes: true, tls: undefined, ...options },
    directory: join(directory, options.name),
    metadata,
    fs: nodeFileSystem,
    clock: systemClock,
    random: systemRandom,
    logger,
    renewals,
    onFailed: () => {},
    ...more,
  });
  return { name: options.name, options, node, kv: new RaftKv(node) };
}

/** Starts a stopped node again, with the data it has. */
export function restartNode(directory: string, { options }: StartedNode): Promise<StartedNode> {
  return startNode(directory, options);
}

/** Bootstraps a group of `count` nodes, named `node-1` and so on. */
export async function bootstrapGroup(
  directory: string,
  count: number,
  more: Partial<RaftNodeOptions> = {},
  deps: Partial<RaftNodeDeps> = {},
): Promise<StartedNode[]> {
  const ports = await freePorts(count);
  const initialMembers = ports.map((port, i) => ({ name: `node-${i + 1}`, address: `127.0.0.1:${port}` }));
  return Promise.all(
    initialMembers.map(({ name }, i) =>
      startNode(
        directory,
        { name, listen: { host: '127.0.0.1', port: ports[i]! }, initialMembers, ...more },
        undefined,
        silent,
        undefined,
        deps,
      ),
    ),
  );
}
