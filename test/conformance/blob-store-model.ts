// Random operations against a Map.

import { expect } from 'vitest';
import { type Digest, hashHex, toHash } from '../../src/base/digest.js';
import { storeLimits } from '../../src/base/limits/store.js';
import type { BlobHandle, BlobStore } from '../../src/base/store/blob-store.js';
import { digestBlob } from '../../src/lib/blake3/hasher.js';
import { itRandom } from '../support/simulation/it-random.js';
import { randomSplit, type SeededRandom } from '../support/simulation/random.js';
import { liveUsage } from '../support/stores/live-usage.js';
import {
  blobOf,
  codeOf,
  expectBlob,
  expectSameBytes,
  expectSourceError,
  failingSource,
  listAll,
  onStore,
  openBlob,
  piecesOf,
  readAll,
  type StoreUnderTest,
} from './blob-store-kit.js';

interface Sample {
  readonly digest: Digest;
  readonly bytes: Uint8Array;
}

interface Held extends Sample {
  readonly collectable: true | undefined;
}

function samplesOf(random: SeededRandom): Sample[] {
  const edges = [1, storeLimits.packedBlobBytesMax, storeLimits.packedBlobBytesMax + 1, 2 * storeLimits.blockBytes];
  const sizes = [...edges, ...Array.from({ length: 26 }, () => sizeOf(random))];
  return sizes.map((size, salt) => {
    const bytes = blobOf(size, 100 + salt);
    return { bytes, digest: digestBlob(bytes) };
  });
}

function sizeOf(random: SeededRandom): number {
  if (random.chance(0.6)) return random.between(1, 2000);
  return random.chance(0.8) ? random.between(2000, 90_000) : random.between(90_000, 400_000);
}

export function modelTests(subject: StoreUnderTest): void {
  itRandom('agree with a Map, one after another', 1, (random) =>
    onStore(subject, (opened) => new ModelRun(subject, opened.store, random).run(150, opened.reopen?.bind(opened))),
  );

  itRandom('leave the store consistent when run concurrently', 1, (random) =>
    onStore(subject, async (opened) => {
      const samples = samplesOf(random).slice(0, 12);
      let { store } = opened;
      for (let volley = 0; volley < 4; volley++) {
        const current = store;
        await Promise.all(Array.from({ length: 24 }, () => disturb(subject, current, random, random.pick(samples))));
        if (opened.reopen !== undefined && random.chance(0.3)) store = await opened.reopen();
        await expectConsistent(subject, store, samples);
      }
    }),
  );
}

/** One operation that races with others, so only order-independent properties are checked. */
async function disturb(
  subject: StoreUnderTest,
  store: BlobStore,
  random: SeededRandom,
  { digest, bytes }: Sample,
): Promise<void> {
  const choice = random.below(6);
  if (choice === 3 && !subject.cancelIsFinal) return;
  const pieces = randomSplit(random, bytes, bytes.length >> 1 || 1);
  if (choice <= 1) {
    const collectable = random.chance(0.3) || undefined;
    await store.write(choice === 0 ? bytes : piecesOf(pieces), {
      collectable,
      ...(random.chance(0.5) && { expect: digest }),
    });
  } else if (choice === 2) {
    await store.delete([digest.hash]);
  } else if (choice === 3) {
    const controller = new AbortController();
    const write = codeOf(store.write(piecesOf(pieces), { signal: controller.signal }));
    await new Promise((resolve) => setImmediate(resolve));
    controller.abort();
    expect(['ok', 'canceled']).toContain(await write);
  } else if (choice === 4) {
    const error = new Error('the source broke');
    await expectSourceError(subject, store.write(failingSource(pieces, error)), error);
  } else {
    const handle = await store.open(digest.hash);
    if (handle === undefined) return;
    const code = await codeOf(readAll(handle).then((read) => expectSameBytes(read, bytes)));
    expect(['ok', 'not_found']).toContain(code);
    await handle.close();
  }
}

async function expectConsistent(subject: StoreUnderTest, store: BlobStore, samples: readonly Sample[]): Promise<void> {
  const stats = await store.stat(samples.map(({ digest }) => digest.hash));
  const there = samples.filter((_, i) => stats[i] !== undefined);
  for (const { digest, bytes } of there) await expectBlob(store, digest, bytes);
  for (const [i, { digest }] of samples.entries()) {
    if (stats[i] === undefined) expect(await store.open(digest.hash)).toBeUndefined();
  }
  expect(await listAll(store, 5)).toEqual(there.map(({ digest }) => hashHex(digest.hash)).sort());
  if (subject.usage) {
    const bytes = there.reduce((sum, { digest }) => sum + digest.size, 0);
    expect(await liveUsage(store)).toEqual({ blobs: there.length, bytes });
  }
}

class ModelRun {
  readonly #model = new Map<string, Held>();
  readonly #samples: readonly Sample[];
  readonly #held: { readonly handle: BlobHandle; readonly bytes: Uint8Array }[] = [];
  #store: BlobStore;

  constructor(
    readonly subject: StoreUnderTest,
    store: BlobStore,
    readonly random: SeededRandom,
  ) {
    this.#store = store;
    this.#samples = samplesOf(random);
  }

