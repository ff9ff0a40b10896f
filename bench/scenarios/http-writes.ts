// Small durable PUTs over HTTP/1.1 from 16 concurrent wrk connections, to Cairn and bazel-remote. Each run uses new
// blobs.

import { createHash, randomBytes } from 'node:crypto';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { hashHex } from '../../src/base/digest.js';
import { hashBytes } from '../../src/lib/blake3/hasher.js';
import type { Scenario, Subject } from '../harness.js';
import { type Wrk, wrk } from '../load.js';
import { bazelRemoteDurability, spawnBazelRemote } from '../peers/bazel-remote.js';
import { closeAll, type ServerProcess } from '../processes.js';
import { findProgram, missingPrograms } from '../programs.js';
import { spawnSecuredCairn, withToken } from '../secured-cairn.js';
import { openCairn } from '../servers.js';

const blobBytes = 4096;
const writers = 16;

export interface SmallPuts {
  /** Scratch directory for a run's blobs. */
  readonly directory: string;
  /** Blobs generated per run; must exceed the number that can be written in `seconds`. */
  readonly blobs: number;
  readonly seconds: number;
}

/** A subject that PUTs each blob to `path` followed by `nameOf(blob)`. */
function smallPuts(
  { directory, blobs, seconds }: SmallPuts,
  { name, url, path, headers }: Pick<Wrk, 'url' | 'headers'> & { readonly name: string; readonly path: string },
  nameOf: (blob: Uint8Array) => string,
): Subject {
  const records = join(directory, 'records');
  const script = join(directory, 'writes.lua');
  return {
    name,
    async prepare() {
      const bytes = randomBytes(blobs * blobBytes);
      const each = Array.from({ length: blobs }, (_, i) => bytes.subarray(i * blobBytes, (i + 1) * blobBytes));
      await writeFile(
        records,
        each.flatMap((blob) => [Buffer.from(nameOf(blob)), blob]),
      );
      await writeFile(script, scriptOf(records, path));
    },
    async run() {
      const { requests } = await wrk({ url, connections: writers, seconds, script, headers });
      if (requests > blobs) throw new Error(`${requests} writes of ${blobs} blobs`);
      return requests;
    },
  };
}

export const smallPutsToCairn = (puts: SmallPuts, name: string, url: string, headers?: Wrk['headers']): Subject =>
  smallPuts(puts, { name, url, headers, path: '/blobs/' }, (blob) => hashHex(hashBytes(blob)));

export const smallPutsToBazelRemote = (puts: SmallPuts, name: string, url: string): Subject =>
  smallPuts(puts, { name, url, path: '/cas/' }, (blob) => createHash('sha256').update(blob).digest('hex'));

export async function httpWrites(directory: string, blobs: number, seconds: number): Promise<Scenario> {
  const cairn = await openCairn(join(directory, 'cairn'));
  const secured = await spawnSecuredCairn(join(directory, 'cairn-by-default'));
  const uncompressed = await spawnBazelRemote(join(directory, 'bazel-remote-uncompressed'));
  const compressing = await spawnBazelRemote(join(directory, 'bazel-remote'), { storage_mode: 'zstd' });
  const puts = { directory, blobs, seconds };
  const theirs = (name: string, server: ServerProcess | undefined) =>
    server ? [{ ...smallPutsToBazelRemote(puts, name, server.url), server }] : [];
  const subjects = [
    ...theirs('bazel-remote, uncompressed', uncompressed),
    ...theirs('bazel-remote, by default (zstd)', compressing),
    { ...smallPutsToCairn(puts, 'PUT, one thread, without accounts', cairn.url), server: cairn },
    {
      ...smallPutsToCairn(puts, `PUT, ${withToken}`, secured.url, secured.headers),
      server: secured,
      ...(uncompressed && { budget: 1.3 }),
    },
  ];
  return {
    title: `Small writes over HTTP/1.1: durable PUTs of ${blobBytes} bytes, ${writers} connections`,
    about: `The client is wrk. Cairn acknowledges a write once its record is synced; ${bazelRemoteDurability}.`,
    unit: 'blobs',
    baselineCount: 1,
    subjects: findProgram('wrk') === undefined ? [] : subjects,
    missing: missingPrograms(['wrk', 'bazel-remote']),
    close: () => closeAll([cairn, secured, uncompressed, compressing]),
  };
}

/** A wrk script that PUTs each (name, blob) record of the file, and repeats the last one at the end. */
function scriptOf(records: string, path: string): string {
  return `local file = io.open("${records}", "rb")
local record
request = function()
  record = file:read(${64 + blobBytes}) or record
  return wrk.format("PUT", "${path}" .. record:sub(1, 64), nil, record:sub(65))
end
`;
}
