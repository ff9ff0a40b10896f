// Saves files and directories as a cache entry. The key is written last, and only if the server has every blob. The client
// keeps no state, so a new machine sends as little as the one that saved before.

import { lstatSync } from 'node:fs';
import { basename, resolve } from 'node:path';
import { allDone } from '../../base/async/all-done.js';
import { yieldTurn } from '../../base/async/interruptible.js';
import { type Digest, hashKey } from '../../base/digest.js';
import { CairnError, errorCode } from '../../base/errors.js';
import { type EntryLimit, entryTooLarge, parseEntryKey } from '../../base/names/cache-entry.js';
import { encodeEntryIndex, sumOfRoots } from '../../format/entry/entry-index.js';
import { type EntryChunks, entryItems } from '../../format/entry/entry-tree.js';
import { buildTree } from '../../format/tree/build-tree.js';
import { hashBytes } from '../../lib/blake3/hasher.js';
import { compressIfSmaller } from '../../lib/zstd/compress-in-steps.js';
import { checkOptionNames, stringArgument, wrongArgument } from '../arguments.js';
import { progressOf } from '../local/directory-options.js';
import { expandHome, withRealParents } from '../local/real-parents.js';
import { refuseMisreadExcludes } from '../sync/check-excludes.js';
import { describeUnmatched, Excludes, excludesArgument } from '../sync/sync-excludes.js';
import { ChunkUploads } from './chunk-uploads.js';
import { cutBytes, cutFiles } from './cut-files.js';
import type { EntryDeps, EntryOptions, EntrySum } from './entry-options.js';
import { type EntryPath, entryPaths } from './entry-paths.js';
import { type ScannedPath, scanPath } from './scan-path.js';

/** A busy cache may evict a chunk before the key is written. The next round sends only that chunk. */
const saveRoundsCountMax = 3;

export interface SaveCacheOptions extends EntryOptions {
  /** Patterns of entries to skip, as in a .gitignore file at the root of each directory. */
  readonly exclude?: readonly string[] | undefined;
}

export interface SavedCache extends EntrySum {
  /** What the server lacked, before compression. */
  readonly bytesUploaded: number;
}

export async function saveCache(
  { client, entries, signal }: EntryDeps,
  key: string,
  given: readonly string[],
  options: SaveCacheOptions,
): Promise<SavedCache> {
  checkOptionNames(options, { cwd: true, exclude: true, signal: true, onWarning: true, onProgress: true });
  parseEntryKey(stringArgument(key, 'key'));
  const { onWarning = () => {} } = options;
  const [paths, excludes] = [entryPaths(given, options.cwd), excludesArgument(options.exclude)];
  const checking = entries.check(key, signal);
  const scanning = allDone(paths.map((path) => scanPath(path, { excludes, signal, onWarning })));
  const [scanned, limit] = await allDone([scanning, checking]);
  if (excludes !== undefined) await refuseUnobeyed(excludes, paths, signal, options.cwd);
  if (excludes?.hasMatchedAll === false) onWarning(describeUnmatched(excludes.unmatched));
  if (!limit.isCache)
    onWarning('the server is not a cache, so it never frees the space of an entry: see serve --cache');
  const roots = scanned.map(({ root }) => root);
  const [index, sum] = [encodeEntryIndex(roots), sumOfRoots(roots)];
  if (sum.files === 0) onWarning('the entry has no files');
  if (sum.bytes > limit.bytesMax) await refuseOversized(scanned, limit, signal);
  const progress = progressOf(options);
  progress.expect(sum.bytes);
  let bytesUploaded = 0;
  for (let round = 0; round < saveRoundsCountMax; round++) {
    const uploads = new ChunkUploads(client, signal, progress.advance);
    const tree = await upload(uploads, scanned, index).finally(() => uploads.settled());
    bytesUploaded += uploads.uploadedBytes;
    try {
      await entries.save(key, tree, signal);
      if (!uploads.mayQuery)
        onWarning('everything was sent: finding out what the server has needs the "read" permission');
      return { key, bytesUploaded, ...sum };
    } catch (error) {
      if (errorCode(error) !== 'not_found') throw error;
    }
  }
  throw new CairnError(
    'no_space',
    'the entry does not fit: the cache evicted its first chunks to admit the last; enlarge the cache, or save less',
  );
}

/** Patterns apply only inside the paths, so one that names a path of a list, as from `~/.cargo/*`, is refused too. */
async function refuseUnobeyed(
  excludes: Excludes,
  paths: readonly EntryPath[],
  signal: AbortSignal,
  cwd = '.',
): Promise<void> {
  for (const { name, real } of paths) {
    const isDirectory = lstatSync(real).isDirectory();
    if (isDirectory) await refuseMisreadExcludes({ excludes, directory: real, cwd, signal });
    if (isDirectory && paths.length === 1) continue;
    const isNamed = !isDirectory && excludes.isExcluded(basename(real), false);
    const pattern = (isNamed ? excludes.patterns : excludes.unmatched).find(
      (each) =>
        new Excludes([each]).isExcluded(basename(real), isDirectory) ||
        new Excludes([withRealParents(resolve(cwd, expandHome(each)))]).isExcluded(real.slice(1), isDirectory),
    );
    if (pattern === undefined) continue;
    throw wrongArgument(
      'exclude',
      `pattern ${JSON.stringify(pattern)} applies only inside the paths, so it would not exclude ${name}: leave that path out`,
    );
  }
}

/** Returns the root of the entry's tree. */
async function upload(uploads: ChunkUploads, scanned: readonly ScannedPath[], index: Uint8Array): Promise<Digest> {
  const chunks: EntryChunks = { data: [], index: [] };
  for (const bytes of cutBytes(index)) chunks.index.push(await uploads.add(bytes));
  for (const bytes of dataChunks(scanned)) chunks.data.push(await uploads.add(bytes));
  const { digest } = await buildTree(entryItems(chunks), async (_, bytes) => void (await uploads.add(bytes)));
  await uploads.finish();
  return digest;
}

function* dataChunks(scanned: readonly ScannedPath[]): Generator<Uint8Array> {
  for (const { files } of scanned) yield* cutFiles(files);
}

/** Estimates the stored size without uploading, because an entry that cannot fit would first evict all others. */
async function refuseOversized(scanned: readonly ScannedPath[], limit: EntryLimit, signal: AbortSignal): Promise<void> {
  const seen = new Set<string>();
  let storedBytes = 0;
  for (const bytes of dataChunks(scanned)) {
    await yieldTurn(signal);
    const key = hashKey(hashBytes(bytes));
    if (seen.has(key)) continue;
    seen.add(key);
    storedBytes += ((limit.compresses && (await compressIfSmaller(bytes))) || bytes).length;
    if (storedBytes > limit.bytesMax) throw entryTooLarge(limit);
  }
}
