// A node whose peers are silent through its own fault, on the Raft thread that a server uses.

import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { startRaftThread } from '../../../src/server/threads/raft-thread.js';
import { bootstrapGroup, type StartedNode, startNode } from '../../support/cluster/raft-nodes.js';
import { freePorts } from '../../support/network/free-ports.js';

let directory: string;
let nodes: StartedNode[] = [];

beforeEach(async () => {
  directory = await mkdtemp(join(tmpdir(), 'cairn-own-fault-'));
  nodes = await bootstrapGroup(directory, 3);
  await Promise.all(nodes.map(({ node }) => node.requests.readable()));
  await nodes[2]!.kv.close();
});

afterEach(async () => {
  await Promise.all(nodes.map(({ kv }) => kv.close()));
  await rm(directory, { recursive: true, force: true });
});

it('a removed node does not start', async () => {
  const { name, node, options } = nodes[2]!;
  const remove = () => nodes[0]!.node.requests.changeMembers([{ kind: 'remove', member: node.self }]);
  await expect.poll(() => remove().then(() => true, String)).toBe(true);
  const starting = startRaftThread({
    data: {
      directory: join(directory, name),
      metadata: undefined,
      options: { initialMembers: [], join: [], votes: true, tls: undefined, ...options },
    },
    logger: { info() {}, warn() {}, fatal() {} },
    onFailed() {},
    // Threads load only compiled code.
    script: new URL('../../../dist/server/threads/raft-worker.js', import.meta.url),
  });
  await expect(starting).rejects.toMatchObject({
    code: 'failed_precondition',
    message: expect.stringContaining('removed from the group'),
  });
});

it('a node that announces its old address names that, until its peers are really gone', async () => {
  const { name, node } = nodes[2]!;
  const [port] = await freePorts(1);
  const options = { name, listen: { host: '127.0.0.1', port: port! }, advertise: node.self.address };
  const onWaiting = vi.fn();
  nodes[2] = await startNode(directory, options, undefined, undefined, undefined, { onWaiting });
  const peers = expect.arrayContaining(['node-1', 'node-2']);
  await expect.poll(() => onWaiting.mock.lastCall).toMatchObject([peers, { kind: 'unreachable' }]);
  await Promise.all(nodes.slice(0, 2).map(({ kv }) => kv.close()));
  await expect.poll(() => onWaiting.mock.lastCall).toEqual([peers, undefined]);
});

it('a node names those of the asked peers that do not respond', async () => {
  const [{ node }, , stopped] = nodes as [StartedNode, StartedNode, StartedNode];
  expect(await node.unreachedPeers(['node-2', 'node-3'], 60_000)).toEqual([
    { name: 'node-3', address: stopped.node.self.address },
  ]);
  expect(await node.unreachedPeers(['node-2'], 60_000)).toEqual([]);
});
