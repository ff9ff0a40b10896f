// Servers that share metadata acknowledge writes only into one bucket.

import { describe, expect, it } from 'vitest';
import { type Clock, sleep } from '../../../../src/base/clock.js';
import { CairnError } from '../../../../src/base/errors.js';
import { bucketLimits } from '../../../../src/base/limits/bucket.js';
import { textKey } from '../../../../src/meta/keys.js';
import type { KvStore } from '../../../../src/meta/kv.js';
import { otherBucketCheck } from '../../../../src/server/health/watched-bucket.js';
import type { BucketStore } from '../../../../src/store/bucket/bucket-store.js';
import { challengeKey, keptKey } from '../../../../src/store/bucket/format/commit-log-rows.js';
import { bucketSilenceMilliseconds } from '../../../../src/store/bucket/log/heartbeat.js';
import { type BucketNodes, readWhole, withTurningNodes } from '../../../support/bucket/bucket-nodes.js';
import { MemoryObjectStore } from '../../../support/bucket/memory-object-store.js';
import { seededRandom } from '../../../support/simulation/random.js';

const random = seededRandom(1);
const refused = { code: 'failed_precondition', message: expect.stringContaining('stop all servers, copy') };
const on = (objects: Map<string, Uint8Array>) => ({ objects: new MemoryObjectStore(objects) });
const write = async (store: BucketStore) => (await store.write(random.bytes(100))).digest;

const forbidden = () => Promise.reject(new CairnError('storage', 'access denied'));

async function expectShared(...stores: BucketStore[]): Promise<void> {
  for (const writer of stores) {
    const digest = await write(writer);
    for (const reader of stores) await readWhole(reader, digest);
  }
}

/** A server whose requests to the metadata or to the bucket fail while it is cut off from them. Its watch stays silent then. */
async function startWithLinks(nodes: BucketNodes, clock: Clock) {
  const isCut = { metadata: false, watch: false, bucket: false };
  const through = <T extends object>(target: T, link: keyof typeof isCut, methods: readonly string[]): T =>
    new Proxy(target, {
      get: (_, name: string) => {
        const method = (target[name as keyof T] as (...request: unknown[]) => unknown).bind(target);
        if (!methods.includes(name)) return method;
        return (...request: unknown[]) =>
          isCut[link] ? Promise.reject(new CairnError('unavailable', 'no connection')) : method(...request);
      },
    });
  const direct = through(nodes.kv, 'metadata', ['get', 'range', 'txn']);
  async function* watch(...request: Parameters<KvStore['watch']>) {
    for await (const batch of nodes.kv.watch(...request)) {
      while (isCut.metadata || isCut.watch) await sleep(clock, 100);
      yield batch;
    }
  }
  const kv = new Proxy(direct, { get: (_, name: 'get' | 'watch') => (name === 'watch' ? watch : direct[name]) });
  const objects = through(new MemoryObjectStore(nodes.objects), 'bucket', ['get', 'put', 'delete']);
  return { isCut, store: await nodes.start({ kv, objects }) };
}

it.each([
  { name: 'a server', isGuest: false },
  { name: 'a command', isGuest: true },
])('refuses $name on a copy of the bucket, and accepts it on the same bucket', ({ isGuest }) =>
  withTurningNodes(async (nodes) => {
    const first = await nodes.start();
    await write(first);
    await expect(nodes.start({ isGuest, ...on(new Map(nodes.objects)) })).rejects.toMatchObject(refused);
    await expectShared(first, await nodes.start({ isGuest }));
    expect([...nodes.objects.keys()].filter((name) => name.startsWith('probes/'))).toHaveLength(1);
  }),
);

it('refuses a mistyped prefix before the first write of a deployment', () =>
  withTurningNodes(async (nodes) => {
    const first = await nodes.start();
    await expect(nodes.start(on(new Map()))).rejects.toMatchObject(refused);
    await expectShared(first);
  }));

it.each([0, 5, 10, 20, 40, 80])('lets one of two buckets win if their servers start %i ms apart', (delay) =>
  withTurningNodes(async (nodes, clock) => {
    await (await nodes.start()).close();
    const buckets = [nodes.objects, new Map(nodes.objects)];
    const starts = buckets.map((objects, i) => sleep(clock, i * delay).then(() => nodes.start(on(objects))));
    const outcomes = await Promise.allSettled(starts);
    expect(outcomes.filter(({ status }) => status === 'rejected')).toMatchObject([{ reason: refused }]);
    await expectShared(await Promise.any(starts));
  }),
);

it('starts several servers on one bucket at the same time', () =>
  withTurningNodes(async (nodes) => expectShared(...(await Promise.all([1, 2, 3, 4].map(() => nodes.start()))))));

it('moves to a copy that was made after the stop, but keeps refusing an earlier one', () =>
  withTurningNodes(async (nodes) => {
    const first = await nodes.start();
    const copy = new Map(nodes.objects);
    await expect(nodes.start(on(copy))).rejects.toMatchObject(refused);
    const digest = await write(first);
    await first.close();
    await expect(nodes.start(on(copy))).rejects.toMatchObject(refused);

    for (const [name, bytes] of nodes.objects) copy.set(name, bytes);
    const moved = [await nodes.start(on(copy)), await nodes.start(on(copy))];
    await readWhole(moved[1]!, digest);
    await expectShared(...moved);
    expect(copy.has('probes/refused')).toBe(false);
    await expect(nodes.start()).rejects.toMatchObject(refused);
  }));

