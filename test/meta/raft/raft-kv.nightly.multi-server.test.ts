import { getEventListeners } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { errorCode } from '../../../src/base/errors.js';
import type { KvEntry } from '../../../src/meta/apply-entries.js';
import { prefixRange, textKey } from '../../../src/meta/keys.js';
import type { KvStore } from '../../../src/meta/kv.js';
import { KvState } from '../../../src/meta/kv-state.js';
import { RaftKv } from '../../../src/meta/raft/raft-kv.js';
import type { RaftNode } from '../../../src/meta/raft/raft-node.js';
import { bootstrapGroup, restartNode, type StartedNode, startNode } from '../../support/cluster/raft-nodes.js';
import { MemoryRowDb } from '../../support/metadata/memory-row-db.js';
import { freePorts } from '../../support/network/free-ports.js';
import { collectGarbage } from '../../support/runner/collect-garbage.js';

let directory: string;
let nodes: StartedNode[];

beforeEach(async () => {
  directory = await mkdtemp(join(tmpdir(), 'cairn-raft-'));
  nodes = [];
});

afterEach(async () => {
  await Promise.all(nodes.map(({ kv }) => kv.close()));
  await rm(directory, { recursive: true });
});

const put = (key: string, value = '') => ({ kind: 'put' as const, key: textKey(key), value: textKey(value) });
const write = (kv: KvStore, key: string, value = '') => kv.txn({ success: [put(key, value)] });
const read = async (kv: KvStore, key: string) => {
  const found = await kv.get(textKey(key));
  return found && new TextDecoder().decode(found.value);
};

async function leader(): Promise<StartedNode> {
  await expect.poll(() => nodes.filter(({ node }) => node.status().role === 'leader').length).toBe(1);
  return nodes.find(({ node }) => node.status().role === 'leader')!;
}

const others = (one: StartedNode) => nodes.filter((node) => node !== one);

it('bootstraps a group of three, in which every node serves every call', async () => {
  nodes = await bootstrapGroup(directory, 3);
  for (const [i, { kv }] of nodes.entries()) {
    const { revision } = await write(kv, 'key', `${i}`);
    for (const other of nodes) {
      expect(await read(other.kv, 'key')).toBe(`${i}`);
      expect(await other.kv.get(textKey('key'))).toMatchObject({ revision });
    }
  }
  const statuses = await Promise.all(nodes.map(({ kv }) => kv.status()));
  expect(statuses.filter(({ role }) => role === 'leader').length).toBe(1);
  expect(new Set(statuses.map(({ leaderId }) => leaderId)).size).toBe(1);
  for (const { nodeId, peers } of statuses) {
    const names = ['node-1', 'node-2', 'node-3'].filter((name) => name !== nodeId);
    expect(peers.map((peer) => peer.nodeId).sort()).toEqual(names);
  }
});

it('does not leak a watch on a long-lived signal', async () => {
  nodes = await bootstrapGroup(directory, 1);
  const { kv } = nodes[0]!;
  const { revision } = await write(kv, 'key');
  const { signal } = new AbortController();
  for (let i = 0; i < 10; i++) {
    for await (const _ of kv.watch(prefixRange(textKey('key')), { from: revision, signal })) break;
  }
  // Where Node keeps the signals that `AbortSignal.any` has made of this one. It drops those that have no listener.
  const symbol = Object.getOwnPropertySymbols(signal).find(({ description }) => description === 'kDependantSignals');
  const dependants = Reflect.get(signal, symbol!) as Set<unknown>;
  await expect.poll(() => collectGarbage().then(() => dependants.size)).toBe(0);
  expect(getEventListeners(signal, 'abort')).toEqual([]);
});

it('survives the loss of its leader, which catches up when it returns', async () => {
  nodes = await bootstrapGroup(directory, 3);
  const first = await leader();
  await write(first.kv, 'before', 'yes');
  await first.kv.close();
  const rest = others(first);
  await expect
    .poll(() =>
      write(rest[0]!.kv, 'meanwhile', 'yes').then(
        () => true,
        () => false,
      ),
    )
    .toBe(true);
  expect(await read(rest[1]!.kv, 'before')).toBe('yes');
  const back = await restartNode(directory, first);
  nodes = [...rest, back];
  expect(await read(back.kv, 'meanwhile')).toBe('yes');
});

