// A disk that ignores case, as a Mac's does. Requires root, Go and /dev/fuse.

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import { goProgram } from '../../clients/toolchains.js';

/** Undefined where this machine cannot mount one. */
export const foldingDisks = process.getuid?.() === 0 && existsSync('/dev/fuse') ? 'possible' : undefined;

export interface FoldingDisk {
  readonly directory: string;
  remove(): Promise<void>;
}

/** The disk and its content are below `parent`. It is also unmounted if this process dies. */
export async function makeFoldingDisk(parent: string): Promise<FoldingDisk> {
  const [store, directory] = [join(parent, 'folding-store'), join(parent, 'folding')];
  for (const each of [store, directory]) await mkdir(each, { recursive: true });
  const program = await goProgram('folding-disk', './folding-disk');
  // Its own process group keeps it from a signal that would leave the mount behind.
  const holder = spawn(program, [store, directory], { stdio: ['pipe', 'pipe', 'inherit'], detached: true });
  const ended = once(holder, 'exit');
  await Promise.race([once(holder.stdout, 'data'), ended]);
  if (holder.exitCode !== null) throw new Error('the disk was not mounted');
  return {
    directory,
    async remove() {
      holder.stdin.end();
      await ended;
    },
  };
}
