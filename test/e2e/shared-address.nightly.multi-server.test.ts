// Clusters whose nodes advertise an address that leads to another node, as that of a load balancer does.

import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { formatHash } from '../../src/base/digest.js';
import { connect } from '../../src/client/connect.js';
import { coordinatorKey } from '../../src/cluster/coordinator-election.js';
import { type Ledger, newLedger, sha256Of } from '../support/cluster/cluster-load.js';
import { findMissing, findWrongReplicas } from '../support/cluster/cluster-replicas.js';
import { RaftProcesses } from '../support/cluster/raft-processes.js';
import { startCuttingProxy } from '../support/network/cutting-proxy.js';
import { runCairn } from '../support/processes/cairn-process.js';
import { seededRandom } from '../support/simulation/random.js';
import { openStoreIn, withDirectory } from '../support/stores/local-store.js';

const random = seededRandom(1);
const slowly = { timeout: 180_000, interval: 500 };

/** Returns the address of a load balancer that sends every connection to one server. */
async function balancerTo(url: string): Promise<string> {
  const proxy = await startCuttingProxy(url);
  onTestFinished(() => proxy.close());
  return new URL(proxy.url).host;
}

/** A clean stop, because a node compares its blobs after any other. */
async function restart(group: RaftProcesses, name: string, flags: readonly string[]): Promise<void> {
  await group.kill(name, 'SIGTERM');
  await group.start(name, flags);
}

async function coordinatorOf(group: RaftProcesses): Promise<string> {
  const { stdout } = await runCairn(['meta', 'get', coordinatorKey], { server: group.urls[0] });
  return group.names.find((name) => stdout.includes(name))!;
}

/** Leaves a tombstone, and returns the bytes. */
async function storeAndDelete(url: string): Promise<Uint8Array> {
  const bytes = random.bytes(703);
  const client = connect(url);
  const { digest } = await client.put(bytes);
  expect(await client.delete([digest.hash])).toEqual([true]);
  client.close();
  return bytes;
}

async function storeBlobs(url: string, deleted: Uint8Array): Promise<Ledger> {
  const ledger = newLedger();
  const client = connect(url);
  for (const bytes of [deleted, ...[700, 701, 702, 200_000, 2_000_000].map((size) => random.bytes(size))]) {
    const size = bytes.length;
    const { digest } = await client.put(bytes);
    ledger.blobs.set(formatHash(digest.hash), { digest, size, sha256: sha256Of(bytes), acknowledgedAt: 0 });
  }
  client.close();
  return ledger;
}

async function conditionsAt(url: string): Promise<string[]> {
  const client = connect(url);
  const { health } = await (await client.cluster()).info().finally(() => client.close());
  return health!.conditions
    .filter(({ part }) => part !== 'disk')
    .map(({ code, node }) => (node ? `${code} ${node}` : code));
}

it('refuses writes and stops, and names the nodes, if two have the address of the third', () =>
  withDirectory(async (directory) => {
    const group = await RaftProcesses.start(directory, 3, { flags: ['--workers', '2'] });
    try {
      const first = await coordinatorOf(group);
      const server = group.urlOf(first)!;
      const balancer = await balancerTo(server);
      const others = group.names.filter((name) => name !== first);
      for (const name of others) await restart(group, name, ['--advertise', balancer]);
      const want = ['shared_address', 'no_write_quorum', ...others.map((name) => `wrong_node ${name}`)];
      await expect.poll(() => conditionsAt(server), slowly).toEqual(expect.arrayContaining(want));
      expect((await fetch(`${server}/blobs`, { method: 'POST', body: 'one disk' })).status).toBe(503);
      expect((await runCairn(['cluster', 'ok-to-stop', first], { server })).code).not.toBe(0);

      for (const name of others) await restart(group, name, ['--client-advertise', balancer]);
      await expect.poll(() => conditionsAt(server), slowly).toEqual([]);
      expect(await runCairn(['put', '-', '--min-replicas', '3'], { server, input: 'three' })).toMatchObject({
        code: 0,
      });
    } finally {
      await group.stop();
    }
  }));

it('regains the replicas that nodes with a shared address have acknowledged for each other, as up to 0.8.0', () =>
  withDirectory(async (directory) => {
    const group = await RaftProcesses.start(directory, 3);
    try {
      const first = await coordinatorOf(group);
      const server = group.urlOf(first)!;
      const balancer = await balancerTo(server);
      const ledger = await storeBlobs(server, await storeAndDelete(server));
      await group.settled();
      const wrong = group.names.filter((name) => name !== first);
      for (const name of wrong) await restart(group, name, ['--advertise', balancer]);
      await group.stop();
      for (const name of wrong) {
        const store = await openStoreIn(join(directory, name));
        await store.delete([...ledger.blobs.values()].map(({ digest }) => digest.hash));
        await store.close();
      }
      const disks = group.names.map((name) => join(directory, name));
      expect(await findWrongReplicas(disks, ledger)).toEqual(
        [...ledger.blobs.keys()].map((name) => `1 replicas of the blob ${name}`),
      );

      await Promise.all(group.names.map((name) => group.start(name, ['--client-advertise', balancer])));
      await group.settled();
      await expect.poll(() => conditionsAt(server), slowly).toEqual([]);
      for (const url of group.urls) expect(await findMissing(url, ledger, directory)).toEqual([]);
      await group.stop();
      expect(await findWrongReplicas(disks, ledger)).toEqual([]);
    } finally {
      await group.stop();
    }
  }));