it('does not wait for a hung leader once there is a new one', async () => {
  nodes = await bootstrapGroup(directory, 3);
  const first = await leader();
  const [second, third] = others(first);
  const hanging = vi.spyOn(first.node.requests, 'proposeForPeer').mockReturnValue(new Promise(() => {}));
  const lost = write(second!.kv, 'key', 'lost').catch(errorCode);
  await expect.poll(() => hanging.mock.calls.length).toBe(1);
  expect(first.node.requests.transferLeadership(third!.node.self.id)).toBe(true);
  // When its time is up, a call fails with `timeout`.
  expect(await lost).toBe('unavailable');
  await write(second!.kv, 'key', 'found');
  expect(await read(third!.kv, 'key')).toBe('found');
});

it('fails an endsWhenCutOff watch when the node is partitioned', async () => {
  nodes = await bootstrapGroup(directory, 3);
  const [isolated, ...rest] = nodes as [StartedNode, ...StartedNode[]];
  const { revision } = await write(isolated.kv, 'key');
  const watch = (endsWhenCutOff: boolean) =>
    isolated.kv.watch(prefixRange(textKey('key')), { from: revision, endsWhenCutOff })[Symbol.asyncIterator]();
  const [relying, waiting] = [watch(true), watch(false)];
  for (const each of [relying, waiting]) expect((await each.next()).value).toMatchObject({ revision });
  const next = waiting.next();
  await Promise.all(rest.map(({ kv }) => kv.close()));
  expect(await relying.next().catch(errorCode)).toBe('unavailable');
  // Watches that start later fail too.
  expect(await watch(true).next().catch(errorCode)).toBe('unavailable');
  nodes = [isolated, ...(await Promise.all(rest.map((node) => restartNode(directory, node))))];
  await write(nodes[1]!.kv, 'key', 'again');
  expect((await next).value).toMatchObject({ events: [{ kind: 'put' }] });
});

it('continues a watch of a quiet range across a snapshot that lacks its history', async () => {
  const put = (index: number, key: string): KvEntry => {
    const operation = { kind: 'put' as const, key: textKey(key), value: textKey('') };
    return { index, command: { kind: 'txn', txn: { success: [operation] } } };
  };
  const entries = [1, 2, 3].map((index) => put(index, 'loud'));
  const open = async (...more: KvEntry[]) => {
    const state = await KvState.open(new MemoryRowDb());
    await state.apply([...entries, ...more]);
    return state;
  };
  const first = await open();
  const changes = vi.spyOn(first, 'changes');
  const node = { state: first, onCutOff: () => () => {}, close: () => node.state.close() };
  const kv = new RaftKv(node as unknown as RaftNode);
  const next = kv.watch(prefixRange(textKey('quiet')), { from: 2 }).next();
  await expect.poll(() => changes.mock.settledResults.at(-1)).toMatchObject({ value: { through: 4 } });
  node.state = await open({ index: 4, command: { kind: 'compact', revision: 4 } });
  await first.close();
  await node.state.apply([put(5, 'quiet')]);
  expect((await next).value).toMatchObject({ revision: 5 });
  await kv.close();
});

it('keeps all data when all nodes stop together', async () => {
  nodes = await bootstrapGroup(directory, 3);
  await Promise.all(Array.from({ length: 200 }, (_, i) => write(nodes[i % 3]!.kv, `key ${i}`, `${i}`)));
  await Promise.all(nodes.map(({ kv }) => kv.close()));
  nodes = await Promise.all(nodes.map((node) => restartNode(directory, node)));
  const { items } = await nodes[0]!.kv.range(prefixRange(textKey('key ')));
  expect(items.length).toBe(200);
});

it('catches a node up by snapshot after log compaction', async () => {
  nodes = await bootstrapGroup(directory, 3);
  const late = others(await leader())[0]!;
  const watch = late.kv.watch(prefixRange(textKey('big')), { from: 1 })[Symbol.asyncIterator]();
  await late.kv.close();
  await expect(watch.next().catch(errorCode)).resolves.toBe('unavailable');
  const present = others(late);
  // More than the log keeps.
  const value = 'x'.repeat(1_000_000);
  for (let i = 0; i < 40; i++) await write(present[0]!.kv, `big ${i % 5}`, value);
  const back = await restartNode(directory, late);
  nodes = [...present, back];
  // On a busy machine the group may have to find a leader first.
  const counted = () => back.kv.count(prefixRange(textKey('big'))).catch(errorCode);
  await expect.poll(counted).toBe(5);
  expect(back.node.status().firstIndex).toBeGreaterThan(2);
  // The snapshot includes the history.
  const again = back.kv.watch(prefixRange(textKey('big')), { from: 1 })[Symbol.asyncIterator]();
  for (let i = 0; i < 40; i++) expect((await again.next()).value?.events.length).toBe(1);
  await again.return?.(undefined as never);
});

