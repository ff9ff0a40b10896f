import { expect, it, onTestFinished } from 'vitest';
import { concatBytes } from '../../../../src/base/bytes.js';
import { storeLimits } from '../../../../src/base/limits/store.js';
import { rawFrame } from '../../../../src/lib/zstd/frame-format.js';
import { compress } from '../../../../src/lib/zstd/zstd.js';
import { writeFramed } from '../../../../src/store/copy/copy-target.js';
import { emptyDisk } from '../../../fault/machine.js';
import { compressibleBytes, cut, named, openStoreOn, readBlob } from '../../../support/content/converted-blobs.js';
import { seededRandom } from '../../../support/simulation/random.js';

const blobOf = (size: number, seed = 1) => named(compressibleBytes(seededRandom(seed), size));
const blocksOf = (bytes: Uint8Array) => cut(bytes, storeLimits.blockBytes).map((block) => block.bytes);
const framesOf = (bytes: Uint8Array) => blocksOf(bytes).map((block) => compress(block, 1));

async function open() {
  const disk = emptyDisk(1);
  const store = await openStoreOn(disk);
  onTestFinished(() => store.close());
  return { disk, store };
}

it.each([2000, storeLimits.blockBytes, storeLimits.blockBytes + 1, 200_000])(
  'keeps the frames of %i bytes',
  async (size) => {
    const { store } = await open();
    const { digest, bytes } = blobOf(size);
    await writeFramed(store, [{ digest, frames: framesOf(bytes) }], undefined);
    expect(await readBlob(store, digest.hash)).toEqual(bytes);
    const handle = (await store.open(digest.hash))!;
    const stored = await handle.readCompressed!({ start: 0, end: size }).finally(() => handle.close());
    expect(Buffer.compare(stored, concatBytes(framesOf(bytes)))).toBe(0);
  },
);

const { digest, bytes } = blobOf(150_000);
const good = framesOf(bytes);
const halves = cut(blocksOf(bytes)[0]!, storeLimits.blockBytes / 2).map((half) => compress(half.bytes, 1));

it.each([
  { name: 'of other content', frames: framesOf(blobOf(150_000, 2).bytes) },
  { name: 'that end early', frames: good.slice(0, 2) },
  { name: 'beyond the end', frames: [...good, good[2]!] },
  { name: 'that are cut off', frames: good.with(1, good[1]!.subarray(0, 100)) },
  { name: 'that share a block', frames: good.with(0, concatBytes(halves)) },
  { name: 'that span blocks', frames: [compress(bytes, 1)] },
  { name: 'that save nothing', frames: blocksOf(bytes).map((block) => rawFrame(block)) },
])('refuses frames $name, and leaves no file', async ({ frames }) => {
  const { store, disk } = await open();
  await expect(writeFramed(store, [{ digest, frames }], undefined)).rejects.toMatchObject({ code: 'digest_mismatch' });
  expect(await store.list({ limit: 1 })).toEqual([]);
  expect(disk.fs.paths().filter((path) => /large|temp/.test(path))).toEqual([]);
});
