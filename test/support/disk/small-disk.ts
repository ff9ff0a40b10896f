// A small in-memory disk: a tmpfs in a child process's mount namespace, reached through /proc. Requires root on Linux.

import { type ChildProcess, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, rm, statfs } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

const mount = (directory: string, size: string) => [
  '--mount',
  'sh',
  '-c',
  'mount -t tmpfs -o "size=$1" none "$0" && echo ready && exec cat',
  directory,
  size,
];

/** Undefined where this machine cannot make small disks. */
export const smallDisks: 'possible' | undefined =
  spawnSync('unshare', mount(tmpdir(), '64k'), { input: '' }).status === 0 ? 'possible' : undefined;

export interface SmallDisk {
  readonly directory: string;
  /** Leaves no more than a MiB free. */
  fill(): Promise<void>;
  /** Undoes `fill`. */
  makeSpace(): void;
  resize(size: string): void;
  makeReadOnly(): void;
  remove(): Promise<void>;
}

/** `size` is written as for mount, for example `40m`. */
export async function makeSmallDisk(size: string): Promise<SmallDisk> {
  const point = await mkdtemp(join(tmpdir(), 'cairn-disk-'));
  const holder: ChildProcess = spawn('unshare', mount(point, size), { stdio: ['pipe', 'pipe', 'inherit'] });
  const ended = once(holder, 'exit');
  await Promise.race([once(holder.stdout!, 'data'), ended]);
  const directory = `/proc/${holder.pid}/root${point}`;
  const resize = (to: string) => change(`size=${to}`);
  const change = (option: string) => {
    const remount = [`--mount=/proc/${holder.pid}/ns/mnt`, 'mount', '-o', `remount,${option}`, point];
    const { status, stderr } = spawnSync('nsenter', remount, { encoding: 'utf8' });
    if (status !== 0) throw new Error(`the small disk was not remounted: ${stderr}`);
  };
  return {
    directory,
    async fill() {
      // tmpfs refuses a size below its usage, and the server may write more than a MiB between the two calls.
      for (let attempt = 1; ; attempt++) {
        const { blocks, bfree, bsize } = await statfs(directory);
        try {
          return resize(`${(blocks - bfree) * bsize + 2 ** 20}`);
        } catch (error) {
          if (attempt === 10) throw error;
        }
      }
    },
    makeSpace: () => resize(size),
    resize,
    makeReadOnly: () => change('ro'),
    async remove() {
      holder.stdin!.end();
      await ended;
      await rm(point, { recursive: true });
    },
  };
}
