import { expect, it } from 'vitest';
import { digestBlob } from '../../../src/lib/blake3/hasher.js';
import { BucketLeases } from '../../../src/server/open/bucket-leases.js';
import { Leases, shareLeases } from '../../../src/store/gc/leases.js';

const [wanted, other] = ['wanted', 'other'].map((text) => digestBlob(Buffer.from(text)).hash);
const blobs = [wanted!, other!];
const keepSeconds = 60;

function openUse() {
  const shared = shareLeases(keepSeconds, 2 ** 10);
  const leases = new Leases(shared);
  const use = new BucketLeases(shared);
  return {
    use,
    findUsed: () => use.findUsed(blobs, 0),
    passSeconds(count: number) {
      for (let second = 0; second < count; second++) leases.advanceClock();
    },
  };
}

it('honors the leases of a server that stopped, and evicts nothing after one that crashed', () => {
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

it('evicts nothing when a server rejoins, and no peer knows the leases that were granted meanwhile', () => {
  const { use, findUsed, passSeconds } = openUse();
  use.begin(true);
  use.begin(true);
  expect(findUsed()).toEqual([]);
  use.begin(false);
  expect(findUsed()).toEqual(blobs);
  passSeconds(keepSeconds);
  expect(findUsed()).toEqual([]);
});
