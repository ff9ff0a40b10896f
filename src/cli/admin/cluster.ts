// cairn cluster: the nodes, and the members of the group that keeps the metadata. Nodes are started, and join, with `cairn serve`.

import { Argument, type Command } from 'commander';
import { formatTime } from '../../base/clock.js';
import { CairnError } from '../../base/errors.js';
import type { ServerNode } from '../../client/services/cluster-client.js';
import type { Member } from '../../client/services/member-client.js';
import { encodeSettings, settingsKey } from '../../cluster/settings.js';
import { textKey } from '../../meta/keys.js';
import { addSharedOptions, type CommandContext, runCommand } from '../command/command-context.js';
import { digestHelp } from '../command/digest-argument.js';
import { parseDuration } from '../command/duration.js';
import { loadServer } from '../command/load-server.js';
import { clusterStatus, okToStop } from '../status/cluster-status.js';
import { formatBytes, parseCount } from '../terminal/format.js';

export function addClusterCommand(program: Command): void {
  const cluster = program
    .command('cluster')
    .description(
      'the nodes: status, ok-to-stop, nodes, maintenance, drain, forget, replace, mend, accept-loss, replicas; their raft group: the others',
    );
  const add = (name: string, description: string) => addSharedOptions(cluster.command(name)).description(description);

  add('status', 'say whether the cluster is well, and what to do if not').action((_: object, command: Command) =>
    runCommand(command, clusterStatus),
  );
  add('ok-to-stop', 'exit with 0 if a node can be stopped now without a loss of quorum or of access to a blob')
    .argument('[node]', 'its --node-id; by default the server that is asked')
    .option('--wait <time>', 'keep checking for this long, such as 10m', parseDuration)
    .action((node: string | undefined, { wait = 0 }: { wait?: number }, command: Command) =>
      runCommand(command, (context) => okToStop(context, node, 1000 * wait)),
    );
  add('nodes', 'print "node<tab>status<tab>address<tab>roles<tab>used<tab>capacity<tab>zone" for every node').action(
    (_: object, command: Command) =>
      runCommand(command, async (context) => {
        for (const node of await (await context.client.cluster()).nodes({}, context.signal)) showNode(context, node);
      }),
  );
  add('maintenance', 'have a node take nothing new, or take it again')
    .argument('<node>', 'its --node-id')
    .addArgument(new Argument('<state>', 'off ends maintenance, and a drain').choices(['on', 'off']))
    .action((node: string, state: 'on' | 'off', _: object, command: Command) =>
      runCommand(command, async (context) => {
        const cluster = await context.client.cluster();
        showNode(context, await cluster.order(node, state === 'on' ? 'maintenance' : 'online'));
      }),
    );
  add('drain', 'move the blobs of a node to others, as far as no blob has fewer replicas then')
    .argument('<node>', 'its --node-id')
    .addArgument(new Argument('<state>', 'off cancels the drain, and maintenance').choices(['on', 'off']))
    .option('--wait', 'wait until the node is empty; fail if the drain cannot finish')
    .action((node: string, state: 'on' | 'off', { wait = false }: { wait?: boolean }, command: Command) =>
      runCommand(command, async (context) => {
        if (wait && state === 'off') throw new CairnError('invalid_argument', '--wait is for a drain that is on');
        const cluster = await context.client.cluster();
        showNode(context, await cluster.order(node, state === 'on' ? 'draining' : 'online'));
        if (state === 'on') await (await copies()).reportDrain(context, node, wait);
      }),
    );
  add('forget', 'remove a stopped node from the cluster; it joins again if it is started')
    .argument('<node>', 'its --node-id')
    .action((node: string, _: object, command: Command) =>
      runCommand(command, async (context) => (await copies()).forgetNode(context, node)),
    );
  add('replace', 'say that a node has lost its disk, or is gone for good: others take its place, and it can start anew')
    .argument('<node>', 'its --node-id')
    .action((node: string, _: object, command: Command) =>
      runCommand(command, async (context) => (await copies()).replaceNode(context, node)),
    );
  add('accept-loss', 'go on without blobs that only lost nodes had; says how much that is')
    .option('--yes', 'yes, none of these nodes comes back')
    .action(({ yes = false }: { yes?: boolean }, command: Command) =>
      runCommand(command, async (context) => (await copies()).acceptLosses(context, yes)),
    );
  add('mend', 'make missing and damaged copies of blobs again, on all nodes that should have them')
    .argument('<digest...>', digestHelp)
    .action((digests: string[], _: object, command: Command) =>
      runCommand(command, async (context) => (await copies()).mendBlobs(context, digests)),
    );
  add(
    'locate',
    'print "digest<tab>node<tab>role<tab>present, missing or unreachable" for every node that should have a blob',
  )
    .argument('<digest...>', digestHelp)
    .action((digests: string[], _: object, command: Command) =>
      runCommand(command, async (context) => (await import('./cluster-locate.js')).locateBlobs(context, digests)),
    );
  add('rebalance', 'show how far blobs are with moving to an even distribution; start also sets the rate')
    .addArgument(
      new Argument('[action]', 'blobs move without a start, too').choices(['status', 'start']).default('status'),
    )
    .option(
      '--rate <size>',
      'with start: bytes a second that all nodes together may move, such as 50MiB; repairs are not limited',
    )
    .action((action: 'status' | 'start', { rate }: { rate?: string }, command: Command) =>
      runCommand(command, async (context) => (await import('./cluster-rebalance.js')).rebalance(context, action, rate)),
    );
  add('replicas', 'set how many nodes keep each blob; a lower count deletes the surplus replicas')
    .argument('<count>', 'as far as there are so many nodes')
    .action((text: string, _: object, command: Command) =>
      runCommand(command, async ({ client }) => {
        const value = encodeSettings({ replicas: parseCount(text, 'the count') });
        await (await client.metadata()).txn({ success: [{ kind: 'put', key: textKey(settingsKey), value }] });
      }),
    );
  add('members', 'print "node<tab>address<tab>voter or learner" for every member').action(
    (_: object, command: Command) =>
      runCommand(command, async (context) => {
        show(context, await (await context.client.members()).list(context.signal));
      }),
  );
  add('leave', 'let a member go, for good; prints who is left')
    .argument('<node>', 'its --node-id')
    .action((node: string, _: object, command: Command) =>
      runCommand(command, async (context) => {
        show(context, await (await context.client.members()).remove(node));
      }),
    );
  add('transfer', 'have the server that is asked, which must lead, hand over to another member')
    .argument('<node>', 'its --node-id')
    .action((node: string, _: object, command: Command) =>
      runCommand(command, async ({ client }) => (await client.members()).transferLeadership(node)),
    );
  add(
    'recover',
    'after the loss of a majority: make a stopped node a group of its own; changes that only other members had are lost',
  )
    .requiredOption('--data <directory>', "the node's data directory")
    .option('--yes', 'yes, the others are lost for good, and so is what only they had')
    .action(({ data, yes = false }: { data: string; yes?: boolean }, command: Command) =>
      runCommand(command, (context) => recover(context, data, yes)),
    );
}

