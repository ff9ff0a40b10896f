// Chaos test of the cluster's advice. Links break in one direction or on one port, and nodes freeze. `status` must say that all
// is well only after the fault, and every node must then accept writes. If `ok-to-stop` agrees, the test stops that node, and writes must continue.
// At the end it shrinks the cluster with `cluster replicas` and `cluster leave`. What these accept must lose no file, and stop no write.

import { setTimeout as pause } from 'node:timers/promises';
import { expect } from 'vitest';
import { decodePlacement, placementKey } from '../../src/store/replicated/placement/placement.js';
import { RaftProcesses } from '../support/cluster/raft-processes.js';
import {
  type Host,
  isInOwnNetwork,
  losePackets,
  makeHosts,
  ownNetworks,
  runInOwnNetwork,
} from '../support/network/own-network.js';
import { runCairn } from '../support/processes/cairn-process.js';
import { describeWith } from '../support/runner/shared.js';
import { type Chaos, itChaos } from '../support/simulation/it-random.js';
import { type SeededRandom, seededRandom } from '../support/simulation/random.js';
import { withDirectory } from '../support/stores/local-store.js';

interface Fault {
  readonly what: string;
  /** The two ends of a broken link. */
  readonly pair?: readonly [string, string];
  readonly frozen?: string;
  /** Returns a function that heals the fault. */
  begin(): () => void;
}

/** Long enough for a node without heartbeats to count as offline, in some turns. */
const showMillisecondsMax = 15_000;
const patiently = { interval: 500, timeout: 90_000 };
/** Files in many partitions. */
const writesCount = 16;
const log = (event: string) => process.stderr.write(`${new Date().toISOString()} ${event}\n`);

class Trial {
  /** The files whose writes were acknowledged. Each has its name as its content. */
  readonly stored: string[] = [];
  #serial = 0;

  constructor(
    readonly group: RaftProcesses,
    readonly hosts: readonly Host[],
    readonly random: SeededRandom,
  ) {}

  /** Two followers of which neither coordinates, so that no heartbeat and no Raft message shows the fault. */
  async quietPair(): Promise<[string, string]> {
    const { group } = this;
    const { stdout } = await runCairn(['meta', 'get', 'cluster/steward'], { server: group.urls[0] });
    const [coordinator, leader] = [/"node":"(.*?)"/.exec(stdout)![1]!, (await group.leader())!];
    if (leader !== coordinator) await runCairn(['cluster', 'transfer', coordinator], { server: group.urlOf(leader)! });
    await group.settled();
    return group.names.filter((name) => name !== coordinator).slice(0, 2) as [string, string];
  }

  cut(pair: readonly [string, string], port: number | undefined, isMutual: boolean): Fault {
    const [from, to] = pair.map((name) => this.hosts[this.group.names.indexOf(name)]!) as [Host, Host];
    return {
      what: `${pair.join(isMutual ? ' <-> ' : ' -> ')} loses its packets to ${port ?? 'any port'}`,
      pair,
      begin() {
        const ends = [losePackets(from, to, port), ...(isMutual ? [losePackets(to, from, port)] : [])];
        return () => {
          for (const end of ends) end();
        };
      },
    };
  }

  randomFault(): Fault {
    const { group, random } = this;
    const name = random.pick(group.names);
    const pair = [name, random.pick(group.names.filter((other) => other !== name))] as const;
    if (random.chance(0.75)) return this.cut(pair, random.pick([undefined, 9000, 9100]), random.chance(0.5));
    return {
      what: `${name} freezes`,
      frozen: name,
      begin() {
        group.signal(name, 'SIGSTOP');
        return () => group.signal(name, 'SIGCONT');
      },
    };
  }

  /** A retry repeats the files that have failed, since other content could avoid a partition without a quorum. */
  async expectWrites(names: readonly string[], why: string): Promise<void> {
    for (const name of names) {
      const left = new Set(Array.from({ length: writesCount }, () => `file-${++this.#serial}`));
      const write = async (file: string) => {
        const request = { method: 'PUT', body: file, signal: AbortSignal.timeout(15_000) };
        const response = await fetch(`${this.group.urlOf(name)}/files/${file}`, request).catch(() => undefined);
        if (response?.ok && left.delete(file)) this.stored.push(file);
      };
      const writeRest = () => Promise.all([...left].map(write)).then(() => [...left]);
      await expect.poll(writeRest, { message: `what ${name} has not stored ${why}`, ...patiently }).toEqual([]);
    }
  }

