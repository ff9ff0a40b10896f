// Members that restart at another address, from a copied directory, or with an empty one.

import { cp, mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { textKey } from '../../../src/meta/keys.js';
import { bootstrapGroup, type StartedNode, startNode } from '../../support/cluster/raft-nodes.js';
import { freePorts } from '../../support/network/free-ports.js';

let directory: string;
let nodes: StartedNode[] = [];

beforeEach(async () => {
  directory = await mkdtemp(join(tmpdir(), 'cairn-addresses-'));
});

afterEach(async () => {
  await Promise.all(nodes.map(({ kv }) => kv.close()));
  await rm(directory, { recursive: true, force: true });
});

const listenOn = (port: number) => ({ host: '127.0.0.1', port });
const anyPort = listenOn(0);
const addressesAt = ({ node }: StartedNode) => node.group!.members.map(({ address }) => address).sort();

/** Checks that every node knows all addresses and accepts a write. */
async function expectSettled(): Promise<void> {
  const addresses = nodes.map(({ node }) => node.self.address).sort();
  for (const each of nodes) {
    await expect.poll(() => addressesAt(each)).toEqual(addresses);
    const put = { kind: 'put', key: textKey(each.name), value: textKey('') } as const;
    await expect.poll(() => each.kv.txn({ success: [put] }).then(() => true, String)).toBe(true);
  }
}

it('lets a voter and a learner move without flags that name the others', async () => {
  nodes = await bootstrapGroup(directory, 2);
  nodes.push(
    await startNode(directory, { name: 'data', listen: anyPort, votes: false, join: [nodes[0]!.node.self.address] }),
  );
  await expectSettled();
  // Without the voter that moves there is no quorum to record its address.
  for (const at of [1, 2]) {
    const { name, kv, options } = nodes[at]!;
    await kv.close();
    nodes[at] = await startNode(directory, { name, listen: anyPort, votes: options.votes ?? true });
    await expectSettled();
  }
});

it("lets all members move simultaneously, even to each other's addresses", async () => {
  nodes = await bootstrapGroup(directory, 3);
  await expectSettled();
  const ports = [...nodes.slice(1).map(({ options }) => options.listen.port), ...(await freePorts(1))];
  const initialMembers = nodes.map(({ name }, i) => ({ name, address: `127.0.0.1:${ports[i]}` }));
  await Promise.all(nodes.map(({ kv }) => kv.close()));
  nodes = await Promise.all(
    initialMembers.map(({ name, address }, i) =>
      startNode(directory, { name, listen: listenOn(ports[i]!), advertise: address, initialMembers }),
    ),
  );
  await expectSettled();
});

it('keeps a recorded host name that still leads to the node', async () => {
  const [port] = await freePorts(1);
  const [name, listen, address] = ['one', listenOn(port!), `localhost:${port}`];
  const first = await startNode(directory, { name, listen, advertise: address, initialMembers: [{ name, address }] });
  await first.kv.close();
  nodes = [await startNode(directory, { name, listen })];
  expect(nodes[0]!.node.self.address).toBe(address);
});

it('refuses a copy of the directory of a running member, and an empty directory under its name', async () => {
  nodes = await bootstrapGroup(directory, 2);
  const { name, options, kv } = nodes[1]!;
  await kv.close();
  await cp(join(directory, name), join(directory, 'copy', name), { recursive: true });
  // The copy does not know where the member is now, and the member runs without `--peers`.
  nodes[1] = await startNode(directory, { name, listen: anyPort });
  await expectSettled();
  await expect(startNode(join(directory, 'copy'), { name, listen: anyPort })).rejects.toMatchObject({
    code: 'failed_precondition',
    message: expect.stringContaining(`${name} is already running at ${nodes[1].node.self.address}`),
  });
  const initialMembers = options.initialMembers!.map((one) => (one.name === name ? nodes[1]!.node.self : one));
  await expect(
    startNode(join(directory, 'empty'), { name: 'node-1', listen: anyPort, initialMembers }),
  ).rejects.toThrow('cairn cluster replace node-1');
  await expectSettled();
});

it('logs a dead member once, by its name', async () => {
  nodes = await bootstrapGroup(directory, 2);
  await Promise.all(nodes.map(({ kv }) => kv.close()));
  const warnings: string[] = [];
  const logger = { info() {}, warn: (_fields: object, message: string) => void warnings.push(message) };
  nodes = [await startNode(directory, nodes[0]!.options, undefined, logger)];
  // By then it has campaigned more than once.
  await new Promise<void>((resolve) => nodes[0]!.node.onCutOff(resolve));
  await new Promise((resolve) => setTimeout(resolve, 1500));
  expect(warnings).toEqual([expect.stringContaining('node-2 at 127.0.0.1:')]);
});
