import { describe, expect, test } from 'vitest';
import { type BlobHash, hashHex, toHash } from '../../../../src/base/digest.js';
import { type BlobRow, BlobTable } from '../../../../src/store/cas/rows/blob-table.js';
import { decodeSlots, isUsed, shardCount, slotBytes, wordsPerSlot } from '../../../../src/store/cas/rows/table-slot.js';
import { itRandom } from '../../../support/simulation/it-random.js';
import { type SeededRandom, seededRandom } from '../../../support/simulation/random.js';

const row = (size: number): BlobRow => ({ size, segment: 1, offset: 8 * size, large: false });

function randomRow(random: SeededRandom): BlobRow {
  return {
    size: random.pick([0, 1, 65_536, 2 ** 32 - 1, 2 ** 32, 2 ** 40 - 1]),
    segment: random.pick([0, 1, 2 ** 31, 2 ** 32 - 1]),
    offset: random.pick([0, 4096, 2 ** 32 - 1]),
    large: random.chance(0.5),
  };
}

/** Hashes of one shard, with home slots spread over it or all at its end. */
function hashesOfOneShard(random: SeededRandom, table: BlobTable, count: number, homes: 'spread' | 'end'): BlobHash[] {
  const [a, b] = table.secret;
  const wanted = random.below(shardCount);
  const found: BlobHash[] = [];
  // Choose the mixed hash, and solve for the last word: its multiplier is odd, so it has an inverse.
  let inverse = b;
  for (let i = 0; i < 5; i++) inverse = Math.imul(inverse, 2 - Math.imul(b, inverse));
  const fractionBits = 32 - Math.log2(shardCount);
  while (found.length < count) {
    const hash = toHash(random.bytes(32));
    const view = new DataView(hash.buffer, hash.byteOffset);
    const fraction = homes === 'end' ? 2 ** fractionBits - 1 : random.below(2 ** fractionBits);
    const mixed = wanted * 2 ** fractionBits + fraction;
    view.setUint32(28, Math.imul(mixed - Math.imul(view.getUint32(24, true), a), inverse) >>> 0, true);
    found.push(hash);
  }
  return found;
}

function expectSame(table: BlobTable, oracle: Map<string, { hash: BlobHash; row: BlobRow }>, absent: BlobHash[]): void {
  expect(table.count).toBe(oracle.size);
  let bytes = 0;
  for (const { hash, row } of oracle.values()) {
    bytes += row.size;
    expect(table.get(hash)).toEqual(row);
    expect(table.sizeOf(hash)).toBe(row.size);
  }
  expect(table.bytes).toBe(bytes);
  const asked = [...Array.from(oracle.values(), ({ hash }) => hash), ...absent];
  expect(table.sizesOf(asked, 0)).toEqual(asked.map((hash) => oracle.get(hashHex(hash))?.row.size ?? -1));
  for (const hash of absent) {
    if (oracle.has(hashHex(hash))) continue;
    expect(table.get(hash)).toBeUndefined();
    expect(table.sizeOf(hash)).toBe(-1);
  }
  const visited = new Map<string, BlobRow>();
  table.forEach((hash, row) => void visited.set(hashHex(hash), row));
  expect(visited).toEqual(new Map([...oracle].map(([hex, { row }]) => [hex, row])));
}

const universes: { name: string; hashes: (random: SeededRandom, table: BlobTable) => BlobHash[] }[] = [
  { name: 'few hashes', hashes: (random) => Array.from({ length: 30 }, () => toHash(random.bytes(32))) },
  { name: 'many hashes', hashes: (random) => Array.from({ length: 2000 }, () => toHash(random.bytes(32))) },
  { name: 'one shard', hashes: (random, table) => hashesOfOneShard(random, table, 300, 'spread') },
  { name: 'one run around the end of a shard', hashes: (random, table) => hashesOfOneShard(random, table, 40, 'end') },
];

