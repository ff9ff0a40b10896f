// Network partitions for chaos tests. A test file reruns itself in isolated network and PID namespaces, where every
// process ends with the test. There it creates a host for each server and drops packets between them. Requires root on
// Linux.

import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { join, relative } from 'node:path';
import { projectRoot } from '../runner/project-root.js';
import type { Chaos } from '../simulation/it-random.js';
import { withDirectory } from '../stores/local-store.js';

/** The rerun test is the router: it reaches every host and forwards their packets. */
const inOwnNetwork = (command: string, args: readonly string[]) => [
  ...['--net', '--pid', '--fork', '--kill-child', '--mount-proc', 'sh', '-c'],
  `ip link set lo up && echo 1 >/proc/sys/net/ipv4/ip_forward && ${command}`,
  ...args,
];

const variable = 'CAIRN_OWN_NETWORK';
export const isInOwnNetwork = process.env[variable] !== undefined;

/** Undefined if this machine cannot create network namespaces. */
export const ownNetworks: 'possible' | undefined =
  isInOwnNetwork ||
  spawnSync('unshare', inOwnNetwork('ip rule add from 192.0.2.1 blackhole && ip link add type veth', [])).status === 0
    ? 'possible'
    : undefined;

/** Reruns a file's chaos test, or the whole file, in its own namespaces, where `isInOwnNetwork` is true. Resolves with the exit code. */
export function runInOwnNetwork(
  file: string,
  { signal, ...chaos }: Chaos | Pick<Chaos, 'signal'>,
): Promise<number | null> {
  const seeded = 'seed' in chaos && { CAIRN_SEED: `${chaos.seed}`, CAIRN_SECONDS: `${chaos.seconds}` };
  return withDirectory(async (temporary) => {
    const vitest = join(projectRoot, 'node_modules/vitest/vitest.mjs');
    const args = [
      process.execPath,
      vitest,
      'run',
      relative(projectRoot, file),
      ...(seeded ? ['--tags-filter=random'] : []),
    ];
    const child = spawn('unshare', inOwnNetwork('exec "$0" "$@"', args), {
      cwd: projectRoot,
      env: { ...process.env, [variable]: '1', TMPDIR: temporary, ...seeded },
      stdio: ['ignore', 'pipe', 'inherit'],
      signal,
      // Everything inside dies with it.
      killSignal: 'SIGKILL',
    });
    child.stdout!.pipe(process.stderr, { end: false });
    const [code] = (await once(child, 'exit')) as [number | null];
    return code;
  });
}

export interface Host {
  readonly address: string;
  /** The router's end of the host's link. */
  readonly device: string;
  /** The command line prefix that runs a command on this host. */
  readonly entry: readonly string[];
}

/** Each link gets a /30 of the address range reserved for documentation. */
const linkAddress = (index: number, end: 1 | 2) => `192.0.2.${4 * index + end}`;

function run(program: string, args: string): void {
  const { status, stderr } = spawnSync(program, args.split(' '), { encoding: 'utf8' });
  if (status !== 0) throw new Error(`${program} ${args}: ${stderr}`);
}

const ip = (args: string) => run('ip', args);

/** Call once, inside the test's own namespaces. The hosts end with them. */
export async function makeHosts(count: number): Promise<Host[]> {
  const hosts: Host[] = [];
  for (let index = 0; index < count; index++) {
    const holder = spawn('unshare', ['--net', 'sh', '-c', 'echo ready && exec cat'], {
      stdio: ['pipe', 'pipe', 'inherit'],
    });
    await once(holder.stdout, 'data');
    const entry = ['nsenter', `--net=/proc/${holder.pid}/ns/net`];
    const [near, far] = [linkAddress(index, 1), linkAddress(index, 2)];
    ip(`link add host-${index} type veth peer name wire netns ${holder.pid}`);
    ip(`address add ${near}/30 dev host-${index}`);
    ip(`link set host-${index} up`);
    const inside = `ip link set lo up && ip address add ${far}/30 dev wire && ip link set wire up && ip route add default via ${near}`;
    const { status } = spawnSync(entry[0]!, [...entry.slice(1), 'sh', '-c', inside], { stdio: 'inherit' });
    if (status !== 0) throw new Error(`the host ${far} could not be made`);
    hosts.push({ address: far, device: `host-${index}`, entry });
  }
  return hosts;
}

/** Limits the packets to the host to a rate such as `5mbit`. Returns a function that lifts the limit. */
export function throttle({ device }: Host, rate: string): () => void {
  run('tc', `qdisc add dev ${device} root tbf rate ${rate} burst 32k latency 100ms`);
  return () => run('tc', `qdisc delete dev ${device} root`);
}

/** Silently drops packets in one direction, or only those to one port. Returns a function that restores the link. */
export function losePackets(from: Host, to: Host, port?: number): () => void {
  const rule = `from ${from.address} to ${to.address}${port === undefined ? '' : ` dport ${port}`} blackhole`;
  ip(`rule add ${rule}`);
  return () => ip(`rule delete ${rule}`);
}
