// The health of a whole deployment, as any one of its nodes reports it. The metadata records a dead node only after
// many missed heartbeats, and never a full disk, so a report queries every node for its own conditions. While this node
// is cut off from the metadata, its view of nodes and replicas is stale, and they are reported as unknown.

import { invalidTokenMessage } from '../../api/auth/signed-tokens.js';
import { resultWithin } from '../../base/async/result-within.js';
import type { Clock } from '../../base/clock.js';
import { errorCode, errorReason } from '../../base/errors.js';
import { healthLimits } from '../../base/limits/health.js';
import { type Condition, type HealthPart, type HealthReport, healthReport } from '../../base/monitoring/health.js';
import { wrongNode } from '../../base/network/recipient.js';
import { shellWord } from '../../base/text/shell-word.js';
import { peerCertificateProblem } from '../../client/transport/connection-failure.js';
import type { ClusterHealthSource } from '../../cluster/cluster.js';
import { coordinatorIn } from '../../cluster/coordinator-election.js';
import type { ClusterNode } from '../../cluster/node-rows.js';
import { type Nodes, noNode } from '../../cluster/nodes.js';
import { settingsIn } from '../../cluster/settings.js';
import type { FollowedRows } from '../../meta/followed-rows.js';
import type { Members } from '../../meta/raft/members.js';
import { placementKey } from '../../store/replicated/placement/placement.js';
import { hasSizeLimit } from '../config/shared-settings.js';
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
/** The shortest pause between two rounds of calls for the metrics. */
const linkCheckMilliseconds = 10_000;

export interface ClusterHealthDeps {
  readonly nodeId: string;
  readonly monitor: Pick<HealthMonitor, 'parts' | 'conditions'>;
  readonly clock: Pick<Clock, 'after' | 'now' | 'monotonic'>;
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
    options: { readonly withoutConditions: boolean },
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

const unansweredCodes = new Set(['other_cluster', 'wrong_node', 'peer_tls_fails']);

/** Whether the node itself has responded, and not another server in its place. */
function hasResponded(responses: Responses, nodeId: string): boolean {
  return responses.get(nodeId)?.every(({ code }) => !unansweredCodes.has(code)) === true;
}

export class ClusterHealth implements ClusterHealthSource {
  #round: Promise<Responses> | undefined;
  /** By node: what the last call to it has shown, apart from its own conditions. Undefined if it did not respond. */
  readonly #links = new Map<string, readonly Condition[] | undefined>();
  #linkCheck: { readonly at: number; readonly done: Promise<unknown> } | undefined;

  constructor(private readonly deps: ClusterHealthDeps) {}

  async localConditions(): Promise<Condition[]> {
    return (await this.deps.monitor.conditions(true)).filter(({ node }) => node !== undefined);
  }

  async report(): Promise<HealthReport> {
    return this.#reportOf(...(await Promise.all([this.#query(), this.#diagnoseOffline()])));
  }

  /**
   * For the metrics, which are scraped from every node. It has what calls show of the other nodes, but not their own conditions. It
   * probes no bucket, and does not wait for a node that is silent.
   */
  async localReport(): Promise<HealthReport> {
    const { nodeId, nodes, monitor, clock, isOnBucket } = this.deps;
    // A server before 0.9.0 would probe the bucket for each call.
    const isAsked = (node: ClusterNode) => !isOnBucket || hasSizeLimit(node) !== undefined;
    if (this.#linkCheck === undefined || clock.monotonic() - this.#linkCheck.at >= linkCheckMilliseconds) {
      for (const known of this.#links.keys()) if (nodes.find(known) === undefined) this.#links.delete(known);
      const done = this.#queryNodes(this.#others().filter(isAsked), healthLimits.healthPeerMillisecondsMax, true);
      this.#linkCheck = { at: clock.monotonic(), done };
    }
    const checked = resultWithin(clock, healthLimits.healthWaitMillisecondsMax, this.#linkCheck.done);
    const [own] = await Promise.all([monitor.conditions(false), checked]);
    const [ofOnline, ofOffline] = [
      new Map([[nodeId, own as readonly Condition[]]]),
      new Map<string, readonly Condition[]>(),
    ];
    for (const node of this.#others()) {
      const { nodeId: other, isOnline } = node;
      const presumed = isOnline ? [] : undefined;
      const found = isAsked(node) && this.#links.has(other) ? this.#links.get(other) : presumed;
      if (found !== undefined) (isOnline ? ofOnline : ofOffline).set(other, found);
    }
    return this.#reportOf(ofOnline, ofOffline);
  }

  #others(): ClusterNode[] {
    return this.deps.nodes.list().filter(({ nodeId }) => nodeId !== this.deps.nodeId);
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
    const { nodeId, rows, monitor } = this.deps;
    // An offline node would only make every report wait for the timeout.
    const asked = this.#others().filter(({ isOnline }) => isOnline || !rows.isCurrent);
    const [own, others] = await Promise.all([
      monitor.conditions(true),
      this.#queryNodes(asked, healthLimits.healthPeerMillisecondsMax),
    ]);
    return new Map([[nodeId, own], ...others]);
  }

  /** A running server counts as offline if its disk, link or clock fails, or if it is in another cluster. The operator must learn which. */
  #diagnoseOffline(): Promise<Responses> {
    const offline = this.#others().filter(({ isOnline }) => !isOnline);
    return this.#queryNodes(offline, healthOfflinePeerMillisecondsMax);
  }

