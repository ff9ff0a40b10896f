// The durable write of a file-per-object store: write a temporary file, sync it, rename it, sync the directory.

import { mkdir, open, rename } from 'node:fs/promises';
import { join } from 'node:path';

/** Files are sharded into folders by the first two characters of their names. */
export async function writeSynced(directory: string, name: string, bytes: Uint8Array): Promise<void> {
  const folder = join(directory, name.slice(0, 2));
  await mkdir(folder, { recursive: true });
  const file = await open(join(folder, `${name}.new`), 'wx');
  await file.write(bytes);
  await file.datasync();
  await file.close();
  await rename(join(folder, `${name}.new`), join(folder, name));
  const parent = await open(folder);
  await parent.sync();
  await parent.close();
}
