// The files of the browser's page, which `npm run build` makes from `src/web`.

import { readFile } from 'node:fs/promises';

const home = new URL('../../dist/web/', import.meta.url);

/** The page's document; undefined where the page was not built. */
export function readPageDocument(): Promise<Uint8Array | undefined> {
  return read('index.html');
}

/** A file that belongs to the page, by its name; undefined if there is none. */
export async function readPageFile(name: string): Promise<Uint8Array | undefined> {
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
