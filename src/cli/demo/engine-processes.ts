// etcd and SeaweedFS on this machine, for servers in front of both. They listen on loopback alone and report to nobody.

import { spawnSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { mkdir, writeFile } from 'node:fs/promises';
import { homedir } from 'node:os';
import { join } from 'node:path';
import { ask, type LocalProcess, localProcess } from './local-process.js';

/** The path of a program, also where Go puts what it builds; undefined where it is not installed. */
export function findEngine(name: 'etcd' | 'weed'): string | undefined {
  const folders = [...(process.env.PATH ?? '').split(':'), join(homedir(), 'go/bin')];
  return folders.map((folder) => join(folder, name)).find(existsSync);
}

/** Members of one cluster of etcd, each with two of the ports. */
export function etcdMembers(program: string, directory: string, ports: readonly number[]): LocalProcess[] {
  const urls = ports.map((port) => `http://127.0.0.1:${port}`);
  const size = ports.length / 2;
  const peers = urls.slice(size).map((url, i) => `m${i}=${url}`);
  return urls.slice(0, size).map((url, i) => {
    const flags = {
      name: `m${i}`,
      'data-dir': join(directory, `m${i}`),
      'listen-client-urls': url,
      'advertise-client-urls': url,
      'listen-peer-urls': urls[size + i],
      'initial-advertise-peer-urls': urls[size + i],
      'initial-cluster': peers.join(','),
      'initial-cluster-state': 'new',
      logger: 'zap',
      'log-level': 'error',
    };
    const command = [program, ...Object.entries(flags).map(([name, value]) => `--${name}=${value}`)];
    return localProcess({ url, command, isServing: async () => (await ask(`${url}/health`)).includes('true') });
  });
}

/** How many ports a SeaweedFS needs. */
export const seaweedPortsCount = 8;

/** What lets a process use the SeaweedFS at this address. */
export const seaweedVariables = (url: string) => ({
  AWS_ENDPOINT_URL: url,
  AWS_ACCESS_KEY_ID: 'cairn',
  AWS_SECRET_ACCESS_KEY: 'only-on-loopback',
});

/** One SeaweedFS with the bucket `cairn`, which has written to the disk what it has answered. Its address is that of its S3. */
export async function seaweedServer(
  program: string,
  directory: string,
  ports: readonly number[],
): Promise<LocalProcess> {
  const [s3, master, volume, filer, s3Grpc, masterGrpc, volumeGrpc, filerGrpc] = ports;
  const url = `http://127.0.0.1:${s3}`;
  const { AWS_ACCESS_KEY_ID: accessKey, AWS_SECRET_ACCESS_KEY: secretKey } = seaweedVariables(url);
  await mkdir(directory, { recursive: true });
  const identity = { name: 'cairn', credentials: [{ accessKey, secretKey }], actions: ['Admin'] };
  await writeFile(join(directory, 's3.json'), JSON.stringify({ identities: [identity] }));
  const flags = {
    dir: directory,
    ip: '127.0.0.1',
    'ip.bind': '127.0.0.1',
    'master.telemetry': false,
    'master.port': master,
    'master.port.grpc': masterGrpc,
    // A single master waits for an election, too.
    'master.electionTimeout': '1s',
    'master.volumeSizeLimitMB': 1024,
    'volume.port': volume,
    'volume.port.grpc': volumeGrpc,
    'volume.max': 100,
    filer: true,
    'filer.port': filer,
    'filer.port.grpc': filerGrpc,
    'filer.localSocket': join(directory, 'filer.sock'),
    s3: true,
    's3.port': s3,
    's3.port.grpc': s3Grpc,
    's3.localSocket': join(directory, 's3.sock'),
    ...withoutOtherServices(program),
    's3.config': join(directory, 's3.json'),
  };
  return localProcess({
    url,
    directory,
    command: [program, '-logtostderr', 'server', ...Object.entries(flags).map(([name, value]) => `-${name}=${value}`)],
    async isServing() {
      const locations = [{ locationPrefix: '/buckets/', fsync: true, volumeGrowthCount: 2 }];
      const files = `http://127.0.0.1:${filer}`;
      await ask(`${files}/etc/seaweedfs/filer.conf`, 'PUT', JSON.stringify({ version: 1, locations }));
      const folder = `${files}/buckets/cairn/`;
      // After a restart it is there, and cannot be made again.
      await ask(folder).catch(() => ask(folder, 'POST'));
      return (await ask(`http://127.0.0.1:${master}/dir/assign?collection=cairn`)).includes('"fid"');
    },
  });
}

/** Each version has more services that listen on a fixed port unless they are told not to, and refuses flags that it does not know. */
function withoutOtherServices(program: string): Record<string, 0> {
  const { stderr: help } = spawnSync(program, ['server', '-h'], { encoding: 'utf8' });
  const known = ['s3.port.iceberg', 's3.port.lance'].filter((flag) => help?.includes(`-${flag} `));
  return Object.fromEntries(known.map((flag) => [flag, 0]));
}
