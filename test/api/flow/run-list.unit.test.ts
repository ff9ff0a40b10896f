import { describe, expect, it } from 'vitest';
import {
  copiedRunBytesMax,
  copiedRunsBlockBytes,
  RunList,
  uncopiedRunsCountMax,
} from '../../../src/api/flow/run-list.js';
import { itRandom } from '../../support/simulation/it-random.js';
import { randomSplit } from '../../support/simulation/random.js';

describe('RunList', () => {
  itRandom('preserves the bytes, however they are split or consumed', 20, (random) => {
    const bytes = Buffer.from(random.bytes(random.below(60_000)));
    const list = new RunList();
    const taken: Uint8Array[] = [];
    for (const piece of randomSplit(random, bytes, random.pick([1, 3, 100, 2000, 20_000]))) {
      list.push(piece);
      while (list.runs.length > 0 && random.below(5) === 0) {
        taken.push(Uint8Array.from(list.runs[0]!));
        list.shift();
      }
    }
    expect(Buffer.concat([...taken, ...list.runs]).equals(bytes)).toBe(true);
  });

  it.each([
    { name: 'one byte', lengths: [1] },
    { name: 'the longest copied run', lengths: [copiedRunBytesMax] },
    { name: 'alternating short and long', lengths: [1, copiedRunBytesMax + 1] },
    { name: 'nearly half a block', lengths: [copiedRunBytesMax - 1, 3] },
  ])('uses memory in proportion to the bytes, not the runs: $name', ({ lengths }) => {
    const list = new RunList();
    let bytes = 0;
    for (let i = 0; bytes < 1_000_000; i++) {
      const run = new Uint8Array(lengths[i % lengths.length]!);
      list.push(run);
      bytes += run.length;
    }
    const most = uncopiedRunsCountMax + (2 * bytes) / copiedRunBytesMax;
    expect(list.runs.length).toBeLessThan(most);
    const memory = [...new Set(list.runs.map(({ buffer }) => buffer))].reduce((sum, each) => sum + each.byteLength, 0);
    expect(memory).toBeLessThan(1.2 * bytes + copiedRunsBlockBytes);
  });

  it('does not copy the first few runs', () => {
    const list = new RunList();
    const run = new Uint8Array(10);
    list.push(run);
    expect(list.runs[0]).toBe(run);
  });
});
