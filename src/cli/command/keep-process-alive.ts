// Keeps the event loop alive for a command that runs until a signal; a signal handler alone does not.

import { MessageChannel } from 'node:worker_threads';

/** Returns a function that allows the process to exit. */
export function keepProcessAlive(): () => void {
  const { port1, port2 } = new MessageChannel();
  port1.ref();
  return () => {
    port1.close();
    port2.close();
  };
}
