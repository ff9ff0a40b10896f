import { describe, expect, it } from 'vitest';
import { itRandom } from '../support/simulation/it-random.js';
import { cas, during, read, write } from './histories.js';
import { type HistoryOperation, isLinearizable, type RegisterValue } from './linearizability.js';

describe('a history of one register', () => {
  const cases: { name: string; history: HistoryOperation[]; want: boolean }[] = [
    { name: 'of nothing', history: [], want: true },
    { name: 'reads what was written', history: [during(1, 2, write(1)), during(3, 4, read(1))], want: true },
    { name: 'reads the past', history: [during(1, 2, write(1)), during(3, 4, read(undefined))], want: false },
    { name: 'reads either during a write', history: [during(1, 9, write(1)), during(2, 3, read(undefined)), during(4, 5, read(1))], want: true },
    { name: 'goes back during a write', history: [during(1, 9, write(1)), during(2, 3, read(1)), during(4, 5, read(undefined))], want: false },
    { name: 'sees an unknown write late', history: [during(1, undefined, write(1)), during(2, 3, read(undefined)), during(8, 9, read(1))], want: true },
    { name: 'sees an unknown write never', history: [during(1, undefined, write(1)), during(8, 9, read(undefined))], want: true },
    { name: 'sees an unknown write early', history: [during(1, 2, read(1)), during(3, undefined, write(1))], want: false },
    { name: 'swaps', history: [during(1, 2, write(1)), during(3, 4, cas(1, 2, true)), during(5, 6, read(2))], want: true },
    { name: 'swaps twice what was there once', history: [during(1, 2, write(1)), during(3, 9, cas(1, 2, true)), during(3, 9, cas(1, 3, true))], want: false },
    { name: 'does not swap what was there', history: [during(1, 2, write(1)), during(3, 4, cas(1, 2, false))], want: false },
    { name: 'swaps, perhaps', history: [during(1, 2, write(1)), during(3, undefined, cas(1, 2)), during(5, 6, read(2))], want: true },
  ]; // biome-ignore format: a table
  it.each(cases)('$name: $want', ({ history, want }) => {
    expect(isLinearizable(history)).toBe(want);
  });

  const seen = { true: 0, false: 0 };
  itRandom(
    'is judged as by trying every order',
    500,
    (random) => {
      const history = Array.from({ length: random.between(1, 6) }, () => {
        const called = random.below(12);
        const value = () => random.pick([undefined, 1, 2]);
        const returned = random.chance(0.8) ? called + random.below(6) : undefined;
        const known = returned === undefined ? undefined : random.chance(0.5);
        return during(called, returned, random.pick([read(value()), write(value()), cas(value(), value(), known)]));
      });
      const want = someOrderExplains(history, undefined);
      seen[`${want}`]++;
      expect(isLinearizable(history), JSON.stringify(history)).toBe(want);
    },
    () => expect(Math.min(seen.true, seen.false)).toBeGreaterThan(50),
  );
});

function someOrderExplains(rest: readonly HistoryOperation[], value: RegisterValue): boolean {
  if (rest.every(({ returned }) => returned === undefined)) return true;
  const firstReturn = Math.min(...rest.map(({ returned }) => returned ?? Number.POSITIVE_INFINITY));
  return rest.some(({ operation, called, returned }, at) => {
    if (called > firstReturn) return false;
    const others = rest.filter((_, other) => other !== at);
    if (operation.kind === 'write') return someOrderExplains(others, operation.value);
    if (operation.kind === 'read') {
      return (returned === undefined || operation.value === value) && someOrderExplains(others, value);
    }
    const swaps = operation.from === value;
    if (operation.swapped !== undefined && operation.swapped !== swaps) return false;
    return someOrderExplains(others, swaps ? operation.to : value);
  });
}
