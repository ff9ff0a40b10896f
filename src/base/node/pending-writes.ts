// Counts the writes and syncs that the threads of this process have started, and that no disk has finished yet.

import { getEnvironmentData, setEnvironmentData } from 'node:worker_threads';

const key = 'cairn.pendingWrites';
/** A thread inherits the count of the thread that starts it. */
const count = (getEnvironmentData(key) as Int32Array | undefined) ?? new Int32Array(new SharedArrayBuffer(4));
setEnvironmentData(key, count);

const finish = () => Atomics.sub(count, 0, 1);

/** Counts the write until it settles, and returns it. */
export function trackWrite<T>(write: Promise<T>): Promise<T> {
  Atomics.add(count, 0, 1);
  write.then(finish, finish);
  return write;
}

/** Stays true if a thread has died during a write. */
export function hasPendingWrites(): boolean {
  return Atomics.load(count, 0) > 0;
}
