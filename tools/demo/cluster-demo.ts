// `npm run cluster`: an interactive failure demo. Starts three masters and five data nodes on this machine or, with
// `--engines`, three servers backed by an object store and etcd (with `--engines postgres`, PostgreSQL). The user kills and
// restarts processes by name and watches the cluster react. All data is deleted on exit.

import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { type AddressInfo, createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { setTimeout as delay } from 'node:timers/promises';
import { promisify } from 'node:util';
import { connect } from 'cairn';
import {
  etcdMembers,
  findEngine,
  seaweedPortsCount,
  seaweedServer,
  seaweedVariables,
} from '../processes/engine-processes.js';
import { cairnServer, type LocalProcess } from '../processes/local-process.js';
import { findPostgres, postgresServer } from '../processes/postgres-process.js';
import { project } from '../project.js';

// No process that starts from here may query a real instance metadata service.
process.env.AWS_EC2_METADATA_DISABLED = 'true';

const cairn = join(project, 'bin/cairn');
const pollMilliseconds = 1000;
/** The metadata keys that begin with `cluster/behind/`: one for each stale replica of a partition. */
const staleMarks = { start: Buffer.from('cluster/behind/'), end: Buffer.from('cluster/behind0') };

/** The demo's processes, by name. */
interface Plan {
  /** Started before the first node. */
  readonly engines: ReadonlyMap<string, LocalProcess>;
  readonly nodes: ReadonlyMap<string, LocalProcess>;
  readonly dead: Set<string>;
  /** Describes how the files are stored. */
  readonly says: string;
}

async function freePorts(count: number): Promise<number[]> {
  const servers = Array.from({ length: count }, () => createServer().listen(0, '127.0.0.1'));
  await Promise.all(servers.map((server) => once(server, 'listening')));
  const ports = servers.map((server) => (server.address() as AddressInfo).port);
  await Promise.all(servers.map((server) => promisify(server.close.bind(server))()));
  return ports;
}

async function planNodes(directory: string): Promise<Plan> {
  const names = ['master-1', 'master-2', 'master-3', 'data-1', 'data-2', 'data-3', 'data-4', 'data-5'];
  const ports = await freePorts(2 * names.length);
  const [firstPeer] = ports.slice(names.length);
  const nodes = names.map((name, at) => {
    const role = name.startsWith('data') ? 'data' : 'master';
    const join = at === 0 ? [] : ['--join', `127.0.0.1:${firstPeer}`];
    const peer = `127.0.0.1:${ports[names.length + at]}`;
    const flags = ['--meta', 'raft', '--role', role, '--peer-listen', peer, ...join];
    return [name, cairnServer(cairn, name, { port: ports[at]!, directory, flags })] as const;
  });
  return { engines: new Map(), nodes: new Map(nodes), dead: new Set(), says: 'with three replicas of each file' };
}

async function planEngines(directory: string): Promise<Plan> {
  const engine = process.argv.includes('postgres') ? 'postgres' : 'etcd';
  const [program, weed] = [engine === 'etcd' ? findEngine('etcd') : findPostgres(), findEngine('weed')];
  if (program === undefined || weed === undefined) {
    throw new Error(
      `This needs ${engine} and SeaweedFS. \`bench/install-peers ${engine} weed\` installs them, which takes a while.`,
    );
  }
  const names = ['server-1', 'server-2', 'server-3'];
  const ports = await freePorts(names.length + 6 + seaweedPortsCount);
  const members =
    engine === 'etcd'
      ? etcdMembers(program, directory, ports.splice(0, 6))
      : [postgresServer(program, join(directory, 'postgres'), ports.pop()!)];
  const bucket = await seaweedServer(weed, join(directory, 'bucket'), ports.splice(0, seaweedPortsCount));
  const flags = ['--store', 's3://cairn/demo', '--meta', engine, ...members.flatMap(({ url }) => [`--${engine}`, url])];
  const variables = seaweedVariables(bucket.url);
  const nodes = names.map(
    (name, at) => [name, cairnServer(cairn, name, { port: ports[at]!, directory, flags, variables })] as const,
  );
  const engines = [
    ['bucket', bucket],
    ...members.map((member, at) => [`${engine}-${at + 1}`, member] as const),
  ] as const;
  return {
    engines: new Map(engines),
    nodes: new Map(nodes),
    dead: new Set(),
    says: 'in an object store that all servers share',
  };
}

/** Kills the named process, or restarts it if it is dead. */
async function toggle({ engines, nodes, dead }: Plan, name: string): Promise<void> {
  const one = nodes.get(name) ?? engines.get(name);
  if (one === undefined) {
    return say(`There is no ${JSON.stringify(name)}, only ${[...nodes.keys(), ...engines.keys()].join(', ')}.`);
  }
  if (dead.has(name)) {
    say(`Restarting ${name}.`);
    await one.start();
    dead.delete(name);
    say(`${name} serves again.`);
  } else {
    dead.add(name);
    await one.kill();
    say(`${name} has been killed. Type its name again to start it again.`);
  }
}

/** Polls a live node and prints changes of node status and replication. */
async function follow({ nodes, dead }: Plan, signal: AbortSignal): Promise<void> {
  const states = new Map<string, string>();
  let behind = 0;
  while (!signal.aborted) {
    const [, polled] = [...nodes].find(([name]) => !dead.has(name)) ?? [...nodes][0]!;
    const client = connect(polled.url);
    try {
      for (const { nodeId, status } of await (await client.cluster()).nodes({}, signal)) {
        const before = states.get(nodeId);
        states.set(nodeId, status);
        if (before !== undefined && before !== status) say(`${nodeId} is ${status}.`);
      }
      const now = await (await client.metadata()).count(staleMarks);
      if (now !== behind)
        say(now === 0 ? 'All replicas are up to date again.' : `${now} partition replicas are stale.`);
      behind = now;
    } catch {
      // The node was just killed, or the masters have no quorum.
    } finally {
      client.close();
    }
    await delay(pollMilliseconds, undefined, { signal }).catch(() => {});
  }
}

function say(line: string): void {
  process.stdout.write(`${line}\n`);
}

async function demo(stopping: AbortSignal): Promise<void> {
  const directory = await mkdtemp(join(tmpdir(), 'cairn-cluster-'));
  let all: LocalProcess[] = [];
  try {
    const plan = await (process.argv.includes('--engines') ? planEngines : planNodes)(directory);
    const { engines, nodes, says } = plan;
    all = [...engines.values(), ...nodes.values()];
    const [first, ...others] = [...nodes.values()] as [LocalProcess, ...LocalProcess[]];
    say(`Starting ${all.length} processes on this machine. This takes a few seconds.`);
    await Promise.all([...engines.values()].map((engine) => engine.start()));
    await first.start();
    await Promise.all(others.map((node) => node.start()));
    const run = (...args: string[]) => promisify(execFile)(process.execPath, [cairn, ...args, '--server', first.url]);
    await run('sync', join(project, 'src'), '--name', 'src');
    say(`The directory src/ of this checkout is stored, ${says}.\n`);
    for (const [name, { url }] of [...nodes, ...engines]) say(`  ${name.padEnd(12)}${url}`);
    say(`
Type one of these names, such as ${[...nodes.keys()].at(-1)}, to kill it as a power failure would. Then see in another terminal that nothing is missing:

  export CAIRN_SERVER=${first.url}
  bin/cairn cluster nodes
  bin/cairn checkout src ${join(directory, 'copy')}

Ctrl-C ends everything and removes its data.
`);
    const lines = createInterface({ input: process.stdin });
    lines.on('line', (line) => {
      if (line.trim() !== '') toggle(plan, line.trim()).catch((error) => say(String(error)));
    });
    await follow(plan, stopping);
    lines.close();
  } finally {
    await Promise.all(all.map((one) => one.kill()));
    await rm(directory, { recursive: true, force: true });
  }
}

const stop = new AbortController();
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) process.on(signal, () => stop.abort());
try {
  await demo(stop.signal);
} catch (error) {
  say((error as Error).message);
  process.exitCode = 1;
}
