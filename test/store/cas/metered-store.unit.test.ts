// Tests what `MeteredStore` reports. The conformance suite checks that it changes no behavior.

import { describe, expect, it } from 'vitest';
import type { Clock } from '../../../src/base/clock.js';
import { CairnError } from '../../../src/base/errors.js';
import type { BlobStore } from '../../../src/base/store/blob-store.js';
import { digestBlob } from '../../../src/lib/blake3/hasher.js';
import { MeteredStore, type StoreOperation } from '../../../src/store/cas/metered-store.js';
import { MemoryStore } from '../../support/stores/memory-store.js';

/** A clock that advances by 5 ms with each reading. */
function steppingClock(): Clock {
  let now = 0;
  const step = () => {
    now += 5;
    return now;
  };
  return { now: step, monotonic: step, after: () => () => {} };
}

function metered(store: BlobStore = new MemoryStore()) {
  const seen: StoreOperation[] = [];
  const subject = new MeteredStore({ store, clock: steppingClock(), observe: (operation) => seen.push(operation) });
  return { subject, seen };
}

const bytes = Uint8Array.from({ length: 100 }, (_, i) => i);
const { hash } = digestBlob(bytes);

describe('MeteredStore', () => {
  it('reports each operation once, with its time and bytes', async () => {
    const { subject, seen } = metered();
    await subject.write(bytes);
    await subject.stat([hash, digestBlob(new Uint8Array(3)).hash]);
    const handle = await subject.open(hash);
    await handle!.read({ start: 10, end: 30 });
    await handle!.close();
    await subject.list({ limit: 5 });
    await subject.usage();
    await subject.delete([hash]);
    await subject.open(hash);
    const report = (name: StoreOperation['name'], more: Partial<StoreOperation> = {}) => ({
      name,
      milliseconds: 5,
      outcome: 'ok',
      bytes: 0,
      found: 0,
      missing: 0,
      ...more,
    });
    expect(seen).toEqual([
      report('write', { bytes: 100 }),
      report('stat', { found: 1, missing: 1 }),
      report('open', { found: 1 }),
      report('read', { bytes: 20 }),
      report('list'),
      report('usage'),
      report('delete'),
      report('open', { missing: 1 }),
    ]);
  });

  it('reports a synchronous read only if it succeeds', () => {
    const store = Object.assign(new MemoryStore(), {
      readNow: ([first]: Uint8Array) => (first === hash[0] ? 100 : undefined),
    });
    const { subject, seen } = metered(store);
    expect(subject.readNow(hash, new Uint8Array(100))).toBe(100);
    expect(subject.readNow(digestBlob(new Uint8Array(0)).hash, new Uint8Array(100))).toBeUndefined();
    expect(seen).toEqual([{ name: 'read', milliseconds: 5, outcome: 'ok', bytes: 100, found: 1, missing: 0 }]);
  });

  it('reports many blobs written together as one operation', async () => {
    const { subject, seen } = metered();
    const blob = { digest: digestBlob(bytes), bytes };
    const wrong = { digest: blob.digest, bytes: bytes.subarray(1) };
    await subject.writeMany([blob, blob]);
    await subject.writeMany([blob, wrong]);
    const report = { name: 'write_many', milliseconds: 5, found: 0, missing: 0 };
    expect(seen).toEqual([
      { ...report, outcome: 'ok', bytes: 200 },
      { ...report, outcome: 'digest_mismatch', bytes: 100 },
    ]);
  });

  it('reports the error code of a failure, and rethrows', async () => {
    const { subject, seen } = metered();
    const wrong = digestBlob(new Uint8Array(3));
    await expect(subject.write(bytes, { expect: wrong })).rejects.toMatchObject({ code: 'digest_mismatch' });
    await subject.write(bytes);
    const handle = await subject.open(hash);
    await handle!.close();
    await expect(handle!.read({ start: 0, end: 1 })).rejects.toThrow();
    await subject.close();
    await expect(subject.stat([hash])).rejects.toMatchObject({ code: 'unavailable' });
    expect(seen.map(({ name, outcome, bytes: carried }) => [name, outcome, carried])).toEqual([
      ['write', 'digest_mismatch', 0],
      ['write', 'ok', 100],
      ['open', 'ok', 0],
      ['read', 'internal', 0],
      ['stat', 'unavailable', 0],
    ]);
  });

  it('reports an operation that throws synchronously', async () => {
    const broken = new MemoryStore();
    broken.list = () => {
      throw new CairnError('storage', 'broken');
    };
    const { subject, seen } = metered(broken);
    await expect(subject.list({ limit: 1 })).rejects.toMatchObject({ code: 'storage' });
    expect(seen).toMatchObject([{ name: 'list', outcome: 'storage' }]);
  });
});
