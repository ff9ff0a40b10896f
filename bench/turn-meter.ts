// Preloaded into a server to measure its longest event loop turn: the main thread's CPU time between two timer ticks,
// which may span a few short turns. Time spent waiting for a CPU is excluded. One SIGUSR2 starts a measurement; the
// next writes the maximum, in milliseconds, to the file named by CAIRN_BENCH_TURNS.

import { readFileSync, renameSync, writeFileSync } from 'node:fs';

const path = process.env.CAIRN_BENCH_TURNS;
let timer: NodeJS.Timeout | undefined;
let longest = 0;

/**
 * The main thread's CPU time in milliseconds, from the first field of proc(5)'s `schedstat`. The kernel updates it on
 * its ticks, up to 4 ms apart, and when the process queries its CPU usage.
 */
function ran(): number {
  process.cpuUsage();
  return Number(readFileSync('/proc/self/schedstat', 'latin1').split(' ')[0]) / 1e6;
}

process.on('SIGUSR2', () => {
  if (timer === undefined) {
    longest = 0;
    let last = ran();
    timer = setInterval(() => {
      const now = ran();
      longest = Math.max(longest, now - last);
      last = now;
    }, 1);
    timer.unref();
  } else if (path !== undefined) {
    clearInterval(timer);
    timer = undefined;
    writeFileSync(`${path}.new`, String(longest));
    renameSync(`${path}.new`, path);
  }
});
