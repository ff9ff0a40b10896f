// Calls between nodes, through the client listener, with and without worker threads.

import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fromBinary } from '@bufbuild/protobuf';
import { createClient } from '@connectrpc/connect';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { NodeToken, nodeTokenHeader } from '../../src/api/auth/node-tokens.js';
import { SignedTokens } from '../../src/api/auth/signed-tokens.js';
import { openSigningKeys, type SigningKeys } from '../../src/api/auth/signing-keys.js';
import { permissionOfMethod } from '../../src/api/rpc/call/method-rules.js';
import { systemClock } from '../../src/base/clock.js';
import { errorCode, errorReason } from '../../src/base/errors.js';
import { envelopeOf } from '../../src/base/network/envelope.js';
import { systemRandom } from '../../src/base/random.js';
import type { CairnClient } from '../../src/client/cairn-client.js';
import { connect } from '../../src/client/connect.js';
import { transportOver } from '../../src/client/grpc/connect-transport.js';
import { GrpcConnection } from '../../src/client/grpc/grpc-connection.js';
import { openNodeTransport } from '../../src/client/node-transport.js';
import { Peers } from '../../src/client/peers.js';
import { addressOf } from '../../src/client/transport/address.js';
import { AgentService } from '../../src/gen/cairn/v1/agent_service_pb.js';
import { BlobService } from '../../src/gen/cairn/v1/blob_service_pb.js';
import { ClusterService } from '../../src/gen/cairn/v1/cluster_service_pb.js';
import { ContentAddressableStorage } from '../../src/gen/zako/v1/cas/cas_pb.js';
import { Protocol } from '../../src/gen/zako/v1/net/net_pb.js';
import { digestBlob } from '../../src/lib/blake3/hasher.js';
import { nodeFileSystem } from '../../src/lib/log/node-file-system.js';
import { openMetadata } from '../../src/server/backend/open-metadata.js';
import { serverConfig } from '../../src/server/config/config.js';
import { createLogger } from '../../src/server/config/logger.js';
import { type RunningServer, startServer } from '../../src/server/server.js';
import { openStoreFile } from '../../src/store/cas/store-file.js';
import { password } from '../support/access/accounts.js';
import { methods, ruleOf } from '../support/access/permission-table.js';
import { useAuthority } from '../support/network/certificates.js';
import { startCuttingProxy } from '../support/network/cutting-proxy.js';
import { seededRandom } from '../support/simulation/random.js';

const random = seededRandom(16);
const emptyMessage = envelopeOf(new Uint8Array(0));

const authority = useAuthority();

/** The server is the node `other`. Its address is also that of the node `absent`. */
function peersAt(url: string, token: () => Promise<string>): Peers {
  return new Peers({
    urlOf: (nodeId) => (['other', 'absent'].includes(nodeId) ? url : undefined),
    token,
    clock: systemClock,
    durability: 'disk',
    currentTls: () => ({ ca: authority.trusted }),
  });
}

/** The keys of a server that has not been started yet. */
async function firstKeys(data: string): Promise<SigningKeys> {
  const directory = await openStoreFile({ fs: nodeFileSystem, directory: data, random: systemRandom });
  const metadata = await openMetadata({
    config: serverConfig({ data }),
    logger: createLogger('silent'),
    clock: systemClock,
  });
  try {
    return await openSigningKeys({ kv: metadata.kv, random: systemRandom });
  } finally {
    await metadata.close();
    await directory.release();
  }
}

