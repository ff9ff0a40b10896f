import { expect, it } from 'vitest';
import { ObjectSet } from '../../../../src/store/bucket/maintenance/object-set.js';

it('distinguishes folders, sessions, packs and numbers', () => {
  const numbered = (n: number) => [
    `log/a/${n}-7`,
    `log/a/p${n}-7`,
    `log/b/${n}-7`,
    `large/a/${n}-ff`,
    `index/a/1-${n}`,
  ];
  const names = [...Array.from({ length: 100 }, (_, n) => numbered(n)).flat(), 'log/a/end-7', 'promises/a'];
  const added = names.filter((_, at) => at % 7 === 0);
  const set = new ObjectSet();
  for (const name of added) set.add(name);
  expect(names.filter((name) => set.has(name))).toEqual(added);
});