  async #queryNodes(
    nodes: readonly ClusterNode[],
    milliseconds: number,
    withoutConditions = false,
  ): Promise<Responses> {
    const [waiting, responses] = [[...nodes], new Map<string, readonly Condition[]>()];
    const timeout = new AbortController();
    const cancel = this.deps.clock.after(milliseconds, () => timeout.abort());
    const queryEach = async () => {
      for (let node = waiting.shift(); node !== undefined; node = waiting.shift()) {
        const { nodeId } = node;
        const about = (conditions: readonly Condition[]) => conditions.map((each) => ({ ...each, node: nodeId }));
        const found = await this.#queryNode(node, timeout.signal, withoutConditions);
        this.#links.set(nodeId, found && about(found.ofLink));
        if (found !== undefined) responses.set(nodeId, about([...(found.own ?? []), ...found.ofLink]));
      }
    };
    await Promise.all(Array.from({ length: Math.min(waiting.length, healthPeersConcurrencyMax) }, queryEach));
    cancel();
    return responses;
  }

  /** Undefined if the node does not respond. */
  async #queryNode(
    node: Pick<ClusterNode, 'nodeId' | 'url'>,
    signal: AbortSignal,
    withoutConditions: boolean,
  ): Promise<{ readonly own?: readonly Condition[]; readonly ofLink: readonly Condition[] } | undefined> {
    const { nodeId, clock, healthOf, isInOtherGroup } = this.deps;
    const degraded = { part: 'nodes', state: 'degraded' } as const;
    const skew = { ...degraded, code: 'clock_skew', advice: 'synchronize the clocks, for example with NTP' };
    try {
      const response = await healthOf(node.nodeId, signal, { withoutConditions });
      const { conditions: own, time = clock.now(), nodeId: responder } = response;
      // A node of release 0.8.0 or earlier responds to a call for any recipient.
      if (responder && responder !== node.nodeId) throw wrongNode(node.nodeId, responder);
      const difference = Math.abs(time - clock.now());
      if (difference <= healthLimits.clockSkewMillisecondsMax) return { own, ofLink: [] };
      const message = `its clock differs by ${Math.round(difference / 1000)} s from that of ${nodeId}`;
      return { own, ofLink: [{ ...skew, message }] };
    } catch (error) {
      if (errorReason(error) === 'wrong_node') return { ofLink: [otherNode(node.url, error as Error)] };
      const problem = peerCertificateProblem(error);
      if (problem !== undefined) {
        const message = `${nodeId} cannot call it, because ${node.url} ${problem.cause}`;
        return {
          ofLink: [{ ...degraded, code: 'peer_tls_fails', message, advice: problem.remedy, refusesWrites: true }],
        };
      }
      const { cause } = error as Error;
      if (errorCode(cause) !== 'unauthenticated') {
        // A server that has stopped its metadata cannot check a token, but its peer port still names its group.
        const isForeign = !signal.aborted && (await isInOtherGroup?.(node.nodeId).catch(() => false));
        return isForeign ? { ofLink: [otherCluster(node.nodeId)] } : undefined;
      }
      if ((cause as Error).message.endsWith(invalidTokenMessage)) return { ofLink: [otherCluster(node.nodeId)] };
      const message = `it rejects the requests of ${nodeId}, probably because their clocks differ by half an hour or more`;
      return { ofLink: [{ ...skew, message, refusesWrites: true }] };
    }
  }
}
