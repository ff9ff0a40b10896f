// Keeps the heap of a long sync or checkout small. V8 would let the young generation grow to 128 MiB, and `bin/cairn` lets the
// old one grow fourfold, although these commands retain little.

import type { Clock } from '../../base/clock.js';
import { mib } from '../../base/units.js';

const youngBytesMin = 16 * mib;
const checkMilliseconds = 50;
/** An idle watch must not wake up for ever. */
const checksCountMax = 1000;
/** At least the delay of `bin/cairn`, whose setting this replaces. */
const growthDelayMilliseconds = 1000;
/** A later V8 may lack the flag, and would print an error. */
const v8VersionMax = 13;

/** A command that ends at once loads nothing for this. */
export function keepHeapSmall(clock: Pick<Clock, 'after'>): void {
  let checksCount = 0;
  const check = (v8: typeof import('node:v8')) => {
    const young = v8.getHeapSpaceStatistics().find(({ space_name }) => space_name === 'new_space');
    if (young === undefined || ++checksCount > checksCountMax) return;
    if (young.space_size < youngBytesMin) return void clock.after(checkMilliseconds, () => check(v8));
    v8.setFlagsFromString('--semi-space-growth-factor=1');
    clock.after(growthDelayMilliseconds, () => v8.setFlagsFromString('--heap-growing-percent=50'));
  };
  if (Number.parseInt(process.versions.v8, 10) > v8VersionMax) return;
  clock.after(4 * checkMilliseconds, () => void import('node:v8').then(check));
}
