import { type Client, createClient } from '@connectrpc/connect';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { errorCode } from '../../../../src/base/errors.js';
import { healthReport } from '../../../../src/base/monitoring/health.js';
import { transportOver } from '../../../../src/client/grpc/connect-transport.js';
import { type ClientTransport, openNodeTransport } from '../../../../src/client/node-transport.js';
import { MemberCluster } from '../../../../src/cluster/member-cluster.js';
import { NothingToMove } from '../../../../src/cluster/rebalancing.js';
import { ClusterService, NodeOrder, NodeRole, NodeStatus } from '../../../../src/gen/cairn/v1/cluster_service_pb.js';
import { SimulatedCluster, type SimulatedNode } from '../../../support/cluster/cluster-nodes.js';
import { type RpcServer, startRpcServer } from '../rpc-server.js';

let cluster: SimulatedCluster;
/** Serves node `b`, while `a` is the coordinator. */
let server: RpcServer;
let transport: ClientTransport;
let service: Client<typeof ClusterService>;

beforeEach(async () => {
  cluster = await SimulatedCluster.start('a', 'b', 'c');
  const { nodes, member, stats, clock } = cluster.started[1]!;
  const noRecovery = () => {
    throw new Error('nothing is recovered here');
  };
  const shown = new MemberCluster({
    clusterId: 'cairn-1',
    nodeId: 'b',
    nodes,
    member,
    recovery: { start: noRecovery, find: noRecovery, close: async () => {} },
    tasks: { find: noRecovery, close: async () => {} },
    rebalancing: new NothingToMove(clock),
    stats: async () => stats,
    chunkCount: async () => 0,
  });
  const health = {
    report: async () => healthReport(['nodes'], []),
    localConditions: async () => [],
    localBrokenLinks: async () => [],
    removalObstacle: async () => undefined,
    stopObstacles: async () => [],
  };
  const deps = {
    cluster: shown,
    nodeId: 'b',
    health,
    nodes,
    member,
    release: '1.2.3',
    replicas: () => 3,
    groupsBehind: () => 2,
    placementEpoch: () => 5,
    locate: async () => [],
  };
  server = await startRpcServer({ cluster: deps });
  transport = openNodeTransport(server.baseUrl);
  service = createClient(ClusterService, transportOver(transport));
});

afterEach(async () => {
  transport.close();
  await server.stop();
  await cluster.close();
});

const namesIn = ({ nodes }: { readonly nodes: readonly { readonly nodeId: string }[] }) =>
  nodes.map(({ nodeId }) => nodeId);

