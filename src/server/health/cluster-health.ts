// The health of a whole deployment, as any one of its nodes reports it. The metadata records a dead node only after
// many missed heartbeats, and never a full disk, so a report queries every node for its own conditions and links. While
// this node is cut off from the metadata, its view of nodes and replicas is stale, and they are reported as unknown.

import { invalidTokenMessage } from '../../api/auth/signed-tokens.js';
import { resultWithin } from '../../base/async/result-within.js';
import { SingleFlight } from '../../base/async/single-flight.js';
import type { Clock } from '../../base/clock.js';
import { errorCode, errorReason } from '../../base/errors.js';
import { healthLimits } from '../../base/limits/health.js';
import {
  type BrokenLink,
  type Condition,
  type HealthPart,
  type HealthReport,
  healthReport,
} from '../../base/monitoring/health.js';
import { shellWord } from '../../base/text/shell-word.js';
import { peerCertificateProblem } from '../../client/transport/connection-failure.js';
import type { ClusterHealthSource } from '../../cluster/cluster.js';
import { coordinatorIn } from '../../cluster/coordinator-election.js';
import type { ClusterNode } from '../../cluster/node-rows.js';
import { type Nodes, noNode } from '../../cluster/nodes.js';
import { settingsIn } from '../../cluster/settings.js';
import type { FollowedRows } from '../../meta/followed-rows.js';
import type { Members } from '../../meta/raft/members.js';
import type { RaftNode } from '../../meta/raft/raft-node.js';
import { placementKey } from '../../store/replicated/placement/placement.js';
import { brokenLinks, type LinkReports, linkConditions } from './broken-links.js';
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
import { removalObstacle, type StopView, stopObstacles } from './stop-obstacles.js';

/** The timeout for a node that is offline, and so will probably not respond. One that runs may wait for its checks. */
const healthOfflinePeerMillisecondsMax = healthLimits.healthWaitMillisecondsMax + 500;
/** The timeout of a node's own links, and that of a call which waits for them. */
const linkMillisecondsMax = 3000;
const withLinksMillisecondsMax = healthLimits.healthPeerMillisecondsMax + 1000;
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
  readonly unreachedPeers?: RaftNode['unreachedPeers'] | undefined;
  readonly isOnBucket: boolean;
  readonly areStateless?: ClusterView['areStateless'];
  /** Undefined unless blobs are replicated over the nodes' disks. */
  map(): ClusterView['map'];
  /** Fetches a node's conditions and current time. Rejects if the node does not respond. */
  healthOf(nodeId: string, signal: AbortSignal, options: HealthQuery): Promise<NodeHealth>;
}

interface HealthQuery {
  readonly withoutConditions?: boolean;
  readonly withLinks?: boolean;
}

interface NodeHealth {
  readonly conditions: readonly Condition[];
  readonly time?: number;
  readonly brokenLinks?: readonly BrokenLink[];
}

/** Each node's own conditions; a node that does not respond has no entry. */
type Responses = ReadonlyMap<string, readonly Condition[]>;

interface NodeResponse {
  readonly own?: readonly Condition[];
  readonly brokenLinks?: readonly BrokenLink[] | undefined;
  /** What the call itself has shown. */
  readonly ofLink: readonly Condition[];
}

/** The result of calling several nodes. */
interface Round {
  readonly responses: Responses;
  readonly links: LinkReports;
}

