// What a store has to do by hand that keeps one file for each thing: write to a temporary name, sync, rename, sync the directory.

import { mkdir, open, rename, unlink } from 'node:fs/promises';
import { join } from 'node:path';

/** The files are spread over folders by the first two letters of their names. */
export async function writeSynced(directory: string, name: string, bytes: Uint8Array): Promise<void> {
  const folder = join(directory, name.slice(0, 2));
  await mkdir(folder, { recursive: true });
  const file = await open(join(folder, `${name}.new`), 'wx');
  await file.write(bytes);
  await file.datasync();
  await file.close();
  await rename(join(folder, `${name}.new`), join(folder, name));
  await syncFolder(folder);
}

export async function removeSynced(directory: string, name: string): Promise<void> {
  const folder = join(directory, name.slice(0, 2));
  await unlink(join(folder, name));
  await syncFolder(folder);
}

async function syncFolder(folder: string): Promise<void> {
  const parent = await open(folder);
  await parent.sync();
  await parent.close();
}
