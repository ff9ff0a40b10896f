// The health of a whole deployment, as any one of its nodes reports it. The metadata records a dead node only after
// many missed heartbeats, and never a full disk, so a report queries every node for its own conditions. While this node
// is cut off from the metadata, its view of nodes and replicas is stale, and they are reported as unknown.

import { invalidTokenMessage } from '../../api/auth/signed-tokens.js';
import type { Clock } from '../../base/clock.js';
import { errorCode, errorReason } from '../../base/errors.js';
import { healthLimits } from '../../base/limits/health.js';
import { type Condition, type HealthPart, type HealthReport, healthReport } from '../../base/monitoring/health.js';
import { wrongNode } from '../../base/network/recipient.js';
import { shellWord } from '../../base/text/shell-word.js';
import type { ClusterHealthSource } from '../../cluster/cluster.js';
import { coordinatorIn } from '../../cluster/coordinator-election.js';
import type { ClusterNode } from '../../cluster/node-rows.js';
import { type Nodes, noNode } from '../../cluster/nodes.js';
import { settingsIn } from '../../cluster/settings.js';
import type { FollowedRows } from '../../meta/followed-rows.js';
import type { Members } from '../../meta/raft/members.js';
import { placementKey } from '../../store/replicated/placement/placement.js';
import type { HealthMonitor } from './health-monitor.js';
import {
  addressAdvice,
  addressConditions,
  type ClusterView,
  nodeConditions,
  replicaConditions,
  voterConditions,
} from './replica-conditions.js';
import { settingConditions } from './setting-conditions.js';
import { stopObstacles } from './stop-obstacles.js';

const healthPeersConcurrencyMax = 32;
/** The timeout for a node that is offline, and so will probably not respond. One that runs may wait for its checks. */
const healthOfflinePeerMillisecondsMax = healthLimits.healthWaitMillisecondsMax + 500;

export interface ClusterHealthDeps {
  readonly nodeId: string;
  readonly monitor: Pick<HealthMonitor, 'parts' | 'conditions'>;
  readonly clock: Pick<Clock, 'after' | 'now'>;
  readonly rows: Pick<FollowedRows, 'get' | 'isCurrent'>;
  readonly nodes: Pick<Nodes, 'list' | 'find'>;
  readonly members: Pick<Members, 'list'> | undefined;
  /** See `OpenedMetadata`. */
  readonly isInOtherGroup?: ((nodeId: string) => Promise<boolean>) | undefined;
  readonly isOnBucket: boolean;
  readonly areStateless?: ClusterView['areStateless'];
  /** Undefined unless blobs are replicated over the nodes' disks. */
  map(): ClusterView['map'];
  /** Fetches a node's conditions and current time, and the id of the responder. Rejects if the node does not respond. */
  healthOf(
    nodeId: string,
    signal: AbortSignal,
  ): Promise<{ readonly conditions: readonly Condition[]; readonly time?: number; readonly nodeId?: string }>;
}

/** Each node's own conditions; a node that does not respond has no entry. */
type Responses = ReadonlyMap<string, readonly Condition[]>;

const staleView: Omit<Condition, 'part'> = {
  code: 'cut_off',
  state: 'unknown',
  message: 'this node is cut off from the metadata, so it does not know the state of the cluster',
  advice: 'restore the metadata first, or query another node',
};

function otherCluster(nodeId: string): Condition {
  return {
    part: 'nodes',
    code: 'other_cluster',
    state: 'degraded',
    message: 'a server of another cluster responds at its address, as after a start without its volume',
    advice: `stop that server, and start the node with its own --data and metadata; if its directory is lost, run \`cairn cluster replace ${shellWord(nodeId)}\` and add it again`,
    refusesWrites: true,
  };
}

function otherNode(url: string, { message }: Error): Condition {
  return {
    part: 'nodes',
    code: 'wrong_node',
    state: 'degraded',
    message: `another node responds at its address ${url}: ${message}`,
    advice: addressAdvice,
    refusesWrites: true,
  };
}