describe('ClusterService', () => {
  it('registers and deregisters a node', async () => {
    const node = { nodeId: 'd', address: 'd.example:9000', roles: [NodeRole.DATA], zone: 'east', capacityBytes: 7n };
    expect(namesIn(await service.registerNode({ ...node, capabilities: ['fast'] }))).toEqual(['a', 'b', 'c', 'd']);
    expect((await service.getNode({ nodeId: 'd' })).node).toMatchObject({
      ...node,
      address: 'http://d.example:9000',
      capabilities: ['fast'],
      status: NodeStatus.ONLINE,
      online: true,
    });
    await service.deregisterNode({ nodeId: 'd' });
    expect(await service.getNode({ nodeId: 'd' }).catch(errorCode)).toBe('not_found');
    expect(await service.deregisterNode({ nodeId: 'd' }).catch(errorCode)).toBe('not_found');
  });

  it.each([
    [{ nodeId: '', address: 'x:1' }, 'invalid_argument'],
    [{ nodeId: 'd', address: '' }, 'invalid_argument'],
    [{ nodeId: 'd', address: 'ftp://x' }, 'invalid_argument'],
    [{ nodeId: 'd', address: 'x:1', roles: [9 as NodeRole] }, 'invalid_argument'],
    [{ nodeId: 'd', address: 'x:1', zone: 'z'.repeat(257) }, 'invalid_argument'],
    [{ nodeId: 'c', address: 'x:1' }, 'already_exists'],
  ])('refuses the node %j', async (node, code) => {
    expect(await service.registerNode(node).catch(errorCode)).toBe(code);
    expect(await service.listNodes({})).toMatchObject({ totalCount: 3 });
  });

  it('lists nodes with paging and filters', async () => {
    const first = await service.listNodes({ pageSize: 2 });
    expect([namesIn(first), first.totalCount]).toEqual([['a', 'b'], 3]);
    const second = await service.listNodes({ pageSize: 2, pageToken: first.nextPageToken });
    expect([namesIn(second), second.totalCount, second.nextPageToken]).toEqual([['c'], 3, '']);
    expect(await service.listNodes({ zone: 'x', pageToken: first.nextPageToken }).catch(errorCode)).toBe(
      'invalid_argument',
    );
    expect(await service.listNodes({ pageSize: -1 }).catch(errorCode)).toBe('invalid_argument');
    await service.updateNodeStatus({ nodeId: 'a', status: NodeStatus.MAINTENANCE });
    expect(namesIn(await service.listNodes({ status: NodeStatus.MAINTENANCE }))).toEqual(['a']);
    expect(namesIn(await service.listNodes({ role: NodeRole.DATA, onlyAlive: true }))).toEqual(['a', 'b', 'c']);
    expect(namesIn(await service.listNodes({ zone: 'west' }))).toEqual([]);
  });

  it('forwards heartbeats to the coordinator, unless they name another term', async () => {
    const stats = { usedBytes: 99n, capacityBytes: 1000n, cpuUsage: 0.5 };
    const response = await service.heartbeat({ nodeId: 'c', stats });
    expect(response).toMatchObject({ intervalMs: 2000n, placementEpoch: 5n, orders: [] });
    expect((await service.getNode({ nodeId: 'c' })).node?.stats).toMatchObject(stats);
    expect(await service.heartbeat({ nodeId: 'd' }).catch(errorCode)).toBe('not_found');
    expect(await service.heartbeat({ nodeId: 'c', stewardTurn: 1n }).catch(errorCode)).toBe('unavailable');
    expect(await service.listNodes({ stewardTurn: 1n }).catch(errorCode)).toBe('unavailable');
  });

  it("delivers operators' orders to nodes", async () => {
    const ordered = async (status: NodeStatus) => {
      expect((await service.updateNodeStatus({ nodeId: 'c', status })).node?.status).toBe(status);
      return (await service.heartbeat({ nodeId: 'c' })).orders;
    };
    expect(await ordered(NodeStatus.MAINTENANCE)).toEqual([NodeOrder.REFUSE_WRITES]);
    expect(await ordered(NodeStatus.DRAINING)).toEqual([NodeOrder.REFUSE_WRITES, NodeOrder.DRAIN]);
    expect(await ordered(NodeStatus.ONLINE)).toEqual([]);
    const cannot = service.updateNodeStatus({ nodeId: 'c', status: NodeStatus.OFFLINE });
    expect(await cannot.catch(errorCode)).toBe('invalid_argument');
    const unknown = service.updateNodeStatus({ nodeId: 'x', status: NodeStatus.DRAINING });
    expect(await unknown.catch(errorCode)).toBe('not_found');
  });

  it('sends all nodes, then changes, until the server drains', async () => {
    const watch = service.watchNodes({})[Symbol.asyncIterator]();
    const next = async () => (await watch.next()).value;
    expect(namesIn(await next())).toEqual(['a', 'b', 'c']);
    const [a] = cluster.started as [SimulatedNode];
    await a.nodes.setDraining('c', true);
    expect(await next()).toMatchObject({ nodes: [{ nodeId: 'c', status: NodeStatus.DRAINING }], removedNodeIds: [] });
    await a.nodes.remove('c');
    expect(await next()).toMatchObject({ nodes: [], removedNodeIds: ['c'] });
    server.deps.serving.drain();
    expect(await watch.next()).toMatchObject({ done: true });
  });

  it('summarizes the cluster', async () => {
    expect(await service.getClusterInfo({})).toMatchObject({
      clusterName: 'cairn-1',
      totalNodes: 3,
      onlineNodes: 3,
      masterNodes: 3,
      dataNodes: 3,
      capacityBytes: 3000n,
      usedBytes: 30n,
      replicas: 3,
      groupsBehind: 2,
      healthy: true,
      stewardNodeId: 'a',
    });
  });
});
