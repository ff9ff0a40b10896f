// For a command that runs until it gets a signal: a signal handler does not keep a process alive.

import { MessageChannel } from 'node:worker_threads';

/** Returns a function that lets the process end. */
export function keepProcessAlive(): () => void {
  const { port1, port2 } = new MessageChannel();
  port1.ref();
  return () => {
    port1.close();
    port2.close();
  };
}
