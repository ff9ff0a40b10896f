// Corrupts each byte of each file of a small stopped store in turn, and expects the matching check of `cairn fsck` to
// detect it. A large blob is read instead: its corrupt bytes must never be returned.
// `flipped-bytes.system.test.ts` samples bytes with the whole of fsck, and with a server.

import { closeSync, openSync, writeSync } from 'node:fs';
import { mkdir, mkdtemp, readdir, readFile, rm, stat, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { historyFile } from '../../src/api/metrics/history-file.js';
import { hashHex, parseHash } from '../../src/base/digest.js';
import { errorCode } from '../../src/base/errors.js';
import { systemRandom } from '../../src/base/random.js';
import { connect } from '../../src/client/client.js';
import { FileClient } from '../../src/client/files/file-client.js';
import { digestBlob } from '../../src/lib/blake3/hasher.js';
import { allParentsBytes, computeParents } from '../../src/lib/blake3/slice/compute-parents.js';
import { parentBytes, SubtreeHasher } from '../../src/lib/blake3/slice/subtree-hasher.js';
import { checkLevelFiles } from '../../src/lib/leveldb/level-files.js';
import { nodeFileSystem as fs } from '../../src/lib/log/node-file-system.js';
import { readProgress } from '../../src/lib/log/progress-file.js';
import { checkOutboards } from '../../src/server/offline/fsck/check-outboards.js';
import { fsck } from '../../src/server/offline/fsck/fsck.js';
import { type CheckedBlobs, checkBlobs } from '../../src/store/cas/fsck/check-blobs.js';
import { readLogProgress } from '../../src/store/cas/log-progress.js';
import { loadTable } from '../../src/store/cas/rows/table-file.js';
import { emptyScrubRecord, scrubFile } from '../../src/store/cas/scrub-record.js';
import { readStoreId } from '../../src/store/cas/store-file.js';
import { shareLeases } from '../../src/store/eviction/leases.js';
import { readLeases, saveLeases } from '../../src/store/eviction/leases-file.js';
import { evidenceFiles } from '../../src/store/trust/evidence-files.js';
import { knownMetadataFile } from '../../src/store/trust/known-metadata.js';
import { uploadTree } from '../support/content/upload-tree.js';
import { serveDirectory } from '../support/disk/full-store.js';
import { itRandom } from '../support/simulation/it-random.js';
import { type SeededRandom, seededRandom } from '../support/simulation/random.js';

/** Files whose content does not matter. */
const harmless: readonly { readonly files: RegExp; readonly reason: string }[] = [
  { files: /^reserve$/, reason: 'only its length matters: it reserves disk space' },
  { files: /\/LOG(\.old)?$/, reason: 'LevelDB writes it for people, and never reads it' },
];

/** One byte more than fits in a log record. */
const film = seededRandom(1).bytes(65_537);
const letter = seededRandom(2).bytes(100);
const deleted = Buffer.from('to be deleted');
/** Far fewer cells than a server's lease file has. That suffices, because one checksum covers them all. */

/** Unreachable bytes in the log. Where they occur twice, the first occurrence is meant. */
const dead: readonly { readonly bytes: Uint8Array; readonly reason: string }[] = [
  { bytes: deleted, reason: 'the blob was deleted' },
  { bytes: letter, reason: 'a chunk of a file, which was then stored as a blob, too' },
];

let data: string;
let blobs: CheckedBlobs;

const check = (onFlaw: () => void) =>
  checkBlobs({
    fs,
    directory: data,
    random: systemRandom,
    wasClosed: true,
    indexedTo: undefined,
    onFlaw,
    onRead: () => {},
  });

beforeAll(async () => {
  data = await mkdtemp(join(tmpdir(), 'cairn-every-byte-'));
  await serveDirectory(data, async (url) => {
    const client = connect(url);
    const files = new FileClient({ addresses: [url], retryCount: 0 });
    await client.put(film);
    const { digest } = await client.put(deleted);
    await client.delete([digest.hash]);
    await files.upload('memo', letter);
    await client.put(letter);
    await (await files.createUploadSession('later', 50)).uploadChunk(letter.subarray(0, 8));
    await (await client.namedTrees()).set('docs', parseHash(await uploadTree(client, { 'a/b': 'hello', c: letter })));
    files.close();
    client.close();
  });
  // LevelDB converts its logs to tables when it is reopened.
  await serveDirectory(data, async (url) => {
    const client = connect(url);
    await client.put(letter.subarray(1));
    client.close();
  });
  await saveLeases(data, shareLeases(60));
  await scrubFile(fs, data).write(emptyScrubRecord);
  await writeOutboard();
  blobs = await check(() => {});
});
afterAll(async () => {
  blobs.close();
  await rm(data, { recursive: true });
});

/** Smaller than on a real server. */
async function writeOutboard(): Promise<void> {
  const digest = digestBlob(film);
  const outboard = new Uint8Array(allParentsBytes(film.length));
  await computeParents(await SubtreeHasher.load(), {
    digest,
    read: async ({ start, end }) => film.slice(start, end),
    write: async (parents, index) => outboard.set(parents, index * parentBytes),
  });
  const path = join(data, 'outboards', hashHex(digest.hash));
  await mkdir(dirname(path), { recursive: true });
  await writeFile(path, outboard);
}

const isCorrupt = (read: () => Promise<unknown>) =>
  read().then(
    () => false,
    (error: unknown) => errorCode(error) === 'corrupt',
  );

/** For each kind of file, a check that reports whether it detects a corrupt byte. */
const finders: readonly { readonly files: RegExp; readonly finds: (at: number) => Promise<boolean> }[] = [
  { files: /^CAIRN$/, finds: () => isCorrupt(() => readStoreId({ fs, directory: data })) },
  { files: /^(log\/\.)?metadata-known$/, finds: () => isCorrupt(() => knownMetadataFile(data).read()) },
  {
    files: /^(log\/\.)?metadata-reached$/,
    finds: async () => evidenceFiles('metadata-reached').some((file) => readProgress(join(data, file)).length === 0),
  },
  { files: /^log-reached$/, finds: async () => readLogProgress(data) === undefined },
  { files: /^scrub$/, finds: () => isCorrupt(() => scrubFile(fs, data).read()) },
  { files: /^history$/, finds: () => isCorrupt(() => historyFile(fs, data).load()) },
  { files: /^promises$/, finds: async () => (await readLeases(data)) === undefined },
  { files: /^table\.clean$/, finds: async () => (await loadTable(fs, join(data, 'table.clean'))) === undefined },
  { files: /^index\//, finds: async () => (await checkLevelFiles(join(data, 'index'), true)).length > 0 },
  { files: /^meta\//, finds: async () => (await checkLevelFiles(join(data, 'meta'), true)).length > 0 },
  {
    files: /^log\/\w/,
    async finds() {
      let isFound = false;
      const checked = await check(() => {
        isFound = true;
      });
      checked.close();
      return isFound || checked.damaged.size > 0;
    },
  },
  {
    files: /^large\//,
    async finds(at) {
      const handle = (await blobs.store.open(digestBlob(film).hash))!;
      return isCorrupt(() => handle.read({ start: at, end: at + 1 })).finally(() => handle.close());
    },
  },
  {
    files: /^outboards\//,
    async finds() {
      let isFound = false;
      const report = () => {
        isFound = true;
      };
      await checkOutboards({ data, wasClosed: true, report }, { ...blobs, damaged: new Map() });
      return isFound;
    },
  },
  {
    files: /^staging\//,
    async finds() {
      const found: string[] = [];
      const progress = { expect: () => {}, advance: () => {} };
      await fsck({ data, repair: false, cutMetadata: false, onFinding: ({ where }) => found.push(where), progress });
      // fsck also reports the undersized lease file as damaged.
      return found.some((where) => where.startsWith('staging/'));
    },
  },
];

function deadIn(log: Buffer): number[] {
  return dead.flatMap(({ bytes }) => Array.from(bytes, (_, index) => log.indexOf(bytes) + index));
}

/** Names of all files that are not empty. */
async function filesOfStore(): Promise<string[]> {
  const names: string[] = [];
  for (const name of await readdir(data, { recursive: true })) {
    const found = await stat(join(data, name));
    if (found.isFile() && found.size > 0) names.push(name);
  }
  return names;
}

it('covers every file whose content matters', async () => {
  const known = [...harmless, ...finders];
  expect((await filesOfStore()).filter((name) => !known.some(({ files }) => files.test(name)))).toEqual([]);
});

for (const finder of finders) {
  itRandom(`detects every corrupt byte: ${finder.files}`, 1, (random) => expectFound(finder, random));
}

/** Changes every byte of short files, and every 31st of longer ones: the seed decides which. */
async function expectFound({ files, finds }: (typeof finders)[number], random: SeededRandom): Promise<void> {
  const names = (await filesOfStore()).filter(
    (name) => files.test(name) && !harmless.some((one) => one.files.test(name)),
  );
  expect(names).not.toEqual([]);
  expect(await finds(0), 'before any change').toBe(false);
  for (const name of names) {
    const path = join(data, name);
    const bytes = await readFile(path);
    const missed: number[] = [];
    const file = openSync(path, 'r+');
    const step = bytes.length < 4096 ? 1 : 31;
    const first = random.below(step);
    for (let at = first; at < bytes.length; at += step) {
      const byte = bytes[at]!;
      writeSync(file, Uint8Array.of(byte ^ (1 << (at % 8))), 0, 1, at);
      if (!(await finds(at))) missed.push(at);
      writeSync(file, Uint8Array.of(byte), 0, 1, at);
    }
    closeSync(file);
    expect(missed, name).toEqual(
      name.endsWith('.log') && name.startsWith('log/') ? deadIn(bytes).filter((at) => at % step === first) : [],
    );
  }
}
