import { beforeEach, expect, it } from 'vitest';
import { publicMessage } from '../../../src/api/common/error-map.js';
import { CairnError } from '../../../src/base/errors.js';
import type { ObjectStore } from '../../../src/lib/object-store/object-store.js';
import { RefusedCall } from '../../../src/lib/object-store/s3/refusal.js';
import {
  bucketInventoryCheck,
  bucketProbeMilliseconds,
  type WatchedBucket,
  watchBucket,
} from '../../../src/server/health/watched-bucket.js';
import { seededRandom } from '../../support/simulation/random.js';
import { ManualClock } from '../../support/time/manual-clock.js';

const denied = new RefusedCall(
  { status: 403, reason: 'AccessDenied', message: 'no', region: undefined },
  'bucket b at http://10.0.0.1: PUT log/1: 403 AccessDenied',
);

let clock: ManualClock;
let bucket: WatchedBucket;
let stored: Set<string>;
let putNames: string[];
/** The largest object that the bucket accepts, and whether it allows deletes. */
let rules: { bytesMax: number; deletes: boolean; lockedFolder?: string; refusesProbes?: true };

beforeEach(() => {
  clock = new ManualClock();
  stored = new Set();
  putNames = [];
  rules = { bytesMax: Number.POSITIVE_INFINITY, deletes: true };
  const objects: Pick<ObjectStore, 'put' | 'get' | 'delete'> = {
    async put(name, [bytes], { signal } = {}) {
      putNames.push(name);
      if (signal?.aborted) throw new CairnError('canceled', 'canceled');
      if (bytes!.length > rules.bytesMax || (rules.refusesProbes && name.startsWith('probes/'))) throw denied;
      stored.add(name);
    },
    get: async (name) => (stored.has(name) ? new Uint8Array(1) : undefined),
    async delete(names) {
      if (!rules.deletes || names.some((name) => name.split('/')[0] === rules.lockedFolder)) throw denied;
      for (const name of names) stored.delete(name);
    },
  };
  bucket = watchBucket(objects as ObjectStore, clock, seededRandom(1));
});

const codes = async (isOnDemand = false) => (await bucket.check.read(isOnDemand)).map(({ code }) => code);
const put = (sizeBytes: number, signal?: AbortSignal) =>
  bucket.objects.put('a', [new Uint8Array(sizeBytes)], { signal });

it('reports refused writes until a probe of their size succeeds, and leaves no probe behind', async () => {
  rules.bytesMax = 100;
  await expect(put(5000)).rejects.toBe(denied);
  expect(await bucket.check.read(false)).toMatchObject([{ code: 'bucket_writes_fail', refusesWrites: true }]);
  expect(await codes()).toEqual(['bucket_writes_fail']);
  rules.bytesMax = 10_000;
  expect(await codes()).toEqual([]);
  expect([...stored]).toEqual([]);
});

it('gives each probe a new name, but leaves only one object behind if deletes fail', async () => {
  const probe = () => {
    clock.advance(bucketProbeMilliseconds + 1);
    return codes(true);
  };
  for (let count = 0; count < 3; count++) await probe();
  expect(new Set(putNames).size).toBe(3);
  rules.deletes = false;
  for (let count = 0; count < 3; count++) await probe();
  expect(stored.size).toBe(1);
});

it('takes a real write of the refused size for the recovery, although the probes fail', async () => {
  rules.bytesMax = 100;
  await expect(put(4096)).rejects.toBe(denied);
  await put(10);
  expect(await codes()).toEqual(['bucket_writes_fail']);
  rules = { bytesMax: 10_000, deletes: true, refusesProbes: true };
  await put(4096);
  expect(await codes()).toEqual([]);
});

it('probes an idle bucket only for an operator', async () => {
  rules.deletes = false;
  expect(await codes(true)).toEqual([]);
  clock.advance(bucketProbeMilliseconds + 1);
  expect(await codes()).toEqual([]);
  expect(putNames.length).toBe(0);
  expect(await codes(true)).toEqual(['bucket_deletes_fail']);
});

it('reports failed deletes until one succeeds in their folder', async () => {
  rules.lockedFolder = 'log';
  stored.add('log/a');
  await expect(bucket.objects.delete(['log/a'])).rejects.toBe(denied);
  expect(await codes(true)).toEqual(['bucket_deletes_fail']);
  rules.lockedFolder = 'other';
  expect([await codes(true), [...stored]]).toEqual([[], ['log/a']]);
});

it('does not blame the bucket for a canceled write', async () => {
  await expect(put(1, AbortSignal.abort())).rejects.toMatchObject({ code: 'canceled' });
  expect(await codes()).toEqual([]);
  expect(putNames.length).toBe(1);
});

it('names the bucket to a client, but not its address', () => {
  expect(publicMessage(denied)).toBe("the server's bucket refused a request: 403 AccessDenied");
});

it.each([false, true])(
  'refuses writes for unlisted objects only if the metadata is superseded: %s',
  async (isSuperseded) => {
    const found = await bucketInventoryCheck({
      difference: { forgotten: 1, missing: 0 },
      isSuperseded,
      isRecovering: false,
    }).read(false);
    expect(found.map(({ code, refusesWrites = false }) => [code, refusesWrites])).toEqual([
      ['forgotten_objects', isSuperseded],
    ]);
  },
);