it('rejects a node that does not support the cluster version', async () => {
  nodes = await bootstrapGroup(directory, 3, { versionMax: 2 });
  const first = await leader();
  await expect.poll(() => first.node.requests.raiseVersion(2).catch(errorCode)).toBeUndefined();
  const [port] = await freePorts(1);
  const older = { name: 'node-4', listen: { host: '127.0.0.1', port: port! }, join: [first.node.self.address] };
  await expect(startNode(directory, { ...older, versionMax: 1 })).rejects.toMatchObject({
    code: 'failed_precondition',
  });
  // A node that skips its own check is refused by the leader, through a member that forwards the request.
  const member = { id: 4, name: 'node-4', address: '127.0.0.1:1' };
  const asking = others(first)[0]!.node.requests.changeMembers([{ kind: 'learner', member, versionMax: 1 }]);
  await expect(asking).rejects.toMatchObject({ code: 'failed_precondition' });
  expect(first.node.group?.members.length).toBe(3);
  // Nor can a member restart with an older release.
  const back = others(first)[0]!;
  await write(first.kv, 'before', 'yes');
  expect(await read(back.kv, 'before')).toBe('yes');
  await back.kv.close();
  nodes = others(back);
  await expect(startNode(directory, { ...back.options, versionMax: 1 })).rejects.toMatchObject({
    code: 'failed_precondition',
  });
  nodes.push(await restartNode(directory, back), await startNode(directory, { ...older, versionMax: 2 }));
  await write(nodes[3]!.kv, 'after', 'yes');
});

it('supports learners, which replicate everything and never vote', async () => {
  nodes = await bootstrapGroup(directory, 3);
  const [port] = await freePorts(1);
  const options = { name: 'data-1', listen: { host: '127.0.0.1', port: port! }, votes: false };
  await expect(startNode(directory, options)).rejects.toMatchObject({ code: 'failed_precondition' });
  const data = await startNode(directory, { ...options, join: [nodes[0]!.node.self.address] });
  nodes.push(data);
  await write(data.kv, 'key', 'value');
  expect(await read(data.kv, 'key')).toBe('value');
  expect(await data.kv.status()).toMatchObject({ role: 'learner' });

  // A voter that is reconfigured as a learner gives up its vote.
  const first = await leader();
  await first.kv.close();
  const back = await startNode(directory, { ...first.options, votes: false });
  nodes = [...others(first), back];
  const learners = () => back.node.group?.configuration.learners;
  await expect.poll(learners).toEqual([data.node.self.id, back.node.self.id].sort((a, b) => a - b));
  await write(back.kv, 'key', 'again');
  expect(await read(data.kv, 'key')).toBe('again');
});

it('adds and removes members, and refuses non-members', async () => {
  nodes = await bootstrapGroup(directory, 3);
  const [port] = await freePorts(1);
  const listen = { host: '127.0.0.1', port: port! };
  const join = [nodes[0]!.node.self.address];
  await write(nodes[0]!.kv, 'before', 'yes');
  const fourth = await startNode(directory, { name: 'node-4', listen, join });
  nodes.push(fourth);
  expect(await read(fourth.kv, 'before')).toBe('yes');
  await expect.poll(() => fourth.node.group?.configuration.voters.length).toBe(4);

  const gone = nodes[1]!;
  await nodes[0]!.node.requests.changeMembers([{ kind: 'remove', member: gone.node.self }]);
  await expect.poll(() => fourth.node.group?.configuration.voters.includes(gone.node.self.id)).toBe(false);
  expect(fourth.node.group?.members.map(({ name }) => name).sort()).toEqual(['node-1', 'node-3', 'node-4']);
  await expect.poll(() => write(gone.kv, 'late').catch(errorCode)).toBe('unavailable');
  await write(fourth.kv, 'after', 'yes');
  expect(await read(nodes[0]!.kv, 'after')).toBe('yes');
});
