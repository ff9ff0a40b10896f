// Local etcd and SeaweedFS processes for demos and tests. They listen only on loopback, with telemetry disabled.

import { spawnSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { mkdir, writeFile } from 'node:fs/promises';
import { homedir } from 'node:os';
import { join } from 'node:path';
import { ask, type LocalProcess, localProcess } from './local-process.js';

/** Searches PATH and ~/go/bin. Undefined if the program is not installed. */
export function findEngine(name: 'etcd' | 'weed'): string | undefined {
  const folders = [...(process.env.PATH ?? '').split(':'), join(homedir(), 'go/bin')];
  return folders.map((folder) => join(folder, name)).find(existsSync);
}

/** The members of one etcd cluster. Each uses two of the ports. */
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

export const seaweedPortsCount = 8;

/** Environment variables for an S3 client of the SeaweedFS at `url`. */
export const seaweedVariables = (url: string) => ({
  AWS_ENDPOINT_URL: url,
  AWS_ACCESS_KEY_ID: 'cairn',
  AWS_SECRET_ACCESS_KEY: 'only-on-loopback',
  AWS_EC2_METADATA_DISABLED: 'true',
});

/** A SeaweedFS server with the bucket `cairn`, which syncs writes before acknowledging them. `url` is its S3 endpoint. */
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
    // Even a single master waits for an election.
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
      // After a restart the bucket exists, and creating it would fail.
      await ask(folder).catch(() => ask(folder, 'POST'));
      return (await ask(`http://127.0.0.1:${master}/dir/assign?collection=cairn`)).includes('"fid"');
    },
  });
}

/** Disables the services that newer versions start on fixed ports. Older versions reject these flags. */
function withoutOtherServices(program: string): Record<string, 0> {
  const { stderr: help } = spawnSync(program, ['server', '-h'], { encoding: 'utf8' });
  const known = ['s3.port.iceberg', 's3.port.lance'].filter((flag) => help?.includes(`-${flag} `));
  return Object.fromEntries(known.map((flag) => [flag, 0]));
}
