import { expect, it } from 'vitest';
import { digestBlob } from '../../../src/lib/blake3/hasher.js';
import { BucketUse } from '../../../src/server/open/bucket-leases.js';
import { Leases, shareLeases } from '../../../src/store/gc/leases.js';

const [wanted, other] = ['wanted', 'other'].map((text) => digestBlob(Buffer.from(text)).hash);
const blobs = [wanted!, other!];
const keepSeconds = 60;

function openUse() {
  const shared = shareLeases(keepSeconds, 2 ** 10);
  const leases = new Leases(shared);
  const use = new BucketUse(shared);
  return {
    use,
    findUsed: () => use.findUsed(blobs, 0),
    passSeconds(count: number) {
      for (let second = 0; second < count; second++) leases.passSecond();
    },
  };
}

it('minds what a server has left that stopped, and lets nothing go after one that died', () => {
  const [first, second] = [openUse(), openUse()];
  first.use.begin(false);
  expect(first.findUsed()).toEqual(blobs);
  first.passSeconds(keepSeconds + 1);
  first.use.want(wanted!);
  second.use.begin(true);
  expect(second.findUsed()).toEqual([]);

  const inherit = second.use.onNodeGone();
  expect(second.findUsed()).toEqual(blobs);
  expect(second.use.leave()).toBeUndefined();
  inherit(first.use.leave()!);
  expect(second.findUsed()).toEqual([wanted]);
  second.passSeconds(keepSeconds + 2);
  expect(second.findUsed()).toEqual([]);

  second.use.onNodeGone()(new Uint8Array(1));
  expect(second.findUsed()).toEqual(blobs);
  second.passSeconds(keepSeconds);
  expect(second.findUsed()).toEqual([]);
});

it('lets nothing go when a server joins once more, and finds nobody who knows what was promised meanwhile', () => {
  const { use, findUsed, passSeconds } = openUse();
  use.begin(true);
  use.begin(true);
  expect(findUsed()).toEqual([]);
  use.begin(false);
  expect(findUsed()).toEqual(blobs);
  passSeconds(keepSeconds);
  expect(findUsed()).toEqual([]);
});
