// A job that succeeds on a slow link also succeeds through a cold tier, alone and beside others, and moves no more bytes.

import { randomBytes } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { describe, expect, it, onTestFinished } from 'vitest';
import { encodeBuild } from '../../bench/build-tools/encode-build.js';
import { type Build, parseToolTrace, tools } from '../../bench/build-tools/trace.js';
import type { ServerProcess } from '../../bench/processes.js';
import { findProgram } from '../../bench/programs.js';
import { replayRequests } from '../../bench/replay-requests.js';
import { connect } from '../../src/client/connect.js';
import { sha256Of } from '../support/build-caches/bazel-results.js';
import { BazelWorkspace, bazelProgram, bearer, remoteHits } from '../support/build-caches/bazel-workspace.js';
import { toolJobs } from '../support/build-caches/build-tool-jobs.js';
import { jobWith, listing } from '../support/build-caches/cache-jobs.js';
import { startSlowProxy } from '../support/network/slow-proxy.js';
import { describeWith } from '../support/runner/shared.js';
import {
  directoryWithAccounts,
  startTestServer,
  startTier,
  type TestServer,
  testDirectory,
} from '../support/servers/tiers.js';

const times = <T>(count: number, job: (index: number) => Promise<T>) =>
  Promise.all(Array.from({ length: count }, (_, index) => job(index)));

/** The jobs and the tier have the token that the manual recommends for builds. */
async function start(megabitsPerSecond: number) {
  const { data, root } = await directoryWithAccounts();
  const central = await startTestServer({ data, gateways: ['bazel', 'http', 'turbo', 'nx'] });
  const namespaces = ['web', 'ccache', 'sccache', 'gradle', 'go'];
  const grants = namespaces.map((namespace) => ({ namespace, operations: ['read', 'cache'] }));
  const { token } = await (await central.client(root).accounts()).createToken({ account: 'ci', grants });
  const link = await startSlowProxy(central.url, (megabitsPerSecond * 1e6) / 8);
  onTestFinished(() => link.close());
  const coldTier = () => startTier({ urls: [link.url], token });
  const clientAt = ({ url }: { readonly url: string }) => {
    const client = connect(url, { token });
    onTestFinished(() => client.close());
    return client;
  };
  return { central, link, token, coldTier, clientAt };
}

const entryOf = (count: number, size: number) =>
  jobWith(Object.fromEntries(Array.from({ length: count }, (_, index) => [`deps/${index}`, randomBytes(size)])));

describe.each([1, 3])('jobs: %i', (jobsCount) => {
  // A replay fails for any other status than the recorded one.
  it.each(tools)('replays the builds of %s', async (tool) => {
    const { link, token, coldTier } = await start(100);
    const text = await readFile(new URL(`../../bench/build-tools/${tool}.jsonl`, import.meta.url), 'utf8');
    const trace = parseToolTrace(text.replaceAll('"/v1/cache/', '"/nx/web/v1/cache/'));
    const encode = (build: Build, job: string) =>
      encodeBuild({ ...({ url: link.url } as ServerProcess), token }, trace, build, job);
    for (const [route, open] of [['direct', async () => link] as const, ['tier', coldTier] as const]) {
      // Encoding blocks this thread, and with it the upstream, which a running tier would take for an outage.
      const stores = Array.from({ length: jobsCount }, (_, job) => encode('store', `${route} ${job}`));
      const [firstHits, lastHits] = [encode('hit', `${route} 0`), encode('hit', `${route} ${jobsCount - 1}`)];
      const [storing, hitting] = [await open(), await open()];
      await times(jobsCount, (job) => replayRequests(new URL(storing.url), stores[job]!));
      await times(jobsCount, () => replayRequests(new URL(hitting.url), firstHits));
      await replayRequests(new URL(link.url), lastHits);
    }
  });

  it.each(['bazel', 'nix', 'gocacheprog'] as const)('stores and finds a large output of %s', async (tool) => {
    const { central, link, token, coldTier } = await start(40);
    const direct = async (): Promise<TestServer> => {
      const status: TestServer['status'] = async (path, { token: _, ...request } = {}) => {
        const response = await fetch(link.url + path, { ...request, headers: { authorization: `Bearer ${token}` } });
        await response.arrayBuffer();
        return response.status;
      };
      return { ...central, url: link.url, status };
    };
    for (const [route, open] of [['direct', direct] as const, ['tier', coldTier] as const]) {
      const [storing, hitting] = [await open(), await open()];
      const jobAt = (server: TestServer, job: number) => toolJobs[tool](server, token, `web/${route}/${job}`);
      await times(jobsCount, async (job) => (await jobAt(storing, job)).upload(randomBytes(2_000_000)));
      expect(await times(jobsCount, async (job) => (await jobAt(hitting, job)).isHit())).not.toContain(false);
    }
  });
});

