// Starts bazel-remote, a build cache that stores each blob in a file named by SHA-256; undefined if it is not
// installed. Before acknowledging a write it syncs the file but not the directory. Compression is off unless a scenario
// turns it on: that is its faster setting for the random bytes that most scenarios use.

import { mkdir } from 'node:fs/promises';
import { freePorts } from '../../test/support/network/free-ports.js';
import { type ServerProcess, spawnPeer } from '../processes.js';

export interface BazelRemote extends ServerProcess {
  /** `http://HOST:PORT` for gRPC; `url` is for HTTP. */
  readonly grpcUrl: string;
}

export const bazelRemoteDurability = 'bazel-remote syncs the file but not its directory, and hashes with SHA-256';

/** `more` adds or overrides flags, by name. */
export async function spawnBazelRemote(
  directory: string,
  more: Readonly<Record<string, string | boolean>> = {},
): Promise<BazelRemote | undefined> {
  await mkdir(directory, { recursive: true });
  const [http, grpc] = (await freePorts(2)).map((port) => `127.0.0.1:${port}`);
  const options = {
    dir: directory,
    max_size: 100,
    storage_mode: 'uncompressed',
    http_address: http,
    grpc_address: grpc,
    access_log_level: 'none',
    ...more,
  };
  const args = Object.entries(options).map(([name, value]) => `--${name}=${value}`);
  const server = await spawnPeer('bazel-remote', args, `http://${http}/status`);
  return server && { ...server, url: `http://${http}`, grpcUrl: `http://${grpc}` };
}

/** The same process, addressed at its gRPC port. */
export function overGrpc(server: BazelRemote): ServerProcess {
  return { ...server, url: server.grpcUrl };
}
