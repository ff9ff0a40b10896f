// Damages the blobs in the data directory of a server, which may be running.

import { existsSync } from 'node:fs';
import { open, readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { hashHex } from '../../../src/base/digest.js';
import { digestBlob } from '../../../src/lib/blake3/hasher.js';

/** The file of a large blob. Undefined if it has none. */
export async function blobFileOf(data: string, content: Uint8Array): Promise<string | undefined> {
  const hex = hashHex(digestBlob(content).hash);
  const name = (await readdir(join(data, 'large'), { recursive: true })).find((each) => each.includes(hex));
  return name && join(data, 'large', name);
}

export async function flipByte(path: string, at: number): Promise<void> {
  const file = await open(path, 'r+');
  const { buffer } = await file.read(Buffer.alloc(1), 0, 1, at);
  await file.write(Uint8Array.of(buffer[0]! ^ 1), 0, 1, at).finally(() => file.close());
}

/** Changes the first of these bytes where the log has them. */
export async function flipInLog(data: string, bytes: Uint8Array): Promise<void> {
  for (const name of await readdir(join(data, 'log'))) {
    const path = join(data, 'log', name);
    const at = (await readFile(path)).indexOf(bytes);
    if (at >= 0) return flipByte(path, at);
  }
  throw new Error('the log does not have these bytes');
}

/** Changes the first of these bytes in every file of the directory that has them. */
export async function flipWherever(directory: string, bytes: Uint8Array): Promise<void> {
  let count = 0;
  for (const entry of await readdir(directory, { recursive: true, withFileTypes: true })) {
    const path = join(entry.parentPath, entry.name);
    // A running server may have removed the file.
    const at = entry.isFile() ? (await readFile(path).catch(() => Buffer.alloc(0))).indexOf(bytes) : -1;
    if (at >= 0) await flipByte(path, at).then(() => count++);
  }
  if (count === 0) throw new Error('no file has these bytes');
}

/** Changes the first byte of a blob or file that is stored plain. */
export async function flipStored(data: string, content: Uint8Array): Promise<void> {
  const file = existsSync(join(data, 'large')) ? await blobFileOf(data, content) : undefined;
  await (file === undefined ? flipInLog(data, content.subarray(0, 64)) : flipByte(file, 0));
}

/** Damages the first frame of a compressed blob in the log. In its record, that frame closely follows the hash. */
export async function flipCompressedInLog(data: string, content: Uint8Array): Promise<void> {
  const record = new RegExp(`${hashHex(digestBlob(content).hash)}(..){0,40}28b52ffd`);
  for (const name of await readdir(join(data, 'log'))) {
    const path = join(data, 'log', name);
    const found = record.exec(await readFile(path, 'hex'));
    if (found !== null) return flipByte(path, (found.index + found[0].length) / 2);
  }
  throw new Error('the log does not have this blob compressed');
}

/** Whether the directory has a copy that `flipStored` has not changed. */
export async function hasStored(data: string, content: Uint8Array): Promise<boolean> {
  const entries = await Promise.all(
    ['log', 'large']
      .filter((name) => existsSync(join(data, name)))
      .map((name) => readdir(join(data, name), { recursive: true, withFileTypes: true })),
  );
  for (const { parentPath, name } of entries.flat().filter((entry) => entry.isFile())) {
    if ((await readFile(join(parentPath, name))).indexOf(content.subarray(0, 64)) >= 0) return true;
  }
  return false;
}
