// Kills a test process whose event loop stays blocked. The timeouts of vitest are timers of that loop, so they cannot end a
// synchronous loop; a second thread can. vitest then reports the death of its worker as an error, and continues with the next file.

import { Worker } from 'node:worker_threads';

/** As long as a test may take by default. */
const blockedSecondsMax = Number(process.env.CAIRN_BLOCKED_SECONDS ?? 300);

/** Seconds since the main thread has last run a timer. The watching thread counts up, the main thread resets. */
const blockedSeconds = new Int32Array(new SharedArrayBuffer(4));
/** UTF-8, ended by a zero byte. */
const label = Buffer.from(new SharedArrayBuffer(1024));

const watch = `
  const { blockedSeconds, blockedSecondsMax, label } = require('node:worker_threads').workerData;
  setInterval(() => {
    if (Atomics.add(blockedSeconds, 0, 1) < blockedSecondsMax) return;
    const text = Buffer.from(label.subarray(0, label.indexOf(0)));
    require('node:fs').writeSync(2, 'TIMEOUT: the event loop was blocked for ' + blockedSecondsMax + ' s in\\n' + text + '\\n');
    process.kill(process.pid, 'SIGKILL');
  }, 1000);`;

new Worker(watch, { eval: true, execArgv: [], workerData: { blockedSeconds, blockedSecondsMax, label } }).unref();
setInterval(() => Atomics.store(blockedSeconds, 0, 0), 500).unref();

export const watchdog = {
  /** Sets what the watchdog prints before it kills the process. */
  setLabel(text: string): void {
    label[label.write(text, 0, label.length - 1)] = 0;
  },
};
