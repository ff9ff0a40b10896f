// Starts, kills and restarts `cairn serve` processes, alone or as a Raft group, for the metadata scenarios.

import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { connect } from '../src/client/client.js';
import { textKey } from '../src/meta/keys.js';
import type { KvStore } from '../src/meta/kv.js';
import { decodePlacement, placementKey } from '../src/store/replicated/placement/placement.js';
import { freePorts } from '../test/support/network/free-ports.js';
import { type ServerProcess, spawnCairn } from './processes.js';

export interface MetadataServer {
  readonly process: ServerProcess;
  readonly kv: KvStore;
  /** Restarts the stopped server on the same data. */
  start(): Promise<MetadataServer>;
  close(): Promise<void>;
}

export async function startServer(directory: string, flags: readonly string[] = []): Promise<MetadataServer> {
  const process = await spawnCairn(directory, flags);
  const client = connect(process.url);
  return {
    process,
    kv: await client.metadata(),
    start: () => startServer(directory, flags),
    async close() {
      client.close();
      await process.close();
    },
  };
}

/** The name and the flags of each node of a new Raft group. */
export async function groupFlags(size: number): Promise<{ name: string; flags: string[] }[]> {
  const peers = (await freePorts(size)).map((port, i) => ({ name: `node-${i}`, address: `127.0.0.1:${port}` }));
  const all = peers.map(({ name, address }) => `${name}=${address}`).join();
  return peers.map(({ name, address }) => ({
    name,
    flags: ['--meta', 'raft', '--role', 'master', '--node-id', name, '--peer-listen', address, '--peers', all],
  }));
}

/** Starts a Raft group. Resolves once it has a leader and every node serves. */
export async function startGroup(directory: string, size: number): Promise<MetadataServer[]> {
  return Promise.all((await groupFlags(size)).map(({ name, flags }) => startServer(join(directory, name), flags)));
}

/** The first placement omits a node that starts late. Resolves when every partition has `count` replicas. */
export async function untilReplicated(kv: KvStore, count: number): Promise<void> {
  for (const deadline = performance.now() + 300_000; performance.now() < deadline; await sleep(250)) {
    const row = await kv.get(textKey(placementKey));
    // Each node follows the placement by itself.
    if (row && decodePlacement(row.value).partitions.every(({ replicas }) => replicas.length === count))
      return sleep(1000);
  }
  throw new Error('the placement does not cover all nodes');
}

/** Polls until a server reports that it is the leader. */
export async function leaderOf(servers: readonly MetadataServer[]): Promise<MetadataServer> {
  for (;;) {
    for (const server of servers) if ((await server.kv.status()).role === 'leader') return server;
  }
}
