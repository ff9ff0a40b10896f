// A busy link is no outage, and a tier's clients see that their bytes move.

import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { request, ServerResponse } from 'node:http';
import { afterEach, expect, it, onTestFinished, vi } from 'vitest';
import { toDigestMessage } from '../../src/api/rpc/blobs/digest-message.js';
import { CairnError } from '../../src/base/errors.js';
import { callLimits } from '../../src/base/limits/call.js';
import { tierLimits } from '../../src/base/limits/tier.js';
import { progressOption } from '../../src/base/network/progress-option.js';
import { Http2Session } from '../../src/client/grpc/http2-session.js';
import { BlobService } from '../../src/gen/cairn/v1/blob_service_pb.js';
import { digestBlob } from '../../src/lib/blake3/hasher.js';
import { TierStore } from '../../src/tier/tier-store.js';
import { UpstreamLink } from '../../src/tier/upstream-link.js';
import { TeamCaller } from '../support/access/teams.js';
import { toolJobs } from '../support/build-caches/build-tool-jobs.js';
import { startSlowProxy } from '../support/network/slow-proxy.js';
import { lowerLimits } from '../support/runner/lower-limits.js';
import { startTestServer, startTiers } from '../support/servers/tiers.js';
import { ManualClock } from '../support/time/manual-clock.js';

afterEach(() => void vi.restoreAllMocks());

const newBlob = (size: number, bytes = randomBytes(size)) => ({ bytes, digest: digestBlob(bytes) });

/** The tier's next call of this method waits until the test releases it, while the link seems to move other bytes. */
async function startHeld(method: 'stat' | 'write' | 'writeMany') {
  lowerLimits(callLimits, { progressReportMilliseconds: 5 });
  const tiers = await startTiers({ central: { workers: 0 } });
  let movedBytes = 0;
  const moves = vi.spyOn(UpstreamLink.prototype, 'movedBytes', 'get').mockImplementation(() => movedBytes++);
  const released = Promise.withResolvers<void>();
  const original = TierStore.prototype[method] as (...args: unknown[]) => Promise<never>;
  const held = vi.spyOn(TierStore.prototype, method).mockImplementationOnce(async function (
    this: TierStore,
    ...args: unknown[]
  ) {
    await released.promise;
    return original.apply(this, args);
  });
  return { ...tiers, moves, held, release: released.resolve, fail: released.reject };
}

it('sends bytes to the client of a batch read while it waits, and then the blobs or their misses', async () => {
  const { central, tier, release } = await startHeld('stat');
  const [stored, absent] = [newBlob(100_000), newBlob(200_000)];
  await central.client().put(stored.bytes);
  const client = tier.client();
  const reading = client.readBatch([stored.digest, absent.digest]);
  await expect.poll(() => client.traffic().receivedBytes).toBeGreaterThan(10);
  release();
  expect((await reading).map((bytes) => bytes && Buffer.from(bytes))).toEqual([stored.bytes, undefined]);
});

it('reports the failure of a batch after its progress', async () => {
  const { tier, fail } = await startHeld('stat');
  const client = tier.client();
  const reading = client.readBatch([newBlob(10).digest]);
  await expect.poll(() => client.traffic().receivedBytes).toBeGreaterThan(10);
  fail(new CairnError('failed_precondition', 'refused'));
  await expect(reading).rejects.toMatchObject({ code: 'failed_precondition' });
});

it('pads the response to a batch write so that a stock client reads it', async () => {
  const { tier, moves, held, release } = await startHeld('writeMany');
  const [caller, { bytes, digest }] = [new TeamCaller(tier.url, undefined), newBlob(100)];
  onTestFinished(() => caller.close());
  const items = [{ digest: toDigestMessage(digest), data: bytes }];
  const writing = caller.rpc(BlobService).batchWrite({ items });
  await expect.poll(() => held.mock.calls.length > 0 && moves.mock.calls.length > 6).toBe(true);
  release();
  const response = await writing;
  expect(response.items).toMatchObject([{ status: { code: 0 }, existed: false }]);
  expect(response.$unknown!.length).toBeGreaterThan(1);
});

