// Fetching tree nodes from a server.

import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { type Digest, emptyDigest } from '../../../src/base/digest.js';
import { errorCode } from '../../../src/base/errors.js';
import { protocolLimits } from '../../../src/base/limits/protocol.js';
import { treeSource } from '../../../src/client/blobs/tree-source.js';
import { CairnClient } from '../../../src/client/cairn-client.js';
import { connect } from '../../../src/client/client.js';
import { openNodeTransport } from '../../../src/client/node-transport.js';
import { buildTree } from '../../../src/format/tree/build-tree.js';
import type { TreeItem } from '../../../src/format/tree/tree-item.js';
import { TreeReader } from '../../../src/format/tree/tree-reader.js';
import { digestBlob } from '../../../src/lib/blake3/hasher.js';
import { silentUrl } from '../../support/network/silent-address.js';
import { type Served, serve, WatchedStore } from '../../support/servers/served.js';

let store: WatchedStore;
let served: Served;
let client: CairnClient;
const nodes: Digest[] = [];
const items: TreeItem[] = Array.from({ length: 20_000 }, (_, i) => ({
  kind: 'file',
  path: `file ${String(i).padStart(5, '0')}`,
  digest: digestBlob(Buffer.from(`${i}`)),
  executable: false,
  readonly: false,
}));

beforeAll(async () => {
  store = new WatchedStore();
  served = await serve(store);
  client = connect(served.url);
  await buildTree(items, async (digest, bytes) => {
    nodes.push(digest);
    await store.write(bytes);
  });
});

afterAll(async () => {
  client.close();
  await served.server.close();
});

/** A client that counts its calls. */
class CountingClient extends CairnClient {
  readonly calls = { stat: 0, readBatch: 0 };

  override stat(...args: Parameters<CairnClient['stat']>): ReturnType<CairnClient['stat']> {
    this.calls.stat++;
    return super.stat(...args);
  }

  override readBatch(...args: Parameters<CairnClient['readBatch']>): ReturnType<CairnClient['readBatch']> {
    this.calls.readBatch++;
    return super.readBatch(...args);
  }
}

function counting(): { readonly calls: CountingClient['calls']; readonly counted: CountingClient } {
  const counted = new CountingClient(openNodeTransport(served.url));
  return { calls: counted.calls, counted };
}

describe('treeSource', () => {
  it('reads a whole tree in few calls', async () => {
    const { calls, counted } = counting();
    const reader = await TreeReader.open(treeSource(counted), nodes.at(-1)!.hash);
    const read: TreeItem[] = [];
    for await (const item of reader.items()) read.push(item);
    expect(read.map(({ path }) => path)).toEqual(items.map(({ path }) => path));
    // Only the root's size is unknown.
    expect(calls.stat).toBe(1);
    expect(calls.readBatch).toBeLessThan(nodes.length / 8);
    counted.close();
  });

  it('batches the requests of one event loop turn, whether or not their sizes are known', async () => {
    const { calls, counted } = counting();
    const source = treeSource(counted);
    const absent = digestBlob(Buffer.from('absent')).hash;
    const asked = [...nodes.slice(0, 20).map(({ hash }) => hash), absent, emptyDigest.hash];
    const read = await Promise.all(asked.map(source));
    expect(read.map((bytes) => bytes && digestBlob(bytes).hash)).toEqual(
      asked.map((hash) => (hash === absent ? undefined : hash)),
    );
    expect(calls).toEqual({ stat: 1, readBatch: 1 });
    counted.close();
  });

  it('rejects a blob that is too large for a node without reading it', async () => {
    const bytes = new Uint8Array(protocolLimits.treeNodeBytesMax + 1);
    await store.write(bytes);
    let reads = 0;
    store.onRead = () => reads++;
    const outcomes = await Promise.allSettled([digestBlob(bytes).hash, nodes[0]!.hash].map(treeSource(client)));
    expect(outcomes.map((outcome) => (outcome.status === 'rejected' ? errorCode(outcome.reason) : 'read'))).toEqual([
      'invalid_argument',
      'read',
    ]);
    expect(reads).toBe(1);
  });

  it('rejects every pending read when the call fails', async () => {
    const lost = connect(silentUrl);
    const source = treeSource(lost);
    const outcomes = await Promise.allSettled([source(nodes[0]!.hash), source(nodes[1]!.hash)]);
    expect(outcomes.map((outcome) => outcome.status === 'rejected' && errorCode(outcome.reason))).toEqual([
      'unavailable',
      'unavailable',
    ]);
    lost.close();
  });
});