/** Whether the node itself has responded, and not another server in its place. */
function hasResponded(responses: Responses, nodeId: string): boolean {
  return responses.get(nodeId)?.every(({ code }) => code !== 'other_cluster' && code !== 'wrong_node') === true;
}

export class ClusterHealth implements ClusterHealthSource {
  #round: Promise<Responses> | undefined;

  constructor(private readonly deps: ClusterHealthDeps) {}

  async localConditions(): Promise<Condition[]> {
    return (await this.deps.monitor.conditions(true)).filter(({ node }) => node !== undefined);
  }

  async report(): Promise<HealthReport> {
    return this.#reportOf(...(await Promise.all([this.#query(), this.#diagnoseOffline()])));
  }

  /** Queries no other node and probes no bucket. For metrics, which are scraped from every node. */
  async localReport(): Promise<HealthReport> {
    const { nodeId, nodes, monitor } = this.deps;
    const online = nodes.list().filter(({ isOnline }) => isOnline);
    const responses = new Map<string, readonly Condition[]>(online.map((node) => [node.nodeId, []]));
    return this.#reportOf(responses.set(nodeId, await monitor.conditions(false)));
  }

  async stopObstacles(nodeId: string): Promise<string[]> {
    const { nodes, rows, isOnBucket } = this.deps;
    if (nodes.find(nodeId) === undefined) throw noNode(nodeId);
    // A round that began before the call may have seen a node that the caller has stopped since.
    await this.#round;
    const [responses, voters] = await Promise.all([this.#query(), this.#voters()]);
    if (!rows.isCurrent) return [staleView.message];
    const votes = (name: string) =>
      hasResponded(responses, name) &&
      !responses
        .get(name)!
        .some(
          ({ part, state, code }) =>
            state === 'failing' && (part === 'metadata' || part === 'server' || code === 'disk_stalled'),
        );
    return stopObstacles({ ...this.#viewOf(responses), voters, isOnBucket, votes }, nodeId);
  }

  /** Undefined without a Raft group, or if its thread has failed. */
  async #voters(): Promise<string[] | undefined> {
    const members = await this.deps.members?.list().catch(() => undefined);
    return members?.filter(({ isVoter }) => isVoter).map(({ name }) => name);
  }

  async #reportOf(responses: Responses, ofOffline: Responses = new Map()): Promise<HealthReport> {
    const voters = (await this.#voters()) ?? [];
    const { monitor, rows } = this.deps;
    const view = {
      ...this.#viewOf(responses),
      runs: (name: string) => hasResponded(ofOffline, name),
      coordinatorId: coordinatorIn(rows)?.nodeId,
    };
    const parts: HealthPart[] = view.map === undefined ? ['nodes'] : ['nodes', 'replicas'];
    const silent = nodeConditions(view).filter(({ node }) => !view.responds(node!));
    const ofCluster = rows.isCurrent
      ? [
          ...addressConditions(view),
          ...settingConditions(view.nodes),
          ...nodeConditions(view),
          ...voterConditions(view, voters),
          ...replicaConditions(view),
        ]
      : [{ ...staleView, part: parts.at(-1)! }, ...silent];
    const ofNodes = [...new Map([...ofOffline, ...responses]).values()].flat();
    return healthReport([...monitor.parts, ...parts], [...ofNodes, ...ofCluster]);
  }

  #viewOf(responses: Responses): ClusterView {
    const { nodes, rows } = this.deps;
    const hasAlwaysBeenAlone = nodes.list().length <= 1 && (rows.get(placementKey)?.version ?? 0) <= 1;
    return {
      nodes: nodes.list(),
      map: this.deps.map(),
      areStateless: this.deps.areStateless,
      replicationFactor: hasAlwaysBeenAlone ? 1 : (settingsIn(rows)?.replicas ?? 1),
      responds: (name) => hasResponded(responses, name),
      acceptsWrites: (name) =>
        nodes.find(name)?.state !== 'maintenance' &&
        responses.get(name)?.some(({ refusesWrites, code }) => refusesWrites || code === 'draining') === false,
    };
  }

  /** Concurrent callers share one round. */
  #query(): Promise<Responses> {
    this.#round ??= this.#queryAll().finally(() => {
      this.#round = undefined;
    });
    return this.#round;
  }

  async #queryAll(): Promise<Responses> {
    const { nodeId, nodes, rows, monitor, clock } = this.deps;
    const responses = new Map<string, readonly Condition[]>([[nodeId, []]]);
    // An offline node would only make every report wait for the timeout.
    const waiting = nodes.list().filter((node) => node.nodeId !== nodeId && (node.isOnline || !rows.isCurrent));
    const timeout = new AbortController();
    const cancel = clock.after(healthLimits.healthPeerMillisecondsMax, () => timeout.abort());
    const queryEach = async () => {
      for (let node = waiting.shift(); node !== undefined; node = waiting.shift()) {
        const conditions = await this.#queryNode(node, timeout.signal);
        if (conditions !== undefined)
          responses.set(
            node.nodeId,
            conditions.map((each) => ({ ...each, node: node.nodeId })),
          );
      }
    };
    const queries = Array.from({ length: Math.min(waiting.length, healthPeersConcurrencyMax) }, queryEach);
    const [own] = await Promise.all([monitor.conditions(true), ...queries]);
    cancel();
    return responses.set(nodeId, own);
  }

  /** A running server counts as offline if its disk, link or clock fails, or if it is in another cluster. The operator must learn which. */
  async #diagnoseOffline(): Promise<Responses> {
    const { nodeId, nodes, clock } = this.deps;
    const offline = nodes.list().filter((node) => node.nodeId !== nodeId && !node.isOnline);
    const timeout = new AbortController();
    const cancel = clock.after(healthOfflinePeerMillisecondsMax, () => timeout.abort());
    const queries = offline.slice(0, healthPeersConcurrencyMax).map(async (node) => {
      const conditions = await this.#queryNode(node, timeout.signal);
      return conditions ? [[node.nodeId, conditions.map((each) => ({ ...each, node: node.nodeId }))] as const] : [];
    });
    return new Map((await Promise.all(queries).finally(cancel)).flat());
  }

  /** Undefined if the node does not respond. */
  async #queryNode(
    node: Pick<ClusterNode, 'nodeId' | 'url'>,
    signal: AbortSignal,
  ): Promise<readonly Condition[] | undefined> {
    const { nodeId, clock, healthOf, isInOtherGroup } = this.deps;
    const skew = {
      part: 'nodes',
      code: 'clock_skew',
      state: 'degraded',
      advice: 'synchronize the clocks, for example with NTP',
    } as const;
    try {
      const { conditions, time = clock.now(), nodeId: responder } = await healthOf(node.nodeId, signal);
      // A node of release 0.8.0 or earlier responds to a call for any recipient.
      if (responder && responder !== node.nodeId) throw wrongNode(node.nodeId, responder);
      const difference = Math.abs(time - clock.now());
      if (difference <= healthLimits.clockSkewMillisecondsMax) return conditions;
      return [
        ...conditions,
        { ...skew, message: `its clock differs by ${Math.round(difference / 1000)} s from that of ${nodeId}` },
      ];
    } catch (error) {
      if (errorReason(error) === 'wrong_node') return [otherNode(node.url, error as Error)];
      const { cause } = error as Error;
      if (errorCode(cause) !== 'unauthenticated') {
        // A server that has stopped its metadata cannot check a token, but its peer port still names its group.
        const isForeign = !signal.aborted && (await isInOtherGroup?.(node.nodeId).catch(() => false));
        return isForeign ? [otherCluster(node.nodeId)] : undefined;
      }
      if ((cause as Error).message.endsWith(invalidTokenMessage)) return [otherCluster(node.nodeId)];
      const message = `it rejects the requests of ${nodeId}, probably because their clocks differ by half an hour or more`;
      return [{ ...skew, message, refusesWrites: true }];
    }
  }
}
