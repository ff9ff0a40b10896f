import { expect } from 'vitest';
import { TransientMap } from '../../../src/base/memory/transient-map.js';
import { itRandom } from '../../support/simulation/it-random.js';

itRandom('behaves like a Map, in the order of insertion', 20, (random) => {
  const [map, model] = [new TransientMap<string>(), new Map<number, string>()];
  for (let step = 0; step < 300; step++) {
    const id = random.below(20);
    if (random.chance(0.01)) for (const each of [map, model]) each.clear();
    else if (random.chance(0.5)) for (const each of [map, model]) each.set(id, `${step}`);
    else expect(map.delete(id)).toBe(model.delete(id));
    expect([map.size, map.get(id)]).toEqual([model.size, model.get(id)]);
    expect([[...map.ids()], [...map.values()]]).toEqual([[...model.keys()], [...model.values()]]);
  }
});
