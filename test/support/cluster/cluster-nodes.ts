// An in-process cluster: nodes share in-memory metadata, have separate clocks and call each other directly. A frozen
// node neither runs nor responds, like a process after SIGSTOP.

import { CairnError } from '../../../src/base/errors.js';
import { ClusterMember } from '../../../src/cluster/cluster-member.js';
import type { CoordinatorCalls } from '../../../src/cluster/coordinator-calls.js';
import type { NodeStats } from '../../../src/cluster/heartbeats.js';
import { Nodes } from '../../../src/cluster/nodes.js';
import { FollowedRows } from '../../../src/meta/followed-rows.js';
import type { KvStore } from '../../../src/meta/kv.js';
import { KvState } from '../../../src/meta/kv-state.js';
import { LevelKv } from '../../../src/meta/level-kv.js';
import { MemoryRowDb } from '../metadata/memory-row-db.js';
import { seededRandom } from '../simulation/random.js';
import { ManualClock } from '../time/manual-clock.js';

export class SimulatedNode {
  isFrozen = false;
  /** Whether inbound calls fail. Outbound calls still work. */
  isDeaf = false;
  stats: NodeStats = {
    activeStreams: 1,
    connectedClients: 2,
    cpuUsage: 0.5,
    memoryUsage: 0.25,
    capacityBytes: 1000,
    usedBytes: 10,
    blobCount: 3,
  };

  constructor(
    readonly nodeId: string,
    readonly url: string,
    readonly clock: ManualClock,
    readonly rows: FollowedRows,
    readonly nodes: Nodes,
    member: (node: SimulatedNode) => ClusterMember,
  ) {
    this.member = member(this);
  }

  readonly member: ClusterMember;

  async close(): Promise<void> {
    await this.member.close();
    this.nodes.close();
    await this.rows.close();
  }
}

export class SimulatedCluster {
  /** Every node that was started, including closed ones. */
  readonly started: SimulatedNode[] = [];
  readonly errors: unknown[] = [];
  /** Makes the nodes that are added from now on stateless. */
  mayHaveSession: ((nodeId: string) => boolean) | undefined;

  private constructor(readonly kv: KvStore) {}

  beforeAddressChange: (nodeId: string) => Promise<void> = async () => {};

  static async start(...names: readonly string[]): Promise<SimulatedCluster> {
    const cluster = new SimulatedCluster(new LevelKv(await KvState.open(new MemoryRowDb()), 'kv'));
    for (const name of names) await cluster.add(name);
    await cluster.pass(2000);
    return cluster;
  }

  async add(nodeId: string, url = `http://${nodeId}:9000`): Promise<SimulatedNode> {
    const { kv, mayHaveSession } = this;
    const report = (error: unknown) => void (error === undefined || this.errors.push(error));
    const random = seededRandom(1);
    const clock = new ManualClock();
    // Skew the clocks.
    clock.advance(1e9 * this.started.length);
    const rows = await FollowedRows.open({ kv, clock, prefix: 'cluster/', onFailed: report });
    const nodes = new Nodes({ kv, rows, clock, random });
    const node = new SimulatedNode(nodeId, url, clock, rows, nodes, (self) => {
      const stats = async () => self.stats;
      const callOf = (to: string) => this.#callOf(nodes.find(to)?.url);
      return new ClusterMember({
        kv,
        rows,
        nodes,
        clock,
        nodeId,
        isAlone: false,
        callOf,
        beforeAddressChange: (moved) => this.beforeAddressChange(moved),
        stats,
        mayHaveSession,
        onTrouble: report,
      });
    });
    void node.member.start({ url, roles: ['master', 'datanode'], zone: '', capabilities: [] });
    this.started.push(node);
    await settled();
    return node;
  }

  /** Lets time pass for all nodes that are not frozen. */
  async pass(milliseconds: number): Promise<void> {
    for (let passed = 0; passed < milliseconds; passed += 500) {
      for (const node of this.started) if (!node.isFrozen) node.clock.advance(500);
      await settled();
    }
  }

  get coordinators(): string[] {
    return this.started.filter(({ member }) => member.term !== undefined).map(({ nodeId }) => nodeId);
  }

  async close(): Promise<void> {
    let isClosed = false;
    const closing = Promise.all(this.started.map((node) => node.close())).finally(() => {
      isClosed = true;
    });
    // Some nodes wait for changes that never come, so let them time out.
    while (!isClosed) {
      for (const { clock } of this.started) clock.advance(1000);
      await settled();
    }
    await closing;
    await this.kv.close();
  }

  #callOf(url: string | undefined): CoordinatorCalls {
    const node = this.started.findLast((each) => each.url === url);
    if (node === undefined || node.isFrozen || node.isDeaf)
      throw new CairnError('unavailable', `${url} does not respond`);
    return node.member;
  }
}

/** Yields to the event loop so that all work without a timer can finish. */
async function settled(): Promise<void> {
  for (let turns = 0; turns < 20; turns++) await new Promise((resolve) => setImmediate(resolve));
}
