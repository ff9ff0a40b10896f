// A group of `cairn serve --meta raft` processes on this machine, which tests can kill and start again.

import { readdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { type CairnServerProcess, type RunOptions, runCairn, startCairnServer } from './cairn-process.js';
import { freePorts } from './free-ports.js';
import type { Host } from './own-network.js';

/** Each server needs a dedicated process, because tests kill and freeze it. */
const startAlone = (
  args: readonly string[],
  { entry, program, env }: Pick<RunOptions, 'entry' | 'program' | 'env'> = {},
) => startCairnServer(args, { entry, program, env, ownProcess: true });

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
    this.program = program;
    this.#flags = flags;
    this.#env = env;
    this.#directory = directory;
    this.#peers = peers;
    this.#listen = listen;
    this.#hosts = hosts;
    this.names = peers.map((_, i) => `master-${i + 1}`);
  }

  /** Bootstraps a group of `count` servers, with their data in `directory`. */
  static async start(directory: string, count: number, options?: RaftProcessesOptions): Promise<RaftProcesses> {
    const addresses = (await freePorts(2 * count)).map((port) => `127.0.0.1:${port}`);
    const [peers, listen] = [addresses.slice(0, count), addresses.slice(count)];
    return RaftProcesses.#found(new RaftProcesses(directory, peers, listen, [], options));
  }

  /** Bootstraps a group with one server on each host. */
  static async startOn(hosts: readonly Host[], directory: string): Promise<RaftProcesses> {
    const at = (port: number) => hosts.map(({ address }) => `${address}:${port}`);
    return RaftProcesses.#found(new RaftProcesses(directory, at(9100), at(9000), hosts));
  }

  static async #found(group: RaftProcesses): Promise<RaftProcesses> {
    await Promise.all(group.names.map((name) => group.start(name)));
    // They have become ready in any order.
    group.#running = new Map(group.names.map((name) => [name, group.#running.get(name)!]));
    return group;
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

  /** Ends the process, by default with SIGKILL. */
  async kill(name: string, signal: NodeJS.Signals = 'SIGKILL'): Promise<void> {
    const process = this.#running.get(name);
    this.#running.delete(name);
    await process?.stop(signal);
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

  urlOf(name: string): string | undefined {
    return this.#running.get(name)?.url;
  }

  peerAddressOf(name: string): string {
    return this.#peers[this.names.indexOf(name)]!;
  }

  /** The status of the group as each running server sees it. */
  async statuses(): Promise<RaftStatus[]> {
    const responses = this.urls.map(async (url) => {
      const response = await fetch(`${url}/api/v1/raft/status`, { signal: AbortSignal.timeout(2000) });
      return ((await response.json()) as { data: RaftStatus }).data;
    });
    return (await Promise.allSettled(responses)).flatMap((response) =>
      response.status === 'fulfilled' ? [response.value] : [],
    );
  }

  async leader(): Promise<string | undefined> {
    return (await this.statuses()).find(({ state }) => state === 'Leader')?.node_id;
  }

  async stop(): Promise<void> {
    await Promise.all([...this.#running.keys()].map((name) => this.kill(name)));
  }
}
