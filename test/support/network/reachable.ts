// Waits until a program accepts connections, for programs that do not say when they listen.

import type { ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { connect } from 'node:net';
import { sleep, systemClock } from '../../../src/base/clock.js';

export async function reachable(port: number, child: ChildProcess): Promise<void> {
  while (child.exitCode === null) {
    const socket = connect(port, '127.0.0.1');
    try {
      await once(socket, 'connect');
      return;
    } catch {
      await sleep(systemClock, 20);
    } finally {
      socket.destroy();
    }
  }
  throw new Error(`${child.spawnfile} ended with ${child.exitCode}`);
}
