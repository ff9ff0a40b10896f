// cairn cluster: manages nodes, replicas and Raft membership.

import { Argument, type Command } from 'commander';
import { formatTime } from '../../base/clock.js';
import { CairnError } from '../../base/errors.js';
import type { ServerNode } from '../../client/services/cluster-client.js';
import type { Member } from '../../client/services/member-client.js';
import { encodeSettings, settingsKey } from '../../cluster/settings.js';
import { textKey } from '../../meta/keys.js';
import { addClientCommand, type CommandContext, withContext } from '../command/command-context.js';
import { digestHelp } from '../command/digest-argument.js';
import { parseDuration } from '../command/duration.js';
import { addCommand, type CommandHelp } from '../command/help.js';
import { loadServer } from '../command/load-server.js';
import { clusterStatus, okToStop } from '../status/cluster-status.js';
import { formatBytes, parseCount } from '../terminal/format.js';

export function addClusterCommand(program: Command): void {
  const cluster = addCommand(program, 'cluster', {
    summary: 'manage nodes, replicas and Raft membership',
    details: ['To add a node, start it with "cairn serve --meta raft --join ADDRESS".'],
    examples: ['cairn cluster status', 'cairn cluster drain node-3 on --wait'],
  });
  const add = (name: string, help: CommandHelp) => addClientCommand(cluster, name, help);
  const nodeHelp = 'node ID, as set with --node-id';
  add('status', {
    summary: 'show the health of the cluster, with advice for each problem',
    examples: ['cairn cluster status'],
  }).action(withContext(clusterStatus));
  add('ok-to-stop', {
    summary: 'check whether a node can be stopped safely',
    details: ['Exits with 0 if stopping the node now would lose neither a quorum nor access to any blob.'],
    examples: ['cairn cluster ok-to-stop node-2 --wait 10m'],
  })
    .argument('[node]', 'node ID (default: the node at --server)')
    .option('--wait <time>', 'keep checking for this long, such as 10m', parseDuration)
    .action(
      withContext((context, node: string | undefined, { wait = 0 }: { wait?: number }) =>
        okToStop(context, node, 1000 * wait),
      ),
    );
  add('nodes', {
    summary: 'list the nodes',
    details: ['Prints "node<tab>status<tab>address<tab>roles<tab>used<tab>capacity<tab>zone" for each node.'],
    examples: ['cairn cluster nodes'],
  }).action(
    withContext(async (context) => {
      for (const node of await (await context.client.cluster()).nodes({}, context.signal)) showNode(context, node);
    }),
  );
  add('maintenance', {
    summary: 'turn maintenance mode of a node on or off',
    details: ['A node in maintenance accepts no new blobs. It still serves reads and deletes.'],
    examples: ['cairn cluster maintenance node-2 on'],
  })
    .argument('<node>', nodeHelp)
    .addArgument(new Argument('<state>', '"off" also cancels a drain').choices(['on', 'off']))
    .action(
      withContext(async (context, node: string, state: 'on' | 'off') => {
        const cluster = await context.client.cluster();
        showNode(context, await cluster.order(node, state === 'on' ? 'maintenance' : 'online'));
      }),
    );
  add('drain', {
    summary: 'move all replicas off a node',
    details: ['The drain pauses if continuing would leave a blob with fewer replicas.'],
    examples: ['cairn cluster drain node-3 on --wait'],
  })
    .argument('<node>', nodeHelp)
    .addArgument(new Argument('<state>', '"off" cancels the drain and ends maintenance').choices(['on', 'off']))
    .option('--wait', 'wait until the node is empty; fail if the drain cannot finish')
    .action(
      withContext(async (context, node: string, state: 'on' | 'off', { wait = false }: { wait?: boolean }) => {
        if (wait && state === 'off') throw new CairnError('invalid_argument', '--wait requires the state "on"');
        const cluster = await context.client.cluster();
        showNode(context, await cluster.order(node, state === 'on' ? 'draining' : 'online'));
        if (state === 'on') await (await replicaCommands()).reportDrain(context, node, wait);
      }),
    );
  add('forget', {
    summary: 'remove a stopped node from the node list',
    details: ['Refused if the node may hold the last replica of a blob. The node rejoins if it is started again.'],
    examples: ['cairn cluster forget node-3'],
  })
    .argument('<node>', nodeHelp)
    .action(withContext(async (context, node: string) => (await replicaCommands()).forgetNode(context, node)));
  add('replace', {
    summary: 'declare a node or its disk permanently lost',
    details: [
      'Removes the node from the Raft group. Other nodes take over its replicas, and it can rejoin with an empty disk.',
    ],
    examples: ['cairn cluster replace node-3'],
  })
    .argument('<node>', nodeHelp)
    .action(withContext(async (context, node: string) => (await replicaCommands()).replaceNode(context, node)));
  cluster.commandsGroup('Replica commands:');
  add('accept-loss', {
    summary: 'give up the blobs that only lost nodes held',
    details: [
      'Lets partitions that have lost too many replicas accept writes again. Without --yes, only estimates the loss.',
    ],
    examples: ['cairn cluster accept-loss', 'cairn cluster accept-loss --yes'],
  })
    .option('--yes', 'confirm that none of the lost nodes will return')
    .action(
      withContext(async (context, { yes = false }: { yes?: boolean }) =>
        (await replicaCommands()).acceptLosses(context, yes),
      ),
    );
  add('repair', {
    summary: 'recreate missing and damaged replicas of blobs',
    examples: ['cairn cluster repair ea8f163d'],
  })
    .argument('<digest...>', digestHelp)
    .action(withContext(async (context, digests: string[]) => (await replicaCommands()).repairBlobs(context, digests)));
  add('locate', {
    summary: 'show which nodes hold the replicas of blobs',
    details: [
      'Prints "digest<tab>node<tab>role<tab>state" for each node that should hold a replica. The state is present, missing or unreachable.',
    ],
    examples: ['cairn cluster locate ea8f163d'],
  })
    .argument('<digest...>', digestHelp)
    .action(
      withContext(async (context, digests: string[]) =>
        (await import('./cluster-locate.js')).locateBlobs(context, digests),
      ),
    );
  add('rebalance', {
    summary: 'show the progress of rebalancing, or set its rate',
    details: ['The cluster rebalances automatically; it does not need "start".'],
    examples: ['cairn cluster rebalance', 'cairn cluster rebalance start --rate 50MiB'],
  })
    .addArgument(new Argument('[action]', '"start" also applies --rate').choices(['status', 'start']).default('status'))
    .option(
      '--rate <size>',
      'with start: cluster-wide limit in bytes per second, such as 50MiB; repairs are not limited',
    )
    .action(
      withContext(async (context, action: 'status' | 'start', { rate }: { rate?: string }) =>
        (await import('./cluster-rebalance.js')).rebalance(context, action, rate),
      ),
    );
  add('replicas', {
    summary: 'set the replication factor',
    details: ['Lowering it deletes the surplus replicas, first those of offline and stale nodes.'],
    examples: ['cairn cluster replicas 3'],
  })
    .argument('<count>', 'replicas per blob; a cluster with fewer nodes keeps one per node')
    .action(
      withContext(async ({ client }, text: string) => {
        const value = encodeSettings({ replicas: parseCount(text, 'the count') });
        await (await client.metadata()).txn({ success: [{ kind: 'put', key: textKey(settingsKey), value }] });
      }),
    );
  cluster.commandsGroup('Raft membership commands:');
  add('members', {
    summary: 'list the members of the Raft group',
    details: ['Prints "node<tab>address<tab>role" for each member. The role is voter or learner.'],
    examples: ['cairn cluster members'],
  }).action(
    withContext(async (context) => {
      show(context, await (await context.client.members()).list(context.signal));
    }),
  );
  add('leave', {
    summary: 'permanently remove a member from the Raft group',
    details: [
      'Prints the remaining members. The node can return only with an empty directory. Fails if the remaining voters would have no running majority, or if the node runs and has the only available replica of a blob.',
    ],
    examples: ['cairn cluster leave node-3'],
  })
    .argument('<node>', nodeHelp)
    .action(
      withContext(async (context, node: string) => {
        show(context, await (await context.client.members()).remove(node));
      }),
    );
  add('transfer', {
    summary: 'transfer Raft leadership to another member',
    details: ['--server must be the current leader.'],
    examples: ['cairn cluster transfer node-2 --server http://node-1:9000'],
  })
    .argument('<node>', 'node ID of the new leader')
    .action(withContext(async ({ client }, node: string) => (await client.members()).transferLeadership(node)));
  add('recover', {
    summary: 'turn a stopped node into a single-member group after quorum loss',
    details: [
      "A last resort: changes that only the other members had are lost. Without --yes, only reports where the node's Raft log ends.",
    ],
    examples: ['cairn cluster recover --data /var/lib/cairn --yes'],
  })
    .requiredOption('--data <directory>', 'data directory of the stopped node')
    .option('--yes', 'confirm that the other members are permanently lost')
    .action(
      withContext((context, { data, yes = false }: { data: string; yes?: boolean }) => recover(context, data, yes)),
    );
}

