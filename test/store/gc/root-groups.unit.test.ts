// Compares `RootGroups` with a model built from a map.

import { expect } from 'vitest';
import type { RootKind } from '../../../src/store/gc/root.js';
import { RootGroups } from '../../../src/store/gc/root-groups.js';
import { itRandom } from '../../support/simulation/it-random.js';

itRandom('keeps each group until it is dropped, also when its neighbors are', 4, (random) => {
  // With few prefixes, the newest block is often freed and created again.
  for (const prefixesCount of [2, 300]) {
    const groups = new RootGroups();
    const model = new Map<string, { group: number; kind: RootKind; hasLostRoot: boolean }>();
    const dropped: number[] = [];
    for (let step = 0; step < 1500; step++) {
      const prefix = `größe/${random.between(1, prefixesCount)}`;
      const old = model.get(prefix);
      const found = groups.find(prefix);
      expect(found && { group: found, kind: groups.kindOf(found), hasLostRoot: groups.hasLostRoot(found) }).toEqual(
        old,
      );
      if (old === undefined) {
        const kind = { prefix } as RootKind;
        const group = groups.begin(kind, prefix);
        expect(groups.find(prefix)).toBeUndefined();
        groups.keep(group);
        model.set(prefix, { group, kind, hasLostRoot: false });
      } else if (random.chance(0.3)) {
        groups.recordLostRoot(old.group);
        old.hasLostRoot = true;
      } else {
        groups.drop(old.group);
        dropped.push(old.group);
        model.delete(prefix);
      }
    }
    expect(dropped.filter((group) => groups.has(group))).toEqual([]);
  }
});
