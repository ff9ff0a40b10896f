// A vitest pool that replaces a process once it has grown large. Test files share processes, and their top-level state
// is never freed. A large process is slow to collect garbage, and blocks for a tenth of a second to start a child.

import type { ChildProcess } from 'node:child_process';
import { existsSync, readFileSync } from 'node:fs';
import { totalmem } from 'node:os';
import { ForksPoolWorker, type PoolRunnerInitializer } from 'vitest/node';

const name = 'recycling';
const residentKibibytesMax = 900 * 1024;
/**
 * Each store reserves about 1 % of the machine's memory without touching it. Linux merges such mappings, and refuses to fork
 * a process in which one mapping exceeds the memory.
 */
const reservedKibibytesMax = totalmem() / 1024 / 3;

class RecyclingWorker extends ForksPoolWorker {
  override readonly name = name;
  /** Vitest asks twice for each file, and the results must agree. */
  #accepted: object | undefined;

  /** Always true without `/proc`. */
  canReuse(task: object): boolean {
    const status = `/proc/${(Reflect.get(this, 'fork') as ChildProcess).pid}/status`;
    if (task === this.#accepted || !existsSync(status)) return true;
    const text = readFileSync(status, 'utf8');
    const kibibytes = (field: string) => Number(new RegExp(`${field}:\\s*(\\d+)`).exec(text)?.[1]);
    if (kibibytes('VmRSS') > residentKibibytesMax || kibibytes('VmData') > reservedKibibytesMax) return false;
    this.#accepted = task;
    return true;
  }
}

export const recyclingPool: PoolRunnerInitializer = {
  name,
  createPoolWorker: (options) => new RecyclingWorker(options),
};
