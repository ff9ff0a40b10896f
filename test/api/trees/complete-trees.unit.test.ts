// The cache of complete trees.

import { beforeEach, describe, expect, it } from 'vitest';
import { CompleteTrees, completeTreesCountMax } from '../../../src/api/trees/complete-trees.js';
import { digestBlob } from '../../../src/lib/blake3/hasher.js';

const root = (name: string) => digestBlob(Buffer.from(name)).hash;

let deletedCount: number;
let looks: number;
let trees: CompleteTrees;

beforeEach(() => {
  deletedCount = 3;
  looks = 0;
  trees = new CompleteTrees(() => deletedCount);
});

const ask = (name: string, result = true, meanwhile = () => {}) =>
  trees.isComplete(root(name), async () => {
    looks++;
    await Promise.resolve();
    meanwhile();
    return result;
  });

describe('CompleteTrees', () => {
  it('checks a complete tree once, and an incomplete one every time', async () => {
    expect([await ask('a'), await ask('a'), looks]).toEqual([true, true, 1]);
    expect([await ask('b', false), await ask('b', false), looks]).toEqual([false, false, 3]);
    expect([await ask('b'), await ask('b'), await ask('a'), looks]).toEqual([true, true, true, 4]);
  });

  it('checks all trees again after any deletion', async () => {
    await ask('a');
    await ask('b');
    deletedCount++;
    expect([await ask('a', false), await ask('b'), await ask('b'), looks]).toEqual([false, true, true, 4]);
  });

  it('does not cache a check that overlapped a deletion', async () => {
    const remove = () => void deletedCount++;
    expect(await ask('a', true, remove)).toBe(true);
    expect([await ask('a', false), looks]).toEqual([false, 2]);
    // Another call observes the deletion before the check ends.
    const late = ask('b', true, remove);
    deletedCount++;
    await ask('c');
    await late;
    expect([await ask('b', false), looks]).toEqual([false, 5]);
  });

  it('does not cache a failed check', async () => {
    const failing = trees.isComplete(root('a'), () => Promise.reject(new Error('away')));
    await expect(failing).rejects.toThrow('away');
    expect([await ask('a', false), looks]).toEqual([false, 1]);
  });

  it('evicts the oldest entry when full', async () => {
    for (let i = 0; i <= completeTreesCountMax; i++) await ask(String(i));
    const before = looks;
    await ask('1');
    expect(looks).toBe(before);
    await ask('0');
    expect(looks).toBe(before + 1);
  });
});
