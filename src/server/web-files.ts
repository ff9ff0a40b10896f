// Reads the files of the web UI, which `npm run build` builds from `src/web`.

import { readFile } from 'node:fs/promises';

const home = new URL('../../dist/web/', import.meta.url);

/** Returns the UI's HTML document, or undefined if the UI was not built. */
export function readUiDocument(): Promise<Uint8Array | undefined> {
  return read('index.html');
}

/** Returns an asset of the UI by name, or undefined if there is none. */
export async function readUiFile(name: string): Promise<Uint8Array | undefined> {
  return /^[\w-]+(\.[\w-]+)+$/.test(name) ? read(`ui/${name}`) : undefined;
}

async function read(path: string): Promise<Uint8Array | undefined> {
  try {
    return await readFile(new URL(path, home));
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ENOENT') throw error;
    return undefined;
  }
}
