// Checks the retention rule against its definition, with random version times.

import { expect, it } from 'vitest';
import { formatTime, parseTime } from '../../../src/base/clock.js';
import { checkKeepRule, type KeepRule, retentionFilter } from '../../../src/base/names/keep-rule.js';
import { nextVersionTime } from '../../../src/base/names/version-history.js';
import { itRandom } from '../../support/simulation/it-random.js';
import type { SeededRandom } from '../../support/simulation/random.js';

const hour = 3600 * 1000;
const day = 24 * hour;

/** The Monday on which the week starts. */
function mondayOf(time: number): string {
  const weekday = new Date(time).getUTCDay();
  return formatTime(time - ((weekday + 6) % 7) * day).slice(0, 10);
}

/** The reference model: retains the newest version of each of the newest periods. */
function keptOf(times: readonly number[], rule: KeepRule): Set<number> {
  const newestOfEach = (periodOf: (time: number) => string, count = 0) => {
    const periods = [...new Set(times.map(periodOf))].slice(0, count);
    return periods.map((period) => times.find((time) => periodOf(time) === period)!);
  };
  return new Set([
    ...times.slice(0, Math.max(1, rule.last ?? 0)),
    ...newestOfEach((time) => formatTime(time).slice(0, 10), rule.daily),
    ...newestOfEach(mondayOf, rule.weekly),
    ...newestOfEach((time) => formatTime(time).slice(0, 7), rule.monthly),
  ]);
}

/** Distinct times, newest first, with both small and large gaps. */
function randomTimes(random: SeededRandom): number[] {
  let time = parseTime('2026-03-01T00:00:00Z') + random.below(60 * day);
  return Array.from({ length: 1 + random.below(60) }, () => {
    time -= 1 + random.below(random.pick([hour, day, 3 * day, 40 * day]));
    return time;
  });
}

const randomRule = (random: SeededRandom): KeepRule => ({
  last: random.pick([undefined, 0, 1, 5]),
  daily: random.pick([undefined, 1, 7]),
  weekly: random.pick([undefined, 4]),
  monthly: random.pick([undefined, 2, 100]),
});

itRandom('retains the newest of each period, also after a partial prune', 100, (random) => {
  const times = randomTimes(random);
  const rule = randomRule(random);
  const kept = times.filter(retentionFilter(rule));
  const wanted = keptOf(times, rule);
  expect(kept).toEqual(times.filter((time) => wanted.has(time)));
  const left = times.filter((time) => kept.includes(time) || random.chance(0.5));
  expect(left.filter(retentionFilter(rule))).toEqual(kept);
});

it('handles times before 1970', () => {
  const times = ['1970-01-01T01:00:00Z', '1969-12-31T23:00:00Z', '1969-12-29T00:00:00Z', '1969-12-28T23:00:00Z'];
  const kept = (rule: KeepRule) => times.filter((_, i) => times.map(parseTime).map(retentionFilter(rule))[i]);
  expect(kept({ daily: 9 })).toEqual(times);
  expect(kept({ weekly: 9 })).toEqual([times[0], times[3]]);
  expect(kept({ monthly: 9 })).toEqual([times[0], times[1]]);
});

it.each([
  ['no rule', {}],
  ['nothing but zeros', { last: 0, monthly: 0 }],
  ['less than nothing', { last: 1, daily: -1 }],
  ['a half', { weekly: 0.5 }],
])('refuses %s', (_, rule) => {
  expect(() => checkKeepRule(rule)).toThrow(expect.objectContaining({ code: 'invalid_argument' }));
});

it.each([400, -400])('loses one version at most to a clock that was off by %i days once', (offset) => {
  const [hour, day] = [3_600_000, 86_400_000];
  const times: number[] = [];
  // Three versions a day. The second version of the third day has the wrong timestamp.
  for (let at = 0; at < 15; at++) {
    const now = (1000 + Math.floor(at / 3) + (at === 7 ? offset : 0)) * day + (at % 3) * hour;
    times.unshift(nextVersionTime(now, times[0]));
  }
  const days = times.filter(retentionFilter({ daily: 6 })).map((time) => Math.floor(time / day) - 1000);
  expect(days).toEqual([4, 3, 2, 2 + offset, 1, 0]);
});

it('keeps versions in order when clocks differ slightly', () => {
  expect(nextVersionTime(5000, 7000)).toBe(7000);
});