describe('BlobTable', () => {
  describe.each(universes)('with $name', ({ hashes: make }) => {
    itRandom('behaves like a map', 1, (random) => {
      const table = BlobTable.create(random);
      const hashes = make(random, table);
      const oracle = new Map<string, { hash: BlobHash; row: BlobRow }>();
      for (const growing of [0.9, 0.5, 0.1, 0.8]) {
        for (let step = 0; step < hashes.length; step++) {
          const hash = random.pick(hashes);
          if (random.chance(growing)) {
            const row = randomRow(random);
            table.set(hash, row);
            oracle.set(hashHex(hash), { hash, row });
          } else {
            const was = oracle.delete(hashHex(hash));
            if (table.delete(hash) !== was) expect.unreachable(`the table differs on ${hashHex(hash)}`);
          }
        }
        expectSame(table, oracle, hashes);
      }
      for (const hash of hashes) table.delete(hash);
      expectSame(table, new Map(), hashes);
    });
  });

  test('distinguishes hashes that differ in one bit', () => {
    const random = seededRandom(1);
    const table = BlobTable.create(random);
    const hash = toHash(random.bytes(32));
    table.set(hash, row(5));
    for (let bit = 0; bit < 256; bit++) {
      const near = toHash(hash.slice());
      near[bit >> 3]! ^= 1 << (bit & 7);
      expect(table.sizeOf(near)).toBe(-1);
    }
    expect(table.sizeOf(toHash(new Uint8Array(32)))).toBe(-1);
  });

  test('round-trips the largest row', () => {
    const table = BlobTable.create(seededRandom(1));
    const hash = toHash(new Uint8Array(32).fill(255));
    const largest = { size: 2 ** 41 - 1, segment: 2 ** 32 - 1, offset: 2 ** 32 - 1, large: true };
    table.set(hash, largest);
    expect(table.get(hash)).toEqual(largest);
  });

  test('handles the all-zero hash', () => {
    const table = BlobTable.create(seededRandom(1));
    const zeros = toHash(new Uint8Array(32));
    table.set(zeros, row(0));
    expect(table.get(zeros)).toEqual(row(0));
    expect(table.delete(zeros)).toBe(true);
    expect(table.get(zeros)).toBeUndefined();
  });

  const badRows: { name: string; row: BlobRow }[] = [
    { name: 'size of 42 bits', row: { ...row(0), size: 2 ** 41 } },
    { name: 'negative size', row: { ...row(0), size: -1 } },
    { name: 'segment of 33 bits', row: { ...row(0), segment: 2 ** 32 } },
    { name: 'offset of 33 bits', row: { ...row(0), offset: 2 ** 32 } },
    { name: 'fractional offset', row: { ...row(0), offset: 0.5 } },
  ];
  test.each(badRows)('asserts against a $name', ({ row }) => {
    const table = BlobTable.create(seededRandom(1));
    expect(() => table.set(toHash(new Uint8Array(32)), row)).toThrow('assertion');
    expect(table.count).toBe(0);
  });

  test('uses no memory when empty, little when small, and releases it', () => {
    const random = seededRandom(1);
    const table = BlobTable.create(random);
    expect(table.byteLength).toBe(0);
    const hashes = Array.from({ length: 20_000 }, () => toHash(random.bytes(32)));
    for (const hash of hashes.slice(0, 10)) table.set(hash, row(1));
    expect(table.byteLength).toBeLessThanOrEqual(10 * 16 * slotBytes);
    for (const hash of hashes) table.set(hash, row(1));
    const full = table.byteLength;
    for (const hash of hashes) table.delete(hash);
    expect(table.byteLength).toBeLessThan(full);
    expect(table.byteLength).toBeLessThanOrEqual(shardCount * 16 * slotBytes);
  });

  test('hashes that share their first or many of their last bits spread like others', () => {
    const random = seededRandom(1);
    for (const chosen of ['first 12 bytes', 'last 4 bytes', 'bytes 24 to 28'] as const) {
      const table = BlobTable.create(random);
      for (let i = 0; i < 20_000; i++) {
        const hash = toHash(random.bytes(32));
        if (chosen === 'first 12 bytes') hash.fill(9, 0, 12);
        else if (chosen === 'last 4 bytes') hash.fill(9, 28, 32);
        else hash.fill(9, 24, 28);
        table.set(hash, row(1));
      }
      const sizes = Array.from({ length: shardCount }, (_, shard) => table.shardWords(shard).byteLength / slotBytes);
      // 20 are expected in a shard, with a deviation of 4.
      expect(Math.max(...sizes), chosen).toBeLessThan(80);
    }
  });

  test('evicts only evictable rows, one at a time', () => {
    const random = seededRandom(1);
    const table = BlobTable.create(random);
    const hashes = hashesOfOneShard(random, table, 100, 'spread');
    for (const [size, hash] of hashes.entries()) table.set(hash, row(size));
    const shard = table.shardOf(hashes[0]!);
    expect(table.countIn(shard)).toBe(100);
    const stays = (hash: BlobHash) => table.sizeOf(hash) % 3 === 0;
    let dropped = 0;
    while (table.dropOne(shard, (hash) => !stays(hash))) dropped++;
    expect(dropped).toBe(66);
    expect(hashes.every((hash, size) => table.sizeOf(hash) === (size % 3 === 0 ? size : -1))).toBe(true);
    expect(table.dropOne((shard + 1) % shardCount, () => true)).toBe(false);
  });

  test('keeps its runs of used slots short while new rows replace evicted ones', () => {
    const random = seededRandom(1);
    const table = BlobTable.create(random);
    const rowsMax = 3000;
    const hashes = hashesOfOneShard(random, table, 4 * rowsMax, 'spread');
    const shard = table.shardOf(hashes[0]!);
    for (const hash of hashes) {
      if (table.count === rowsMax) table.dropOne(shard, () => true);
      table.set(hash, row(1));
    }
    const words = table.shardWords(shard);
    let run = 0;
    let longest = 0;
    for (let at = 0; at < words.length; at += wordsPerSlot) {
      run = isUsed(words, at) ? run + 1 : 0;
      longest = Math.max(longest, run);
    }
    expect(table.count).toBe(rowsMax);
    expect(longest).toBeLessThan(rowsMax / 10);
  });

  test('lists the rows that point into a segment, and exports its slots', () => {
    const random = seededRandom(1);
    const table = BlobTable.create(random);
    const rows = new Map<string, BlobRow>();
    for (let i = 0; i < 3000; i++) {
      const hash = toHash(random.bytes(32));
      table.set(hash, { ...row(i), segment: i % 5 });
      rows.set(hashHex(hash), { ...row(i), segment: i % 5 });
    }
    const found: string[] = [];
    for (let shard = 0; shard < shardCount; shard++) {
      found.push(...table.hashesInto(shard, (segment) => segment === 2 || segment === 4).map(hashHex));
    }
    const want = [...rows].filter(([, { segment }]) => segment === 2 || segment === 4).map(([hex]) => hex);
    expect(found.sort()).toEqual(want.sort());
    const slots = decodeSlots(new Uint32Array(table.usedSlots().slice().buffer));
    expect(new Map(slots.map(({ hash, row }) => [hashHex(hash), row]))).toEqual(rows);
  });

  test('adopts shards only from a table with the same secret', () => {
    const random = seededRandom(1);
    const table = BlobTable.create(random);
    const oracle = new Map<string, { hash: BlobHash; row: BlobRow }>();
    for (const hash of hashesOfOneShard(random, table, 60, 'end')) {
      const row = randomRow(random);
      table.set(hash, row);
      oracle.set(hashHex(hash), { hash, row });
    }
    const filled = Array.from({ length: shardCount }, (_, shard) => shard).filter(
      (shard) => table.shardWords(shard)[0],
    );
    const shard = filled[0]!;
    const words = table.shardWords(shard);

    const same = new BlobTable(table.secret);
    expect(same.adoptShard((shard + 1) % shardCount, words)).toBe(false);
    const gap = words.slice();
    gap.fill(0, 0, slotBytes / 4);
    expect(same.adoptShard(shard, gap)).toBe(false);
    const full = words.slice(0, (20 * slotBytes) / 4);
    expect(same.adoptShard(shard, full)).toBe(false);
    expect(BlobTable.create(random).adoptShard(shard, words)).toBe(false);
    expect(same.byteLength).toBe(0);

    expect(same.adoptShard(shard, words)).toBe(true);
    expectSame(same, oracle, []);
    for (const { hash } of oracle.values()) expect(same.delete(hash)).toBe(true);
    expectSame(same, new Map(), []);
    expect(table.count).toBe(60);
  });
});
