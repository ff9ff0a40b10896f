// Three servers with Raft metadata and replicated blobs, and the operator's actions on them.

import { expect } from 'vitest';
import { makeSmallDisk } from '../support/disk/small-disk.js';
import {
  type Actions,
  commonActions,
  day,
  fillDisk,
  interfaceNamed,
  meanwhile,
  rollingRestart,
  shiftedClock,
  toggleWorkers,
  writeLarge,
} from './common-actions.js';
import type { Operator, Setup } from './operator.js';
import { ServerProcess } from './server-process.js';
import { damageFile, diskSize } from './single-node.js';

export interface RaftCluster extends Setup {
  servers: ServerProcess[];
  /** Servers that will next start with an empty directory. */
  readonly joining: Set<ServerProcess>;
  /** Creates a server that is not in `servers` yet. */
  newServer(): Promise<ServerProcess>;
}

export async function raftCluster(): Promise<RaftCluster> {
  const made: ServerProcess[] = [];
  const cluster: RaftCluster = {
    servers: [],
    joining: new Set(),
    replicas: 3,
    async newServer() {
      made.push(await ServerProcess.create(`n${made.length + 1}`, await makeSmallDisk(diskSize)));
      return made.at(-1)!;
    },
    flagsOf(server) {
      const others = cluster.joining.delete(server)
        ? cluster.servers.filter(({ isServing }) => isServing).flatMap(({ peerAddress }) => ['--join', peerAddress])
        : ['--peers', cluster.servers.map(({ name, peerAddress }) => `${name}=${peerAddress}`).join()];
      return ['--meta', 'raft', '--peer-listen', server.peerAddress, ...others];
    },
    async close() {
      for (const server of made) await server.stop('SIGKILL').then(() => server.disk.remove());
    },
  };
  for (let i = 0; i < 3; i++) cluster.servers.push(await cluster.newServer());
  return cluster;
}

/** The three servers in a random order. */
function shuffled({ setup, random }: Operator<RaftCluster>): [ServerProcess, ServerProcess, ServerProcess] {
  const rest = [...setup.servers];
  const take = () => rest.splice(random.below(rest.length), 1)[0]!;
  return [take(), take(), take()];
}

async function takeDown(operator: Operator, server: ServerProcess, signal?: 'SIGTERM'): Promise<void> {
  await operator.stop([server], signal);
  await operator.expectUnwell(`${server.name} is down`);
}

async function join(operator: Operator<RaftCluster>, server: ServerProcess): Promise<void> {
  const { servers, joining } = operator.setup;
  if (!servers.includes(server)) servers.push(server);
  joining.add(server);
  await operator.start(server);
}

/** Standalone blobs, which do not appear in the metadata. */
async function writeBlobs(operator: Operator): Promise<void> {
  for (let i = 0; i < 4; i++) await operator.write(interfaceNamed('blob'), operator.random.bytes(100));
}

