// Replicated key records merge by last-writer-wins. The values here are single letters, and Z is the latest. A digit
// stands for an alias, which never changes.

import { afterEach, expect, it } from 'vitest';
import { sleep, systemClock } from '../../../../src/base/clock.js';
import { hashKey } from '../../../../src/base/digest.js';
import { CairnError } from '../../../../src/base/errors.js';
import { digestBlob } from '../../../../src/lib/blake3/hasher.js';
import type { NodeKeyRecords } from '../../../../src/store/replicated/key-records/node-key-records.js';
import { PartitionKeyRecords } from '../../../../src/store/replicated/key-records/partition-key-records.js';
import { ReplicaKeyRecords } from '../../../../src/store/replicated/key-records/replica-key-records.js';
import { ReplicatedKeyRecords } from '../../../../src/store/replicated/key-records/replicated-key-records.js';
import { NodeStores } from '../../../../src/store/replicated/peers/node-stores.js';
import type { Partition } from '../../../../src/store/replicated/placement/placement.js';
import { replicaTimeoutMilliseconds } from '../../../../src/store/replicated/quorum/await-quorum.js';
import { MemoryCluster, roundPlacement } from '../../../support/cluster/memory-cluster.js';
import { MemoryKeyRecords } from '../../../support/stores/memory-key-records.js';

const { hash: key } = digestBlob(Buffer.from('key'));
const blob = digestBlob(Buffer.from('blob')).hash;
const keyRecord = (letter: string) => ({ key, bytes: Buffer.from(letter) });
const isLater = (one: Uint8Array, other: Uint8Array) => Buffer.compare(one, other) > 0;

let cluster: MemoryCluster;
afterEach(() => cluster.close());

interface Node {
  readonly keyRecords: MemoryKeyRecords;
  readonly local: ReplicaKeyRecords;
  readonly replicated: ReplicatedKeyRecords;
  readonly partitions: PartitionKeyRecords;
}

async function open(
  names: string,
  partition: Partial<Partition> = {},
  areMarksLate = () => false,
): Promise<Record<string, Node>> {
  const replicas = [...names];
  const placement = { bits: 0, partitions: [{ replicas, joining: [], leaving: [], ...partition }] };
  cluster = await MemoryCluster.open({ names: replicas, placement });
  const nodes: Record<string, Node> = {};
  for (const self of names) {
    const map = cluster.mapAt(self);
    const keyRecords = new MemoryKeyRecords();
    const findCacheKeys = async () => [{ blob, namespace: self, key: 'k' }];
    const local = new ReplicaKeyRecords({ keyRecords, map, clock: systemClock, isLater, findCacheKeys });
    const of = (nodeId: string): NodeKeyRecords => {
      if (cluster.silent.has(nodeId)) throw new CairnError('unavailable', `${nodeId} does not respond`);
      return nodes[nodeId]!.local;
    };
    const stores = new NodeStores({ of, clock: systemClock });
    const { staleMarks } = cluster;
    const replicated = new ReplicatedKeyRecords({
      map,
      nodes: stores,
      staleMarks,
      clock: systemClock,
      isLater,
      isMutable: (record) => !/\d/.test(String(record)),
      disk: keyRecords,
      areMarksLate,
    });
    nodes[self] = {
      keyRecords,
      local,
      replicated,
      partitions: new PartitionKeyRecords({ map, local, nodes: stores, replicated, isLater }),
    };
  }
  return nodes;
}

const readAt = async ({ replicated }: Node) => String((await replicated.read([key]))[0]);
const heldBy = async ({ keyRecords }: Node) => String((await keyRecords.read([key]))[0]);

it('the later record wins on every node, in any order of arrival', async () => {
  const { a, b, c } = await open('abc');
  await a!.replicated.write([keyRecord('M')]);
  await b!.replicated.write([keyRecord('Z')]);
  await c!.replicated.write([keyRecord('A')]);
  expect(await Promise.all([a!, b!, c!].map(heldBy))).toEqual(['Z', 'Z', 'Z']);
});

it('counts the writes that change a record, for the generation of the store', async () => {
  const { a, b } = await open('abc');
  for (const letter of 'MMAZ') await a!.replicated.write([keyRecord(letter)]);
  expect(b!.local.changesCount).toBe(2);
});

