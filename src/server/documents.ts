// Reads the manual that is installed with this program, for the routes below `/docs`.

import { readFile } from 'node:fs/promises';

const home = new URL('../../', import.meta.url);

/** A page or an image, at most one folder deep. It admits no `..`, no leading slash and no percent escape, so no path leaves `docs/`. */
const manualPath = /^(?:[a-z]{1,32}\/)?[A-Za-z][A-Za-z0-9-]{0,63}\.(?:md|png)$/;
/** A page that may be in the project's root instead, such as `CHANGELOG.md`. */
const rootPage = /^[A-Z]+\.md$/;

/** Reads a file by its path below `docs/`, such as `guides/bazel.md`. Returns undefined if there is no such file. */
export async function readDocument(path: string): Promise<Uint8Array | undefined> {
  if (!manualPath.test(path)) return undefined;
  for (const candidate of rootPage.test(path) ? [`docs/${path}`, path] : [`docs/${path}`]) {
    try {
      return await readFile(new URL(candidate, home));
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'ENOENT') throw error;
    }
  }
  return undefined;
}