describe.each([
  { outage: 'the metadata', link: 'metadata', milliseconds: 0 },
  {
    outage: 'the metadata until its session has expired',
    link: 'metadata',
    milliseconds: 2 * bucketSilenceMilliseconds,
  },
  { outage: 'its bucket', link: 'bucket', milliseconds: 0 },
] as const)('a server that was cut off from $outage', ({ link, milliseconds }) => {
  const startMeanwhile = async (nodes: BucketNodes, clock: Clock, bucket: () => Map<string, Uint8Array>) => {
    const { isCut, store } = await startWithLinks(nodes, clock);
    const digest = await write(store);
    isCut[link] = true;
    const second = await nodes.start(on(bucket()));
    await readWhole(second, digest);
    await write(second);
    await sleep(clock, milliseconds);
    isCut[link] = false;
    await sleep(clock, 2 * bucketLimits.bucketHeartbeatMilliseconds);
    return [store, second] as const;
  };

  it('continues beside one that has started on the same bucket', () =>
    withTurningNodes(async (nodes, clock) =>
      expectShared(...(await startMeanwhile(nodes, clock, () => nodes.objects))),
    ));

  it('acknowledges nothing beside one that has started on a copy', () =>
    withTurningNodes(async (nodes, clock) => {
      const [first, second] = await startMeanwhile(nodes, clock, () => new Map(nodes.objects));
      expect(otherBucketCheck(first).read(false)).toMatchObject([{ code: 'other_bucket', refusesWrites: true }]);
      await expect(write(first)).rejects.toMatchObject({ code: 'unavailable', message: refused.message });
      await expect.poll(() => second.mayHaveSession('node-0')).toBe(false);
      expect(otherBucketCheck(second).read(false)).toEqual([]);
      await expectShared(second);
    }));
});

it('registers no object of a server that has yet to learn of the other bucket', () =>
  withTurningNodes(async (nodes, clock) => {
    const { isCut, store } = await startWithLinks(nodes, clock);
    isCut.metadata = true;
    const second = await nodes.start(on(new Map(nodes.objects)));
    Object.assign(isCut, { metadata: false, watch: true });
    const error = await write(store).catch((error: unknown) => error);
    isCut.watch = false;
    expect(await second.list({ limit: 1 })).toEqual([]);
    expect(error).toMatchObject({ code: 'unavailable', message: refused.message });
  }));

it.each([
  { name: 'the same bucket', isCopy: false },
  { name: 'a copy', isCopy: true },
])('serves reads from $name that refuses writes, and proves it before the first write', ({ isCopy }) =>
  withTurningNodes(async (nodes) => {
    const first = await nodes.start();
    const digest = await write(first);
    const { objects } = on(isCopy ? new Map(nodes.objects) : nodes.objects);
    const put = objects.put.bind(objects);
    objects.put = () => Promise.reject(new CairnError('no_space', 'the bucket is full'));
    const second = await nodes.start({ objects });
    await readWhole(second, digest);
    objects.put = put;
    if (isCopy) await expect(write(second)).rejects.toMatchObject({ code: 'unavailable', message: refused.message });
    else await expectShared(first, second);
  }),
);

it('refuses a copy beside a server that cannot delete, and accepts the same bucket', () =>
  withTurningNodes(async (nodes) => {
    const first = await nodes.start({ objects: Object.assign(on(nodes.objects).objects, { delete: forbidden }) });
    await write(first);
    // The challenge of a server that has crashed is listed first, and stays.
    nodes.objects.set('probes/challenge-0', textKey('\n'));
    await nodes.kv.txn({ success: [{ kind: 'put', key: keptKey(0, '-'), value: textKey('probes/challenge-0') }] });
    await expect(nodes.start(on(new Map(nodes.objects)))).rejects.toMatchObject(refused);
    await expectShared(first, await nodes.start());
  }));

it.each(['a read', 'a scan'])('reports no loss to the others after %s of a read-only, incomplete copy', (finder) =>
  withTurningNodes(async (nodes) => {
    const first = await nodes.start();
    const objects = Object.assign(on(new Map(nodes.objects)).objects, { put: forbidden, delete: forbidden });
    const digest = await write(first);
    const second = await nodes.start({ objects });
    if (finder === 'a read') await expect(readWhole(second, digest)).rejects.toMatchObject({ code: 'corrupt' });
    else await second.runMaintenance().catch(() => {});
    // This commit follows all those of the second server.
    await write(first);
    expect([first.difference.missing, first.damagedCount]).toEqual([0, 0]);
    await readWhole(first, digest);
  }),
);

it('does not challenge its own session when the bucket accepts writes again', () =>
  withTurningNodes(async (nodes) => {
    await (await nodes.start()).close();
    const { objects } = on(nodes.objects);
    const put = objects.put.bind(objects);
    objects.put = forbidden;
    const store = await nodes.start({ objects });
    objects.put = put;
    await expectShared(store);
    expect(await nodes.kv.get(challengeKey)).toBeUndefined();
  }));
