// Data that a test can upload to a real server, any number of times, and read back.

import { setTimeout as sleep } from 'node:timers/promises';
import { hashHex } from '../../src/base/digest.js';
import { digestBlob } from '../../src/lib/blake3/hasher.js';
import { formHeaders, formOf } from '../support/protocols/multipart.js';
import type { SeededRandom } from '../support/simulation/random.js';

export interface Upload {
  /** Where a GET finds it. */
  readonly path: string;
  readonly bytes: Uint8Array;
}

export function blobOf(bytes: Uint8Array): Upload {
  return { path: `/blobs/${hashHex(digestBlob(bytes).hash)}`, bytes };
}

/** A blob, a cache key and a file, each of a size that goes into the log and of one that goes into `large/`. */
export function uploadsOf(random: SeededRandom, name: string): Upload[] {
  return [500, 70_000].flatMap((size) => [
    blobOf(random.bytes(size)),
    { path: `/cache/team/${name}-${size}`, bytes: random.bytes(size) },
    { path: `/files/${name}-${size}`, bytes: random.bytes(size) },
  ]);
}

/** Returns those that the server has acknowledged. */
export async function upload(url: string, uploads: readonly Upload[]): Promise<Upload[]> {
  const acknowledged: Upload[] = [];
  for (const each of uploads) {
    const { path, bytes } = each;
    const sending = path.startsWith('/files/')
      ? fetch(`${url}/api/v1/files`, {
          method: 'POST',
          headers: formHeaders,
          body: formOf({ name: path.slice('/files/'.length), content: bytes }),
        })
      : fetch(url + path, { method: 'PUT', body: bytes });
    if ((await bodyOf(sending)) !== undefined) acknowledged.push(each);
  }
  return acknowledged;
}

/** The paths that cannot be read. Throws if one returns other bytes. */
export async function unreadable(url: string, uploads: readonly Upload[]): Promise<string[]> {
  const paths: string[] = [];
  for (const { path, bytes } of uploads) {
    // The server may have closed an idle connection just as the first attempt used it.
    const read = (await bodyOf(fetch(url + path))) ?? (await bodyOf(fetch(url + path)));
    if (read === undefined) paths.push(path);
    else if (!read.equals(bytes)) throw new Error(`${path} returns wrong bytes`);
  }
  return paths;
}

/** Undefined unless the request succeeds. */
function bodyOf(sending: Promise<Response>): Promise<Buffer | undefined> {
  return sending
    .then(async (response) => {
      const body = Buffer.from(await response.arrayBuffer());
      return response.ok ? body : undefined;
    })
    .catch(() => undefined);
}

/** Waits for the time within which a server must notice that its files are gone. */
export function awaitFileCheck(): Promise<void> {
  return sleep(10_000);
}

export async function hasNoticedFiles(url: string): Promise<boolean> {
  return (await (await fetch(`${url}/healthz`)).text()).includes('file_displaced');
}
