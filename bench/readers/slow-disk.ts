// A slow disk: a preloaded library delays each read that misses the page cache. Concurrent reads wait concurrently, as on
// network storage. It does not apply to Go programs, which bypass the C library.

import { execFileSync } from 'node:child_process';
import { join } from 'node:path';

export const readMilliseconds = 4;

const source = `
#define _GNU_SOURCE
#include <dlfcn.h>
#include <sys/resource.h>
#include <time.h>

static long blocks_read(void) {
  struct rusage usage;
  getrusage(RUSAGE_THREAD, &usage);
  return usage.ru_inblock;
}
#define DELAY(name) long name(long a, long b, long c, long d) { \\
  static long (*next)(long, long, long, long); \\
  if (!next) next = dlsym(RTLD_NEXT, #name); \\
  long before = blocks_read(), result = next(a, b, c, d); \\
  if (blocks_read() > before) nanosleep(&(struct timespec){0, ${readMilliseconds * 1e6}}, 0); \\
  return result; \\
}
DELAY(pread) DELAY(pread64) DELAY(preadv) DELAY(preadv64)

/* nginx's call. The delay must precede it, because the client has the bytes before it returns. */
long sendfile64(long socket, long file, long *offset, long count) {
  static char bytes[65536];
  pread64(file, (long)bytes, count < sizeof bytes ? count : sizeof bytes, *offset);
  return ((long (*)(long, long, long *, long))dlsym(RTLD_NEXT, "sendfile64"))(socket, file, offset, count);
}
`;

/** Compiles the library into the directory, and returns the environment of a server that uses it. */
export function slowDiskVariables(directory: string): Record<string, string> {
  const library = join(directory, 'slow-disk.so');
  execFileSync('gcc', ['-shared', '-fPIC', '-o', library, '-x', 'c', '-', '-ldl'], { input: source });
  return { LD_PRELOAD: library, UV_USE_IO_URING: '0' };
}
