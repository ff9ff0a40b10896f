import { expect, it } from 'vitest';
import type { Digest } from '../../../src/base/digest.js';
import { CairnError } from '../../../src/base/errors.js';
import { digestBlob } from '../../../src/lib/blake3/hasher.js';
import { copyBlobs } from '../../../src/store/copy/copy-blobs.js';
import type { CopySource } from '../../../src/store/copy/copy-source.js';
import { seededRandom } from '../../support/simulation/random.js';
import { MemoryStore } from '../../support/stores/memory-store.js';

const random = seededRandom(1);
const blobs = new Map<Digest, Uint8Array>();
const bytesOf = (digest: Digest) => blobs.get(digest)!;

function blobOf(size: number): Digest {
  const bytes = random.bytes(size);
  const digest = digestBlob(bytes);
  blobs.set(digest, bytes);
  return digest;
}

const whole = blobOf(100);
const damaged = blobOf(200);
const unreadable = blobOf(300);
const large = blobOf(3_000_000);
const cut = blobOf(3_000_001);

/** A source that reports each damaged blob once, and always fails to read the unreadable ones. */
function failingReader(): CopySource {
  const noticed = new Set<Digest>();
  return {
    open: async () => undefined,
    async readSmall(digests) {
      if (digests.includes(unreadable)) throw new CairnError('internal', 'the disk of the server fails');
      if (digests.includes(damaged) && !noticed.has(damaged)) {
        noticed.add(damaged);
        throw new CairnError('corrupt', 'a blob is damaged');
      }
      return digests.map((digest) => (noticed.has(digest) ? undefined : bytesOf(digest)));
    },
    async *read(digest) {
      yield bytesOf(digest).subarray(0, 1000);
      if (digest === cut) throw new CairnError('storage', 'the disk of the server fails');
      yield bytesOf(digest).subarray(1000);
    },
  };
}

async function copyTo(to: MemoryStore) {
  const lost: unknown[] = [];
  async function* all() {
    yield* [whole, damaged, unreadable, large, cut];
  }
  const progress = { expect: () => {}, advance: () => {} };
  const onLost = ({ size }: Digest, error: CairnError | undefined) => lost.push([size, error?.code]);
  await copyBlobs({ from: failingReader(), to, collectable: true, progress, onLost }, all());
  return lost;
}

it('copies every readable blob and reports each unreadable one', async () => {
  const store = new MemoryStore();
  expect((await copyTo(store)).sort()).toEqual([
    [200, 'corrupt'],
    [300, 'internal'],
    [3_000_001, 'storage'],
  ]);
  expect((await store.list({ limit: 10 })).map(({ size }) => size).sort()).toEqual([100, 3_000_000]);
});

it('fails when it cannot write', async () => {
  const write = async () => {
    throw new CairnError('storage', 'the disk fails');
  };
  await expect(copyTo(Object.assign(new MemoryStore(), { write }))).rejects.toMatchObject({ code: 'storage' });
});
