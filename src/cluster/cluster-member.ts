// This node's part in the cluster: it registers itself, tells the steward that it is alive, and is the steward when it is its
// turn. The steward writes into the metadata who has gone offline, and who is back.

import { type Clock, sleep } from '../base/clock.js';
import { CairnError } from '../base/errors.js';
import { limits } from '../base/limits.js';
import type { CoordinatorCalls } from './coordinator-calls.js';
import { Stewardship, type StewardshipDeps } from './coordinator-election.js';
import { type Heartbeat, Heartbeats, type NodeReport, type NodeStats } from './heartbeats.js';
import type { ClusterNode, NodeDescription } from './node-rows.js';
import { type Nodes, noNode } from './nodes.js';

export interface ClusterMemberDeps extends StewardshipDeps {
  readonly nodes: Nodes;
  readonly clock: Clock;
  /** Calls to the node at this address. They must end within seconds. */
  readonly callOf: (url: string) => CoordinatorCalls;
  readonly stats: () => Promise<NodeStats>;
  /** Told why this node cannot take part at present, and undefined when it can again. */
  readonly onTrouble: (error: unknown) => void;
}

/** What a node says of itself when it starts. */
export type OwnDescription = Omit<NodeDescription, 'nodeId' | 'capacityBytes'>;

/** A node with what the steward knows of it. */
export interface KnownNode extends ClusterNode {
  /** The last one; undefined when there was none, or the steward cannot be asked. */
  readonly heartbeat: Heartbeat | undefined;
}

export class ClusterMember implements CoordinatorCalls {
  readonly #deps: ClusterMemberDeps;
  readonly #stewardship: Stewardship;
  readonly #stopping = new AbortController();
  #running: Promise<void> | undefined;
  #closing: Promise<void> | undefined;
  #hasJoined = false;
  #trouble: { readonly error: unknown; readonly since: number } | undefined;
  #onJoined = () => {};
  /** The last turn that this node gave up because it heard from nobody, and when; undefined once it has heard from somebody again. */
  #stoodBack: { readonly turn: number; readonly at: number } | undefined;
  /** What this node has heard as the steward of `turn`. */
  #heard: { readonly turn: number; readonly heartbeats: Heartbeats } | undefined;
  #question: { readonly askedAt: number; readonly isAnswered: Promise<void> } | undefined;
  /** The last answer of a steward, by the nodes' names. */
  #reports: ReadonlyMap<string, NodeReport> = new Map();

  constructor(deps: ClusterMemberDeps) {
    this.#deps = deps;
    this.#stewardship = new Stewardship(deps);
  }

  /** Undefined unless this node is the steward. */
  get turn(): number | undefined {
    return this.#stewardship.turn;
  }

  /** The name of the steward; undefined while there is none. */
  get coordinatorId(): string | undefined {
    return this.#stewardship.steward?.nodeId || undefined;
  }

  /** Why the last heartbeat failed, and since when heartbeats fail, by the monotonic clock. */
  get trouble(): { readonly error: unknown; readonly since: number } | undefined {
    return this.#trouble;
  }

  /** For transactions of the steward: see `Stewardship.compare`. */
  compare: Stewardship['compare'] = () => this.#stewardship.compare();

