// Parallel CI jobs save and restore directories on a cache that is too small for them. Each restore must be whole, or change nothing.

import { describe, expect, it, onTestFinished } from 'vitest';
import { errorCode } from '../../src/base/errors.js';
import { connect } from '../../src/client/client.js';
import { minioProgram, startMinio } from '../support/bucket/minio.js';
import { jobWith, listing } from '../support/build-caches/cache-jobs.js';
import { useCluster } from '../support/cluster/shared-cluster.js';
import { freePorts } from '../support/network/free-ports.js';
import { startCairnServer } from '../support/processes/cairn-process.js';
import { describeWith } from '../support/runner/shared.js';
import { testDirectory } from '../support/servers/tiers.js';
import { seededRandom } from '../support/simulation/random.js';

const entryKibibytes = 400;
const cacheFor = (entriesCount: number) => `--cache=${entriesCount * entryKibibytes}KiB`;

/** `crash` runs half way. Only the calls that overlap it may fail. */
async function runJobs(urls: readonly string[], count: number, crash?: () => Promise<void>) {
  const shared = seededRandom(0).bytes(100_000);
  const listings = new Map<string, string[]>();
  const sum = { saved: 0, exact: 0, fallback: 0, missed: 0, failed: 0 };
  let [next, crashedUntil] = [0, 0];
  const job = async (number: number) => {
    const client = connect(urls[number % urls.length]!, { retryCount: 10 });
    onTestFinished(() => client.close());
    for (let index = next++; index < count; index = next++) {
      if (index === count / 2 && crash) {
        crashedUntil = count;
        await crash();
        crashedUntil = next;
      }
      const tolerate = (error: unknown) => {
        if (errorCode(error) !== 'unavailable' || index >= crashedUntil) throw error;
        sum.failed++;
        return undefined;
      };
      const random = seededRandom(index + 1);
      const files = Array.from({ length: 16 }, (_, i) => [`deps/${i % 3}/${i}`, random.bytes(64 * entryKibibytes)]);
      const source = await jobWith({ 'deps/shared': shared, ...Object.fromEntries(files) });
      listings.set(`ci/${index}`, listing(source));
      if (await client.saveCache(`ci/${index}`, ['deps'], { cwd: source }).catch(tolerate)) sum.saved++;
      const [cwd, key] = [await jobWith(), `ci/${random.between(Math.max(0, index - 0.4 * count), index)}`];
      const fallbacks = random.chance(0.3) ? ['ci/'] : [];
      const restored = await client.restoreCache(key, ['deps'], { cwd, fallbacks }).catch(tolerate);
      expect(listing(cwd), key).toEqual(restored ? listings.get(restored.isExact ? key : restored.key) : []);
      sum[restored ? (restored.isExact ? 'exact' : 'fallback') : 'missed']++;
    }
  };
  await Promise.all([0, 1, 2, 3].map(job));
  expect(sum.saved).toBeGreaterThan(0.9 * count);
  expect(sum.exact).toBeGreaterThan(0.1 * count);
  return sum;
}

it('gives only whole hits and clean misses, although the server is killed', async () => {
  const [port] = await freePorts(1);
  const flags = ['--data', await testDirectory(), '--listen', `127.0.0.1:${port}`, '--workers', '1', cacheFor(40)];
  let server = await startCairnServer(flags, { ownProcess: true });
  onTestFinished(async () => void (await server.stop()));
  const { fallback, missed } = await runJobs([server.url], 200, async () => {
    await server.stop('SIGKILL');
    server = await startCairnServer(flags, { ownProcess: true });
  });
  expect(Math.min(fallback, missed)).toBeGreaterThan(0);
});

describe('in a cluster', () => {
  const cluster = useCluster(() => ({ flags: [cacheFor(20)] }));

  it('does so through every node', async () => {
    await runJobs(cluster().group.urls, 60);
  });
});

describeWith('on a bucket', 'minio', minioProgram, (program) => {
  it('does so too', async () => {
    const minio = await startMinio(program);
    onTestFinished(() => minio.stop());
    const flags = ['--meta=level', '--store=s3://cairn/entries', '--cache-size=64MiB', cacheFor(20)];
    const server = await startCairnServer(['--data', await testDirectory(), ...flags], {
      env: minio.variables,
      ownProcess: true,
    });
    onTestFinished(async () => void (await server.stop()));
    await runJobs([server.url], 60);
  });
});