it.each([1, 6])('saves and restores %i entries whose batches take longer than their idle timeout', async (count) => {
  const { link, coldTier, clientAt } = await start(count === 1 ? 4 : 12);
  const idleTimeoutMilliseconds = 4000;
  for (const [route, open] of [['direct', async () => link] as const, ['tier', coldTier] as const]) {
    const [saving, restoring] = [await open(), await open()];
    const saved = await times(count, () => entryOf(count === 1 ? 15 : 8, 200_000));
    await times(count, (job) => clientAt(saving).saveCache(`web/${route}${job}`, ['deps'], { cwd: saved[job] }));
    await times(count, async (job) => {
      const cwd = await jobWith();
      await clientAt(restoring).restoreCache(`web/${route}${job}`, ['deps'], { cwd, idleTimeoutMilliseconds });
      expect(listing(cwd)).toEqual(listing(saved[job]!));
    });
  }
});

it("stores Go's outputs although the link needs longer for them than the program waits in silence", async () => {
  const { central, token, coldTier } = await start(10);
  const tier = await coldTier();
  const jobAt = (server: TestServer, job: number) => toolJobs.gocacheprog(server, token, `go/${job}`);
  await times(8, async (job) => (await jobAt(tier, job)).upload(randomBytes(3_000_000)));
  expect(await times(8, async (job) => (await jobAt(central, job)).isHit())).not.toContain(false);
});

describeWith('Bazel over HTTP', 'Bazel 9', findProgram(bazelProgram), () => {
  it('stores an output for which the link needs twice its idle timeout', async () => {
    const { central, token, coldTier } = await start(8);
    // The sockets take several megabytes at the end, during which Bazel sees no progress. The timeout must cover those.
    const actions = [{ name: 'large', script: 'head -c 30000000 /dev/urandom > "$0"' }];
    const bazel = await BazelWorkspace.create(findProgram(bazelProgram)!, await testDirectory(), actions);
    onTestFinished(() => bazel.close());
    const buildAt = ({ url }: TestServer) =>
      bazel.build({ salt: 'slow', flags: [`--remote_cache=${url}/web`, '--remote_timeout=15', ...bearer(token)] });
    await buildAt(await coldTier());
    await bazel.clean();
    expect(remoteHits(await buildAt(central))).toBe(1);
  });
});

it('moves at most 60 MB for eight restores of one entry of 50 MB', async () => {
  const { central, link, coldTier, clientAt } = await start(100);
  const saved = await entryOf(250, 200_000);
  await clientAt(central).saveCache('web/deps', ['deps'], { cwd: saved });
  const [tier, restored] = [await coldTier(), await times(8, () => jobWith())];
  await times(8, (job) => clientAt(tier).restoreCache('web/deps', ['deps'], { cwd: restored[job] }));
  for (const cwd of restored) expect(listing(cwd)).toEqual(listing(saved));
  expect(link.receivedBytes + link.sentBytes).toBeLessThanOrEqual(60e6);
});

it('moves at most 12 MB for twenty uploads of one output of 5 MB, and for eight saves of one such entry', async () => {
  const { central, link, token, coldTier, clientAt } = await start(100);
  const [tier, saved] = [await coldTier(), await entryOf(25, 200_000)];
  const byTool = (tool: 'bazel' | 'gradle', output = randomBytes(5_000_000)) =>
    times(20, async () => (await toolJobs[tool](tier, token, `web/${tool}`)).upload(output));
  const blob = randomBytes(5_000_000);
  const path = `/cache/web/cas/${sha256Of(blob)}`;
  for (const uploads of [
    () => times(20, () => tier.put(path, blob, token)),
    () => byTool('bazel'),
    () => byTool('gradle'),
    () => times(8, () => clientAt(tier).saveCache('web/deps', ['deps'], { cwd: saved })),
  ]) {
    link.sentBytes = link.receivedBytes = 0;
    await uploads();
    expect(link.sentBytes).toBeGreaterThan(5e6);
    expect(link.receivedBytes + link.sentBytes).toBeLessThanOrEqual(12e6);
  }
  expect(await central.status(path, { token })).toBe(200);
  for (const tool of ['bazel', 'gradle'] as const)
    expect(await (await toolJobs[tool](central, token, `web/${tool}`)).isHit()).toBe(true);
});