it('sends 102 only to an HTTP client that has asked for it, and only while bytes move', async () => {
  const { tier, moves, held, release } = await startHeld('write');
  const put = (connection: string) => {
    const upload = request(`${tier.url}/cache/web/key`, { method: 'PUT', headers: { connection } });
    const statuses: number[] = [];
    upload.on('information', ({ statusCode }) => statuses.push(statusCode)).end(randomBytes(300_000));
    const ended = once(upload, 'response').then(([response]) => statuses.push(response.resume().statusCode));
    return { statuses, ended };
  };
  moves.mockReturnValue(0);
  const asking = put(`keep-alive, ${progressOption}`);
  await expect.poll(() => held.mock.calls.length > 0 && moves.mock.calls.length > 6).toBe(true);
  expect(asking.statuses).toEqual([]);
  moves.mockImplementation(() => moves.mock.calls.length);
  const plain = put('keep-alive');
  await expect.poll(() => asking.statuses).toContain(102);
  release();
  await Promise.all([asking.ended, plain.ended]);
  expect([asking.statuses.at(-1), plain.statuses]).toEqual([200, [200]]);
});

it("reports progress to Go's cache program", async () => {
  const { central, tier, release } = await startHeld('write');
  const reports = vi.spyOn(ServerResponse.prototype, 'writeProcessing');
  const job = await toolJobs.gocacheprog(tier, 'unused', 'go');
  const uploading = job.upload(randomBytes(400_000));
  await expect.poll(() => reports.mock.calls.length).toBeGreaterThan(6);
  release();
  await uploading;
  expect(await (await toolJobs.gocacheprog(central, 'unused', 'go')).isHit()).toBe(true);
});

it('sends no content over the connection of the probes', async () => {
  const { request: send } = Http2Session.prototype;
  const sessions = new Map<string, Http2Session>();
  const { central, tier, link } = await startTiers({ central: { workers: 0 } });
  vi.spyOn(Http2Session.prototype, 'request').mockImplementation(function (this: Http2Session, headers) {
    if (this.address.origin === link.url) sessions.set(`${headers[':path']}`.split('/')[2]!, this);
    return send.call(this, headers);
  });
  await tier.client().readBatch([(await central.client().put('down')).digest]);
  await tier.client().putSmall([newBlob(10)]);
  await tier.put('/cache/web/key', 'value');
  await expect.poll(() => sessions.has('GetUpstreamInfo')).toBe(true);
  const isApart = (method: string) => sessions.has(method) && sessions.get(method) !== sessions.get('GetUpstreamInfo');
  expect(['BatchRead', 'BatchWrite', 'WriteValues'].filter((method) => !isApart(method))).toEqual([]);
});

it('lets a probe wait while the upstream takes an upload', async () => {
  const central = await startTestServer({ workers: 0 });
  const proxy = await startSlowProxy(central.url, Number.POSITIVE_INFINITY);
  const clock = new ManualClock();
  const link = new UpstreamLink(proxy.url, {}, clock);
  onTestFinished(async () => {
    link.close();
    await proxy.close();
  });
  const [responded, ended] = [Promise.withResolvers<string>(), Promise.withResolvers<void>()];
  const { bytes, digest } = newBlob(3_000_000);
  const [begun, probing, sent] = [
    Promise.withResolvers<void>(),
    Promise.withResolvers<void>(),
    Promise.withResolvers<void>(),
  ];
  async function* pieces() {
    begun.resolve();
    await probing.promise;
    yield bytes.subarray(0, 2_500_000);
    sent.resolve();
    await ended.promise;
    yield bytes.subarray(2_500_000);
  }
  const uploading = link.transfers.upload(digest, pieces(), {});
  await begun.promise;
  const probe = link.probe(() => responded.promise);
  probing.resolve();
  await sent.promise;
  await clock.advance(tierLimits.upstreamSilenceMillisecondsMax);
  ended.resolve();
  await uploading;
  responded.resolve('alive');
  expect(await probe).toBe('alive');
});