describe.each([
  { name: 'no workers', workers: 0, fastPath: true, isSecured: false },
  { name: 'workers', workers: 2, fastPath: true, isSecured: false },
  { name: 'a worker, accounts and TLS, but no fast path', workers: 1, fastPath: false, isSecured: true },
])('a node with $name', ({ workers, fastPath, isSecured }) => {
  let directory: string;
  let server: RunningServer;
  let url: string;
  let client: CairnClient;
  let peers: Peers;
  let token: NodeToken;

  beforeAll(async () => {
    directory = await mkdtemp(join(tmpdir(), 'cairn-nodes-'));
    const listen = [{ protocol: 'all' as const, host: '127.0.0.1', port: 0 }];
    const config = { listen, workers, fastPath, logLevel: 'silent' as const, drainMilliseconds: 0 };
    const tls = isSecured ? { ...authority.server, clientCa: undefined, clientAccount: undefined } : undefined;
    const clientAdvertise = { ip: '192.0.2.1', port: 443 };
    const data = join(directory, 'data');
    const keys = await firstKeys(data);
    server = await startServer(serverConfig({ ...config, data, nodeId: 'other', clientAdvertise, tls }));
    url = server.listeners[0]!.url;
    client = connect(url, { ca: authority.trusted });
    if (isSecured) {
      await (await client.accounts()).addAccount({ name: 'root', password, roles: ['admin'] });
      client.close();
      client = connect(url, { ca: authority.trusted, user: 'root', password });
    }
    const signed = new SignedTokens({ keys, clock: systemClock });
    token = new NodeToken({ signed, clock: systemClock, nodeId: 'tester', keyGeneration: () => 0 });
    peers = peersAt(url, () => token.text());
  });
  afterAll(async () => {
    peers.close();
    client.close();
    await server.close();
    await rm(directory, { recursive: true, force: true });
  });

  it('lets another node write, read and delete', async () => {
    const store = peers.storeOf('other');
    for (const bytes of [random.bytes(900), random.bytes(300_000)]) {
      const { digest } = await store.write(bytes);
      const handle = await store.open(digest.hash);
      expect(Buffer.from(await handle!.read({ start: 0, end: bytes.length })).equals(bytes)).toBe(true);
      expect(await client.stat([digest.hash])).toMatchObject([{ size: bytes.length }]);
      expect(await store.delete([digest.hash])).toEqual([true]);
      expect(await store.stat([digest.hash])).toEqual([undefined]);
    }
  });

  it('accepts no other caller as a node', async () => {
    const strangers = peersAt(url, async () => 'x.y.z');
    const bytes = random.bytes(500);
    await expect(strangers.storeOf('other').write(bytes)).rejects.toMatchObject({
      code: 'unavailable',
      cause: { code: 'unauthenticated' },
    });
    await expect(strangers.storeOf('other').list({ limit: 1 })).rejects.toMatchObject({ code: 'unavailable' });
    strangers.close();
    expect(await client.stat([digestBlob(bytes).hash])).toEqual([undefined]);
    // Without accounts, this is the only thing that a client may not do.
    const transport = openNodeTransport(url, { ca: authority.trusted });
    const agent = createClient(AgentService, transportOver(transport));
    await expect(agent.describe({})).rejects.toMatchObject({ code: 'unauthenticated' });
    transport.close();
  });

  it('refuses every method if the call is for another node', async () => {
    const transport = peers.transportTo('absent');
    const outcomes = new Map<string, string | undefined>();
    for (const method of methods.map(ruleOf)) {
      const call = async () => (await transport.open({ method: `/${method}`, envelopes: emptyMessage })).next();
      outcomes.set(
        method,
        await call().then(
          () => 'served',
          (error) => errorReason(error) ?? errorCode(error),
        ),
      );
    }
    const unrefused = [...outcomes].filter(([, outcome]) => outcome !== 'wrong_node');
    // Nodes are not offered all of the clients' services.
    const isNotOffered = ([method, outcome]: (typeof unrefused)[number]) =>
      outcome === 'unimplemented' && permissionOfMethod(method) !== 'node';
    expect(unrefused.filter((each) => !isNotOffered(each))).toEqual([]);
  });

  it('stores no replica for another node, and names both nodes', async () => {
    for (const bytes of [random.bytes(900), random.bytes(300_000)]) {
      await expect(peers.storeOf('absent').write(bytes)).rejects.toMatchObject({
        code: 'unavailable',
        message: 'a call for node absent reached node other',
      });
      expect(await client.stat([digestBlob(bytes).hash])).toEqual([undefined]);
    }
  });

  it('is called on a new connection after a refusal, and only then', async () => {
    const proxy = await startCuttingProxy(url);
    const proxied = peersAt(`${new URL(url).protocol}//${new URL(proxy.url).host}`, () => token.text());
    onTestFinished(async () => {
      proxied.close();
      await proxy.close();
    });
    for (let calls = 0; calls < 3; calls++) await proxied.agentOf('other').ping();
    expect(proxy.connectionCount).toBe(1);
    for (let calls = 0; calls < 3; calls++)
      await expect(proxied.agentOf('absent').ping()).rejects.toMatchObject({ reason: 'wrong_node' });
    expect(proxy.connectionCount).toBe(4);
  });

  it('serves a call that names no recipient', async () => {
    const connection = new GrpcConnection(addressOf(url), systemClock, { ca: authority.trusted });
    onTestFinished(() => connection.close());
    const call = { method: `/${ruleOf(AgentService.method.describe)}`, envelopes: emptyMessage };
    const response = await connection.open(call, async () => ({ [nodeTokenHeader]: await token.text() }));
    expect(fromBinary(AgentService.method.describe.output, await response.only()).nodeId).toBe('other');
  });

  it('gives the address for clients to clients, and its own to nodes', async () => {
    const transport = transportOver(peers.transportTo('other'));
    const { nodes } = await createClient(ClusterService, transport).listNodes({});
    expect(nodes.map(({ address }) => address)).toEqual([url]);
    const own = openNodeTransport(url, { ca: authority.trusted, ...(isSecured && { user: 'root', password }) });
    onTestFinished(() => own.close());
    const details = await createClient(ContentAddressableStorage, transportOver(own)).getTransportDetails({
      supportedProtocols: [Protocol.grpc],
    });
    expect(details.serverAddr).toMatchObject({ port: 443 });
  });

  it('invalidates tokens together with their key', async () => {
    const store = peers.storeOf('other');
    await store.stat([digestBlob(random.bytes(1)).hash]);
    await (await client.accounts()).rotateKey(0);
    const blobs = createClient(BlobService, transportOver(peers.transportTo('other')));
    await expect.poll(() => blobs.findMissing({}).catch(({ code }) => code)).toBe('unavailable');
  });
});
