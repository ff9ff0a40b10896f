import { expect, it } from 'vitest';
import { type BlobHash, emptyDigest, hashKey } from '../../../src/base/digest.js';
import { hashBytes } from '../../../src/lib/blake3/hasher.js';
import { Holds, holdBlobs, shareHolds } from '../../../src/store/gc/holds.js';
import { CallbackMarks } from '../../../src/store/gc/marks.js';
import type { Referrer } from '../../../src/store/gc/root.js';

const collectable = (name: string) => hashBytes(Buffer.from(name));
const [a, b] = [collectable('a'), collectable('b')];

function begin() {
  const shared = shareHolds();
  const release: Referrer[] = [];
  const holds = new Holds(shared, (referrer) => release.push(referrer));
  const released = async () => {
    const found: string[] = [];
    for (const referrer of release.splice(0))
      await referrer.mark(new CallbackMarks((hash) => found.push(hashKey(hash))));
    return found;
  };
  return { shared, holds, released, find: (...parts: BlobHash[]) => holdBlobs(shared, parts) };
}

it('holds the blobs found since the oldest hold began, until it ends', () => {
  const { holds, find } = begin();
  find(a);
  expect(holds.isHeld(a)).toBe(false);
  const endFirst = holds.begin();
  expect(holds.isHeld(a)).toBe(false);
  find(a);
  const endSecond = holds.begin();
  find(b);
  expect([a, b].map((each) => holds.isHeld(each))).toEqual([true, true]);
  endFirst();
  expect([a, b].map((each) => holds.isHeld(each))).toEqual([false, true]);
  endSecond();
  expect([a, b].map((each) => holds.isHeld(each))).toEqual([false, false]);
});

it('a hold of all blobs pins every blob, and releases them to the collector when it ends', async () => {
  const { holds, released } = begin();
  const endOther = holds.begin();
  const end = holds.begin(true);
  expect([a, b].map((each) => holds.isHeld(each))).toEqual([true, true]);
  end();
  expect(holds.isHeld(a)).toBe(false);
  expect(await released()).toEqual([a, b].map(hashKey));
  endOther();
});

it('does not lower a cell that another thread has raised', () => {
  const { shared, holds, find } = begin();
  const endFirst = holds.begin();
  // This thread stalls after it has read the hold number.
  const slow = {
    *[Symbol.iterator]() {
      holds.begin();
      find(a);
      yield a;
    },
  };
  holdBlobs(shared, slow as unknown as BlobHash[]);
  endFirst();
  expect(holds.isHeld(a)).toBe(true);
});

it('releases the skipped blobs to the collector when the oldest hold ends', async () => {
  const { holds, find, released } = begin();
  const endFirst = holds.begin();
  const endSecond = holds.begin();
  find(a, b);
  holds.isHeld(a);
  endSecond();
  expect(await released()).toEqual([]);
  endFirst();
  endFirst();
  expect(await released()).toEqual([hashKey(a)]);
  holds.begin()();
  expect(await released()).toEqual([]);
});

it('uses no cells for a backup, or after the last hold', () => {
  const shared = shareHolds(16);
  const holds = new Holds(shared, () => {});
  const { hash } = emptyDigest;
  const endBackup = holds.begin(true);
  holds.begin()();
  holdBlobs(shared, [hash]);
  expect([holds.isHeld(hash), Math.max(...shared.cells)]).toEqual([true, 0]);
  holds.begin();
  holdBlobs(shared, [hash]);
  endBackup();
  expect(holds.isHeld(hash)).toBe(true);
});
