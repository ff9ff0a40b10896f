// Packs a directory into one `.tar.gz` file that is kept beside a test. Only plain files and directories are supported.

import { mkdir, readdir, readFile, stat, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { buffer } from 'node:stream/consumers';
import { gunzipSync, gzipSync } from 'node:zlib';
import { extract, pack } from 'tar-stream';

export async function packDirectory(directory: string, archive: string): Promise<void> {
  const tar = pack();
  const packed = buffer(tar);
  for (const name of (await readdir(directory, { recursive: true })).sort()) {
    const isDirectory = (await stat(join(directory, name))).isDirectory();
    if (isDirectory) tar.entry({ name, type: 'directory', mtime: new Date(0) });
    else tar.entry({ name, mtime: new Date(0) }, await readFile(join(directory, name)));
  }
  tar.finalize();
  await writeFile(archive, gzipSync(await packed, { level: 9 }));
}

export async function unpackDirectory(archive: string, directory: string): Promise<void> {
  const tar = extract();
  tar.end(gunzipSync(await readFile(archive)));
  for await (const entry of tar) {
    const path = join(directory, entry.header.name);
    if (entry.header.type === 'directory') {
      await mkdir(path, { recursive: true });
      entry.resume();
    } else await writeFile(path, await buffer(entry));
  }
}
