// Hashes files on a worker thread. Small files use synchronous calls, which are fastest for thousands of them; large
// files use big reads that overlap with hashing.

import { closeSync, fstatSync, openSync, readSync, type Stats, statSync } from 'node:fs';
import { hashFile } from '../../client/local/hash-file.js';
import { digestBlob } from '../../lib/blake3/hasher.js';

export type HashOutcome = HashedBytes | { readonly failure: string };

interface HashedBytes {
  readonly hash: Uint8Array;
  readonly size: number;
  /** The file was written to while it was read. */
  readonly hasChanged: boolean;
}

const smallBytesMax = 1024 * 1024;
const shared = new Uint8Array(smallBytesMax + 1);

/** One outcome for each path, in order. A large file fails if the signal aborts while it is read. */
export async function hashPaths(paths: readonly string[], signal?: AbortSignal): Promise<HashOutcome[]> {
  const outcomes: HashOutcome[] = [];
  for (const path of paths) {
    try {
      outcomes.push(hashSmall(path) ?? (await hashLarge(path, signal)));
    } catch (error) {
      outcomes.push({ failure: error instanceof Error ? error.message : String(error) });
    }
  }
  return outcomes;
}

async function hashLarge(path: string, signal: AbortSignal | undefined): Promise<HashedBytes> {
  const before = statSync(path);
  const { hash, size } = await hashFile(path, signal);
  return { hash, size, hasChanged: isOther(before, statSync(path)) };
}

function isOther(before: Stats, after: Stats): boolean {
  return before.size !== after.size || before.mtimeMs !== after.mtimeMs || before.ino !== after.ino;
}

/** Undefined if the file turns out not to be small. */
function hashSmall(path: string): HashedBytes | undefined {
  const fd = openSync(path, 'r');
  try {
    const before = fstatSync(fd);
    if (before.size > smallBytesMax) return undefined;
    let filled = 0;
    for (;;) {
      const count = readSync(fd, shared, filled, shared.length - filled, null);
      if (count === 0) {
        const { hash } = digestBlob(shared.subarray(0, filled));
        return { hash, size: filled, hasChanged: isOther(before, fstatSync(fd)) };
      }
      filled += count;
      if (filled > smallBytesMax) return undefined;
    }
  } finally {
    closeSync(fd);
  }
}
