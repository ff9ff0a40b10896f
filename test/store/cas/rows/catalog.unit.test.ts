// Tests the catalog over an in-memory index and a fake log.

import { setImmediate } from 'node:timers/promises';
import { describe, expect, it } from 'vitest';
import { type BlobHash, toHash } from '../../../../src/base/digest.js';
import { CairnError } from '../../../../src/base/errors.js';
import { storeLimits } from '../../../../src/base/limits/store.js';
import { BlobTable } from '../../../../src/store/cas/rows/blob-table.js';
import { Catalog } from '../../../../src/store/cas/rows/catalog.js';
import { MemoryRows, sharesOf } from '../../../../src/store/cas/rows/memory-rows.js';
import { SegmentUsage } from '../../../../src/store/cas/rows/segment-usage.js';
import { seededRandom } from '../../../support/simulation/random.js';
import { MemoryIndex } from '../../../support/stores/memory-index.js';

const random = seededRandom(1);

class Played {
  readonly index = new MemoryIndex();
  readonly catalog: Catalog;
  #offset = 0;

  constructor() {
    const memory = new MemoryRows(sharesOf(2 ** 30), BlobTable.create(random), undefined, true);
    this.catalog = new Catalog({
      memory,
      index: this.index,
      usage: new SegmentUsage(),
      indexedTo: undefined,
      saveChangesMin: 1_000_000,
      log: { end: () => ({ segment: 1, offset: this.#offset }), makeDurable: async () => {} },
    });
  }

  place(count: number): BlobHash[] {
    const hashes = Array.from({ length: count }, () => toHash(random.bytes(32)));
    for (const hash of hashes) {
      this.catalog.place(hash, { size: 1, segment: 1, offset: this.#offset, large: false });
      this.#offset += 64;
    }
    return hashes;
  }
}

describe('the catalog', () => {
  it('finishes a flush despite concurrent writes', async () => {
    const play = new Played();
    play.place(10_000);
    let isDone = false;
    const flushing = play.catalog.flush().then(() => {
      isDone = true;
    });
    let turns = 0;
    for (; !isDone && turns < 300; turns++) {
      play.place(2 * storeLimits.indexStepRowsMax);
      await setImmediate();
    }
    expect(isDone).toBe(true);
    await flushing;
    expect(play.index.batchCount).toBe(1);
  });

  it('lists rows that the index has refused, even while a retry is in flight', async () => {
    const play = new Played();
    const hashes = play.place(3);
    const { apply, list } = play.index;
    let release = () => {};
    play.index.apply = async () => {
      throw new CairnError('no_space', 'the disk is full');
    };
    let listing = () => {};
    const isListing = new Promise<void>((resolve) => {
      listing = resolve;
    });
    const held = new Promise<void>((resolve) => {
      release = resolve;
    });
    play.index.list = async (after, limit) => {
      const found = await list.call(play.index, after, limit);
      listing();
      await held;
      return found;
    };
    const listed = play.catalog.list({ limit: 10 });
    await isListing;
    play.index.apply = async (changes, position) => {
      await setImmediate();
      await apply.call(play.index, changes, position);
    };
    const flushing = play.catalog.flush();
    release();
    expect((await listed).map(({ hash }) => Buffer.from(hash).toString('hex'))).toEqual(
      hashes.map((hash) => Buffer.from(hash).toString('hex')).sort(),
    );
    await flushing;
  });
});
