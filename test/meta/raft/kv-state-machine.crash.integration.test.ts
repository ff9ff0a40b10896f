// The power fails at each step of a first start, a take-over, and a snapshot's way from the leader to a follower. The
// node must come back with the state before the step or after it, and with the latter once the step has resolved.

import { promisify } from 'node:util';
import { create } from '@bufbuild/protobuf';
import { describe, expect, it, onTestFinished } from 'vitest';
import { FetchSnapshotResponseSchema } from '../../../src/gen/cairn/raft/v1/peer_service_pb.js';
import { readSmallFile } from '../../../src/lib/log/small-file.js';
import { initialGroup } from '../../../src/lib/raft/recovery.js';
import { prefixRange, textKey } from '../../../src/meta/keys.js';
import { KvState } from '../../../src/meta/kv-state.js';
import { LevelKv } from '../../../src/meta/level-kv.js';
import { encodeCommand } from '../../../src/meta/raft/command-codec.js';
import { fetchSnapshot } from '../../../src/meta/raft/fetch-snapshot.js';
import { KvStateMachine } from '../../../src/meta/raft/kv-state-machine.js';
import type { PeerClient } from '../../../src/meta/raft/peer-calls.js';
import type { SnapshotFile } from '../../../src/meta/raft/snapshot-file.js';
import { SnapshotStore } from '../../../src/meta/raft/snapshot-store.js';
import { type CrashPoint, crashPoints } from '../../support/disk/crash-points.js';
import { FaultFileSystem } from '../../support/disk/fault-file-system.js';
import { ManualClock } from '../../support/time/manual-clock.js';
import { FileRowDb } from './file-row-db.js';

const group = { ...initialGroup([1], 1), groupId: 'group', members: [{ id: 1, name: 'a', address: 'a:1' }] };
/** The value is long enough for a crash to tear it. */
const put = (key: string) => ({
  success: [{ kind: 'put' as const, key: textKey(key), value: textKey(key.repeat(600)) }],
});

type TestNode = Awaited<ReturnType<typeof openNode>>;

/** Like a server, it adopts `/data/meta` if it has no state yet. */
async function openNode(fs: FaultFileSystem) {
  const snapshots = await SnapshotStore.open(fs, '/data/raft/snapshots');
  const machine = await KvStateMachine.open(
    {
      fs,
      directory: '/data/raft/state',
      snapshots,
      clock: new ManualClock(),
      openDb: (directory) => FileRowDb.open(fs, directory),
      onReplaced: () => {},
      onGroup: () => {},
      refuse: () => {},
    },
    async () => ({ group, metadata: (await fs.list('/data')).includes('meta') ? '/data/meta' : undefined }),
  );
  return { fs, snapshots, machine };
}

async function nodeWith(keys: readonly string[]): Promise<TestNode> {
  const node = await openNode(new FaultFileSystem());
  onTestFinished(() => node.machine.close());
  await node.machine.applyAll(
    keys.map((key, at) => ({
      index: group.index + 1 + at,
      term: 1,
      kind: 'command',
      version: 1,
      data: encodeCommand({ kind: 'txn', txn: put(key) }),
    })),
  );
  return node;
}

async function rowsOf(kv: Pick<LevelKv, 'range'>): Promise<string[]> {
  const { items } = await kv.range(prefixRange(textKey('')), {});
  return items.map(({ key, value, revision }) => `${Buffer.from(key)}@${revision}=${Buffer.from(value)}`);
}

async function stateOf({ machine }: TestNode) {
  return { index: machine.group.index, rows: await rowsOf(machine.state) };
}

/** Starts and stops a node, and returns the state that it had. */
async function restart(fs: FaultFileSystem) {
  const node = await openNode(fs);
  return stateOf(node).finally(() => node.machine.close());
}

describe('a first start', () => {
  const files = ['/data/raft/state/1/log', '/data/raft/state/CURRENT'];

  async function expectStarts({ fs, isDone, label }: CrashPoint, rows: readonly string[]): Promise<void> {
    if (isDone) expect(fs.paths(), label).toEqual(files);
    await expect(restart(fs), label).resolves.toEqual({ index: group.index, rows });
    expect(fs.paths(), label).toEqual(files);
  }

  async function singleNode() {
    const fs = new FaultFileSystem();
    const kv = new LevelKv(await KvState.open(await FileRowDb.open(fs, '/data/meta')), 'alone');
    for (const key of ['a', 'b', 'a']) await kv.txn(put(key));
    return { fs, rows: await rowsOf(kv).finally(() => kv.close()) };
  }

  it('creates an empty state', async () => {
    const fs = new FaultFileSystem();
    for (const point of await crashPoints(fs, () => restart(fs))) await expectStarts(point, []);
  });

  it('takes over the metadata of a single node', async () => {
    const { fs, rows } = await singleNode();
    for (const point of await crashPoints(fs, () => restart(fs))) await expectStarts(point, rows);
  });

  it('completes a take-over although the next start crashes too', async () => {
    const { fs, rows } = await singleNode();
    for (const first of await crashPoints(fs, () => restart(fs), 3)) {
      for (const second of await crashPoints(first.fs, () => restart(first.fs), 3)) {
        await expectStarts({ ...second, label: `${first.label}, then ${second.label}` }, rows);
      }
    }
  });
});

