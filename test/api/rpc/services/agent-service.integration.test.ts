import { type Client, createClient } from '@connectrpc/connect';
import { describe, expect, it } from 'vitest';
import type { AgentDeps } from '../../../../src/api/rpc/services/agent-service.js';
import { systemClock } from '../../../../src/base/clock.js';
import { hashesEqual, hashHex, toHash } from '../../../../src/base/digest.js';
import { CairnError } from '../../../../src/base/errors.js';
import { protocolLimits } from '../../../../src/base/limits/protocol.js';
import { transportOver } from '../../../../src/client/grpc/connect-transport.js';
import { openNodeTransport } from '../../../../src/client/node-transport.js';
import { AgentClient } from '../../../../src/client/services/agent-client.js';
import { AgentService } from '../../../../src/gen/cairn/v1/agent_service_pb.js';
import { digestBlob } from '../../../../src/lib/blake3/hasher.js';
import type { LocalStore } from '../../../../src/store/cas/local-store.js';
import type { NodeKeyRecords } from '../../../../src/store/replicated/key-records/node-key-records.js';
import { seededRandom } from '../../../support/simulation/random.js';
import { openStoreIn, withDirectory } from '../../../support/stores/local-store.js';
import { startRpcServer } from '../rpc-server.js';

const random = seededRandom(5);

const record = { key: toHash(random.bytes(32)), bytes: random.bytes(44) };
const clusterRecords: NodeKeyRecords = {
  readNotes: async (keys) => keys.map((key) => (hashesEqual(key, record.key) ? record.bytes : undefined)),
  async mergeNotes(keyRecords) {
    if (!hashesEqual(keyRecords[0]!.key, record.key)) throw new CairnError('conflict', 'it is kept elsewhere');
  },
  listNotes: async (after) => (after === undefined ? [record] : []),
  findCacheKeys: async (blobs) => blobs.slice(1).map((blob) => ({ blob, namespace: 'a', key: 'k' })),
};

async function withAgent(
  body: (agent: Client<typeof AgentService>, store: LocalStore, client: AgentClient) => Promise<void>,
) {
  await withDirectory(async (directory) => {
    const store = await openStoreIn(directory);
    const agent: AgentDeps = {
      nodeId: 'node-2',
      version: '9',
      store,
      clock: systemClock,
      freeBytes: async () => 77,
      take: (...blob) => store.write(...blob),
      writesSettled: async () => {},
      beginHold: async () => () => {},
      swept: () => ({
        prepare: async (sweep, parts) => (sweep === 'full' ? [...parts] : []),
        findHeld: async (parts) => parts.slice(1),
        commit: async (_sweep, unneeded) => ({ deleted: unneeded.slice(0, 1), aborted: unneeded.slice(1) }),
      }),
      keyRecords: () => clusterRecords,
      fill: async (group, _signal, onProgress) => onProgress({ examined: group, copied: 2, copiedBytes: 90 }),
    };
    const server = await startRpcServer({ agent });
    const transport = openNodeTransport(server.baseUrl);
    try {
      const connected = transportOver(transport);
      await body(createClient(AgentService, connected), store, new AgentClient(connected));
    } finally {
      transport.close();
      await server.stop();
      await store.close();
    }
  });
}

describe('AgentService', () => {
  it('describes the node', async () => {
    await withAgent(async (agent, store) => {
      await store.write(random.bytes(40));
      expect(await agent.describe({})).toMatchObject({
        nodeId: 'node-2',
        version: '9',
        blobCount: 1n,
        blobBytes: 40n,
        freeBytes: 77n,
      });
    });
  });

  it('verifies blobs', async () => {
    await withAgent(async (agent, store) => {
      const whole = await store.write(random.bytes(50));
      const absent = digestBlob(random.bytes(60));
      const { damaged, missing } = await agent.verify({ hashes: [whole.digest.hash, absent.hash] });
      expect([damaged, missing.map((hash) => Buffer.from(hash).toString('hex'))]).toEqual([[], [hashHex(absent.hash)]]);
    });
  });

  it('reads and merges key records', async () => {
    await withAgent(async (_agent, _store, client) => {
      const other = toHash(random.bytes(32));
      expect(await client.readNotes([record.key, other])).toEqual([record.bytes, undefined]);
      const many = [...Array(protocolLimits.batchItemsCountMax).fill(other), record.key];
      expect((await client.readNotes(many)).findIndex((found) => found !== undefined)).toBe(many.length - 1);
      expect(await client.listNotes(undefined)).toEqual([record]);
      expect(await client.listNotes(record.key)).toEqual([]);
      await client.mergeNotes([record]);
      await expect(client.mergeNotes([{ ...record, key: other }])).rejects.toMatchObject({ code: 'conflict' });
      expect(await client.findCacheKeys([record.key, other])).toEqual([{ blob: other, namespace: 'a', key: 'k' }]);
    });
  });

  it('reports when writes have ended', async () => {
    await withAgent(async (agent) => {
      const responses = [];
      for await (const { done } of agent.awaitWrites({})) responses.push(done);
      expect(responses.at(-1)).toBe(true);
    });
  });

  it('backfills a partition, and reports progress', async () => {
    await withAgent(async (agent) => {
      const responses = [];
      for await (const response of agent.fill({ group: 5 })) responses.push(response);
      expect(responses.at(-1)).toMatchObject({ examinedCount: 5n, fetchedCount: 2n, fetchedBytes: 90n, done: true });
    });
  });
});

describe('TakeBlob', () => {
  const bytes = random.bytes(3_000_000);
  const digest = digestBlob(bytes);
  async function* pieces(failure?: Error) {
    yield bytes;
    if (failure !== undefined) throw failure;
  }

  it('stores a stream without a digest', () =>
    withAgent(async (_agent, store, client) => {
      expect(await client.takeBlob(pieces(), { collectable: true })).toEqual({ digest, existed: false });
      expect(await store.list({ limit: 2, collectableOnly: true })).toEqual([digest]);
    }));

  it('stores nothing of a stream that fails, or has other bytes than expected', () =>
    withAgent(async (_agent, store, client) => {
      const failure = new Error('the client is gone');
      await expect(client.takeBlob(pieces(failure), {})).rejects.toBe(failure);
      const other = { expect: { hash: record.key } };
      await expect(client.takeBlob(pieces(), other)).rejects.toMatchObject({ code: 'digest_mismatch' });
      expect(await store.list({ limit: 2 })).toEqual([]);
    }));
});
