// Runs the Raft clusters of deploy/ from their own settings, scripts and certificate commands. Loopback addresses and
// temporary directories replace hosts and volumes.

import { execFile } from 'node:child_process';
import { mkdir, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect, it } from 'vitest';
import { ask, type LocalProcess, localProcess } from '../../tools/processes/local-process.js';
import { freePorts } from '../support/network/free-ports.js';
import { cairnScript, runCairn } from '../support/processes/cairn-process.js';
import { findProgram } from '../support/runner/find-program.js';
import { describeWith } from '../support/runner/shared.js';
import { readProjectFile } from '../support/runner/source-tree.js';
import { withDirectory } from '../support/stores/local-store.js';

const read = (path: string) => readProjectFile(`deploy/${path}`);
const between = (text: string, start: string, end: string) => text.split(start)[1]!.split(end)[0]!;
const pods = read('kubernetes/cairn-raft.yaml');
const readme = read('README.md');
const password = 'a long password';

interface Recipe {
  readonly settings: string;
  readonly args: readonly string[];
  /** Runs before each start, with `$NAME` and, at the first one, `$ROOT_PASSWORD`. */
  readonly prepare: string;
}

const kubernetes = (name: string): Recipe => ({
  settings: between(pods, 'cairn.toml: |\n', '\n---'),
  args: between(pods, 'args:\n', 'env:')
    .replaceAll('$(NAME)', name)
    .match(/(?<=- )\S+/g)!,
  prepare: between(pods, '- |\n', 'env:'),
});

const systemd = (name: string): Recipe => ({
  settings: read('systemd/cairn-raft.toml').replace(/^((?:node-id|peer-advertise) = ")cairn-0/gm, `$1${name}`),
  args: between(read('systemd/cairn-raft.service'), '/usr/bin/env cairn ', '\n').split(' '),
  prepare: `[ -n "$ROOT_PASSWORD" ] && [ $NAME = cairn-0 ] || exit 0
    printf %s "$ROOT_PASSWORD" | ${between(readme, 'sudo -u cairn ', '`')}`,
});

class Cluster {
  readonly running = new Map<number, LocalProcess>();
  /** The peer ports, then the client ports. */
  ports: readonly number[] = [];

  constructor(
    readonly directory: string,
    readonly recipeOf: (name: string) => Recipe,
  ) {}

  shell(script: string, env: Readonly<Record<string, string>> = {}) {
    const cairn = `cairn() { "${cairnScript}" "$@"; }\n`;
    return promisify(execFile)('sh', ['-c', cairn + script], { cwd: this.directory, env: { ...process.env, ...env } });
  }

  async start(at: number, rootPassword = ''): Promise<void> {
    const { directory, ports } = this;
    const name = `cairn-${at}`;
    const home = join(directory, name);
    const local = (text: string) =>
      text.replace(
        /cairn-(\d)\.[a-z.-]+:9100|0\.0\.0\.0:9(\d)00|\/etc\/cairn[/-]peer|\/etc\/cairn\/\S+\.toml|\/var\/lib|\/data\b/g,
        (found, peer?: string, own?: string) => {
          if (peer !== undefined) return `127.0.0.1:${ports[Number(peer)]}`;
          if (own !== undefined) return `127.0.0.1:${ports[own === '1' ? at : 3 + at]}`;
          return found.endsWith('peer') ? directory : found.endsWith('.toml') ? `${home}.toml` : home;
        },
      );
    const { settings, args, prepare } = this.recipeOf(name);
    await mkdir(home, { recursive: true });
    await writeFile(`${home}.toml`, local(settings));
    await this.shell(local(prepare), { NAME: name, ROOT_PASSWORD: rootPassword });
    const url = this.urlOf(at);
    const command = [cairnScript, ...args.map(local), '--workers', '0'];
    this.running.set(at, localProcess({ url, command, isServing: async () => (await ask(`${url}/healthz`)) !== '' }));
    await this.running.get(at)!.start();
  }

  urlOf(at: number): string {
    return `http://127.0.0.1:${this.ports[3 + at]}`;
  }

  cairn(at: number, ...args: readonly string[]) {
    return runCairn([...args, '--user', 'root'], { server: this.urlOf(at), env: { CAIRN_PASSWORD: password } });
  }

  /** Resolves when the file is stored on all three nodes, at their present addresses. */
  async expectWhole(text: string): Promise<void> {
    const path = join(this.directory, text);
    await writeFile(path, text);
    const put = () => this.cairn(1, 'put', path, '--min-replicas', '3');
    await expect.poll(put, { interval: 500 }).toMatchObject({ code: 0 });
    const members = async () => (await this.cairn(2, 'cluster', 'members')).stdout.trim().split('\n').sort();
    const expected = [0, 1, 2].map((at) => `cairn-${at}\t127.0.0.1:${this.ports[at]}\tvoter`);
    await expect.poll(members, { interval: 500 }).toEqual(expected);
  }

  async kill(): Promise<void> {
    await Promise.all([...this.running.values()].map((each) => each.kill()));
  }
}

function withCluster(recipeOf: (name: string) => Recipe, work: (cluster: Cluster) => Promise<void>): Promise<void> {
  return withDirectory(async (directory) => {
    const cluster = new Cluster(directory, recipeOf);
    await cluster.shell(between(readme, '```openssl\n', '```').replace('DNS:', 'IP:127.0.0.1,DNS:'));
    cluster.ports = await freePorts(6);
    try {
      await Promise.all([0, 1, 2].map((at) => cluster.start(at, password)));
      await cluster.expectWhole('first');
      await work(cluster);
    } finally {
      await cluster.kill();
    }
  });
}

describeWith('with certificates of OpenSSL', 'openssl', findProgram('openssl'), () => {
  it('the Kubernetes cluster starts, and readmits a pod that has lost its volume', () =>
    withCluster(kubernetes, async (cluster) => {
      await cluster.running.get(0)!.kill();
      await rm(join(cluster.directory, 'cairn-0'), { recursive: true });
      await expect(cluster.start(0)).rejects.toThrow('cairn cluster replace cairn-0');
      const replace = () => cluster.cairn(1, 'cluster', 'replace', 'cairn-0');
      await expect.poll(replace, { interval: 1000 }).toMatchObject({ code: 0 });
      await cluster.start(0);
      await cluster.expectWhole('second');
    }));

  it('the systemd cluster starts, and keeps working when all its addresses change', () =>
    withCluster(systemd, async (cluster) => {
      const ports = await freePorts(6);
      await cluster.kill();
      cluster.ports = ports;
      await Promise.all([0, 1, 2].map((at) => cluster.start(at)));
      await cluster.expectWhole('second');
      for (const [, path] of pods.matchAll(/httpGet: \{ path: (\S+),/g)) await ask(cluster.urlOf(0) + path);
      expect(await cluster.cairn(0, 'cluster', 'ok-to-stop', 'cairn-0', '--wait', '2m')).toMatchObject({ code: 0 });
    }));
});
