// Disks that stop responding: a preloaded library blocks the syncs of a server's files. Requires Linux and a C compiler.

import { execFileSync, spawnSync } from 'node:child_process';
import { realpathSync, rmSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';

/** The symbolic link at `STALLED_DISK` points to the directory whose syncs wait. */
const source = `
#define _GNU_SOURCE
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

static int is_stalled(int fd) {
  char directory[PATH_MAX], file[PATH_MAX], link[32];
  ssize_t length = readlink(getenv("STALLED_DISK"), directory, sizeof directory);
  snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
  return length > 0 && readlink(link, file, sizeof file) >= length && memcmp(file, directory, length) == 0;
}
static int sync_later(long call, int fd) {
  while (is_stalled(fd)) usleep(50000);
  return syscall(call, fd);
}
int fsync(int fd) { return sync_later(SYS_fsync, fd); }
int fdatasync(int fd) { return sync_later(SYS_fdatasync, fd); }
`;

export const stallingDisks: 'possible' | undefined =
  process.platform === 'linux' && spawnSync('cc', ['--version']).status === 0 ? 'possible' : undefined;

export interface StallingDisks {
  /** For the servers. */
  readonly env: Readonly<Record<string, string>>;
  /** Stalls one subdirectory. Returns a function that ends the stall. */
  stall(name: string): () => void;
}

export function makeStallingDisks(directory: string): StallingDisks {
  const [library, link] = [join(directory, 'stall.so'), join(directory, 'stalled')];
  execFileSync('cc', ['-shared', '-fPIC', '-o', library, '-x', 'c', '-'], { input: source });
  return {
    env: { LD_PRELOAD: library, STALLED_DISK: link, UV_USE_IO_URING: '0' },
    stall(name) {
      symlinkSync(join(realpathSync(directory), name), link);
      return () => rmSync(link, { force: true });
    },
  };
}