it('a replica that missed a write is not trusted until it has backfilled', async () => {
  const { a, b, c } = await open('abc');
  await a!.replicated.write([keyRecord('A')]);
  cluster.silent.add('c');
  await a!.replicated.write([keyRecord('B')]);
  expect(await cluster.readBehind()).toEqual(['c/0']);
  cluster.silent.clear();
  cluster.silent.add('b');
  expect([await heldBy(c!), await readAt(c!)]).toEqual(['A', 'B']);
  cluster.silent.clear();
  await c!.partitions.backfill(0, ['a', 'b'], undefined);
  expect(await heldBy(c!)).toBe('B');
  expect(await heldBy(b!)).toBe('B');
});

it('a stale replica does not return its record while it reaches no other', async () => {
  const { a, c } = await open('abc');
  await a!.replicated.write([keyRecord('A')]);
  cluster.silent.add('c');
  await a!.replicated.write([keyRecord('B')]);
  expect(await cluster.readBehind()).toEqual(['c/0']);
  cluster.silent.clear();
  for (const name of 'ab') cluster.silent.add(name);
  // The second read finds the others backed off, and begins with the local replica.
  for (const _ of [1, 2]) await expect(readAt(c!)).rejects.toMatchObject({ code: 'unavailable' });
  cluster.silent.delete('b');
  expect(await readAt(c!)).toBe('B');
});

it('a node that is cut off misses a lookup, fails the read of a writer, and still finds an alias', async () => {
  const { a } = await open('abc');
  await a!.replicated.write([keyRecord('A'), { key: blob, bytes: Buffer.from('1') }]);
  const lookUp = async () => String((await a!.replicated.read([key], { missesIfCutOff: true }))[0]);
  cluster.cutOff.add('a');
  for (const name of 'bc') cluster.silent.add(name);
  expect(await lookUp()).toBe('undefined');
  await expect(readAt(a!)).rejects.toMatchObject({ code: 'unavailable' });
  expect(String(await a!.replicated.read([blob]))).toBe('1');
  cluster.cutOff.clear();
  expect(await lookUp()).toBe('A');
});

it('a backed-off node is tried again when it is needed for a quorum', async () => {
  const { a, c } = await open('abc');
  cluster.silent.add('c');
  await a!.replicated.write([keyRecord('A')]);
  cluster.silent.clear();
  cluster.silent.add('b');
  await a!.replicated.write([keyRecord('B')]);
  expect(await heldBy(c!)).toBe('B');
});

it('lists no page from a stale replica alone', async () => {
  const { a, b } = await open('abc');
  const other = { key: blob, bytes: Buffer.from('O') };
  await a!.replicated.write([keyRecord('A')]);
  for (const [silent, writer, record] of [
    ['a', b!, keyRecord('Z')],
    ['b', a!, other],
  ] as const) {
    cluster.silent.add(silent);
    await writer.replicated.write([record]);
    cluster.silent.clear();
  }
  expect(await cluster.readBehind()).toEqual(['a/0', 'b/0']);
  const listAll = async () => {
    const listed: string[] = [];
    for (
      let page = await a!.partitions.list(undefined);
      page.length > 0;
      page = await a!.partitions.list(page.at(-1)!.key)
    ) {
      listed.push(...page.map(({ bytes }) => String(bytes)));
    }
    return listed.sort();
  };
  expect(await listAll()).toEqual(['O', 'Z']);
  cluster.silent.add('c');
  expect(await listAll()).toEqual(['O', 'Z']);
  cluster.silent.add('b');
  await expect(listAll()).rejects.toMatchObject({ code: 'unavailable' });
});

it('lists all records of the cluster, and backfills a joining node', async () => {
  const { a, d } = await open('abcd');
  cluster.placement = roundPlacement([...'abcd'], 2);
  const keys = Array.from({ length: 20 }, (_, i) => digestBlob(Buffer.from(`${i}`)).hash).sort(Buffer.compare);
  await a!.replicated.write(keys.map((each) => ({ key: each, bytes: Buffer.from('A') })));
  const listed: string[] = [];
  for (let after: typeof key | undefined; ;) {
    const page = await d!.partitions.list(after);
    if (page.length === 0) break;
    listed.push(...page.map((each) => hashKey(each.key)));
    after = page.at(-1)!.key;
  }
  expect(listed).toEqual(keys.map(hashKey));
  const { partitions, bits } = cluster.placement;
  cluster.placement = { bits, partitions: partitions.map((partition) => ({ ...partition, joining: ['d'] })) };
  for (const [index, { replicas }] of partitions.entries()) await d!.partitions.backfill(index, replicas, undefined);
  expect(d!.keyRecords.count).toBe(keys.length);
});

