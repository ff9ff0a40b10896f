// Creates or replaces a file atomically, by writing a temporary file and renaming it. After a crash, the path has either its
// old content or all of the new one.

import { dirname } from 'node:path';
import type { FileSystem, OpenFile } from './file-system.js';

/**
 * The new content is durable when it resolves. `content` is the bytes, or a function that writes them to an empty file. If
 * that function throws, the old file stays. Calls for the same path must not overlap.
 */
export async function replaceFile(
  fs: FileSystem,
  path: string,
  content: Uint8Array | ((file: Pick<OpenFile, 'write'>) => Promise<void>),
): Promise<void> {
  const temporary = `${path}.new`;
  await fs.remove(temporary);
  const file = await fs.create(temporary);
  try {
    await (typeof content === 'function' ? content(file) : file.write([content], 0));
    await file.sync();
    await file.close();
    await fs.rename(temporary, path);
  } catch (error) {
    // The caller must get the first error, not one from cleaning up.
    await file.close().catch(() => {});
    await fs.remove(temporary).catch(() => {});
    throw error;
  }
  await fs.syncDirectory(dirname(path));
}