  /** `preferred` is the node to ask, and to stop if possible. */
  async turn({ what, pair, frozen, begin }: Fault, preferred?: string): Promise<void> {
    const { group, random } = this;
    const awake = group.names.filter((name) => name !== frozen);
    const asked = preferred ?? random.pick(awake);
    const server = group.urlOf(asked)!;
    log(`${what}; the leader is ${await group.leader()}, and the test asks ${asked}`);
    const heal = begin();
    let stopped: string | undefined;
    try {
      await pause(random.between(0, showMillisecondsMax));
      const status = await runCairn(['status'], { server });
      log(status.stdout);
      const checks = await Promise.all(awake.map((name) => runCairn(['cluster', 'ok-to-stop', name], { server })));
      log(checks.map(({ stdout, stderr }) => stdout + stderr).join(''));
      const stoppable = awake.filter((_, at) => checks[at]!.code === 0);
      if (stoppable.length > 0) {
        stopped = stoppable.includes(preferred!) ? preferred! : random.pick(stoppable);
        await group.kill(stopped, 'SIGTERM');
        await this.expectWrites(
          awake.filter((name) => name !== stopped),
          `after the stop of ${stopped}`,
        );
      }
      // A node that is cut off from the metadata rightly speaks only of itself.
      if (!status.stdout.includes('is cut off from the metadata')) {
        for (const name of pair ?? [frozen!]) expect(status.stdout, 'the report').toContain(name);
      }
      expect(status.code, 'the exit code of status').not.toBe(0);
      if (preferred !== undefined) expect(stoppable).toEqual(pair);
    } finally {
      heal();
    }
    if (stopped !== undefined) await group.start(stopped);
    await group.settled();
    await expect.poll(async () => (await runCairn(['status'], { server })).stdout, patiently).toContain('all is well');
    await this.expectWrites(group.names, 'while all is well');
  }

  async expectFiles(names: readonly string[], why: string): Promise<void> {
    for (const file of this.stored) {
      const response = await fetch(`${this.group.urlOf(this.random.pick(names))}/files/${file}`);
      expect(await response.text(), why).toBe(file);
    }
  }

  /** Lowers the replication factor while a node is stopped, and then restores both. */
  async lowerReplicas(factor: number): Promise<void> {
    const { group, random } = this;
    const stopped = random.pick(group.names);
    const running = group.names.filter((name) => name !== stopped);
    const server = group.urlOf(random.pick(running))!;
    log(`${stopped} stops, and the replication factor becomes ${factor}`);
    await group.kill(stopped, 'SIGTERM');
    const offline = async () => (await fetch(`${server}/api/v1/nodes?status=offline`)).text();
    await expect.poll(offline, patiently).toContain(stopped);
    await this.setReplicas(factor, server);
    await this.expectWrites(running, `with ${factor} replicas`);
    await this.expectFiles(running, `a file with ${factor} replicas`);
    await group.start(stopped);
    await this.setReplicas(3, server);
    await group.settled();
  }

  /** Waits until no partition has more replicas. */
  async setReplicas(factor: number, server: string): Promise<void> {
    expect((await runCairn(['cluster', 'replicas', `${factor}`], { server })).code).toBe(0);
    const replicasMax = async () => {
      const { stdout } = await runCairn(['meta', 'get', placementKey], { server });
      return Math.max(...decodePlacement(Buffer.from(stdout)).partitions.map(({ replicas }) => replicas.length));
    };
    await expect.poll(replicasMax, patiently).toBeLessThanOrEqual(factor);
  }

  /** With two replicas and no drain, removes two nodes at once, each through another node, and stops those that have left. */
  async leaveTwo(): Promise<void> {
    const { group, random } = this;
    const first = random.pick(group.names);
    const pair = [first, random.pick(group.names.filter((name) => name !== first))];
    const staying = group.names.filter((name) => !pair.includes(name));
    const server = group.urlOf(staying[0]!)!;
    await this.setReplicas(2, server);
    await expect.poll(async () => (await runCairn(['status'], { server })).stdout, patiently).toContain('all is well');
    const leave = (name: string, at: number) =>
      runCairn(['cluster', 'leave', name], { server: group.urlOf(staying[at % staying.length]!)! });
    const results = await Promise.all(pair.map(leave));
    log(results.map(({ code, stderr }, at) => `the removal of ${pair[at]} exits with ${code} ${stderr}`).join('\n'));
    // A removal may take effect although its command fails, if the member was the leader.
    const { stdout } = await runCairn(['cluster', 'members'], { server });
    const members = group.names.filter((name) => stdout.includes(name));
    expect(members.length, 'the remaining members').toBeLessThan(group.names.length);
    for (const name of pair) if (!members.includes(name)) await group.kill(name, 'SIGTERM');
    await this.expectWrites(members, 'after the removals');
    await this.expectFiles(members, 'a file after the removals');
  }
}

async function run(directory: string, { seed, seconds }: Chaos): Promise<void> {
  const hosts = await makeHosts(3 + ((seed + 2) % 3));
  const group = await RaftProcesses.startOn(hosts, directory);
  const trial = new Trial(group, hosts, seededRandom(seed));
  try {
    const pair = await trial.quietPair();
    await trial.turn(trial.cut(pair, undefined, true), await group.leader());
    const until = Date.now() + 1000 * seconds;
    for (let turn = 0; turn < 2 || Date.now() < until; turn++) await trial.turn(trial.randomFault());
    await trial.expectFiles(group.names, 'a file after the faults');
    for (const factor of [2, 1]) await trial.lowerReplicas(factor);
    await trial.leaveTwo();
  } catch (error) {
    log(group.names.map((name) => `${name}:\n${group.log(name)}`).join('\n'));
    throw error;
  } finally {
    await group.stop();
  }
}

const title = 'gives advice that is safe to follow while links are broken or a node is frozen, and shrinks safely';
const defaultSeconds = 20;

if (isInOwnNetwork) {
  itChaos(title, defaultSeconds, (chaos) => withDirectory((directory) => run(directory, chaos)));
} else {
  describeWith('in a network namespace', 'root, unshare and ip', ownNetworks, () => {
    itChaos(title, defaultSeconds, async (chaos) => {
      expect(await runInOwnNetwork(import.meta.filename, chaos)).toBe(0);
    });
  });
}
