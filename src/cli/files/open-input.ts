// Opens a command's input: a file, or standard input.

import { open } from 'node:fs/promises';
import { unreadable } from '../../client/local/file-chunks.js';

/** Throws `failed_precondition` if there is no such file, before anything is sent. */
export async function openInput(path: string | undefined): Promise<AsyncIterable<Buffer>> {
  if (path === undefined) return process.stdin;
  const file = await open(path).catch((error: unknown) => {
    throw unreadable(path, error);
  });
  return file.createReadStream();
}
