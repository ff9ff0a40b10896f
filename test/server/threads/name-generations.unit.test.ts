import { expect, it } from 'vitest';
import { everyKey, prefixRange } from '../../../src/meta/keys.js';
import type { ChangedKeys } from '../../../src/meta/kv-state.js';
import { fileKeys } from '../../../src/names/file/file-rows.js';
import { treeNameKeys } from '../../../src/names/tree/tree-name-rows.js';
import {
  generationOf,
  generationOfPublic,
  nameBarrier,
  nameCountersCount,
  voidNames,
} from '../../../src/server/threads/name-generations.js';

const all = ['a/é\n', 'a/b', 'f_01', 'f_02'];

it.each([
  { name: "a file's name", written: { start: fileKeys.byName('a/é\n') }, want: ['a/é\n'] },
  { name: "a file's id", written: { start: fileKeys.byId('f_01') }, want: ['f_01'] },
  { name: "a file's version", written: { start: fileKeys.version('f_01', 3) }, want: ['f_01'] },
  { name: "all of a file's versions", written: prefixRange(fileKeys.versions('f_02')), want: ['f_02'] },
  { name: 'a counter', written: { start: fileKeys.countsOf('f_01') }, want: [] },
  { name: "a tree's name", written: { start: treeNameKeys.name('a/b') }, want: ['a/b'] },
  { name: "a tree's version", written: { start: treeNameKeys.version('a/b', 1) }, want: ['a/b'] },
  { name: 'a range of names', written: prefixRange(fileKeys.byName('a/b')), want: all },
  {
    name: "two files' versions",
    written: { start: fileKeys.versions('f_01'), end: fileKeys.versions('f_03') },
    want: all,
  },
  { name: 'all keys from a version on', written: { ...everyKey, start: fileKeys.versions('f_01') }, want: all },
])('voids the right names after a write to $name', ({ written, want }) => {
  const counters = new Int32Array(nameCountersCount);
  voidNames(counters, written, () => false);
  expect(all.filter((name) => generationOf(counters, name) > 0)).toEqual(want);
});

it.each([
  { name: 'a public file', written: { start: fileKeys.byName('open/a') }, want: true },
  { name: "a public tree's version", written: { start: treeNameKeys.version('open/a', 1) }, want: true },
  { name: "all of a public tree's versions", written: prefixRange(treeNameKeys.versions('open/a')), want: true },
  { name: 'a range of names', written: prefixRange(fileKeys.byName('o')), want: true },
  { name: 'a private file', written: { start: fileKeys.byName('closed/a') }, want: false },
  { name: "a private tree's version", written: { start: treeNameKeys.version('closed/a', 1) }, want: false },
])('voids the public blobs after a write to $name: $want', ({ written, want }) => {
  const counters = new Int32Array(nameCountersCount);
  voidNames(counters, written, (name) => name.startsWith('open/'));
  expect(generationOfPublic(counters) > 0).toBe(want);
});

it('lets the callers that arrive during a barrier share the next one', async () => {
  const counters = new Int32Array(nameCountersCount);
  const rounds: (PromiseWithResolvers<ChangedKeys> & { after: number })[] = [];
  const barrier = nameBarrier(
    counters,
    (after) => {
      rounds.push({ ...Promise.withResolvers<ChangedKeys>(), after });
      return rounds.at(-1)!.promise;
    },
    (name) => name === 'a/b',
  );
  const voided = () => barrier().then(() => all.filter((name) => generationOf(counters, name) > 0));
  const first = voided();
  await expect.poll(() => rounds.length).toBe(1);
  const later = Promise.all([voided(), voided()]);
  rounds[0]!.resolve({ revision: 7, keys: ['cluster/node/a', 'file/name/a/b'] });
  expect(await first).toEqual(['a/b']);
  expect(generationOfPublic(counters)).toBe(1);
  await expect.poll(() => rounds.map(({ after }) => after)).toEqual([0, 7]);
  rounds[1]!.resolve({ revision: 9000, keys: undefined });
  expect(await later).toEqual([all, all]);
});
