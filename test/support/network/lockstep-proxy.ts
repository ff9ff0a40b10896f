// A TCP proxy that counts round trips, whatever the load on the machine. It holds what the server sends until the server
// and the client are both blocked, and then delivers all of it: that is one round trip. The server must run in this
// process. While the proxy is open, this process's monotonic clock moves only with round trips, as if computing took no time.
//
// Linux shows a thread that waits for a CPU or a disk in another state than one that waits for an event.

import { once } from 'node:events';
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { performance } from 'node:perf_hooks';
import { setImmediate as nextTurn, setTimeout as sleep } from 'node:timers/promises';
import { vi } from 'vitest';
import { systemClock } from '../../../src/base/clock.js';
import { roundTripMillisecondsMax } from '../../../src/base/network/window-estimate.js';
import { linkSampleMilliseconds } from '../../../src/client/transport/link-meter.js';

/** Undefined on a system where the proxy cannot work. */
export const threadStates = existsSync('/proc/thread-self/stat') || undefined;

export interface LockstepProxy {
  readonly url: string;
  /** Returns the round trips until `work` resolves. `pid` is the client's process, if that is another one. */
  count(work: Promise<unknown>, pid?: number): Promise<number>;
  close(): void;
}

export async function startLockstepProxy(port: number): Promise<LockstepProxy> {
  const sockets: Socket[] = [];
  const held: (() => void)[] = [];
  const server = createServer({ noDelay: true }, (client) => {
    const upstream = connect({ port, host: '127.0.0.1', noDelay: true });
    for (const socket of [client, upstream]) sockets.push(socket.on('error', () => {}));
    client.pipe(upstream);
    upstream.on('data', (bytes) => held.push(() => client.write(bytes)));
    upstream.on('close', () => held.push(() => client.end()));
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  let now = Math.ceil(systemClock.monotonic());
  const clock = vi.spyOn(systemClock, 'monotonic').mockImplementation(() => now);
  // A client in this process shares its thread with the server, so it may never be idle while it waits for the link.
  const idleTime = Object.getOwnPropertyDescriptor(performance.nodeTiming, 'idleTime')!;
  Object.defineProperty(performance.nodeTiming, 'idleTime', { get: () => performance.now() });
  const traffic = () => sockets.map(({ bytesRead, writableLength }) => [bytesRead, writableLength]).join();

  /** Waits long enough for a client to find the link distant. */
  async function staysBlocked(pids: readonly number[]): Promise<boolean> {
    const before = traffic();
    for (let check = 0; check < 4; check++) {
      await sleep(linkSampleMilliseconds / 2);
      if (pids.some(isBusy)) return false;
      // This thread may have events waiting, or work that it has scheduled.
      await nextTurn();
      const hasWork = process.getActiveResourcesInfo().some((name) => /^(Immediate|FSReq)/.test(name));
      if (hasWork || traffic() !== before) return false;
    }
    return true;
  }

  return {
    url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
    async count(work, pid) {
      let [count, isDone] = [0, false];
      void Promise.allSettled([work]).then(() => {
        isDone = true;
      });
      while (!isDone) {
        const isBlocked = await staysBlocked(pid === undefined ? [process.pid] : [process.pid, pid]);
        if (!isBlocked || isDone || held.length === 0) continue;
        count++;
        now += roundTripMillisecondsMax;
        for (const deliver of held.splice(0)) deliver();
      }
      await work;
      return count;
    },
    close() {
      clock.mockRestore();
      Object.defineProperty(performance.nodeTiming, 'idleTime', idleTime);
      server.close();
      for (const socket of sockets) socket.destroy();
    },
  };
}

/** Whether a thread of the process, other than the caller, is not waiting for an event. */
function isBusy(pid: number): boolean {
  const [own] = readFileSync('/proc/thread-self/stat', 'utf8').split(' ');
  try {
    const others = readdirSync(`/proc/${pid}/task`).filter((id) => id !== own);
    return others.some((id) => !readFileSync(`/proc/${pid}/task/${id}/stat`, 'utf8').includes(') S '));
  } catch {
    // A thread, or the process, has just ended.
    return true;
  }
}
