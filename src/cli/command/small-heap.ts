// Keeps the heap of a long sync or checkout small. V8 would let the young generation grow to 128 MiB, and the old one
// fourfold between collections, although these commands retain little.

import type { Clock } from '../../base/clock.js';

/** A changed flag invalidates the precompiled code of Node's own modules, so those must have been loaded. */
const delayMilliseconds = 200;

export function keepHeapSmall(clock: Pick<Clock, 'after'>): void {
  clock.after(delayMilliseconds, () =>
    process.getBuiltinModule('node:v8').setFlagsFromString('--semi-space-growth-factor=1 --heap-growing-percent=50'),
  );
}