describe('a snapshot', () => {
  const make = ({ machine }: TestNode) => promisify(machine.makeSnapshot.bind(machine))();
  const install = ({ machine }: TestNode, file: SnapshotFile, leader: TestNode) =>
    promisify(machine.install.bind(machine))(file, leader.machine.group);

  async function offerOf({ snapshots, machine }: TestNode) {
    const { snapshot, file } = await snapshots.openSnapshot(machine.group.index);
    const content = Buffer.alloc(snapshot.bytes);
    await file.read(content, 0).finally(() => file.close());
    return { ...snapshot, content };
  }

  /** `change` alters the bytes on their way. */
  async function fetch({ fs, snapshots }: TestNode, leader: TestNode, change = (sent: Uint8Array) => sent) {
    const { hash, bytes, content } = await offerOf(leader);
    const client: Pick<PeerClient, 'fetchSnapshot'> = {
      async *fetchSnapshot() {
        const sent = change(content);
        for (let at = 0; at < sent.length; at += 1000) {
          yield create(FetchSnapshotResponseSchema, { hash, bytes: BigInt(bytes), data: sent.subarray(at, at + 1000) });
        }
      },
    };
    const { index, groupId } = leader.machine.group;
    const target = { fs, path: snapshots.newPath(index) };
    return fetchSnapshot(client, { groupId, from: 2n, index }, target, new AbortController().signal);
  }

  async function pair() {
    const [leader, follower] = [await nodeWith(['a', 'b', 'c']), await nodeWith(['a'])];
    await make(leader);
    return { leader, follower };
  }

  /** A snapshot file is whole or absent, and a restart removes it and changes nothing else. */
  async function expectStored(points: readonly CrashPoint[], node: TestNode, content: Buffer): Promise<void> {
    const state = await stateOf(node);
    const path = node.fs.paths().find((each) => each.endsWith('.snapshot'))!;
    for (const { fs, isDone, label } of points) {
      const found = await readSmallFile(fs, path);
      if (isDone || found !== undefined) expect(found?.equals(content), label).toBe(true);
      await expect(restart(fs), label).resolves.toEqual(state);
      expect(await fs.list('/data/raft/snapshots'), label).toEqual([]);
    }
  }

  it('is written whole or not at all', async () => {
    const leader = await nodeWith(['a', 'b', 'c']);
    const points = await crashPoints(leader.fs, () => make(leader));
    await expectStored(points, leader, (await offerOf(leader)).content);
  });

  it('is fetched whole or not at all', async () => {
    const { leader, follower } = await pair();
    const points = await crashPoints(follower.fs, () => fetch(follower, leader));
    await expectStored(points, follower, (await offerOf(leader)).content);
  });

  it('is installed whole or not at all, and can then be installed again', async () => {
    const { leader, follower } = await pair();
    const [before, after] = [await stateOf(follower), await stateOf(leader)];
    const file = await fetch(follower, leader);
    for (const { fs, isDone, label } of await crashPoints(follower.fs, () => install(follower, file, leader))) {
      await expect(restart(fs), label).resolves.toBeOneOf(isDone ? [after] : [before, after]);
      const node = await openNode(fs);
      await install(node, await fetch(node, leader), leader);
      expect(await stateOf(node), label).toEqual(after);
      expect(fs.paths(), label).toEqual([expect.stringMatching(/state\/\d\/log$/), '/data/raft/state/CURRENT']);
      await node.machine.close();
    }
  });

  it.each<[string, (sent: Uint8Array) => Uint8Array]>([
    ['changed', (sent) => sent.with(100, sent[100]! ^ 1)],
    ['short', (sent) => sent.subarray(0, -1)],
    ['long', (sent) => Buffer.concat([sent, sent])],
    ['empty', () => new Uint8Array(0)],
  ])('is refused and removed if it arrives %s', async (_, change) => {
    const { leader, follower } = await pair();
    await expect(fetch(follower, leader, change)).rejects.toMatchObject({ code: 'corrupt' });
    expect(await follower.fs.list('/data/raft/snapshots')).toEqual([]);
  });

  it('replaces another at the same index, and makes its directory again', async () => {
    const { leader, follower } = await pair();
    await make(leader);
    expect(await leader.fs.list('/data/raft/snapshots')).toHaveLength(1);
    await follower.fs.removeDirectory('/data/raft/snapshots');
    await install(follower, await fetch(follower, leader), leader);
    expect(await stateOf(follower)).toEqual(await stateOf(leader));
  });
});