/** Loaded when it is needed: it loads what servers know of copies. */
const copies = () => import('./cluster-replicas.js');

function showNode({ output, json }: CommandContext, node: ServerNode): void {
  const { nodeId, status, address, roles, zone, isOnline, heartbeat } = node;
  const { usedBytes = 0, capacityBytes = node.capacityBytes } = heartbeat?.stats ?? {};
  const since = formatTime(node.since);
  output.line(
    json
      ? JSON.stringify({ nodeId, status, address, roles, zone, isOnline, since, usedBytes, capacityBytes })
      : [nodeId, status, address, roles.join(','), formatBytes(usedBytes), formatBytes(capacityBytes), zone].join('\t'),
  );
}

function show({ output, json }: CommandContext, members: readonly Member[]): void {
  for (const { nodeId, raftId, address, isVoter } of members) {
    const role = isVoter ? 'voter' : 'learner';
    output.line(
      json ? JSON.stringify({ nodeId, raftId: `${raftId}`, address, role }) : `${nodeId}\t${address}\t${role}`,
    );
  }
}

async function recover({ output, json, note }: CommandContext, data: string, yes: boolean): Promise<void> {
  // Loaded here, because it loads the server.
  const { recoverGroup, lastRaftEntry } = await loadServer(() => import('../../server/offline/recover-group.js'));
  if (!yes) {
    const { term, index } = await lastRaftEntry(data);
    throw new CairnError(
      'failed_precondition',
      `this node's log ends at term ${term}, index ${index}; of several nodes, choose the one with the highest term, then index. ` +
        'Members that come back later are refused, and what only they had is lost: say --yes if there is no other way',
    );
  }
  const { self, lost, index } = await recoverGroup(data);
  const names = lost.map(({ name }) => name);
  output.line(
    json
      ? JSON.stringify({ node: self.name, lost: names, index })
      : `${self.name} is a group of its own now, with ${index} entries; no longer of it: ${names.join(', ') || 'nobody'}`,
  );
  if (json) return;
  note(
    `start ${self.name}, and run \`cairn cluster accept-loss\`: it says whether blobs were lost with the other nodes, and with --yes ` +
      'their partitions take writes again. Then add nodes with --join: until then each blob has one replica',
  );
}
