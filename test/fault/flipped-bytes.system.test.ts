// Corrupts one byte of a stopped store. fsck must detect it anywhere, and a server that still starts must never return
// wrong bytes. Files whose content does not matter are excluded.

import { cp, readdir, readFile, rm, stat, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { beforeAll, expect } from 'vitest';
import { CairnError, errorCode } from '../../src/base/errors.js';
import { connect } from '../../src/client/client.js';
import { FileClient } from '../../src/client/files/file-client.js';
import { digestBlob } from '../../src/lib/blake3/hasher.js';
import { fsck } from '../../src/server/offline/fsck/fsck.js';
import { fillStore, film, letter, serveDirectory } from '../support/disk/full-store.js';
import { suiteDirectory } from '../support/runner/suite-directory.js';
import { itRandom } from '../support/simulation/it-random.js';
import type { SeededRandom } from '../support/simulation/random.js';

/** Only the length of `reserve` matters. The metrics' `history`, and LevelDB's LOG and LOG.old, are diagnostics. */
const meaningless = /(^|\/)(reserve|history|outboards\/.*|LOG(\.old)?)$/;

const root = suiteDirectory('flip');
let sound: string;
let filmId: string;
let paths: string[];

beforeAll(async () => {
  sound = join(root, 'sound');
  filmId = await fillStore(sound);
  // It is large, and the server recreates it.
  await rm(join(sound, 'reserve'), { force: true });
  paths = [];
  for (const name of (await readdir(sound, { recursive: true })).sort()) {
    const found = await stat(join(sound, name));
    if (found.isFile() && found.size > 0 && !meaningless.test(name)) paths.push(name);
  }
});

/** Flips one bit in a file chosen uniformly. Returns the location and a function that undoes it. */
async function flipOne(random: SeededRandom, data: string): Promise<{ where: string; undo: () => Promise<void> }> {
  const path = random.pick(paths);
  const bytes = await readFile(join(data, path));
  const at = random.chance(0.5) ? random.below(Math.min(200, bytes.length)) : random.below(bytes.length);
  const changed = Buffer.from(bytes);
  changed[at]! ^= 1 << random.below(8);
  await writeFile(join(data, path), changed);
  return { where: `byte ${at} of ${path}`, undo: () => writeFile(join(data, path), bytes) };
}

itRandom('fsck detects any corrupt byte of a stopped store', 12, async (random) => {
  const { where, undo } = await flipOne(random, sound);
  const found: unknown[] = [];
  const progress = { expect: () => {}, advance: () => {} };
  await fsck({ data: sound, repair: false, cutMetadata: false, onFinding: (finding) => found.push(finding), progress });
  await undo();
  expect(found, where).not.toEqual([]);
});

itRandom('a server with a corrupt byte returns correct bytes or fails', 5, async (random) => {
  const data = join(root, `data-${random.seed}`);
  await cp(sound, data, { recursive: true });
  const { where } = await flipOne(random, data);
  const right = async (what: string, read: () => Promise<Uint8Array>, want: Uint8Array) => {
    const got = await read().catch((error: unknown) => {
      if (error instanceof CairnError) return undefined;
      throw error;
    });
    if (got !== undefined) expect(Buffer.compare(got, want), `${what} after a change of ${where}`).toBe(0);
  };
  await serveDirectory(data, async (url) => {
    const client = connect(url);
    const files = new FileClient({ addresses: [url], retryCount: 0 });
    try {
      for (const bytes of [letter, film.subarray(1)]) {
        await right('a blob', () => readAll(client.get(digestBlob(bytes).hash)), bytes);
      }
      await right('a file', () => files.download(filmId), film.subarray(100));
      await right('a tree', async () => readAll((await client.tree('docs')).read('c')), letter);
    } finally {
      files.close();
      client.close();
    }
  }).catch((error: unknown) => {
    // It may also refuse to start.
    if (!['corrupt', 'failed_precondition'].includes(errorCode(error))) throw error;
  });
  await rm(data, { recursive: true });
});

async function readAll(pieces: AsyncIterable<Uint8Array>): Promise<Uint8Array> {
  const all: Uint8Array[] = [];
  for await (const piece of pieces) all.push(piece);
  return Buffer.concat(all);
}
