// The file `evicted-keys`, which a cache writes when it stops (docs/reference/formats.md, "Evicted and refused keys"). It
// names the end of the log, so it is void once any other process has changed the store.

import { join } from 'node:path';
import { readFrames, writeFrames } from '../../lib/log/frame-file.js';
import { nodeFileSystem as fs } from '../../lib/log/node-file-system.js';
import { decodeJsonRow, encodeJsonRow } from '../../meta/json-row.js';
import type { SavedEvictedKeys } from '../../names/cache-key/evicted-keys.js';
import { decodeWords, encodeWords } from '../../store/eviction/leases-file.js';

const format = 1;

interface Head extends Pick<SavedEvictedKeys, 'since' | 'newerSince'> {
  readonly format: number;
  readonly position: string;
}

const pathIn = (directory: string) => join(directory, 'evicted-keys');

/** `position` is that of the closed store. */
export function saveEvictedKeys(directory: string, position: string, saved: SavedEvictedKeys): Promise<void> {
  const { since, newerSince, newer, older, refused } = saved;
  const head = encodeJsonRow({ format, position, since, newerSince } satisfies Head);
  return writeFrames(fs, pathIn(directory), [head, ...[newer, older, refused].map(encodeWords)]);
}

/** Removes the file, because a crash may leave the log as it is. Undefined if it is missing or stale. Throws if it is damaged. */
export async function takeEvictedKeys(directory: string, position: string): Promise<SavedEvictedKeys | undefined> {
  try {
    return await readFrames(fs, pathIn(directory), async (next) => {
      const head = decodeJsonRow(await next()) as Head;
      if (head.format !== format || head.position !== position) return undefined;
      const words = async () => decodeWords(Buffer.from(await next()));
      const { since, newerSince } = head;
      return { since, newerSince, newer: await words(), older: await words(), refused: await words() };
    });
  } finally {
    await fs.remove(pathIn(directory));
  }
}
