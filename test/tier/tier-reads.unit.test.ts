// When a tier may serve its local copy of a blob.

import { expect, it } from 'vitest';
import { anonymousPrincipal } from '../../src/api/auth/principal.js';
import { isPresent } from '../../src/api/rpc/blobs/upload.js';
import { resumeOffset } from '../../src/api/uploads/resumable-write.js';
import { toDigest } from '../../src/base/digest.js';
import { tierLimits } from '../../src/base/limits/tier.js';
import { TierReads } from '../../src/tier/tier-reads.js';
import { upstreamCutOff } from '../../src/tier/upstream.js';
import type { UpstreamLink } from '../../src/tier/upstream-link.js';
import { MemoryStore } from '../support/stores/memory-store.js';
import { ManualClock } from '../support/time/manual-clock.js';

const bytes = Buffer.from('content');

/** A tier and its upstream, which both have the blob. */
async function tierWithCopy() {
  const clock = new ManualClock();
  const blobs = new MemoryStore();
  const local = Object.assign(new MemoryStore(), {
    readNow: (_hash: unknown, target: Uint8Array) => bytes.copy(target),
  });
  const { digest } = await blobs.write(bytes);
  await local.write(bytes);
  const upstream = {
    failure: undefined as ReturnType<typeof upstreamCutOff> | undefined,
    async call<T>(work: (link: UpstreamLink, signal: AbortSignal) => Promise<T>): Promise<T> {
      if (this.failure !== undefined) throw this.failure;
      return work({ blobs } as unknown as UpstreamLink, new AbortController().signal);
    },
  };
  const temporary = { create: () => expect.unreachable(), remove: async () => {} };
  const reads = new TierReads({ upstream, local, temporary, clock, copyBytesMax: 100, onLocalFailure: () => {} });
  reads.confirm(digest);
  const { hash } = digest;
  return { reads, upstream, blobs, clock, hash, readNow: () => reads.readNow(hash, new Uint8Array(100)) };
}

it('serves a copy in an outage, unless the upstream has reported the blob as absent', async () => {
  const { reads, upstream, blobs, hash } = await tierWithCopy();
  upstream.failure = upstreamCutOff();
  expect(await reads.stat([hash])).toEqual([{ size: bytes.length }]);

  upstream.failure = undefined;
  await blobs.delete([hash]);
  expect(await reads.stat([hash])).toEqual([undefined]);

  upstream.failure = upstreamCutOff();
  await expect(reads.open(hash)).rejects.toMatchObject({ code: 'unavailable' });
});

it('does not complete a resumed upload with a copy in an outage', async () => {
  const { reads, upstream, hash } = await tierWithCopy();
  const store = Object.assign(new MemoryStore(), { stat: reads.stat.bind(reads) });
  const digest = toDigest(hash, bytes.length);
  const lookUp = async () => [
    await isPresent(store, digest, { intent: 'keep' }),
    await resumeOffset({ store }, { principal: anonymousPrincipal, digest }),
  ];
  expect(await lookUp()).toEqual([true, bytes.length]);
  upstream.failure = upstreamCutOff();
  expect(await lookUp()).toEqual([false, 0]);
});

it('reads a copy synchronously only soon after the upstream has reported the blob', async () => {
  const { clock, readNow } = await tierWithCopy();
  expect(readNow()).toBe(bytes.length);
  await clock.advance(tierLimits.upstreamPresenceMilliseconds);
  expect(readNow()).toBeUndefined();
});
