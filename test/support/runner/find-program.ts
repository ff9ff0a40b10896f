import { spawnSync } from 'node:child_process';

/** The program's name, for `describeWith`; undefined where this machine does not have it. */
export function findProgram(name: string): string | undefined {
  return spawnSync(name, ['--version'], { stdio: 'ignore' }).error === undefined ? name : undefined;
}
