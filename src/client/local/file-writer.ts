// The consumer that saves a download as a local file.

import { stat } from 'node:fs/promises';
import { wrongArgument } from '../arguments.js';
import { writeDownload } from './write-download.js';
import { writeWhole } from './write-whole.js';

/** Throws `invalid_argument` for a directory, pipe or device, which must not be replaced. */
export async function fileWriter(
  path: string,
): Promise<<T>(pieces: AsyncIterable<Uint8Array>, result: T) => Promise<T>> {
  const found = await stat(path).catch(() => undefined);
  if (found?.isFile() === false) throw wrongArgument('to', `is ${path}, which is not a regular file`);
  return async (pieces, result) => {
    await writeWhole(path, (file) => writeDownload(file, pieces).finally(() => file.close()));
    return result;
  };
}
