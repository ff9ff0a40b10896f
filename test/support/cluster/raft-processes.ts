// A group of `cairn serve --meta raft` processes on this machine, which tests can kill and start again.

import { readdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, vi } from 'vitest';
import { connect } from '../../../src/client/connect.js';
import { prefixRange, textKey } from '../../../src/meta/keys.js';
import { decodePlacement, placementKey } from '../../../src/store/replicated/placement/placement.js';
import { staleMarksPrefix } from '../../../src/store/replicated/placement/stale-marks.js';
import { freePorts } from '../network/free-ports.js';
import type { Host } from '../network/own-network.js';
import {
  type CairnServerProcess,
  type RunOptions,
  runCairn,
  s3UrlOf,
  startCairnServer,
} from '../processes/cairn-process.js';
import { requireMultiServerTier } from '../runner/multi-server-tier.js';

/** Each server needs a dedicated process, because tests kill and freeze it. */
const startAlone = (
  args: readonly string[],
  { entry, program, env }: Pick<RunOptions, 'entry' | 'program' | 'env'> = {},
) => startCairnServer(args, { entry, program, env, ownProcess: true });

/** After a soak, the backfill of a wiped node copies gigabytes. */
const settleMillisecondsMax = 600_000;

export interface RaftStatus {
  readonly node_id: string;
  readonly state: 'Leader' | 'Follower' | 'Candidate' | 'Learner';
  readonly term: number;
  readonly leader_id: string | null;
  readonly commit_index: number;
  readonly peers: readonly { readonly node_id: string; readonly match_index: number }[];
}

export interface RaftProcessesOptions {
  readonly program?: string | undefined;
  /** Extra flags for every server. */
  readonly flags?: readonly string[] | undefined;
  /** Added to the environment of every server. */
  readonly env?: RunOptions['env'];
}

export class RaftProcesses {
  readonly names: readonly string[];
  readonly #directory: string;
  readonly #peers: readonly string[];
  /** Client addresses, stable across restarts. */
  readonly #listen: readonly string[];
  /** The servers' hosts; empty if they run on this one. */
  readonly #hosts: readonly Host[];
  /** The command that servers start with; undefined for the current version. */
  program: string | undefined;
  readonly #flags: readonly string[];
  readonly #env: RunOptions['env'];
  #running = new Map<string, CairnServerProcess>();
  /** Servers that have lost their disks since bootstrap, and must join instead. */
  readonly #newcomers = new Set<string>();

  private constructor(
    directory: string,
    peers: readonly string[],
    listen: readonly string[],
    hosts: readonly Host[],
    { program, flags = [], env }: RaftProcessesOptions = {},
  ) {
    if (peers.length > 1) requireMultiServerTier();
    this.program = program;
    this.#flags = flags;
    this.#env = env;
    this.#directory = directory;
    this.#peers = peers;
    this.#listen = listen;
    this.#hosts = hosts;
    this.names = peers.map((_, i) => `master-${i + 1}`);
  }

  /** Bootstraps a group of `count` servers, with their data in `directory`, and waits until it has `settled`. */
  static async start(directory: string, count: number, options?: RaftProcessesOptions): Promise<RaftProcesses> {
    const addresses = (await freePorts(2 * count)).map((port) => `127.0.0.1:${port}`);
    const [peers, listen] = [addresses.slice(0, count), addresses.slice(count)];
    return RaftProcesses.#found(new RaftProcesses(directory, peers, listen, [], options));
  }

  /** Bootstraps a group with one server on each host. */
  static async startOn(
    hosts: readonly Host[],
    directory: string,
    options?: RaftProcessesOptions,
  ): Promise<RaftProcesses> {
    const at = (port: number) => hosts.map(({ address }) => `${address}:${port}`);
    return RaftProcesses.#found(new RaftProcesses(directory, at(9100), at(9000), hosts, options));
  }

