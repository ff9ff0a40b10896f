// Cairn as a team deploys it: with its default workers, with accounts, and with a token for the client.

import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { connect } from '../src/client/client.js';
import { groupFlags, untilReplicated } from './metadata-servers.js';
import { cairn, type ServerProcess, type SpawnOptions, spawnCairn } from './processes.js';
import { byDefault, cacheDefaults, defaultThreads, replicaDefaults } from './servers.js';

export interface SecuredCairn extends ServerProcess {
  /** A writer's token. */
  readonly token: string;
  /** The header that presents the token. */
  readonly headers: Readonly<Record<string, string>>;
}

/** The row label of such a server. */
export const withToken = `${byDefault}, with a token`;

/** The flags of a cache that never fills, and its row label. It compresses blobs as they arrive, like bazel-remote. */
export const largeCache = {
  flags: [cacheDefaults.flag, '--cache=100GiB'],
  label: `with \`--cache\`, ${cacheDefaults.label}, with a token`,
} as const;

export async function spawnSecuredCairn(
  directory: string,
  flags: readonly string[] = [],
  allow = 'read,write',
  options: SpawnOptions = {},
): Promise<SecuredCairn> {
  const offline = async (...args: string[]) =>
    (await promisify(execFile)(process.execPath, [cairn, ...args, '--data', directory])).stdout.trim();
  await offline('user', 'add', 'admin', '--role', 'admin', '--no-password');
  const token = await offline('token', 'create', '--account', 'admin', '--allow', allow);
  const server = await spawnCairn(directory, [defaultThreads, ...flags], options);
  return { ...server, token, headers: { authorization: `Bearer ${token}` } };
}

/** Three nodes with a replica each. Their Raft group takes over the account of the first. */
export async function spawnSecuredCluster(directory: string): Promise<SecuredCairn[]> {
  const [first, ...others] = await groupFlags(3);
  const [secured, ...joined] = await Promise.all([
    spawnSecuredCairn(join(directory, first!.name), [...first!.flags, replicaDefaults.flag], 'read,write,delete,admin'),
    ...others.map(({ name, flags }) => spawnCairn(join(directory, name), [...flags, replicaDefaults.flag])),
  ]);
  const { url, token, headers } = secured;
  const client = connect(url, { token });
  await untilReplicated(await client.metadata(), 3).finally(() => client.close());
  return [secured, ...joined.map((server) => ({ ...server, token, headers }))];
}
