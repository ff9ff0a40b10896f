// Mutual TLS between nodes rejects a missing or expired certificate, one from another CA, and one that is not a node's.

import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { connect } from 'node:net';
import { createClient } from '@connectrpc/connect';
import { createGrpcTransport } from '@connectrpc/connect-node';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { Listeners } from '../../../src/base/async/listeners.js';
import { PeerService } from '../../../src/gen/cairn/raft/v1/peer_service_pb.js';
import { textKey } from '../../../src/meta/keys.js';
import type { PeerTls } from '../../../src/meta/raft/peer-links.js';
import { listenToPeers } from '../../../src/meta/raft/peer-listener.js';
import { bootstrapGroup, type StartedNode, startNode } from '../../support/cluster/raft-nodes.js';
import { type CertificateFile, useAuthority } from '../../support/network/certificates.js';
import { suiteDirectory } from '../../support/runner/suite-directory.js';

const directory = suiteDirectory('raft');
const authority = useAuthority();
const stranger = useAuthority();
let nodes: StartedNode[];

const pems = ({ cert, key }: CertificateFile) => ({ cert: readFileSync(cert, 'utf8'), key: readFileSync(key, 'utf8') });

beforeAll(async () => {
  const tls: PeerTls = { ...pems(authority.issue('node/OU=node')), ca: `${authority.trusted}` };
  nodes = await bootstrapGroup(directory, 3, { tls });
});

afterAll(() => Promise.all(nodes.map(({ kv }) => kv.close())));

async function hello(options: { readonly cert?: string; readonly key?: string }, scheme = 'https'): Promise<string> {
  const { address } = nodes[0]!.node.self;
  const nodeOptions = { ca: authority.trusted, ...options };
  const transport = createGrpcTransport({ baseUrl: `${scheme}://${address}`, nodeOptions });
  try {
    const { member } = await createClient(PeerService, transport).hello({});
    return member!.name;
  } catch {
    return 'refused';
  }
}

it('nodes can talk to each other', async () => {
  await nodes[0]!.kv.txn({ success: [{ kind: 'put', key: textKey('a'), value: textKey('b') }] });
  for (const { kv } of nodes) expect(await kv.get(textKey('a'))).toBeDefined();
});

it.each([
  ["a node's certificate", () => authority.issue('other/OU=node'), 'node-1'],
  ['no certificate', () => undefined, 'refused'],
  ["a client's certificate", () => authority.issue('ann'), 'refused'],
  ['one that has ended', () => authority.issue('node/OU=node', { days: 0 }), 'refused'],
  ['one of another authority', () => stranger.issue('node/OU=node'), 'refused'],
])('%s', async (_name, issue, want) => {
  const certificate = issue();
  expect(await hello(certificate === undefined ? {} : pems(certificate))).toBe(want);
});

it('plain text', async () => {
  expect(await hello({}, 'http')).toBe('refused');
});

it('a node with an expired certificate rejoins once it has a renewed one', async () => {
  const { options, kv } = nodes.pop()!;
  await kv.close();
  const tlsFor = (days: number) => ({ ...pems(authority.issue('node/OU=node', { days })), ca: `${authority.trusted}` });
  const renewals = new Listeners<[PeerTls]>();
  const warnings: string[] = [];
  const logger = { info() {}, warn: (_: object, message: string) => void warnings.push(message) };
  const node = await startNode(directory, { ...options, tls: tlsFor(0) }, undefined, logger, renewals);
  nodes.push(node);
  await expect.poll(() => warnings.join()).toContain('refuses this node');
  renewals.emit(tlsFor(1));
  const put = () => node.kv.txn({ success: [{ kind: 'put', key: textKey('renewed'), value: textKey('yes') }] });
  await expect.poll(put).toMatchObject({ succeeded: true });
});

it('closes although a peer never closes its side, as when that peer hangs', async () => {
  const listener = await listenToPeers(nodes[0]!.node, { listen: { host: '127.0.0.1', port: 0 }, tls: undefined });
  const peer = connect({ host: '127.0.0.1', port: listener.port, allowHalfOpen: true });
  onTestFinished(() => void peer.destroy());
  peer.on('error', () => {});
  await once(peer, 'data');
  await expect(listener.close()).resolves.toBeUndefined();
});
