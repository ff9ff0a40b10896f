// This node's cluster membership. The node registers itself, sends heartbeats to the coordinator, and stands for
// election. While it is the coordinator it runs the failure detector, and records in the metadata which nodes are
// online. A stateless node is registered only for as long as it has a session on the bucket.

import { type Clock, sleep } from '../base/clock.js';
import { CairnError } from '../base/errors.js';
import { clusterLimits } from '../base/limits/cluster.js';
import type { CoordinatorCalls } from './coordinator-calls.js';
import { CoordinatorElection, type CoordinatorElectionDeps } from './coordinator-election.js';
import { type Heartbeat, Heartbeats, type NodeReport, type NodeStats } from './heartbeats.js';
import { type ClusterNode, lacksSpace, type NodeDescription } from './node-rows.js';
import { type Nodes, noNode } from './nodes.js';

/** Time that a stopping node spends announcing its shutdown. */
const leaveMillisecondsMax = 3000;
/** How long a node caches the coordinator's report on all nodes. */
const nodeReportsMilliseconds = 1000;
/** A node republishes its capacity when it has changed by more than this percentage. */
const capacityChangePercentMin = 10;

export interface ClusterMemberDeps extends CoordinatorElectionDeps {
  readonly nodes: Nodes;
  readonly clock: Clock;
  /** Returns a client for another node. Its calls must time out within seconds. */
  readonly callOf: (nodeId: string) => CoordinatorCalls;
  /** Runs before a known node is registered at another URL. If it rejects, the registration fails. */
  readonly beforeAddressChange?: ((nodeId: string) => Promise<void>) | undefined;
  readonly stats: () => Promise<NodeStats>;
  /** Set if the node stores replicas. Whether it has no space for more. */
  readonly isFull?: (() => boolean) | undefined;
  /** Set if the nodes are stateless. False only if the node is known to have no session. */
  readonly mayHaveSession?: ((nodeId: string) => boolean) | undefined;
  /** Called with the error when heartbeats start to fail, and with undefined when they recover. */
  readonly onTrouble: (error: unknown) => void;
}

export type LocalNodeDescription = Omit<NodeDescription, 'nodeId' | 'capacityBytes'>;

export interface KnownNode extends ClusterNode {
  /** The latest heartbeat. Undefined if there was none, or the coordinator is unreachable. */
  readonly heartbeat: Heartbeat | undefined;
}

export class ClusterMember implements CoordinatorCalls {
  readonly #election: CoordinatorElection;
  readonly #stopping = new AbortController();
  #running: Promise<void> | undefined;
  #closing: Promise<void> | undefined;
  #hasJoined = false;
  #trouble: { readonly error: unknown; readonly since: number } | undefined;
  #onJoined = () => {};
  /** The term that this node last resigned because it received no heartbeats, and when. Cleared by a heartbeat. */
  #resigned: { readonly term: number; readonly at: number } | undefined;
  /** The heartbeats that this node has received as the coordinator of `term`. */
  #received: { readonly term: number; readonly heartbeats: Heartbeats } | undefined;
  #reportsRequest: { readonly sentAt: number; readonly settled: Promise<void> } | undefined;
  /** The coordinator's latest reports, by node id. */
  #reports: ReadonlyMap<string, NodeReport> = new Map();

  constructor(private readonly deps: ClusterMemberDeps) {
    this.#election = new CoordinatorElection(deps);
  }

  /** Undefined unless this node is the coordinator. */
  get term(): number | undefined {
    return this.#election.term;
  }

  get coordinatorId(): string | undefined {
    return this.#election.coordinator?.nodeId || undefined;
  }

  /** The latest heartbeat error, and the monotonic time at which the failures began. */
  get trouble(): { readonly error: unknown; readonly since: number } | undefined {
    return this.#trouble;
  }

  /** Fences the coordinator's transactions: see `CoordinatorElection.compare`. */
  compare: CoordinatorElection['compare'] = () => this.#election.compare();

  /** Calls back once this process has registered, which it cannot while another live node has the same id. */
  whenJoined(callback: () => void): void {
    if (this.#hasJoined) callback();
    else this.#onJoined = callback;
  }

  /** Joins the cluster until `close`. Resolves after the first attempt; retries run in the background. */
  start(self: LocalNodeDescription): Promise<void> {
    return new Promise((resolve) => {
      this.#running = this.#run(self, resolve);
    });
  }

  /**
   * Marks this node offline, or unregisters it, so that its peers need not wait. Gives up after
   * `leaveMillisecondsMax`, because the metadata may have no quorum. Call this as soon as the node stops listening: a
   * coordinator that receives no heartbeats would declare all its peers offline. Idempotent; never rejects.
   */
  close(): Promise<void> {
    this.#closing ??= this.#close();
    return this.#closing;
  }

  async #close(): Promise<void> {
    this.#stopping.abort();
    const gone = new AbortController();
    void this.#leave().then(() => gone.abort());
    await sleep(this.deps.clock, leaveMillisecondsMax, gone.signal);
  }

