// A Garage cluster with a replica on each node, and one bucket. It syncs its data and its metadata, which is not its default.

import { execFile } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { freePorts } from '../../test/support/network/free-ports.js';
import { type ServerProcess, spawnPeer } from '../processes.js';

const hex = (bytes: number) => randomBytes(bytes).toString('hex');

export async function startGarage(program: string, directory: string, count: number) {
  const keys = { accessKeyId: `GK${hex(12)}`, secretAccessKey: hex(32) };
  const [ports, secret] = [await freePorts(2 * count), hex(32)];
  const configOf = (node: number) => join(directory, `${node}.toml`);
  const admin = async (node: number, line: string) =>
    (await promisify(execFile)(program, ['-c', configOf(node), ...line.split(' ')])).stdout.trim();
  await mkdir(directory, { recursive: true });
  const servers: ServerProcess[] = [];
  const ids: string[] = [];
  for (let node = 0; node < count; node++) {
    const [api, rpc] = ports.splice(0, 2).map((port) => `127.0.0.1:${port}`);
    const settings = {
      metadata_dir: join(directory, `meta-${node}`),
      data_dir: join(directory, `data-${node}`),
      replication_factor: count,
      metadata_fsync: true,
      data_fsync: true,
      rpc_bind_addr: rpc,
      rpc_public_addr: rpc,
      rpc_secret: secret,
      's3_api.s3_region': 'us-east-1',
      's3_api.api_bind_addr': api,
    };
    await writeFile(
      configOf(node),
      Object.entries(settings).map(([name, value]) => `${name} = ${JSON.stringify(value)}\n`),
    );
    // By default, it logs each request.
    servers.push(
      (await spawnPeer('garage', ['-c', configOf(node), 'server'], `http://${api}`, { RUST_LOG: 'error' }))!,
    );
    for (const id of ids) await admin(node, `node connect ${id}`);
    ids.push(await admin(node, 'node id -q'));
  }
  const setup = [
    ...ids.map((id, node) => `layout assign -z zone-${node} -c 50G ${id.slice(0, 16)}`),
    'layout apply --version 1',
    'bucket create cairn',
    `key import --yes ${keys.accessKeyId} ${keys.secretAccessKey}`,
    `bucket allow --read --write cairn --key ${keys.accessKeyId}`,
  ];
  for (const line of setup) await admin(count - 1, line);
  return { servers, keys };
}