export const raftClusterActions: Actions<RaftCluster> = {
  ...commonActions,
  'restart one after the other with other flags': toggleWorkers,
  'restart one after the other at new addresses': (operator) =>
    rollingRestart(operator, (server) => server.changeAddresses()),
  'fill one disk': (operator) => fillDisk(operator, shuffled(operator)[0]),

  async 'take one node down'(operator) {
    const [down, other] = shuffled(operator);
    await takeDown(operator, down);
    await meanwhile(operator);
    expect((await operator.attempt(['cluster', 'ok-to-stop', other.name])).code).toBe(1);
    await operator.start(down);
    await operator.verify();
    await operator.untilHealthy();
  },

  async 'put back an old copy of one directory'(operator) {
    const [server] = shuffled(operator);
    const snapshot = operator.newPath('snapshot');
    await server.snapshot(snapshot);
    await writeBlobs(operator);
    await operator.traffic({ deletes: 5 });
    await takeDown(operator, server);
    await server.putBack(snapshot);
    await operator.start(server);
    await operator.untilHealthy();
  },

  async 'put back an old copy of one directory while another node is down'(operator) {
    const [whole, restored, down] = shuffled(operator);
    const snapshot = operator.newPath('snapshot');
    await takeDown(operator, down, 'SIGTERM');
    await restored.snapshot(snapshot);
    await writeBlobs(operator);
    await operator.traffic();
    await operator.stop([restored, whole], 'SIGKILL');
    await restored.putBack(snapshot);
    // The two others together would elect a leader that lacks acknowledged metadata.
    await operator.start(whole, down);
    await operator.start(restored);
    await operator.untilHealthy();
    await takeDown(operator, whole, 'SIGTERM');
    await meanwhile(operator);
    await operator.start(whole);
    await operator.untilHealthy();
  },

  async 'start a clone of a running node'(operator) {
    const [original] = shuffled(operator);
    const clone = await operator.sideServer(original.name);
    await original.snapshot(clone.data);
    await operator.traffic();
    await expect(clone.start(['--meta', 'raft', '--peer-listen', clone.peerAddress])).rejects.toThrow(/ended with 1/);
    await operator.untilHealthy();
  },

  async 'wipe one node, and replace it'(operator) {
    const [server] = shuffled(operator);
    await takeDown(operator, server);
    await server.wipe();
    await meanwhile(operator);
    await expect(join(operator, server)).rejects.toThrow('cairn cluster replace');
    await server.wipe();
    await operator.follow(['node_offline'], /replace/);
    await operator.expectUnwell('only two nodes are left');
    await join(operator, server);
    await operator.untilHealthy();
  },

  async 'forget a node, which then returns'(operator) {
    const [server] = shuffled(operator);
    expect((await operator.attempt(['cluster', 'forget', server.name])).code).not.toBe(0);
    await takeDown(operator, server, 'SIGTERM');
    await operator.run(['cluster', 'forget', server.name]);
    await operator.traffic({ deletes: 8 });
    await operator.expectUnwell('only two nodes are left');
    await operator.start(server);
    await operator.untilHealthy();
  },

  async 'drain a node, and only then add another'(operator) {
    const [server] = shuffled(operator);
    await operator.run(['cluster', 'drain', server.name, 'on']);
    await operator.expectUnwell('a drain waits');
    await meanwhile(operator);
    await join(operator, await operator.setup.newServer());
    await operator.traffic();
    const remove = await operator.advice(['node_drained'], /replace/);
    await operator.stop([server], 'SIGTERM');
    await server.wipe();
    operator.setup.servers = operator.setup.servers.filter((each) => each !== server);
    await operator.run(remove);
    await operator.untilHealthy();
  },

  async 'damage a blob on one or two nodes'(operator) {
    const { bytes } = await writeLarge(operator);
    await operator.untilHealthy();
    const servers = shuffled(operator).slice(0, operator.random.between(1, 2));
    for (const server of servers) {
      await operator.until(`${server.name} has the blob`, () => damageFile(server, bytes, 'overwrite'));
    }
    for (const server of servers) await operator.attempt(['scrub', '--now'], { server });
    await operator.untilHealthy();
    for (const server of servers) await operator.run(['scrub', '--now'], { server });
  },

  async 'run one node with a wrong clock'(operator) {
    const [server] = shuffled(operator);
    await takeDown(operator, server);
    server.env = await shiftedClock(operator, operator.random.pick([-400, 400]) * day);
    await operator.start(server);
    await operator.traffic();
    await operator.attempt(['gc']);
    await operator.expectUnwell('a clock is wrong');
    await operator.until('status names the clock, also of a node that has gone offline', async () =>
      (await operator.problems()).some(({ code }) => code === 'clock_skew'),
    );
    await operator.stop([server]);
    server.env = {};
    await operator.start(server);
    await operator.untilHealthy();
  },

  async 'lose two nodes for good, and recover from the third'(operator) {
    const [survivor, ...lost] = shuffled(operator);
    // The survivor has all acknowledged writes only if it is not stale.
    await operator.untilHealthy();
    await operator.stop(lost, 'SIGKILL');
    await operator.expectUnwell('two nodes are down');
    await operator.stop([survivor]);
    await operator.run(['cluster', 'recover', '--data', survivor.data, '--yes']);
    await operator.start(survivor);
    await operator.verify();
    await operator.traffic();
    await operator.expectUnwell('only one node is left');
    for (const server of lost) {
      await server.wipe();
      await join(operator, server);
    }
    await operator.untilHealthy();
  },
};