  /** Never rejects. */
  async #leave(): Promise<void> {
    await this.#running;
    const { nodes, nodeId, isAlone, mayHaveSession, onTrouble } = this.deps;
    if (!this.#hasJoined || isAlone) return;
    await this.#election.resign().catch(onTrouble);
    await (mayHaveSession ? nodes.unregister(nodeId) : nodes.setOnline(nodeId, false)).catch(onTrouble);
  }

  /** Lists all nodes. If the coordinator is unreachable, uses its last reports. */
  async known(): Promise<readonly KnownNode[]> {
    const reports = await this.#cachedReports();
    return this.deps.nodes.list().map((node) => {
      const { isSuspect = false, heartbeat } = reports.get(node.nodeId) ?? {};
      return { ...node, heartbeat, state: isSuspect && node.state === 'online' ? 'suspect' : node.state };
    });
  }

  /** Like `Nodes.register`, but fails with `already_exists` if a live node has the same id at another URL. */
  async register(node: NodeDescription): Promise<void> {
    const { nodeId, url } = node;
    const before = this.deps.nodes.find(nodeId);
    if (before?.isOnline && before.url !== url) {
      const report = (await this.#cachedReports()).get(nodeId);
      if (report?.heartbeat !== undefined && !report.isSuspect) {
        const subject = { kind: 'node', id: nodeId } as const;
        const message = `node id ${JSON.stringify(nodeId)} is in use at ${before.url}: start the node at ${url} with another --node-id`;
        throw new CairnError('already_exists', message, { subject });
      }
    }
    if (before !== undefined && before.url !== url) await this.deps.beforeAddressChange?.(nodeId);
    await this.deps.nodes.register(node);
  }

  async heartbeat(term: number, nodeId: string, stats: NodeStats): Promise<number> {
    const heartbeats = this.#heartbeatsOf(term);
    const node = this.deps.nodes.find(nodeId);
    if (node === undefined) throw noNode(nodeId);
    heartbeats.record(nodeId, stats);
    if (!node.isOnline) await this.deps.nodes.setOnline(nodeId, true, [this.compare()]);
    return heartbeats.intervalMilliseconds;
  }

  async reports(term: number): Promise<readonly NodeReport[]> {
    const heartbeats = this.#heartbeatsOf(term);
    return this.deps.nodes.list().flatMap(({ nodeId }) => heartbeats.report(nodeId) ?? []);
  }

  /** Sends a heartbeat to the current coordinator. Fails with `unavailable` if there is none. */
  async notifyCoordinator(nodeId: string, stats: NodeStats): Promise<number> {
    const { term, calls } = this.#coordinator();
    return calls.heartbeat(term, nodeId, stats);
  }

  #coordinator(): { readonly term: number; readonly calls: CoordinatorCalls } {
    const { nodes, callOf } = this.deps;
    if (this.term !== undefined) return { term: this.term, calls: this };
    const { nodeId = '', term = 0 } = this.#election.coordinator ?? {};
    const node = nodeId === this.deps.nodeId ? undefined : nodes.find(nodeId);
    if (node === undefined) throw new CairnError('unavailable', 'the cluster has no coordinator at present');
    return { term, calls: callOf(nodeId) };
  }

