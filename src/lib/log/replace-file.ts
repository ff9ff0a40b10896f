// Replaces a small file atomically, by writing a temporary file and renaming it.

import { dirname } from 'node:path';
import type { FileSystem } from './file-system.js';

/** The new content is durable when it resolves. Calls for the same path must not overlap. */
export async function replaceFile(fs: FileSystem, path: string, content: Uint8Array): Promise<void> {
  const temporary = `${path}.new`;
  await fs.remove(temporary);
  const file = await fs.create(temporary);
  try {
    await file.write([content], 0);
    await file.sync();
  } finally {
    await file.close();
  }
  await fs.rename(temporary, path);
  await fs.syncDirectory(dirname(path));
}