it('without a quorum, writes fail and reads do not guess', async () => {
  const { a, b } = await open('abcd', { replicas: ['b', 'c', 'd'] });
  for (const name of ['c', 'd']) cluster.silent.add(name);
  await expect(a!.replicated.write([keyRecord('A')])).rejects.toMatchObject({ code: 'replication_failed' });
  cluster.silent.add('b');
  await expect(a!.replicated.read([key])).rejects.toMatchObject({ code: 'unavailable' });
  await expect(a!.replicated.findCacheKeys([blob])).rejects.toMatchObject({ code: 'unavailable' });
  cluster.silent.clear();
  expect((await b!.replicated.findCacheKeys([blob])).map(({ namespace }) => namespace)).toEqual(['b', 'c', 'd']);
});

it('a node that is disconnected during a write does not acknowledge it', async () => {
  const { a, b } = await open('abc');
  const merge = b!.local.mergeNotes.bind(b!.local);
  b!.local.mergeNotes = async (keyRecords) => {
    cluster.cutOff.add('a');
    await merge(keyRecords);
  };
  await expect(a!.replicated.write([keyRecord('A')])).rejects.toMatchObject({ code: 'unavailable' });
});

it('a write also reaches a node that became a replica meanwhile', async () => {
  const { a, b } = await open('ab', { replicas: ['a'], joining: ['b'] });
  cluster.silent.add('b');
  const { staleMarks } = cluster;
  const markStale = staleMarks.mark.bind(staleMarks);
  staleMarks.mark = async (missed) => {
    cluster.placement = roundPlacement(['b', 'a'], 2, 0);
    cluster.silent.clear();
    await markStale(missed);
  };
  await a!.replicated.write([keyRecord('A')]);
  expect(await heldBy(b!)).toBe('A');
});

it('finds cache keys without a stalled node, unless it has pre-existing data', async () => {
  const { a, c } = await open('abc');
  const find = async () => (await a!.replicated.findCacheKeys([blob])).map(({ namespace }) => namespace);
  c!.local.findCacheKeys = () => new Promise(() => {});
  expect(await find()).toEqual(['a', 'b']);
  cluster.silent.add('c');
  cluster.withPreexistingBlobs.add('c');
  await expect(find()).rejects.toMatchObject({ code: 'unavailable' });
});

it('a leaving node hands off the records that only it has', async () => {
  const { a, b, c, d } = await open('abcd', { replicas: ['b', 'c', 'd'], leaving: ['a'] });
  await a!.keyRecords.write([keyRecord('A')]);
  expect(await readAt(b!)).toBe('undefined');
  await a!.partitions.leave(0, undefined);
  expect(await Promise.all([a!, b!, c!, d!].map(heldBy))).toEqual(['undefined', 'A', 'A', 'A']);
});

it('drops a record unless it is written during the staleness check', async () => {
  const { a } = await open('abc');
  await a!.replicated.write([keyRecord('A')]);
  const found = await a!.keyRecords.list(undefined, 10);
  const writeAgain = async () => {
    await a!.replicated.keep([keyRecord('A')]);
    return new Set<string>();
  };
  await a!.local.drop(found, writeAgain);
  await a!.local.drop(found, async () => new Set([hashKey(key)]));
  expect(await heldBy(a!)).toBe('A');
  await a!.local.drop(found, async () => new Set());
  expect(await heldBy(a!)).toBe('undefined');
});

it('waits for a slow replica that has the only copy', async () => {
  const { a, b } = await open('ab', { replicas: ['b'] });
  await a!.replicated.write([keyRecord('M')]);
  const read = b!.local.readNotes.bind(b!.local);
  b!.local.readNotes = (keys) => sleep(systemClock, 1.5 * replicaTimeoutMilliseconds.least).then(() => read(keys));
  expect(await readAt(a!)).toBe('M');
});

it('reads from a quorum while its own stale mark may be late', async () => {
  const { a, c } = await open('abc', {}, () => true);
  cluster.silent.add('c');
  await a!.replicated.write([keyRecord('M')]);
  cluster.silent.clear();
  expect(await readAt(c!)).toBe('M');
});

it.each(['stale', 'cut off', 'late'])('reads its own disk synchronously, unless the node is %s', async (state) => {
  let areMarksLate = false;
  const { a } = await open('abc', {}, () => areMarksLate);
  Object.assign(a!.keyRecords, { readNow: () => Buffer.from('M') });
  expect(String(a!.replicated.readNow(key))).toBe('M');
  if (state === 'stale') await cluster.staleMarks.mark(() => [{ nodeId: 'a', partition: 0 }]);
  if (state === 'cut off') cluster.cutOff.add('a');
  areMarksLate = state === 'late';
  await cluster.readBehind();
  expect(a!.replicated.readNow(key)).toBeUndefined();
});
