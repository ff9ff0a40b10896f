// This thread's run queue delay: the time it was runnable but waiting for a CPU. Only Linux reports it, in nanoseconds,
// in the second field of `schedstat` (proc(5)).

import { openSync, readSync } from 'node:fs';

/** Stays open, since it is read often on a busy machine. Each thread has its own. */
let file: number | undefined;
const line = Buffer.alloc(128);

/** Milliseconds since an arbitrary start; always 0 if the system does not report it. */
export function processorWaitMilliseconds(): number {
  try {
    file ??= openSync('/proc/thread-self/schedstat', 'r');
    const length = readSync(file, line, 0, line.length, 0);
    return Number(line.toString('latin1', 0, length).split(' ')[1]) / 1e6 || 0;
  } catch {
    return 0;
  }
}
