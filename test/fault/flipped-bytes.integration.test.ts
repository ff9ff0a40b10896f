// A disk that changes one byte of a stopped store: the check finds it, wherever it is, and a server that starts all the same never
// hands out wrong bytes. The files that may be deleted without a loss, and mean nothing, are left out.

import { cp, mkdtemp, readdir, readFile, rm, stat, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect } from 'vitest';
import { CairnError, errorCode } from '../../src/base/errors.js';
import { connect } from '../../src/client/client.js';
import { FileClient } from '../../src/client/files/file-client.js';
import { digestBlob } from '../../src/lib/blake3/hasher.js';
import { fsck } from '../../src/server/offline/fsck/fsck.js';
import { fillStore, film, letter, serveDirectory } from '../support/full-store.js';
import { itRandom } from '../support/it-random.js';
import type { SeededRandom } from '../support/random.js';

/** `reserve` is random bytes of which only the length counts; LevelDB writes LOG and LOG.old for people. */
const meaningless = /(^|\/)(reserve|outboards\/.*|LOG(\.old)?)$/;

let root: string;
let sound: string;
let filmId: string;
let paths: string[];

beforeAll(async () => {
  root = await mkdtemp(join(tmpdir(), 'cairn-flip-'));
  sound = join(root, 'sound');
  filmId = await fillStore(sound);
  // It is large, and made anew.
  await rm(join(sound, 'reserve'), { force: true });
  paths = [];
  for (const name of (await readdir(sound, { recursive: true })).sort()) {
    const found = await stat(join(sound, name));
    if (found.isFile() && found.size > 0 && !meaningless.test(name)) paths.push(name);
  }
});
afterAll(() => rm(root, { recursive: true }));

/** Changes a bit of a byte of any file, each file as likely as another. Returns where, and how to undo it. */
async function flipOne(random: SeededRandom, data: string): Promise<{ where: string; undo: () => Promise<void> }> {
  const path = random.pick(paths);
  const bytes = await readFile(join(data, path));
  const at = random.chance(0.5) ? random.below(Math.min(200, bytes.length)) : random.below(bytes.length);
  const changed = Buffer.from(bytes);
  changed[at]! ^= 1 << random.below(8);
  await writeFile(join(data, path), changed);
  return { where: `byte ${at} of ${path}`, undo: () => writeFile(join(data, path), bytes) };
}

itRandom('the check of a stopped store finds any byte that has changed', 12, async (random) => {
  const { where, undo } = await flipOne(random, sound);
  const found: unknown[] = [];
  const progress = { expect: () => {}, advance: () => {} };
  await fsck({ data: sound, repair: false, cutMetadata: false, onFinding: (finding) => found.push(finding), progress });
  await undo();
  expect(found, where).not.toEqual([]);
});

itRandom('a server over a changed byte hands out right bytes, or none', 5, async (random) => {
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
        await right('a blob', () => gathered(client.get(digestBlob(bytes).hash)), bytes);
      }
      await right('a file', () => files.download(filmId), film.subarray(100));
      await right('a tree', async () => gathered((await client.tree('docs')).read('c')), letter);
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

async function gathered(pieces: AsyncIterable<Uint8Array>): Promise<Uint8Array> {
  const all: Uint8Array[] = [];
  for await (const piece of pieces) all.push(piece);
  return Buffer.concat(all);
}