  async run(steps: number, reopen: (() => Promise<BlobStore>) | undefined): Promise<void> {
    for (let step = 0; step < steps; step++) {
      if (reopen !== undefined && this.random.chance(0.02)) {
        await this.#release();
        this.#store = await reopen();
      }
      await this.#step();
    }
    await this.#release();
    await expectConsistent(this.subject, this.#store, this.#samples);
    expect(await listAll(this.#store)).toEqual([...this.#model.keys()].sort());
  }

  async #step(): Promise<void> {
    const sample = this.random.pick(this.#samples);
    const hex = hashHex(sample.digest.hash);
    const choice = this.random.below(10);
    if (choice < 3) await this.#write(sample, hex);
    else if (choice === 3) await this.#writeBadly(sample);
    else if (choice < 6) await this.#delete();
    else if (choice === 6) await this.#read(sample, hex);
    else if (choice === 7) await this.#hold(sample, hex);
    else if (choice === 8) await this.#stat();
    else await this.#list();
  }

  async #write(sample: Sample, hex: string): Promise<void> {
    const { random } = this;
    const source = random.chance(0.5)
      ? sample.bytes
      : piecesOf(randomSplit(random, sample.bytes, random.between(1, 100_000) + (sample.bytes.length >> 6)));
    const collectable = (random.chance(0.4) && !this.subject.allStandalone) || undefined;
    const result = random.chance(0.2)
      ? (await this.#store.writeMany([sample], { collectable }))[0]!
      : await this.#store.write(source, { collectable, ...(random.chance(0.5) && { expect: sample.digest }) });
    if (result instanceof Error) throw result;
    const held = this.#model.get(hex);
    const existed = held !== undefined && (collectable || !held.collectable) === true;
    expect(result.existed).toBe(existed);
    expect(hashHex(result.digest.hash)).toBe(hex);
    if (!existed) this.#model.set(hex, { ...sample, collectable });
  }

  /** Writes wrong bytes for an absent blob, or from a failing source. Neither may leave a trace. */
  async #writeBadly(sample: Sample): Promise<void> {
    const damaged = sample.bytes.slice();
    damaged[this.random.below(damaged.length)]! ^= 1;
    const absent = digestBlob(blobOf(77, this.random.below(1000) + 1000));
    expect(await codeOf(this.#store.write(damaged, { expect: absent }))).toBe('digest_mismatch');
    const error = new Error('the source broke');
    await expectSourceError(this.subject, this.#store.write(failingSource([damaged], error)), error);
  }

  async #delete(): Promise<void> {
    const count = this.random.between(1, 4);
    const chosen = [...this.#samples].sort(() => this.random.below(3) - 1).slice(0, count);
    const hexes = chosen.map(({ digest }) => hashHex(digest.hash));
    const collectableOnly = this.#maybe();
    const want = hexes.map((hex) => this.#has(hex, collectableOnly));
    const hashes = chosen.map(({ digest }) => digest.hash);
    expect(await this.#store.delete(hashes, { collectableOnly })).toEqual(want);
    for (const [i, hex] of hexes.entries()) if (want[i]) this.#model.delete(hex);
  }

  #maybe(): true | undefined {
    return this.random.chance(0.4) || undefined;
  }

  #has(hex: string, collectableOnly: true | undefined): boolean {
    const held = this.#model.get(hex);
    return held !== undefined && (held.collectable || !collectableOnly) === true;
  }

  async #read(sample: Sample, hex: string): Promise<void> {
    if (!this.#model.has(hex)) {
      expect(await this.#store.open(sample.digest.hash)).toBeUndefined();
      return;
    }
    const handle = await openBlob(this.#store, sample.digest.hash);
    for (let i = 0; i < 4; i++) {
      const start = this.random.between(0, sample.bytes.length);
      const end = this.random.between(start, Math.min(sample.bytes.length, start + storeLimits.readBytesMax));
      expectSameBytes(await handle.read({ start, end }), sample.bytes.subarray(start, end));
    }
    await handle.close();
  }

  /** Keeps a handle open across later operations, including deletes if the store supports that. */
  async #hold(sample: Sample, hex: string): Promise<void> {
    if (!this.subject.readsAfterDelete || !this.#model.has(hex)) return;
    this.#held.push({ handle: await openBlob(this.#store, sample.digest.hash), bytes: sample.bytes });
    if (this.#held.length > 5) await this.#releaseOne();
  }

  async #releaseOne(): Promise<void> {
    const { handle, bytes } = this.#held.shift()!;
    expectSameBytes(await readAll(handle), bytes);
    await handle.close();
  }

  async #release(): Promise<void> {
    while (this.#held.length > 0) await this.#releaseOne();
  }

  async #stat(): Promise<void> {
    const asked = Array.from({ length: 20 }, () => this.random.pick(this.#samples).digest);
    const kept = this.#maybe();
    const want = asked.map(({ hash }) => {
      const held = this.#model.get(hashHex(hash));
      return kept && held?.collectable ? undefined : held?.digest.size;
    });
    const hashes = asked.map(({ hash }) => hash);
    const stats = await this.#store.stat(hashes, { intent: kept && 'keep' });
    expect(stats.map((stat) => stat?.size)).toEqual(want);
    if (!this.subject.usage) return;
    const bytes = [...this.#model.values()].reduce((sum, { digest }) => sum + digest.size, 0);
    expect(await liveUsage(this.#store)).toEqual({ blobs: this.#model.size, bytes });
  }

  async #list(): Promise<void> {
    const after = this.random.chance(0.5) ? toHash(this.random.bytes(32)) : undefined;
    const limit = this.random.between(1, 40);
    const from = after === undefined ? '' : hashHex(after);
    const collectableOnly = this.#maybe();
    const want = [...this.#model.keys()].filter((hex) => hex > from && this.#has(hex, collectableOnly)).sort();
    const listed = await this.#store.list({ after, limit, collectableOnly });
    expect(listed.map(({ hash }) => hashHex(hash))).toEqual(want.slice(0, limit));
    for (const { hash, size } of listed) expect(size).toBe(this.#model.get(hashHex(hash))?.digest.size);
  }
}