/** Loaded lazily, because it pulls in the server's placement code. */
const replicaCommands = () => import('./cluster-replicas.js');

function showNode({ output, json }: CommandContext, node: ServerNode): void {
  const { nodeId, status, address, roles, zone, isOnline, heartbeat } = node;
  const { usedBytes = 0, capacityBytes = node.capacityBytes } = heartbeat?.stats ?? {};
  const since = formatTime(node.since);
  if (json)
    output.line(JSON.stringify({ nodeId, status, address, roles, zone, isOnline, since, usedBytes, capacityBytes }));
  else {
    const [USED, CAPACITY] = [formatBytes(usedBytes), formatBytes(capacityBytes)];
    output.row({ NODE: nodeId, STATUS: status, ADDRESS: address, ROLES: roles.join(','), USED, CAPACITY, ZONE: zone });
  }
}

function show({ output, json }: CommandContext, members: readonly Member[]): void {
  for (const { nodeId, raftId, address, isVoter } of members) {
    const role = isVoter ? 'voter' : 'learner';
    if (json) output.line(JSON.stringify({ nodeId, raftId: `${raftId}`, address, role }));
    else output.row({ NODE: nodeId, ADDRESS: address, ROLE: role });
  }
}

async function recover({ output, json, log }: CommandContext, data: string, yes: boolean): Promise<void> {
  const { recoverGroup, lastRaftEntry } = await loadServer(() => import('../../server/offline/recover-group.js'));
  if (!yes) {
    const { term, index } = await lastRaftEntry(data);
    throw new CairnError(
      'failed_precondition',
      `this node's log ends at term ${term}, index ${index}; of several nodes, choose the one with the highest term, then index. ` +
        'Members that return later are rejected, and changes that only they had are lost: pass --yes only as a last resort',
    );
  }
  const { self, lost, index } = await recoverGroup(data);
  const names = lost.map(({ name }) => name);
  output.line(
    json
      ? JSON.stringify({ node: self.name, lost: names, index })
      : `${self.name} is now a single-member group with ${index} entries; removed members: ${names.join(', ') || 'none'}`,
  );
  if (json) return;
  log(
    `start ${self.name} and run \`cairn cluster accept-loss\`: it reports whether blobs were lost with the other nodes, and with --yes ` +
      'their partitions accept writes again. Then add nodes with --join: until then each blob has one replica',
  );
}
