import { create } from '@bufbuild/protobuf';
import { expect, it } from 'vitest';
import { missingDigests } from '../../../../src/api/rpc/blobs/missing-digests.js';
import type { BlobHash } from '../../../../src/base/digest.js';
import { callLimits } from '../../../../src/base/limits/call.js';
import { TurnBudget } from '../../../../src/base/node/turn-budget.js';
import { DigestSchema } from '../../../../src/gen/zako/v1/digest/digest_pb.js';
import { freshBlob } from '../../../conformance/wire-blobs.js';
import { MemoryStore } from '../../../support/stores/memory-store.js';
import { settle } from '../../../support/time/settle.js';

const never = new AbortController().signal;
const lookups = new TurnBudget(callLimits.lookupSliceCountMax);

/** Records its calls, and how many ran concurrently. */
class AskedStore extends MemoryStore {
  readonly asked: number[] = [];
  inFlight = 0;
  inFlightMax = 0;

  override async stat(hashes: readonly BlobHash[]) {
    this.asked.push(hashes.length);
    this.inFlightMax = Math.max(this.inFlightMax, ++this.inFlight);
    await settle();
    this.inFlight--;
    return super.stat(hashes);
  }
}

function digests(count: number) {
  return Array.from({ length: count }, (_, index) => {
    const blake3 = new Uint8Array(32);
    new DataView(blake3.buffer).setUint32(0, index);
    return create(DigestSchema, { sizeBytes: 9n, blake3 });
  });
}

it('looks up slices with bounded concurrency, and keeps the order', async () => {
  const store = new AskedStore();
  const asked = digests(2 * callLimits.lookupSliceCountMax);
  const blob = freshBlob(9);
  await store.write(blob.bytes);
  asked[100] = create(DigestSchema, blob.message);
  const missing = await missingDigests(
    { store, negotiateConcurrency: 3, lookups },
    [...asked, ...asked.slice(0, 5)],
    never,
  );
  expect(missing).toEqual(asked.filter((_, index) => index !== 100));
  expect(store.asked).toHaveLength(7);
  expect(3 * Math.max(...store.asked)).toBeLessThan(callLimits.lookupSliceCountMax + 3);
  expect(store.inFlightMax).toBe(3);
});

it('refuses too many digests before any lookup', async () => {
  const store = new AskedStore();
  const asked = digests(callLimits.digestsPerRequestCountMax + 1);
  await expect(missingDigests({ store, negotiateConcurrency: 3, lookups }, asked, never)).rejects.toMatchObject({
    code: 'too_large',
  });
  expect(store.asked).toEqual([]);
});

it('stops when it is canceled', async () => {
  const store = new AskedStore();
  const abort = new AbortController();
  const response = missingDigests({ store, negotiateConcurrency: 1, lookups }, digests(65_536), abort.signal);
  while (store.asked.length < 2) await new Promise(setImmediate);
  abort.abort();
  await expect(response).rejects.toMatchObject({ code: 'canceled' });
  expect(store.asked.length).toBeLessThan(20);
});

it('yields between slices', async () => {
  const asked = digests(65_536);
  let turns = 0;
  let counting = true;
  const count = () => {
    turns++;
    if (counting) setImmediate(count);
  };
  setImmediate(count);
  await missingDigests({ store: new MemoryStore(), negotiateConcurrency: 4, lookups }, asked, never);
  counting = false;
  expect(turns).toBeGreaterThan(1.7 * (65_536 / callLimits.lookupSliceCountMax));
});

it('distinguishes digests with a common prefix or different sizes', async () => {
  const [first] = digests(1);
  const alike = [1, 2].map((last) => {
    const blake3 = first!.blake3.slice();
    blake3[31] = last;
    return create(DigestSchema, { sizeBytes: 9n, blake3 });
  });
  const longer = create(DigestSchema, { sizeBytes: 10n, blake3: first!.blake3 });
  const all = [first!, ...alike, longer];
  const deps = { store: new MemoryStore(), negotiateConcurrency: 1, lookups };
  expect(await missingDigests(deps, [...all, ...all], never)).toEqual(all);
});
