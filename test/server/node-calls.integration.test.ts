// Calls between nodes, through the client listener, with and without worker threads.

import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createClient } from '@connectrpc/connect';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { NodeToken } from '../../src/api/auth/node-tokens.js';
import { SignedTokens } from '../../src/api/auth/signed-tokens.js';
import { openSigningKeys, type SigningKeys } from '../../src/api/auth/signing-keys.js';
import { systemClock } from '../../src/base/clock.js';
import { systemRandom } from '../../src/base/random.js';
import type { CairnClient } from '../../src/client/cairn-client.js';
import { connect } from '../../src/client/connect.js';
import { transportOver } from '../../src/client/grpc/connect-transport.js';
import { openNodeTransport } from '../../src/client/node-transport.js';
import { Peers } from '../../src/client/peers.js';
import { AgentService } from '../../src/gen/cairn/v1/agent_service_pb.js';
import { BlobService } from '../../src/gen/cairn/v1/blob_service_pb.js';
import { digestBlob } from '../../src/lib/blake3/hasher.js';
import { nodeFileSystem } from '../../src/lib/log/node-file-system.js';
import { openMetadata } from '../../src/server/backend/open-metadata.js';
import { serverConfig } from '../../src/server/config/config.js';
import { createLogger } from '../../src/server/config/logger.js';
import { type RunningServer, startServer } from '../../src/server/server.js';
import { openStoreFile } from '../../src/store/cas/store-file.js';
import { seededRandom } from '../support/random.js';

const random = seededRandom(16);

function peersAt(url: string, token: () => Promise<string>): Peers {
  return new Peers({
    urlOf: (nodeId) => (nodeId === 'other' ? url : undefined),
    token,
    clock: systemClock,
    durability: 'disk',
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

describe.each([0, 2])('a node with %i workers', (workers) => {
  let directory: string;
  let server: RunningServer;
  let url: string;
  let client: CairnClient;
  let peers: Peers;

  beforeAll(async () => {
    directory = await mkdtemp(join(tmpdir(), 'cairn-nodes-'));
    const listen = [{ protocol: 'all' as const, host: '127.0.0.1', port: 0 }];
    const config = { listen, workers, logLevel: 'silent' as const, drainMilliseconds: 0 };
    const data = join(directory, 'data');
    const keys = await firstKeys(data);
    server = await startServer(serverConfig({ ...config, data }));
    url = server.listeners[0]!.url;
    client = connect(url);
    const signed = new SignedTokens({ keys, clock: systemClock });
    const token = new NodeToken({ signed, clock: systemClock, nodeId: 'tester', keyGeneration: () => 0 });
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
    const transport = openNodeTransport(url);
    const agent = createClient(AgentService, transportOver(transport));
    await expect(agent.describe({})).rejects.toMatchObject({ code: 'unauthenticated' });
    transport.close();
  });

  it('invalidates tokens together with their key', async () => {
    const store = peers.storeOf('other');
    await store.stat([digestBlob(random.bytes(1)).hash]);
    await (await client.accounts()).rotateKey(0);
    const blobs = createClient(BlobService, transportOver(peers.transportTo(url)));
    await expect.poll(() => blobs.findMissing({}).catch(({ code }) => code)).toBe('unavailable');
  });
});