  #heartbeatsOf(term: number): Heartbeats {
    if (this.term !== term) throw new CairnError('unavailable', 'this node is no longer the coordinator');
    if (this.#received?.term !== term) {
      const known = this.#hasResignedBefore(term) ? this.#received?.heartbeats : undefined;
      this.#received = { term, heartbeats: known ?? new Heartbeats(this.deps.clock) };
    }
    return this.#received.heartbeats;
  }

  /** Whether this node resigned the previous term and no other node took over. */
  #hasResignedBefore(term: number): boolean {
    return this.#resigned?.term === term - 1;
  }

  /** Caches the reports for `nodeReportsMilliseconds`. Never rejects: on failure it returns the previous reports. */
  async #cachedReports(): Promise<ReadonlyMap<string, NodeReport>> {
    const now = this.deps.clock.monotonic();
    const isFresh = this.#reportsRequest && now - this.#reportsRequest.sentAt < nodeReportsMilliseconds;
    if (!isFresh) this.#reportsRequest = { sentAt: now, settled: this.#fetchReports().catch(() => {}) };
    await this.#reportsRequest?.settled;
    return this.#reports;
  }

  async #fetchReports(): Promise<void> {
    const { term, calls } = this.#coordinator();
    this.#reports = new Map((await calls.reports(term)).map((report) => [report.nodeId, report]));
  }

  /** Never rejects. */
  async #run(self: LocalNodeDescription, onAttempt: () => void): Promise<void> {
    const { clock, onTrouble } = this.deps;
    const { signal } = this.#stopping;
    while (!signal.aborted) {
      let pause: number = clusterLimits.heartbeatMilliseconds;
      try {
        pause = await this.#sendHeartbeat(self);
        if (this.#trouble !== undefined) onTrouble(undefined);
        this.#trouble = undefined;
      } catch (error) {
        if (this.#trouble === undefined) onTrouble(error);
        this.#trouble = { error, since: this.#trouble?.since ?? clock.monotonic() };
      }
      onAttempt();
      await sleep(clock, pause, signal);
    }
  }

  /** Sends one heartbeat, and returns the delay until the next. */
  async #sendHeartbeat(self: LocalNodeDescription): Promise<number> {
    const { nodes, nodeId, stats: measure, isFull } = this.deps;
    const stats = await measure();
    const registered = nodes.find(nodeId);
    if (registered === undefined && this.#hasJoined && this.deps.mayHaveSession === undefined) {
      throw new CairnError('failed_precondition', 'this node was removed from the cluster; restart it to join again');
    }
    if (registered?.url !== self.url || !this.#hasJoined) {
      await this.register({ ...self, nodeId, capacityBytes: stats.capacityBytes });
    }
    if (!this.#hasJoined && !this.#stopping.signal.aborted) this.#onJoined();
    this.#hasJoined = true;
    if (!this.#isYielding()) await this.#election.tick();
    const pause = await this.notifyCoordinator(nodeId, stats);
    if (this.term !== undefined) await this.#detectFailures(this.term);
    if (isFull !== undefined) await nodes.setCapability(nodeId, lacksSpace, isFull());
    return pause;
  }

  /** Whether this node has just resigned, and is giving the other nodes time to take over. */
  #isYielding(): boolean {
    const since = this.#resigned?.at ?? Number.NEGATIVE_INFINITY;
    return this.deps.clock.monotonic() - since < clusterLimits.coordinatorSilenceMillisecondsMax;
  }

  /** Runs the failure detector, and records offline nodes and changed capacities in the metadata. */
  async #detectFailures(term: number): Promise<void> {
    const { nodes } = this.deps;
    const heartbeats = this.#heartbeatsOf(term);
    heartbeats.expect(nodes.list().map(({ nodeId }) => nodeId));
    await this.#resignIfIsolated(term, heartbeats);
    for (const { nodeId, isOnline, capacityBytes } of nodes.list()) {
      if (!isOnline && this.deps.mayHaveSession?.(nodeId) === false) await nodes.unregister(nodeId, [this.compare()]);
      if (!isOnline) continue;
      if (heartbeats.isSilent(nodeId)) {
        await nodes.setOnline(nodeId, false, [this.compare()]);
        continue;
      }
      const capacity = heartbeats.report(nodeId)?.heartbeat?.stats.capacityBytes ?? capacityBytes;
      const hasChanged = Math.abs(capacity - capacityBytes) > (capacityChangePercentMin * capacityBytes) / 100;
      if (hasChanged) await nodes.setCapacity(nodeId, capacity, [this.compare()]);
    }
  }

  /** If no peer is heard, this node is probably isolated and resigns. Only if re-elected does it mark them offline. */
  async #resignIfIsolated(term: number, heartbeats: Heartbeats): Promise<void> {
    const { nodes, nodeId, clock } = this.deps;
    const others = nodes.list().filter((node) => node.isOnline && node.nodeId !== nodeId);
    const isHeard = (node: ClusterNode) =>
      heartbeats.report(node.nodeId)?.heartbeat !== undefined && !heartbeats.isSilent(node.nodeId);
    if (others.some(isHeard)) this.#resigned = undefined;
    const areSilent = others.length > 0 && others.every((node) => heartbeats.isSilent(node.nodeId));
    if (!areSilent || this.#hasResignedBefore(term)) return;
    this.#resigned = { term, at: clock.monotonic() };
    await this.#election.resign();
    const { url } = nodes.find(nodeId)!;
    throw new CairnError(
      'unavailable',
      `no heartbeats from any other node: check that they can reach this node at ${url}`,
    );
  }
}
