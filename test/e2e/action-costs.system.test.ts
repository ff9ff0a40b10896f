// What a Bazel action costs a cache with a worker, in counts.

import { expect, it, onTestFinished } from 'vitest';
import { connect } from '../../src/client/client.js';
import { bazelCalls } from '../support/build-caches/bazel-calls.js';
import { compressibleBytes } from '../support/content/converted-blobs.js';
import { startCountedServer } from '../support/processes/counted-server.js';
import { testDirectory } from '../support/servers/tiers.js';
import { seededRandom } from '../support/simulation/random.js';

it.runIf(process.platform === 'linux')(
  'takes one sync and one message to the main thread for a write, and none for a hit',
  async () => {
    const { url, count, stop } = await startCountedServer(await testDirectory(), ['--cache', '1GiB']);
    onTestFinished(async () => void (await stop()));
    const [bazel, random] = [bazelCalls(url), seededRandom(1)];
    const write = (size: number) => bazel.write(compressibleBytes(random, size));
    // The first action sets the store's feature bits.
    const output = await write(50_000);
    const action = await bazel.updateResult(output);
    for (const size of [200, 200_000])
      expect(await count(() => write(size))).toMatchObject({ syncs: 1, workerMessages: 1, hashedBytes: size });
    expect(await count(() => bazel.updateResult(output))).toMatchObject({ syncs: 1, workerMessages: 1 });
    const hit = async () => bazel.read(await bazel.getResult(action));
    expect(await count(hit)).toMatchObject({ syncs: 0, workerMessages: 0, forwards: 0 });

    // A heartbeat counts the connections without asking the worker.
    const client = connect(url);
    onTestFinished(() => client.close());
    const heartbeat = async () => (await (await client.cluster()).nodes())[0]!.heartbeat;
    const last = await heartbeat();
    const next = async () => await expect.poll(async () => (await heartbeat())?.time).not.toBe(last?.time);
    expect(await count(next)).toMatchObject({ workerMessages: 0 });
    expect((await heartbeat())!.stats.connectedClients).toBeGreaterThan(0);
  },
);
