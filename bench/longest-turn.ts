// Starts a server with `turn-meter.ts` preloaded, and reads its measurements.

import { readFile, rm } from 'node:fs/promises';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { type ServerProcess, type SpawnOptions, spawnCairn } from './processes.js';

const turnMeter = fileURLToPath(new URL('./turn-meter.js', import.meta.url));
const turnsPath = (data: string) => `${data}.turns`;

export function spawnMetered(data: string, flags: readonly string[], options: SpawnOptions): Promise<ServerProcess> {
  const env = { ...options.env, CAIRN_BENCH_TURNS: turnsPath(data) };
  return spawnCairn(data, flags, { ...options, nodeFlags: ['--import', turnMeter], env });
}

/** In milliseconds of the main thread's CPU time. */
export async function longestTurn(server: ServerProcess, data: string, work: () => Promise<void>): Promise<number> {
  await rm(turnsPath(data), { force: true });
  process.kill(server.pid, 'SIGUSR2');
  await sleep(100);
  await work();
  process.kill(server.pid, 'SIGUSR2');
  for (;;) {
    const written = await readFile(turnsPath(data), 'utf8').catch(() => undefined);
    if (written !== undefined) return Number(written);
    await sleep(20);
  }
}
