import { mkdtemp, readdir, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { systemClock } from '../../../src/base/clock.js';
import { CairnError, errorCode } from '../../../src/base/errors.js';
import type { FileSystem } from '../../../src/lib/log/file-system.js';
import { nodeFileSystem } from '../../../src/lib/log/node-file-system.js';
import { initialGroup } from '../../../src/lib/raft/recovery.js';
import { prefixRange, textKey } from '../../../src/meta/keys.js';
import type { KvStore } from '../../../src/meta/kv.js';
import { LevelKv } from '../../../src/meta/level-kv.js';
import { KvStateMachine } from '../../../src/meta/raft/kv-state-machine.js';
import { SnapshotStore } from '../../../src/meta/raft/snapshot-store.js';
import { restartNode, type StartedNode, startNode } from '../../support/cluster/raft-nodes.js';
import { freePorts } from '../../support/network/free-ports.js';

let directory: string;
let nodes: StartedNode[];

beforeEach(async () => {
  directory = await mkdtemp(join(tmpdir(), 'cairn-take-over-'));
  nodes = [];
});

afterEach(async () => {
  await Promise.all(nodes.map(({ kv }) => kv.close()));
  await rm(directory, { recursive: true });
});

const put = (key: string, value: string) => ({ kind: 'put' as const, key: textKey(key), value: textKey(value) });
const all = async (kv: Pick<KvStore, 'range'>, revision?: number) => {
  const { items } = await kv.range(prefixRange(textKey('')), { revision });
  return items.map(({ key, value, revision }) => `${Buffer.from(key)}=${Buffer.from(value)}@${revision}`);
};
const before = ['a=1@2', 'b=1@3'];
const now = ['a=2@4', 'b=1@3'];

/** Creates single-node metadata with some history. */
async function keepAlone(name: string): Promise<string> {
  const place = join(directory, name);
  const kv = await LevelKv.open({ directory: place, nodeId: 'alone' });
  for (const [key, value] of ['a1', 'b1', 'a2'] as const) await kv.txn({ success: [put(key!, value!)] });
  await kv.close();
  return place;
}

/** Fails every change after the first `steps`, as if the process had been killed there. */
function dyingFileSystem(steps: number): FileSystem {
  const changes = new Set<string | symbol>(['create', 'rename', 'remove', 'removeDirectory', 'syncDirectory']);
  let left = steps;
  return new Proxy(nodeFileSystem, {
    get(target, name) {
      const method = Reflect.get(target, name) as (...args: unknown[]) => unknown;
      if (!changes.has(name)) return method;
      return async (...args: unknown[]) => {
        if (left-- <= 0) throw new CairnError('storage', 'killed');
        return method.apply(target, args);
      };
    },
  });
}

async function openMachine(fs: FileSystem, from: string): Promise<KvStateMachine> {
  const group = { ...initialGroup([1], 1), groupId: 'group', members: [{ id: 1, name: 'a', address: 'a:1' }] };
  const hasMetadata = (await readdir(directory)).includes('alone');
  return KvStateMachine.open(
    {
      fs,
      directory: join(directory, 'state'),
      clock: systemClock,
      snapshots: await SnapshotStore.open(nodeFileSystem, join(directory, 'snapshots')),
      onReplaced: () => {},
      onGroup: () => {},
      refuse: () => {},
    },
    async () => ({ group, metadata: hasMetadata ? from : undefined }),
  );
}

it('keeps all metadata and history, wherever the first start was killed', async () => {
  let steps = 0;
  for (let wasKilled = true; wasKilled; steps++) {
    const from = await keepAlone('alone');
    const killed = await openMachine(dyingFileSystem(steps), from).catch(errorCode);
    wasKilled = killed === 'storage';
    if (killed instanceof KvStateMachine) await killed.close();
    const machine = await openMachine(nodeFileSystem, from);
    expect(await all(machine.state)).toEqual(now);
    expect(await all(machine.state, 3)).toEqual(before);
    expect(machine.group.groupId).toBe('group');
    await machine.close();
    expect((await readdir(directory)).sort()).toEqual(['snapshots', 'state']);
    await rm(join(directory, 'state'), { recursive: true });
  }
  expect(steps).toBeGreaterThan(8);
});

it('leaves the metadata usable by a single node if the bootstrap did not happen', async () => {
  const from = await keepAlone('alone');
  expect(await openMachine(dyingFileSystem(0), from).catch(errorCode)).toBe('storage');
  const kv = await LevelKv.open({ directory: from, nodeId: 'alone' });
  await kv.txn({ success: [put('c', '1')] });
  await kv.close();
  const machine = await openMachine(nodeFileSystem, from);
  expect(await all(machine.state)).toEqual([...now, 'c=1@5']);
  await machine.close();
});

async function initialMembers(count: number): Promise<(Parameters<typeof startNode>[1] & { name: string })[]> {
  const ports = await freePorts(count);
  const all = ports.map((port, i) => ({ name: `node-${i + 1}`, address: `127.0.0.1:${port}` }));
  return all.map(({ name }, i) => ({ name, listen: { host: '127.0.0.1', port: ports[i]! }, initialMembers: all }));
}

it('bootstraps a group from the metadata of one initial member', async () => {
  const from = await keepAlone('alone');
  const options = await initialMembers(3);
  nodes = await Promise.all(options.map((each, i) => startNode(directory, each, i === 1 ? from : undefined)));
  for (const { kv } of nodes) expect(await all(kv)).toEqual(now);
  for (const { node } of nodes) await expect.poll(() => node.group?.configuration.voters.length).toBe(3);
  // The group survives without the node that brought the metadata.
  await nodes[1]!.kv.close();
  const left = [nodes[0]!, nodes[2]!];
  await expect
    .poll(() => left[0]!.kv.txn({ success: [put('c', '1')] }).catch(errorCode))
    .toMatchObject({ revision: 5 });
  nodes = [...left, await restartNode(directory, nodes[1]!)];
  expect(await all(nodes[2]!.kv)).toEqual([...now, 'c=1@5']);
});

it('refuses metadata that the group would not adopt', async () => {
  const options = await initialMembers(2);
  const places = [await keepAlone('one'), await keepAlone('another')];
  const outcomes = await Promise.all(options.map((each, i) => startNode(directory, each, places[i]).catch(errorCode)));
  expect(outcomes).toEqual(['failed_precondition', 'failed_precondition']);
  const joining = { ...options[0]!, join: ['127.0.0.1:1'] };
  expect(await startNode(directory, joining, places[0]).catch(errorCode)).toBe('failed_precondition');
  expect((await readdir(directory)).filter((name) => !name.startsWith('node-')).sort()).toEqual(['another', 'one']);
});
