// The consumer that saves a download as a local file.

import { stat } from 'node:fs/promises';
import { wrongArgument } from '../arguments.js';
import type { Resumption } from '../transport/resumption.js';
import { contentIdOf, writeResumable } from './write-resumable.js';
import { writeWhole } from './write-whole.js';

/** Throws `invalid_argument` for a directory, pipe or device, which must not be replaced. */
export async function fileWriter(
  path: string,
): Promise<<T>(pieces: AsyncIterable<Uint8Array>, result: T, resumption?: Resumption) => Promise<T>> {
  const found = await stat(path).catch(() => undefined);
  if (found?.isFile() === false) throw wrongArgument('to', `is ${path}, which is not a regular file`);
  return async (pieces, result, resumption) => {
    await writeWhole(
      path,
      (file, _, stopResuming) => writeResumable(file, pieces, { resumption, stopResuming }).finally(() => file.close()),
      contentIdOf(resumption),
    );
    return result;
  };
}
