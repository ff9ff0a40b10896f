// How long this thread has been ready to run while others had the processors. Only
// Linux tells this, in nanoseconds, in the second field of `schedstat` (proc(5)).

import { openSync, readSync } from 'node:fs';

/** Stays open, since this is asked often when the machine is busy. Each thread has its own. */
let file: number | undefined;
const line = Buffer.alloc(128);

/** Milliseconds from an arbitrary start; always 0 where the system does not tell. */
export function processorWaitMilliseconds(): number {
  try {
    file ??= openSync('/proc/thread-self/schedstat', 'r');
    const length = readSync(file, line, 0, line.length, 0);
    return Number(line.toString('latin1', 0, length).split(' ')[1]) / 1e6 || 0;
  } catch {
    return 0;
  }
}