  /** Calls back once this process is registered under its name, which it is not while another one is alive with that name. */
  whenJoined(callback: () => void): void {
    if (this.#hasJoined) callback();
    else this.#onJoined = callback;
  }

  /** Joins the cluster, and stays in it until `close`. Resolves after the first attempt; further ones follow by themselves. */
  start(self: OwnDescription): Promise<void> {
    return new Promise((resolve) => {
      this.#running = this.#run(self, resolve);
    });
  }

  /**
   * Says that this node is gone, so that nobody has to find out. Without a majority for the metadata that could take long; then the
   * others find out by themselves. To be called as soon as others cannot reach this node: a steward that hears from nobody would
   * take them all for lost. May be called again. Never rejects.
   */
  close(): Promise<void> {
    this.#closing ??= this.#close();
    return this.#closing;
  }

  async #close(): Promise<void> {
    this.#stopping.abort();
    const gone = new AbortController();
    void this.#leave().then(() => gone.abort());
    await sleep(this.#deps.clock, limits.leaveMillisecondsMax, gone.signal);
  }

  /** Never rejects. */
  async #leave(): Promise<void> {
    await this.#running;
    const { nodes, nodeId, isAlone, onTrouble } = this.#deps;
    if (!this.#hasJoined || isAlone) return;
    await this.#stewardship.resign().catch(onTrouble);
    await nodes.setOnline(nodeId, false).catch(onTrouble);
  }

  /** All nodes. Where the steward cannot be asked, with what was known last. */
  async known(): Promise<readonly KnownNode[]> {
    const reports = await this.#askForReports();
    return this.#deps.nodes.list().map((node) => {
      const { isSuspect = false, heartbeat } = reports.get(node.nodeId) ?? {};
      return { ...node, heartbeat, state: isSuspect && node.state === 'online' ? 'suspect' : node.state };
    });
  }

  /** As `Nodes.register`, but `already_exists` while a node of that name is alive at another address. */
  async register(node: NodeDescription): Promise<void> {
    const { nodeId, url } = node;
    const before = this.#deps.nodes.find(nodeId);
    if (before?.isOnline && before.url !== url) {
      const report = (await this.#askForReports()).get(nodeId);
      if (report?.heartbeat !== undefined && !report.isSuspect) {
        const subject = { kind: 'node', id: nodeId } as const;
        const message = `${JSON.stringify(nodeId)} is the node at ${before.url}: give the one at ${url} another --node-id`;
        throw new CairnError('already_exists', message, { subject });
      }
    }
    await this.#deps.nodes.register(node);
  }

  async heartbeat(turn: number, nodeId: string, stats: NodeStats): Promise<number> {
    const heartbeats = this.#heardAs(turn);
    const node = this.#deps.nodes.find(nodeId);
    if (node === undefined) throw noNode(nodeId);
    heartbeats.hear(nodeId, stats);
    if (!node.isOnline) await this.#deps.nodes.setOnline(nodeId, true, [this.compare()]);
    return heartbeats.intervalMilliseconds;
  }

  async reports(turn: number): Promise<readonly NodeReport[]> {
    const heartbeats = this.#heardAs(turn);
    return this.#deps.nodes.list().flatMap(({ nodeId }) => heartbeats.report(nodeId) ?? []);
  }

  /** A heartbeat for the steward, whoever that is. `unavailable` while there is none. */
  async notifyCoordinator(nodeId: string, stats: NodeStats): Promise<number> {
    const { turn, calls } = this.#steward();
    return calls.heartbeat(turn, nodeId, stats);
  }

  #steward(): { readonly turn: number; readonly calls: CoordinatorCalls } {
    const { nodes, callOf } = this.#deps;
    if (this.turn !== undefined) return { turn: this.turn, calls: this };
    const { nodeId = '', turn = 0 } = this.#stewardship.steward ?? {};
    const node = nodeId === this.#deps.nodeId ? undefined : nodes.find(nodeId);
    if (node === undefined) throw new CairnError('unavailable', 'no node looks after the cluster at present');
    return { turn, calls: callOf(node.url) };
  }

  #heardAs(turn: number): Heartbeats {
    if (this.turn !== turn) throw new CairnError('unavailable', 'this node does not look after the cluster any more');
    if (this.#heard?.turn !== turn) {
      const known = this.#hasStoodBackFor(turn) ? this.#heard?.heartbeats : undefined;
      this.#heard = { turn, heartbeats: known ?? new Heartbeats(this.#deps.clock) };
    }
    return this.#heard.heartbeats;
  }

  /** Whether this node stood back before this turn, and nobody else took over. */
  #hasStoodBackFor(turn: number): boolean {
    return this.#stoodBack?.turn === turn - 1;
  }

  /** Callers within a short time share one question. Never rejects: without an answer, the last one stands. */
  async #askForReports(): Promise<ReadonlyMap<string, NodeReport>> {
    const now = this.#deps.clock.monotonic();
    const isFresh = this.#question && now - this.#question.askedAt < limits.nodeReportsMilliseconds;
    if (!isFresh) this.#question = { askedAt: now, isAnswered: this.#ask().catch(() => {}) };
    await this.#question?.isAnswered;
    return this.#reports;
  }

  async #ask(): Promise<void> {
    const { turn, calls } = this.#steward();
    this.#reports = new Map((await calls.reports(turn)).map((report) => [report.nodeId, report]));
  }

  /** Never rejects. */
  async #run(self: OwnDescription, onAttempt: () => void): Promise<void> {
    const { clock, onTrouble } = this.#deps;
    const { signal } = this.#stopping;
    while (!signal.aborted) {
      let pause: number = limits.heartbeatMilliseconds;
      try {
        pause = await this.#beat(self);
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

  /** Answers the time until the next one. */
  async #beat(self: OwnDescription): Promise<number> {
    const { nodes, nodeId, stats: measure } = this.#deps;
    const stats = await measure();
    const registered = nodes.find(nodeId);
    if (registered === undefined && this.#hasJoined) {
      throw new CairnError(
        'failed_precondition',
        'this node was removed from the cluster: it joins again when restarted',
      );
    }
    if (registered?.url !== self.url || !this.#hasJoined) {
      await this.register({ ...self, nodeId, capacityBytes: stats.capacityBytes });
    }
    if (!this.#hasJoined && !this.#stopping.signal.aborted) this.#onJoined();
    this.#hasJoined = true;
    if (!this.#standsBack()) await this.#stewardship.look();
    const pause = await this.notifyCoordinator(nodeId, stats);
    if (this.turn !== undefined) await this.#judge(this.turn);
    return pause;
  }

  /** Whether another node is to take over first. */
  #standsBack(): boolean {
    const since = this.#stoodBack?.at ?? Number.NEGATIVE_INFINITY;
    return this.#deps.clock.monotonic() - since < limits.coordinatorSilenceMillisecondsMax;
  }

  /** Writes down what has changed about the nodes. */
  async #judge(turn: number): Promise<void> {
    const { nodes } = this.#deps;
    const heartbeats = this.#heardAs(turn);
    heartbeats.expect(nodes.list().map(({ nodeId }) => nodeId));
    await this.#refuseWhenDeaf(turn, heartbeats);
    for (const { nodeId, isOnline, capacityBytes } of nodes.list()) {
      if (!isOnline) continue;
      if (heartbeats.isSilent(nodeId)) {
        await nodes.setOnline(nodeId, false, [this.compare()]);
        continue;
      }
      const capacity = heartbeats.report(nodeId)?.heartbeat?.stats.capacityBytes ?? capacityBytes;
      const isOther = Math.abs(capacity - capacityBytes) > (limits.capacityChangePercentMin * capacityBytes) / 100;
      if (isOther) await nodes.setCapacity(nodeId, capacity, [this.compare()]);
    }
  }

  /**
   * Where nobody is heard, most likely this node is what cannot be reached. Then another one is to judge. Only if none takes over
   * the others are lost.
   */
  async #refuseWhenDeaf(turn: number, heartbeats: Heartbeats): Promise<void> {
    const { nodes, nodeId, clock } = this.#deps;
    const others = nodes.list().filter((node) => node.isOnline && node.nodeId !== nodeId);
    const isHeard = (node: ClusterNode) =>
      heartbeats.report(node.nodeId)?.heartbeat !== undefined && !heartbeats.isSilent(node.nodeId);
    if (others.some(isHeard)) this.#stoodBack = undefined;
    const areSilent = others.length > 0 && others.every((node) => heartbeats.isSilent(node.nodeId));
    if (!areSilent || this.#hasStoodBackFor(turn)) return;
    this.#stoodBack = { turn, at: clock.monotonic() };
    await this.#stewardship.resign();
    const { url } = nodes.find(nodeId)!;
    throw new CairnError('unavailable', `no other node is heard any more: can they reach this one at ${url}?`);
  }
}
