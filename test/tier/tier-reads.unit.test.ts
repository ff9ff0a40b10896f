// When a tier may serve its local copy of a blob.

import { hash as hashOf } from 'node:crypto';
import { expect, it } from 'vitest';
import { toHash } from '../../src/base/digest.js';
import { TierReads } from '../../src/tier/tier-reads.js';
import { UnverifiedAliases } from '../../src/tier/unverified-aliases.js';
import { upstreamCutOff } from '../../src/tier/upstream.js';
import type { UpstreamLink } from '../../src/tier/upstream-link.js';
import { ManualClock } from '../support/manual-clock.js';
import { MemoryStore } from '../support/memory-store.js';

const bytes = Buffer.from('content');
const sha256Of = (content: Uint8Array) => toHash(hashOf('sha256', content, 'buffer'));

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
  const aliases = new UnverifiedAliases(clock, async () => {});
  const reads = new TierReads({ upstream, local, aliases, clock, copyBytesMax: 100, onLocalFailure: () => {} });
  reads.confirm(digest);
  const { hash } = digest;
  return { reads, upstream, blobs, aliases, hash, readNow: () => reads.readNow(hash, new Uint8Array(100)) };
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

it('reads a blob synchronously only after its SHA-256 aliases have been verified', async () => {
  const { reads, aliases, hash, readNow } = await tierWithCopy();
  aliases.add(sha256Of(bytes), hash);
  expect(readNow()).toBeUndefined();
  await (await reads.open(hash))?.close();
  expect(readNow()).toBe(bytes.length);

  aliases.add(sha256Of(Buffer.from('other content')), hash);
  await expect(reads.open(hash)).rejects.toMatchObject({ code: 'corrupt' });
  expect(readNow()).toBeUndefined();
});