  static async #found(group: RaftProcesses): Promise<RaftProcesses> {
    try {
      await Promise.all(group.names.map((name) => group.start(name)));
      // They have become ready in any order.
      group.#running = new Map(group.names.map((name) => [name, group.#running.get(name)!]));
      await group.settled();
      return group;
    } catch (error) {
      await group.stop();
      throw error;
    }
  }

  /** Resolves when the server is ready, for which the group needs a leader. */
  async start(name: string, more: readonly string[] = []): Promise<void> {
    const at = this.names.indexOf(name);
    const others = this.#newcomers.has(name)
      ? this.#peers.flatMap((peer, i) => (i === at ? [] : ['--join', peer]))
      : ['--peers', this.names.map((each, i) => `${each}=${this.#peers[i]}`).join()];
    const flags = ['--meta', 'raft', '--role', 'master', '--node-id', name, '--peer-listen', this.#peers[at]!];
    const own = ['--data', join(this.#directory, name), '--listen', this.#listen[at]!];
    const host = this.#hosts[at];
    if (host !== undefined) own.push('--insecure');
    this.#running.set(
      name,
      await startAlone([...flags, ...others, ...own, ...this.#flags, ...more], {
        ...host,
        program: this.program,
        env: this.#env,
      }),
    );
  }

  /** Wipes a stopped server's disk, removes it from the group, and starts it as a new member. */
  async startEmpty(name: string): Promise<void> {
    const data = join(this.#directory, name);
    for (const entry of await readdir(data)) await rm(join(data, entry), { recursive: true });
    const { code, stderr } = await runCairn(['cluster', 'leave', name], { server: this.urls[0] });
    if (code !== 0) throw new Error(stderr);
    this.#newcomers.add(name);
    await this.start(name);
  }

  /** Starts a new server, which joins the running ones. */
  async join(name: string): Promise<void> {
    const [port] = await freePorts(1);
    const flags = ['--meta', 'raft', '--role', 'master', '--node-id', name, '--peer-listen', `127.0.0.1:${port}`];
    const known = this.#peers.flatMap((peer) => ['--join', peer]);
    const own = ['--data', join(this.#directory, name), ...this.#flags];
    this.#running.set(name, await startAlone([...flags, ...known, ...own], { program: this.program }));
  }

  /** Ends the process, by default with SIGKILL, and returns its log. */
  async kill(name: string, signal: NodeJS.Signals = 'SIGKILL'): Promise<string> {
    const process = this.#running.get(name);
    this.#running.delete(name);
    await process?.stop(signal);
    return process?.stderr() ?? '';
  }

  /** SIGSTOP simulates a hang: connections stay open, but the server does not respond. */
  signal(name: string, signal: 'SIGSTOP' | 'SIGCONT'): void {
    this.#running.get(name)?.child.kill(signal);
  }

  /** What the server has logged since its last start. */
  log(name: string): string {
    return this.#running.get(name)?.stderr() ?? '';
  }

  /** The URLs of the running servers, in the order of `names`. Those that were started later come last. */
  get urls(): string[] {
    return [...this.#running.values()].map(({ url }) => url);
  }

  get pids(): number[] {
    return [...this.#running.values()].map(({ child }) => child.pid!);
  }

  urlOf(name: string): string | undefined {
    return this.#running.get(name)?.url;
  }

  /** The server must be running, with a listener for S3. */
  s3UrlOf(name: string): Promise<string> {
    return s3UrlOf(this.#running.get(name)!);
  }

  peerAddressOf(name: string): string {
    return this.#peers[this.names.indexOf(name)]!;
  }

  /** The status of the group as each running server sees it. */
  async statuses(): Promise<RaftStatus[]> {
    const responses = this.urls.map((url) => query<RaftStatus>(url, 'raft/status'));
    return (await Promise.allSettled(responses)).flatMap((response) =>
      response.status === 'fulfilled' ? [response.value] : [],
    );
  }

  async leader(): Promise<string | undefined> {
    return (await this.statuses()).find(({ state }) => state === 'Leader')?.node_id;
  }

  /**
   * The barrier after a start, a restart or a join. It waits until the running servers follow one leader and list each other as
   * online, and every partition has its current replicas, with none moving or stale. The cluster must have no accounts.
   */
  async settled(): Promise<void> {
    // Unlike `expect.poll`, this also works in hooks.
    const check = async () => expect(await this.#unsettled(), 'what has not settled').toEqual([]);
    await vi.waitFor(check, { interval: 250, timeout: settleMillisecondsMax });
  }

  async #unsettled(): Promise<string[]> {
    const leaders = new Set<string | null>();
    for (const [name, { url }] of this.#running) {
      leaders.add((await query<RaftStatus>(url, 'raft/status')).leader_id);
      const { nodes } = await query<{ nodes: { node_id: string; status: string }[] }>(url, 'nodes');
      const online = nodes.filter(({ status }) => status === 'online').map(({ node_id }) => node_id);
      const absent = [...this.#running.keys()].filter((other) => !online.includes(other));
      if (absent.length > 0) return [`${name} does not list ${absent.join(', ')} as online`];
    }
    const [leader] = leaders;
    if (leaders.size > 1 || !this.#running.has(leader ?? ''))
      return [`the leaders are ${JSON.stringify([...leaders])}`];
    return unsettledReplicas(this.urls);
  }

  async stop(): Promise<void> {
    await Promise.all([...this.#running.keys()].map((name) => this.kill(name)));
  }
}

async function query<Data>(url: string, path: string): Promise<Data> {
  const response = await fetch(`${url}/api/v1/${path}`, { signal: AbortSignal.timeout(2000) });
  return ((await response.json()) as { data: Data }).data;
}

async function unsettledReplicas(urls: readonly string[]): Promise<string[]> {
  const client = connect(urls);
  try {
    const kv = await client.metadata();
    const placement = await kv.get(textKey(placementKey));
    if (placement === undefined) return ['there is no placement'];
    const moving = decodePlacement(placement.value).partitions.filter(
      ({ replicas, joining, leaving }) =>
        replicas.length !== Math.min(3, urls.length) || joining.length + leaving.length > 0,
    );
    if (moving.length > 0) return [`${moving.length} partitions lack a replica or are moving`];
    const staleCount = await kv.count(prefixRange(textKey(staleMarksPrefix)));
    return staleCount > 0 ? [`${staleCount} replicas are stale`] : [];
  } finally {
    client.close();
  }
}
