// Checks that a local file can be uploaded.

import type { Stats } from 'node:fs';
import { open, stat } from 'node:fs/promises';
import { CairnError } from '../errors.js';

/** Throws `invalid_argument` if the path is unreadable or not a regular file. */
export async function ordinaryFile(path: string): Promise<Stats> {
  try {
    const found = await stat(path);
    if (!found.isFile()) throw new Error('not a regular file');
    if (found.size === 0) await refuseUnsized(path);
    return found;
  } catch (cause) {
    throw new CairnError('invalid_argument', `${path} cannot be read: ${(cause as Error).message}`, { cause });
  }
}

/** Files in /proc have content but report size 0. The second stat rules out a file that just got its first bytes. */
async function refuseUnsized(path: string): Promise<void> {
  await using file = await open(path);
  const { bytesRead } = await file.read(new Uint8Array(1));
  if (bytesRead > 0 && (await file.stat()).size === 0)
    throw new Error('it reports a size of 0 but has content; upload a copy of it');
}
