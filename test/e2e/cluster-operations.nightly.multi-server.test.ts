// Operator procedures on a Raft cluster of real processes. The simulated cluster covers the interleavings.

import { cp, readdir, readFile, rename, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { beforeAll, expect, it, onTestFinished } from 'vitest';
import { hashHex } from '../../src/base/digest.js';
import { connect } from '../../src/client/connect.js';
import { digestBlob } from '../../src/lib/blake3/hasher.js';
import type { RaftProcesses } from '../support/cluster/raft-processes.js';
import { useCluster } from '../support/cluster/shared-cluster.js';
import { uploadTree } from '../support/content/upload-tree.js';
import { runCairn } from '../support/processes/cairn-process.js';
import { seededRandom } from '../support/simulation/random.js';

const random = seededRandom(36);
let directory: string;
let group: RaftProcesses;

const cluster = useCluster();
beforeAll(() => {
  ({ group, directory } = cluster());
});

const slowly = { interval: 500 };
const cairn = (...args: string[]) => runCairn(args, { server: group.urls[0]! });

async function statusOf(method: string, hex: string, url = group.urls[0], body?: Uint8Array): Promise<number> {
  const response = await fetch(`${url}/blobs/${hex}`, { method, ...(body && { body }) });
  await response.arrayBuffer();
  return response.status;
}

async function store(size = 500): Promise<string> {
  const bytes = random.bytes(size);
  const hex = hashHex(digestBlob(bytes).hash);
  await expect.poll(() => statusOf('PUT', hex, group.urls[0], bytes)).toBeLessThan(300);
  return hex;
}

/** Each replica's state, as `cluster locate` prints it. */
async function copiesOf(hex: string): Promise<string> {
  const { stdout } = await cairn('cluster', 'locate', hex);
  return [...stdout.matchAll(/\t(\w+)\t(\w+)$/gm)].map(([, role, copy]) => `${role} ${copy}`).join();
}

const everywhere = (copy: string) => Array(3).fill(`current ${copy}`).join();

it("keeps a deleted tree from GC while another node's client holds it", async () => {
  const [writer, reader] = [connect(group.urls[0]!), connect(group.urls[1]!)];
  for (const client of [writer, reader]) onTestFinished(() => client.close());
  const [names, hash] = [await writer.namedTrees(), await uploadTree(writer, { a: 'held' }, { asParts: true })];
  await names.set('held', hash);
  const hold = reader.readHold({ kind: 'tree', hash });
  await hold.begin();
  await names.delete('held');
  expect(await cairn('gc')).toMatchObject({ code: 0 });
  expect(await reader.checkTree(hash, { asParts: true })).toMatchObject({ complete: true });
  await hold.end();
  await expect.poll(() => statusOf('GET', hash), slowly).toBe(404);
});

it('backfills a node whose directory is an old copy, also when it was forgotten', async () => {
  const [deleted, deletedLater] = [await store(), await store()];
  const leader = await group.leader();
  const name = group.names.findLast((each) => each !== leader)!;
  const [data, copy] = [join(directory, name), join(directory, 'copy')];
  await group.kill(name, 'SIGTERM');
  await cp(data, copy, { recursive: true });
  await group.start(name);
  await group.settled();
  const stored = await store();
  expect(await statusOf('DELETE', deleted)).toBe(204);
  await group.kill(name);
  await rm(data, { recursive: true });
  await rename(copy, data);
  // The metadata leader has not changed, so it remembers the length of the node's log.
  await group.start(name);
  expect(await statusOf('GET', deleted, group.urlOf(name))).toBe(404);
  expect(group.log(name)).toContain('the data directory is an old copy');
  await group.settled();
  expect([await copiesOf(stored), await copiesOf(deleted)]).toEqual([everywhere('present'), everywhere('missing')]);

  await group.kill(name, 'SIGTERM');
  expect((await cairn('cluster', 'forget', name)).stderr).toContain('at most 2 of its 3 replicas');
  await expect.poll(() => statusOf('DELETE', deletedLater)).toBe(204);
  await group.start(name);
  await group.settled();
  expect(await copiesOf(deletedLater)).toBe(everywhere('missing'));
});

it('repairs what a scrub finds, and drains a node only when fewer replicas are accepted', async () => {
  const hex = await store(200_000);
  await expect.poll(() => copiesOf(hex), slowly).toBe(everywhere('present'));
  const folder = join(directory, 'master-2/large', hex.slice(0, 2));
  const path = async () => join(folder, (await readdir(folder))[0]!);
  const whole = await readFile(await path());
  await writeFile(await path(), whole.with(100_000, whole[100_000]! ^ 1));
  await runCairn(['scrub', '--now'], { server: group.urlOf('master-2')! });
  await expect.poll(async () => (await readFile(await path())).equals(whole)).toBe(true);

  const waiting = await cairn('cluster', 'drain', 'master-3', 'on', '--wait');
  expect([waiting.code !== 0, waiting.stderr]).toEqual([true, expect.stringContaining('cairn cluster replicas 2')]);
  expect(await copiesOf(hex)).toBe(everywhere('present'));
  expect((await cairn('cluster', 'rebalance', 'start', '--rate', '1MiB')).stdout).toBe('running\n');
  await cairn('cluster', 'replicas', '2');
  const drained = await cairn('cluster', 'drain', 'master-3', 'on', '--wait');
  expect([drained.code, drained.stderr]).toEqual([0, expect.stringContaining('master-3 is empty, and can be stopped')]);
  expect(await copiesOf(hex)).toBe('current present,current present');
  expect((await cairn('cluster', 'rebalance')).stdout).toMatch(/^completed/);
});
