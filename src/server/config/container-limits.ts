// The CPU and memory limits of this process's control group, and the defaults that follow from them. Node's own count of
// processors ignores a quota below one CPU.

import { readFileSync } from 'node:fs';
import { availableParallelism, totalmem } from 'node:os';
import { dirname, join } from 'node:path';
import { callLimits } from '../../base/limits/call.js';
import { memoryLimits } from '../../base/limits/memory.js';
import { mib } from '../../base/units.js';
import type { ServerConfig } from './config.js';

/** Upper bound on the default number of worker threads. */
const defaultWorkersCountMax = 4;
/** Within a container's memory limit: the memory for each default worker, and the shares of the index, messages and streams. */
const memoryPerDefaultWorkerBytes = 512 * mib;
const indexMemoryDivisor = 4;
const messageBudgetMemoryDivisor = 4;
const messageBudgetBytesMin = 64 * mib;
const streamBudgetMemoryDivisor = 8;
/** Above `largeWindowsBudgetBytes`, so that a few streams cannot take it all. */
const streamBudgetBytesMin = 32 * mib;
/** The runs of uploads are optional, so a small machine limits them too. */
const runBudgetMemoryDivisor = 16;
const runBudgetBytesMax = 512 * mib;

export interface ContainerLimits {
  /** The processors that this process can keep busy, rounded up. */
  readonly processors: number;
  /**
   * Undefined without a limit. The machine's memory does not count as one: its size varies slightly between boots, and
   * a different index memory can slow a start.
   */
  readonly memoryBytes: number | undefined;
}

type FittedSettings = Pick<
  ServerConfig,
  'workers' | 'indexMemoryBytes' | 'messageBudgetBytes' | 'streamBudgetBytes' | 'runBudgetBytes'
>;

/** The defaults of `cairn serve` within these limits. */
export function defaultsWithin(
  { processors, memoryBytes = Number.POSITIVE_INFINITY }: ContainerLimits,
  hasBusyMainThread = false,
): FittedSettings {
  // The main thread needs a processor of its own in a cache, for eviction and compaction, and with replicas, for their writes.
  const others = hasBusyMainThread ? processors - 1 : processors;
  const fitting = Math.floor(memoryBytes / memoryPerDefaultWorkerBytes);
  const workers = Math.min(others, fitting, defaultWorkersCountMax);
  // A single worker would only move such a server's requests to another thread, for more CPU time and memory.
  const hasWorkers = processors > 1 && (workers > 1 || !hasBusyMainThread);
  const messageShare = Math.floor(memoryBytes / messageBudgetMemoryDivisor);
  const streamShare = Math.floor(memoryBytes / streamBudgetMemoryDivisor);
  return {
    workers: hasWorkers ? workers : 0,
    indexMemoryBytes: Math.min(memoryLimits.defaultIndexMemoryBytes, Math.floor(memoryBytes / indexMemoryDivisor)),
    messageBudgetBytes: Math.min(callLimits.messageBudgetBytes, Math.max(messageShare, messageBudgetBytesMin)),
    streamBudgetBytes: Math.min(memoryLimits.streamBudgetBytes, Math.max(streamShare, streamBudgetBytesMin)),
    runBudgetBytes: Math.min(runBudgetBytesMax, Math.floor(Math.min(memoryBytes, totalmem()) / runBudgetMemoryDivisor)),
  };
}

/** `root` is the directory that has `proc/` and `sys/`. A limit of an enclosing group applies too. */
export function readContainerLimits(root = '/'): ContainerLimits {
  const quotas = [
    ...groupsOf(root, '').map((group) => ratioOf(...read(group, 'cpu.max').split(' '))),
    ...groupsOf(root, 'cpu').map((group) => ratioOf(read(group, 'cpu.cfs_quota_us'), read(group, 'cpu.cfs_period_us'))),
  ];
  const sizes = [
    ...groupsOf(root, '').map((group) => Number(read(group, 'memory.max'))),
    ...groupsOf(root, 'memory').map((group) => Number(read(group, 'memory.limit_in_bytes'))),
  ];
  // "No limit" is `max`, -1, or a huge number.
  const memoryBytes = Math.min(...sizes.filter((size) => size > 0));
  return {
    processors: Math.min(availableParallelism(), ...quotas.filter((quota) => quota > 0).map(Math.ceil)),
    memoryBytes: memoryBytes < totalmem() ? memoryBytes : undefined,
  };
}

/**
 * The directories of this process's group and of its ancestors, for a controller of cgroup v1, or with '' for v2. In a
 * container only the last may exist, because its own group is mounted there.
 */
function groupsOf(root: string, controller: string): string[] {
  const lines = read(root, 'proc/self/cgroup').matchAll(/^\d+:([^:\n]*):(\/.*)$/gm);
  const own = [...lines].find(([, controllers]) => controllers!.split(',').includes(controller))?.[2];
  if (own === undefined) return [];
  const paths = [own];
  while (paths.at(-1) !== '/') paths.push(dirname(paths.at(-1)!));
  return paths.map((path) => join(root, 'sys/fs/cgroup', controller, path));
}

function ratioOf(quota?: string, period?: string): number {
  return Number(quota) / Number(period);
}

/** Empty if the file cannot be read, as on another system than Linux. */
function read(directory: string, name: string): string {
  try {
    return readFileSync(join(directory, name), 'utf8').trim();
  } catch {
    return '';
  }
}