const staleView: Omit<Condition, 'part'> = {
  code: 'cut_off',
  state: 'unknown',
  message: 'this node is cut off from the metadata, so it does not know the state of the cluster',
  advice: "fix this node's other problems first, or query another node",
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

const leaderlessCodes = new Set(['no_leader', 'no_metadata', 'not_a_member']);

function removedMember(node: string): Condition {
  return {
    part: 'metadata',
    code: 'not_a_member',
    state: 'failing',
    node,
    message: 'the node was removed from the Raft group',
    advice: `stop it, and run \`cairn cluster replace ${shellWord(node)}\``,
    refusesWrites: true,
  };
}

const unansweredCodes = new Set(['other_cluster', 'wrong_node', 'peer_tls_fails']);

/** Whether the node itself has responded, and not another server in its place. */
function hasResponded(responses: Responses, nodeId: string): boolean {
  return responses.get(nodeId)?.every(({ code }) => !unansweredCodes.has(code)) === true;
}

function preventsVoting({ part, state, code }: Condition): boolean {
  return state === 'failing' && (part === 'metadata' || part === 'server' || code === 'disk_stalled');
}

export class ClusterHealth implements ClusterHealthSource {
  readonly #round = new SingleFlight<Round>();
  readonly #linkTrial = new SingleFlight<BrokenLink[]>();
  /** The result of the last trial. */
  #brokenLinks: readonly BrokenLink[] = [];
  /** By node: what the last call to it has shown, apart from its own conditions. Undefined if it did not respond. */
  readonly #links = new Map<string, readonly Condition[] | undefined>();
  #linkCheck: { readonly at: number; readonly done: Promise<unknown> } | undefined;

  constructor(private readonly deps: ClusterHealthDeps) {}

  async localConditions(): Promise<Condition[]> {
    return (await this.deps.monitor.conditions(true)).filter(({ node }) => node !== undefined);
  }

  localBrokenLinks(): Promise<BrokenLink[]> {
    return this.#linkTrial.run('', () => this.#tryLinks(this.#others().filter((node) => node.isOnline)));
  }

  async #tryLinks(nodes: readonly ClusterNode[]): Promise<BrokenLink[]> {
    const names = nodes.map(({ nodeId }) => nodeId);
    const [{ responses }, peers = []] = await Promise.all([
      this.#queryNodes(nodes, linkMillisecondsMax, { withoutConditions: true }),
      // Another condition reports a Raft thread that has failed.
      this.deps.unreachedPeers?.(names, linkMillisecondsMax).catch(() => []),
    ]);
    const silent = nodes.filter(({ nodeId }) => !hasResponded(responses, nodeId));
    const broken = [
      ...silent.map(({ nodeId, url }) => ({ to: nodeId, address: url, isPeerPort: false })),
      ...peers.map(({ name, address }) => ({ to: name, address, isPeerPort: true })),
    ];
    this.#brokenLinks = broken;
    return broken;
  }

  async report(): Promise<HealthReport> {
    const [round, ofOffline] = await Promise.all([this.#query(), this.#diagnoseOffline()]);
    return this.#reportOf(round, ofOffline.responses);
  }

  /**
   * For the metrics, which are scraped from every node. It has what calls show of the other nodes, but not their own conditions. It
   * probes no bucket, and does not wait for a node that is silent.
   */
  async localReport(): Promise<HealthReport> {
    const { nodeId, nodes, monitor, clock } = this.deps;
    if (this.#linkCheck === undefined || clock.monotonic() - this.#linkCheck.at >= linkCheckMilliseconds) {
      for (const known of this.#links.keys()) if (nodes.find(known) === undefined) this.#links.delete(known);
      const offline = this.#others().filter((node) => !node.isOnline);
      const done = Promise.all([
        this.localBrokenLinks(),
        this.#queryNodes(offline, healthLimits.healthPeerMillisecondsMax, { withoutConditions: true }),
      ]);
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
      const found = this.#links.has(other) ? this.#links.get(other) : presumed;
      if (found !== undefined) (isOnline ? ofOnline : ofOffline).set(other, found);
    }
    return this.#reportOf({ responses: ofOnline, links: new Map([[nodeId, this.#brokenLinks]]) }, ofOffline);
  }

  #others(): ClusterNode[] {
    return this.deps.nodes.list().filter(({ nodeId }) => nodeId !== this.deps.nodeId);
  }

  async stopObstacles(nodeId: string): Promise<string[]> {
    const { nodes, rows } = this.deps;
    if (nodes.find(nodeId) === undefined) throw noNode(nodeId);
    const view = await this.#freshView();
    return rows.isCurrent ? stopObstacles(view, nodeId) : [staleView.message];
  }

  async removalObstacle(nodeId: string): Promise<string | undefined> {
    return removalObstacle(await this.#freshView(), nodeId);
  }

  async #freshView(): Promise<StopView> {
    // A round that began before the call may have seen a node that the caller has stopped since.
    await this.#round.inFlight('');
    return this.#viewOf(await this.#query());
  }

  async #reportOf(round: Round, ofOffline: Responses): Promise<HealthReport> {
    const { monitor, rows } = this.deps;
    const { responses } = round;
    const forStops = await this.#viewOf(round);
    const view = {
      ...forStops,
      runs: (name: string) => hasResponded(ofOffline, name),
      coordinatorId: coordinatorIn(rows)?.nodeId,
      stopObstacles: (name: string) => stopObstacles(forStops, name),
    };
    // Another condition has the cause if the wrong server has responded.
    const links = linkConditions(view.brokenLinks.filter(({ to }) => !responses.has(to) || view.responds(to)));
    const parts: HealthPart[] = view.map === undefined ? ['nodes'] : ['nodes', 'replicas'];
    const silent = nodeConditions(view).filter(({ node }) => !view.responds(node!));
    const ofCluster = rows.isCurrent
      ? [
          ...addressConditions(view),
          ...settingConditions(view.nodes),
          ...nodeConditions(view),
          ...voterConditions(view, view.voters ?? []),
          ...replicaConditions(view),
        ]
      : [{ ...staleView, part: parts.at(-1)! }, ...silent];
    const ofNodes = [...new Map([...ofOffline, ...responses]).values()].flat();
    const conditions = await this.#explainRemovals([...ofNodes, ...links, ...ofCluster]);
    return healthReport([...monitor.parts, ...parts], conditions);
  }

  /** A node that has left the Raft group blames the group. This node knows better, and reports only the cause. */
  async #explainRemovals(conditions: readonly Condition[]): Promise<readonly Condition[]> {
    const { rows, members } = this.deps;
    const leaderless = conditions.flatMap(({ code, node }) => (leaderlessCodes.has(code) && node) || []);
    const listed = leaderless.length > 0 && rows.isCurrent ? await members?.list().catch(() => undefined) : undefined;
    const removed = [...new Set(leaderless)].filter((node) => listed?.every(({ name }) => name !== node));
    return [...removed.map(removedMember), ...conditions.filter(({ node }) => !removed.includes(node!))];
  }

  async #viewOf({ responses, links }: Round): Promise<StopView> {
    const { nodes, rows, isOnBucket } = this.deps;
    // Undefined without a Raft group, or if its thread has failed.
    const members = await this.deps.members?.list().catch(() => undefined);
    const voters = members?.filter(({ isVoter }) => isVoter).map(({ name }) => name);
    const responds = (name: string) => hasResponded(responses, name);
    const hasLeft = (nodeId: string) => members?.every(({ name }) => name !== nodeId) === true;
    // The others try the nodes that are online, which a stale list does not tell.
    const tried = nodes.list().filter((node) => rows.isCurrent && node.isOnline);
    const hasAlwaysBeenAlone = nodes.list().length <= 1 && (rows.get(placementKey)?.version ?? 0) <= 1;
    return {
      nodes: nodes.list(),
      map: this.deps.map(),
      areStateless: this.deps.areStateless,
      replicationFactor: hasAlwaysBeenAlone ? 1 : (settingsIn(rows)?.replicas ?? 1),
      voters,
      isOnBucket,
      brokenLinks: brokenLinks(links, new Set(tried.map(({ nodeId }) => nodeId)), responds),
      responds,
      hasLeft,
      votes: (name) => responds(name) && !responses.get(name)!.some(preventsVoting),
      acceptsWrites: (name) =>
        !hasLeft(name) &&
        nodes.find(name)?.state !== 'maintenance' &&
        responses.get(name)?.some(({ refusesWrites, code }) => refusesWrites || code === 'draining') === false,
    };
  }

  /** Concurrent callers share one round. */
  #query(): Promise<Round> {
    return this.#round.run('', () => this.#queryAll());
  }

  async #queryAll(): Promise<Round> {
    const { nodeId, rows, monitor } = this.deps;
    // An offline node would only make every report wait for the timeout.
    const asked = this.#others().filter(({ isOnline }) => isOnline || !rows.isCurrent);
    const [own, ownLinks, { responses, links }] = await Promise.all([
      monitor.conditions(true),
      this.localBrokenLinks(),
      this.#queryNodes(asked, withLinksMillisecondsMax, { withLinks: true }),
    ]);
    return { responses: new Map([[nodeId, own], ...responses]), links: new Map([[nodeId, ownLinks], ...links]) };
  }

  /** A running server counts as offline if its disk, link or clock fails, or if it is in another cluster. The operator must learn which. */
  #diagnoseOffline(): Promise<Round> {
    const offline = this.#others().filter(({ isOnline }) => !isOnline);
    return this.#queryNodes(offline, healthOfflinePeerMillisecondsMax);
  }

  async #queryNodes(nodes: readonly ClusterNode[], milliseconds: number, query: HealthQuery = {}): Promise<Round> {
    const links = new Map<string, readonly BrokenLink[]>();
    const responses = new Map<string, readonly Condition[]>();
    const timeout = new AbortController();
    const cancel = this.deps.clock.after(milliseconds, () => timeout.abort());
    // All at once, because a single silent node makes each call with links wait.
    await Promise.all(
      nodes.map(async (node) => {
        const { nodeId } = node;
        const about = (conditions: readonly Condition[]) => conditions.map((each) => ({ ...each, node: nodeId }));
        const found = await this.#queryNode(node, timeout.signal, query);
        this.#links.set(nodeId, found && about(found.ofLink));
        if (found !== undefined) responses.set(nodeId, about([...(found.own ?? []), ...found.ofLink]));
        if (found?.brokenLinks !== undefined) links.set(nodeId, found.brokenLinks);
      }),
    );
    cancel();
    return { responses, links };
  }

  /** Undefined if the node does not respond. */
  async #queryNode(
    node: Pick<ClusterNode, 'nodeId' | 'url'>,
    signal: AbortSignal,
    query: HealthQuery,
  ): Promise<NodeResponse | undefined> {
    const { nodeId, clock, healthOf, isInOtherGroup } = this.deps;
    const degraded = { part: 'nodes', state: 'degraded' } as const;
    const skew = { ...degraded, code: 'clock_skew', advice: 'synchronize the clocks, for example with NTP' };
    try {
      const response = await healthOf(node.nodeId, signal, query);
      const { conditions: own, time = clock.now(), brokenLinks } = response;
      const difference = Math.abs(time - clock.now());
      if (difference <= healthLimits.clockSkewMillisecondsMax) return { own, brokenLinks, ofLink: [] };
      const message = `its clock differs by ${Math.round(difference / 1000)} s from that of ${nodeId}`;
      return { own, brokenLinks, ofLink: [{ ...skew, message }] };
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
