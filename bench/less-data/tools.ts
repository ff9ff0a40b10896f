// The programs that move a directory to a server and back across a link, each as it starts by default.

import { execFile } from 'node:child_process';
import { mkdir, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { freePorts } from '../../test/support/network/free-ports.js';
import { cairn, type ServerProcess, spawnCairn, spawnPeer } from '../processes.js';
import { defaultThreads } from '../servers.js';
import type { Link } from './link.js';

const run = promisify(execFile);

export interface Tool {
  readonly name: string;
  /** The directory in which the server keeps its data. */
  readonly data: string;
  /** Stores the directory as the next version of the name. The client remembers nothing of earlier uploads. */
  upload(source: string, name: string): Promise<unknown>;
  /** Makes `target` the newest version of the name. `target` has the version before, if there is one. */
  download(name: string, target: string): Promise<unknown>;
  close(): Promise<void>;
}

export interface CairnTool extends Tool {
  /** Runs a command across the link. Commands with the same `memory` share a cache directory. */
  command(memory: string, ...args: string[]): Promise<string>;
}

export async function openCairnTool(directory: string, link: Link): Promise<CairnTool> {
  const data = join(directory, 'data');
  const server = await spawnCairn(data, [defaultThreads, '--advertise', link.address]);
  link.target = Number(new URL(server.url).port);
  const command: CairnTool['command'] = async (memory, ...args) => {
    const env = { ...process.env, XDG_CACHE_HOME: join(directory, memory) };
    return (await run(process.execPath, [cairn, ...args, '--server', `http://${link.address}`], { env })).stdout;
  };
  let uploadsCount = 0;
  return {
    name: 'Cairn',
    data,
    command,
    close: () => server.close(),
    upload: (source, tree) => command(`upload-${++uploadsCount}`, 'sync', source, '--name', tree),
    download: (tree, target) => command('downloads', 'checkout', tree, target),
  };
}

/** Uses restic's REST protocol, which rclone serves. */
export async function openRestic(directory: string, link: Link): Promise<Tool> {
  const data = join(directory, 'data');
  await mkdir(data, { recursive: true });
  [link.target] = (await freePorts(1)) as [number];
  const address = `127.0.0.1:${link.target}`;
  const flags = ['serve', 'restic', data, '--addr', address, '--config', join(directory, 'rclone.conf')];
  const server = (await spawnPeer('rclone', flags, `http://${address}/`))!;
  const cache = join(directory, 'cache');
  const env = {
    ...process.env,
    RESTIC_REPOSITORY: `rest:http://${link.address}/`,
    RESTIC_PASSWORD: 'x',
    RESTIC_CACHE_DIR: cache,
  };
  await run('restic', ['init'], { env });
  return {
    name: 'restic',
    data,
    close: () => server.close(),
    async upload(source, name) {
      await rm(cache, { recursive: true, force: true });
      return run('restic', ['backup', '--quiet', '--tag', name, '.'], { env, cwd: source });
    },
    download: (name, target) =>
      run('restic', ['restore', 'latest', '--quiet', '--tag', name, '--target', target], { env }),
  };
}

/** Serves the module `data`. Undefined if rsync is not installed. */
export async function spawnRsyncDaemon(
  directory: string,
): Promise<(ServerProcess & { data: string; port: number }) | undefined> {
  const [data, config] = [join(directory, 'data'), join(directory, 'rsyncd.conf')];
  await mkdir(data, { recursive: true });
  const owner = process.getuid?.() === 0 ? 'uid = 0\ngid = 0\n' : '';
  await writeFile(config, `use chroot = no\nreverse lookup = no\n${owner}[data]\npath = ${data}\nread only = no\n`);
  const [port] = (await freePorts(1)) as [number];
  const flags = ['--daemon', '--no-detach', '--address=127.0.0.1', `--port=${port}`, `--config=${config}`];
  const server = await spawnPeer('rsync', flags, `rsync://127.0.0.1:${port}`);
  return server && { data, port, ...server };
}

/** Keeps only the newest version, uncompressed. */
export async function openRsync(directory: string, link: Link): Promise<Tool> {
  const { data, port, ...server } = (await spawnRsyncDaemon(directory))!;
  link.target = port;
  const remote = (name: string) => `rsync://${link.address}/data/${name}/`;
  // Files of two versions may have the same size and time, so compare their contents.
  const rsync = (from: string, to: string) => run('rsync', ['-az', '--checksum', '--delete', from, to]);
  return {
    name: 'rsync -z',
    data,
    close: () => server.close(),
    upload: (source, name) => rsync(`${source}/`, remote(name)),
    download: (name, target) => rsync(remote(name), target),
  };
}
