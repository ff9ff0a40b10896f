// A store that compresses during the write, on its main thread and in a worker.

import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { concatBytes } from '../../../../src/base/bytes.js';
import { systemClock } from '../../../../src/base/clock.js';
import { storeLimits } from '../../../../src/base/limits/store.js';
import type { BlobStore, NamedBlob } from '../../../../src/base/store/blob-store.js';
import type { Quota } from '../../../../src/base/store/quota.js';
import { storeProxy, storeService } from '../../../../src/server/threads/store-proxy.js';
import type { LocalStoreOptions } from '../../../../src/store/cas/open-local-store.js';
import { SharedStore } from '../../../../src/store/cas/shared-store.js';
import { crashDisk, emptyDisk } from '../../../fault/machine.js';
import { compressibleBytes, cut, named, openStoreOn, readBlob } from '../../../support/content/converted-blobs.js';
import { streamOf } from '../../../support/servers/file-service.js';
import { seededRandom } from '../../../support/simulation/random.js';

const { blockBytes } = storeLimits;
const random = seededRandom(1);
const text = (size: number) => compressibleBytes(random, size);
const cases = (
  [
    [[text(100)], undefined],
    [[text(5001)], 'compressed'],
    [[text(blockBytes)], 'compressed'],
    [[text(blockBytes + 1)], 'compressed'],
    [[text(9 * blockBytes)], 'compressed'],
    [[text(blockBytes), random.bytes(4 * blockBytes + 7)], 'compressed'],
    [[random.bytes(9000), new Uint8Array(1000)], 'compressed'],
    [[random.bytes(5000)], 'incompressible'],
    [[random.bytes(3 * blockBytes)], 'incompressible'],
    [[random.bytes(5 * blockBytes + 1)], 'incompressible'],
    // This one is left to the next pass.
    [[random.bytes(blockBytes), text(4 * blockBytes)], undefined],
  ] as const
).map(([parts, form]) => ({ blob: named(concatBytes(parts)), form }));
const blobs = cases.map(({ blob }) => blob);

const each = (write: (store: BlobStore, blob: NamedBlob) => Promise<unknown>) => (store: BlobStore) =>
  Promise.all(blobs.map((blob) => write(store, blob)));
const piecesOf = (bytes: Uint8Array, size: number) => streamOf(cut(bytes, size).map((piece) => piece.bytes));
const ways = {
  arrays: each((store, { bytes }) => store.write(bytes)),
  'streams of unknown size': each((store, { bytes }) => store.write(piecesOf(bytes, 16_384))),
  'streams of odd pieces': each((store, { bytes, digest }) =>
    store.write(piecesOf(bytes, 100_003), { expect: digest }),
  ),
  'a batch': (store: BlobStore) => store.writeMany(blobs, { packs: true }),
};

async function open(options: Partial<LocalStoreOptions> = {}) {
  const disk = emptyDisk(1);
  const local = await openStoreOn(disk, { compresses: true, ...options });
  onTestFinished(() => local.close().catch(() => {}));
  const { deps: shared, mainThread: calls } = local.share((change) => worker.changed(change));
  const commitMany = vi.spyOn(calls, 'commitMany');
  const mainThread = { ...calls, ...storeProxy(storeService(calls)) };
  const worker: SharedStore = new SharedStore({ shared, mainThread, fs: disk.fs, clock: systemClock, random });
  const formOf = ({ digest }: NamedBlob) => local.encodings.findStored(digest.hash)?.encoding;
  return { disk, local, worker, formOf, commitMany };
}

async function expectContent(store: BlobStore, expected: readonly NamedBlob[]): Promise<void> {
  for (const { digest, bytes } of expected)
    expect(Buffer.compare((await readBlob(store, digest.hash))!, bytes)).toBe(0);
}

describe.each(['local', 'worker'] as const)('the %s store', (thread) => {
  it.each(Object.entries(ways))('compresses %s durably, and charges their stored size', async (_, write) => {
    const charged = { taken: 0, settled: 0 };
    const quota: Partial<Quota> = {
      want: () => {},
      hasSpace: () => true,
      take(bytes) {
        charged.taken += bytes;
      },
      settle(bytes) {
        charged.settled += bytes;
      },
    };
    const opened = await open({ quota: quota as Quota });
    const { disk, local, formOf, commitMany } = opened;
    expect(await write(opened[thread])).toMatchObject(blobs.map(({ digest }) => ({ digest, existed: false })));
    expect(blobs.map(formOf)).toEqual(cases.map(({ form }) => form));
    const leftToMainThread = commitMany.mock.calls.flatMap(([sent]) => sent).filter(({ form }) => form === undefined);
    expect(leftToMainThread.filter(({ digest }) => digest.size > 100)).toHaveLength(0);
    const { space } = local.encodings;
    expect(charged.taken / space.storedBytes).toBeCloseTo(1, 3);
    expect(charged.settled).toBe(charged.taken);
    await expectContent(opened[thread], blobs);
    const recovered = await openStoreOn(crashDisk(disk, 1));
    await expectContent(recovered, blobs);
    expect(recovered.encodings.space).toEqual(space);
    await recovered.close();
  });
});

it('keeps a compressed file with `memory` durability when the log is replayed', async () => {
  const { disk, local } = await open({ durability: 'memory' });
  await ways.arrays(local);
  await local.close();
  for (const path of disk.fs.paths().filter((path) => path.includes('table'))) await disk.fs.remove(path);
  const recovered = await openStoreOn({ ...emptyDisk(2), fs: disk.fs });
  await expectContent(recovered, blobs);
  await recovered.close();
});

it('stores a file plain if its frames turn out to be longer', async () => {
  const { disk, local, formOf } = await open();
  const noise = random.bytes(blockBytes);
  const blob = named(concatBytes([new Uint8Array(2300), ...new Array<Uint8Array>(240).fill(noise)]));
  const create = vi.spyOn(disk.fs, 'create');
  await local.write(streamOf([blob.bytes]));
  expect(create.mock.calls.filter(([path]) => path.includes('/temp/'))).toHaveLength(2);
  expect([formOf(blob), await disk.fs.list('/data/temp')]).toEqual(['incompressible', []]);
  await expectContent(local, [blob]);
});
