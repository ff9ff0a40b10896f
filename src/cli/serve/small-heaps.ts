// Keeps the JavaScript heaps of a server small. V8 sizes them by the machine's memory, and a busy server fills
// whatever it gets: 128 MiB for the main thread's young generation alone, which saves no CPU time.

import { spawnSync } from 'node:child_process';
import { fstatSync, readdirSync, readFileSync, statSync } from 'node:fs';
import { setFlagsFromString } from 'node:v8';
import { memoryLimits } from '../../base/limits/memory.js';
import type { ServerConfig } from '../../server/config/config.js';

const sizeFlag = '--max-semi-space-size';

type HeapConfig = Pick<ServerConfig, 'workers' | 'meta' | 'fastPath'> & { readonly cache?: object | undefined };

/**
 * How much the heaps may grow between full collections. V8 counts discarded buffers as growth. Streams to replicas and the
 * general RPC handler discard many, so those servers get more room.
 */
function growthFlag({ cache, meta, fastPath }: HeapConfig): string {
  if (cache !== undefined) return '--heap-growing-percent=60';
  return `--heap-growing-percent=${meta === 'level' && fastPath ? 100 : 300}`;
}

/**
 * Only Node's command line can limit the young generation, so this replaces the program in this process with the same command
 * and that flag. It returns instead if the operator has set the flag, if Node lacks a flag, or if the restart could lose an
 * input or a lock. `values` are those of the server's flags.
 */
export function restartWithSmallHeaps(values: readonly unknown[], config: HeapConfig, node = process): void {
  const { execPath, execArgv, argv, env } = node;
  const isSet = [...execArgv, env.NODE_OPTIONS ?? ''].some((text) => text.replaceAll('_', '-').includes(sizeFlag));
  if (isSet || node.platform === 'win32' || node.channel !== undefined || values.flat().some(isReadOnce)) return;
  // V8 would take the rows of a paced scan for long-lived, and from then on allocate all such rows in the old generation.
  const flags = [
    `${sizeFlag}=${memoryLimits.semiSpaceMebibytes}`,
    growthFlag(config),
    '--no-allocation-site-pretenuring',
  ];
  if (node.execve === undefined || !isRestartSafe(execPath, flags)) return;
  // glibc keeps the freed memory of each arena apart, and by default makes one for nearly every thread.
  const malloc = { MALLOC_ARENA_MAX: `${Math.max(1, config.workers)}` };
  node.execve(execPath, [execPath, ...flags, ...execArgv, ...argv.slice(1)], { ...malloc, ...env });
}

/** `execve` closes inherited descriptors, such as the lock of `flock`, and cannot return if the new program fails. */
function isRestartSafe(execPath: string, flags: readonly string[]): boolean {
  try {
    return !hasInheritedDescriptors() && spawnSync(execPath, [...flags, '--version'], { stdio: 'ignore' }).status === 0;
  } catch {
    return false;
  }
}

/** So far, Node has opened only devices, event queues, and pipes of which it has both ends. */
function hasInheritedDescriptors(): boolean {
  const isLinux = process.platform === 'linux';
  const open = readdirSync('/dev/fd').flatMap((name) => {
    try {
      return [{ fd: Number(name), stats: fstatSync(Number(name)) }];
    } catch {
      // The descriptor of the listing itself.
      return [];
    }
  });
  return open.some(({ fd, stats }) => {
    if (fd <= 2 || (isLinux && !closesOnExec(fd))) return false;
    if (!stats.isFIFO()) return stats.isFile() || stats.isDirectory() || stats.isSocket();
    // Only Linux gives both ends of a pipe the same inode.
    return isLinux && !open.some((other) => other.fd !== fd && other.stats.ino === stats.ino);
  });
}

/** Node sets `O_CLOEXEC` only on the low descriptors that it inherits. */
function closesOnExec(fd: number): boolean {
  const [, flags] = /^flags:\s+(\d+)/m.exec(readFileSync(`/proc/self/fdinfo/${fd}`, 'latin1'))!;
  return (Number.parseInt(flags!, 8) & 0o2000000) !== 0;
}

/** Whether the value names a pipe, or a descriptor, which the new program would not inherit. */
function isReadOnce(value: unknown): boolean {
  if (typeof value !== 'string') return false;
  try {
    return value === '-' || /^\/(dev|proc)\/(?!shm\/)/.test(value) || statSync(value).isFIFO();
  } catch {
    return false;
  }
}

/** For a server that has not restarted. It applies to all threads, but only after their next full collection. */
export function collectSooner(config: HeapConfig): void {
  if (process.execArgv.some((flag) => flag.startsWith('--heap-growing-percent'))) return;
  setFlagsFromString(growthFlag(config));
}
