// A tier's store over a real upstream server.

import { mkdtemp, readdir, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { systemClock } from '../../src/base/clock.js';
import { WholeBlobs } from '../../src/base/node/whole-blobs.js';
import { systemRandom } from '../../src/base/random.js';
import { connect } from '../../src/client/connect.js';
import { nodeFileSystem } from '../../src/lib/log/node-file-system.js';
import { TemporaryFiles } from '../../src/store/cas/files/temporary-files.js';
import { tierStores } from '../../src/tier/tier-stores.js';
import { Upstream } from '../../src/tier/upstream.js';
import { serve } from '../support/servers/served.js';
import { openStoreIn } from '../support/stores/local-store.js';

export async function openTier(bytesMax = 2 ** 30) {
  const directory = await mkdtemp(join(tmpdir(), 'cairn-tier-store-'));
  const central = await serve(undefined, {
    data: join(directory, 'central'),
    durability: 'memory',
    gateways: ['http'],
  });
  const upstream = await Upstream.open({
    async checkRelease() {},
    urls: [central.url],
    id: 'tier',
    clock: systemClock,
    credentials: async () => ({}),
    accept: () => {},
  });
  const local = await openStoreIn(join(directory, 'tier'), { durability: 'memory' });
  const temporary = new TemporaryFiles(nodeFileSystem, systemRandom, join(directory, 'tier'));
  const failures: unknown[] = [];
  const { blobs, forwardedCalls, counts } = tierStores({
    upstream,
    local,
    bytesMax,
    clock: systemClock,
    onLocalFailure: (error) => failures.push(error),
    temporary,
  });
  const client = connect(central.url);
  return {
    url: central.url,
    store: blobs,
    sha256: forwardedCalls(blobs, new WholeBlobs()).sha256,
    counts,
    temporary,
    temporaryFiles: () => readdir(join(directory, 'tier/temp')),
    local,
    failures,
    client,
    async close() {
      await blobs.close();
      upstream.close();
      client.close();
      await central.server.close();
      await rm(directory, { recursive: true });
    },
  };
}
