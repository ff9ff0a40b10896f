// Access control on the peer port of a group that has accounts.

import { readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { Code } from '@connectrpc/connect';
import { expect, it } from 'vitest';
import { frameTypes } from '../../../src/lib/http2/protocol.js';
import { textKey } from '../../../src/meta/keys.js';
import { withPeerClient } from '../../support/cluster/peer-client.js';
import { bootstrapGroup, restartNode, type StartedNode, startNode } from '../../support/cluster/raft-nodes.js';
import { RawHttp2, request } from '../../support/protocols/raw-http2.js';
import { withDirectory } from '../../support/stores/local-store.js';

const account = textKey('auth/account/root');
const addAccount = ({ kv }: StartedNode) => kv.txn({ success: [{ kind: 'put', key: account, value: textKey('{}') }] });
const hasAccount = async ({ kv }: StartedNode) => (await kv.get(account).catch(() => undefined)) !== undefined;
const hello = ({ node }: StartedNode) => withPeerClient(node.self.address, (client) => client.hello({}));

function withGroup(count: number, work: (nodes: StartedNode[], directory: string) => Promise<void>) {
  return withDirectory(async (directory) => {
    const nodes = await bootstrapGroup(directory, count);
    try {
      await expect.poll(() => nodes[0]!.node.requests.readable().then(() => true)).toBe(true);
      await work(nodes, directory);
    } finally {
      await Promise.all(nodes.map(({ kv }) => kv.close()));
    }
  });
}

it('refuses strangers once an account exists, and admits a member that was down', () =>
  withGroup(3, async (nodes, directory) => {
    const [first, , away] = nodes as [StartedNode, StartedNode, StartedNode];
    const { groupId } = await hello(first);
    expect(groupId).not.toBe('');
    await away.kv.close();
    await expect.poll(() => addAccount(first)).toMatchObject({ succeeded: true });
    nodes[2] = await restartNode(directory, away);
    for (const node of nodes) {
      await expect.poll(() => hasAccount(node)).toBe(true);
      await expect(hello(node)).rejects.toMatchObject({ code: Code.Unauthenticated });
    }
    await withPeerClient(first.node.self.address, async (client) => {
      const guess = { groupId: '0'.repeat(16), from: BigInt(away.node.self.id) };
      const calls = [
        client.progress(guess),
        client.propose(guess),
        client.changeMembers(guess),
        client.raiseVersion(guess),
        client.fetchSnapshot(guess)[Symbol.asyncIterator]().next(),
      ];
      const refused = { status: 'rejected', reason: { code: Code.PermissionDenied } };
      expect(await Promise.allSettled(calls)).toMatchObject(calls.map(() => refused));
    });
  }));

it("admits a new node that can read a member's secret, and no other", () =>
  withGroup(1, async (nodes, directory) => {
    const first = nodes[0]!;
    await addAccount(first);
    const enter = async (name: string, joinSecretFile?: string) => {
      const listen = { host: '127.0.0.1', port: 0 };
      nodes.push(await startNode(directory, { name, listen, join: [first.node.self.address], joinSecretFile }));
      await expect.poll(() => hasAccount(nodes.at(-1)!)).toBe(true);
    };
    await enter('same-user');

    const [original, copy, wrong] = [first.node.secretPath, join(directory, 'copy'), join(directory, 'wrong')];
    // As an editor may save it.
    await writeFile(copy, `\uFEFF${JSON.stringify(JSON.parse(await readFile(original, 'utf8')), null, 2)}`, 'utf16le');
    await writeFile(wrong, JSON.stringify({ secret: '0'.repeat(16), port: 1 }));
    const refused = { code: 'failed_precondition', message: expect.stringContaining('--join-secret-file') };
    // The file of another port is not sent, although it has the secret.
    await writeFile(original, JSON.stringify({ secret: first.node.group!.groupId, port: 1 }));
    await expect(enter('misled')).rejects.toMatchObject(refused);
    await rm(original);
    await expect(enter('stranger')).rejects.toMatchObject(refused);
    await expect(enter('guesser', wrong)).rejects.toMatchObject({
      ...refused,
      message: expect.stringContaining('another group'),
    });
    await expect(enter('typo', original)).rejects.toMatchObject({ code: 'invalid_argument' });
    await enter('other-machine', copy);
    expect(first.node.group!.members.map(({ name }) => name).sort()).toEqual(['node-1', 'other-machine', 'same-user']);
  }));

it('survives a request with a host that no URL can have', () =>
  withGroup(1, async ([node]) => {
    const client = RawHttp2.open(Number(node!.node.self.address.split(':')[1]));
    const path = '/cairn.raft.v1.PeerService/Hello';
    client.send(request(1, { ':path': path, ':authority': 'a:b', 'content-type': 'application/grpc' }));
    await expect.poll(() => client.of(frameTypes.headers, 1)).toHaveLength(1);
    expect(client.fields(client.of(frameTypes.headers, 1)[0]!)).toContain(':status: 400');
    client.socket.destroy();
    expect((await hello(node!)).groupId).not.toBe('');
  }));
