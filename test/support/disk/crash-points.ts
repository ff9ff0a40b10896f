// Collects the disks that a power failure could leave at each step of some work.

import type { FaultFileSystem } from './fault-file-system.js';

export interface CrashPoint {
  /** The file system after the reboot. */
  readonly fs: FaultFileSystem;
  /** Whether the work had resolved, so that all of it must have survived. */
  readonly isDone: boolean;
  /** The step and the seed, for the message of a failed test. */
  readonly label: string;
}

/** Runs `work` to its end, and returns `seedsCount` crashes before each of its operations and after the last one. */
export async function crashPoints(
  fs: FaultFileSystem,
  work: () => Promise<unknown>,
  seedsCount = 32,
): Promise<CrashPoint[]> {
  const points: CrashPoint[] = [];
  const crash = (step: string, isDone: boolean) => {
    for (let seed = 0; seed < seedsCount; seed++)
      points.push({ fs: fs.crash(seed), isDone, label: `a crash ${step}, seed ${seed}` });
  };
  fs.inject = ({ number, name, path }) => void crash(`before operation ${number} (${name} ${path})`, false);
  await work();
  fs.inject = () => undefined;
  crash('after the end', true);
  return points;
}
