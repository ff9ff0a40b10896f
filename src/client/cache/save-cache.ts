// Saves files and directories as a cache entry. The key is written last, and only if the server has every blob. The client
// keeps no state, so a new machine sends as little as the one that saved before.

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
import { checkOptionNames, stringArgument } from '../arguments.js';
import { progressOf } from '../local/directory-options.js';
import { describeUnmatched, type Excludes, excludesArgument } from '../sync/sync-excludes.js';
import { ChunkUploads } from './chunk-uploads.js';
import { cutBytes, cutFiles } from './cut-files.js';
import type { EntryDeps, EntryOptions, EntrySum } from './entry-options.js';
import { type EntryPath, pathBelow } from './entry-paths.js';
import { expandPaths } from './expand-paths.js';
import { recordedDirectory } from './home-names.js';
import { type MemberFilter, PathExclusions } from './path-exclusions.js';
import { entryRulesOf, type PathList, parsePathList, pathsArgument } from './path-list.js';
import { type ScannedPath, scanPath } from './scan-path.js';
import { refuseUnobeyed } from './unobeyed-excludes.js';
import { UploadWindow } from './upload-window.js';

/** A busy cache may evict a chunk before the key is written. The next round sends only that chunk. */
const saveRoundsCountMax = 3;

export interface SaveCacheOptions extends EntryOptions {
  /** Patterns of entries to skip, as in a .gitignore file at the root of each directory. */
  readonly exclude?: readonly string[] | undefined;
  /** Throws `failed_precondition` for an absent path or a pattern without a match, which are otherwise warnings. */
  readonly requireAll?: boolean | undefined;
}

export interface SavedCache extends EntrySum {
  /** What the server lacked, before compression. */
  readonly bytesUploaded: number;
}

export async function saveCache(
  deps: EntryDeps,
  key: string,
  given: readonly string[],
  options: SaveCacheOptions,
): Promise<SavedCache> {
  checkOptionNames(options, {
    cwd: true,
    exclude: true,
    requireAll: true,
    idleTimeoutMilliseconds: true,
    signal: true,
    totalTimeoutMilliseconds: true,
    onWarning: true,
    onProgress: true,
  });
  parseEntryKey(stringArgument(key, 'key'));
  const { client, entries, clock, signal } = deps;
  const { onWarning = () => {}, requireAll = false } = options;
  const [paths, excludes] = [pathsArgument(given, options.cwd), excludesArgument(options.exclude)];
  const list = await parsePathList(paths);
  const checking = entries.check(key, signal);
  const scanning = scanList(list, { base: paths.base, excludes, requireAll, signal, onWarning });
  const [{ scanned, omitted, rules }, limit] = await allDone([scanning, checking]);
  if (!limit.isCache)
    onWarning('the server is not a cache, so it never frees the space of an entry: see serve --cache');
  const roots = scanned.map(({ root }) => root);
  const index = encodeEntryIndex({ roots, omitted, list: rules, directory: recordedDirectory(list, paths.base) });
  const sum = sumOfRoots(roots);
  if (sum.files === 0) onWarning('the entry has no files');
  const storedBytes = sum.bytes > limit.bytesMax ? await estimateStoredBytes(scanned, limit, signal) : 0;
  if (storedBytes > limit.bytesMax) {
    // This call fails too. It only lets the server explain the key's misses.
    await entries.check(key, signal, storedBytes).catch(() => {});
    throw entryTooLarge(limit);
  }
  const progress = progressOf(options);
  progress.expect(sum.bytes);
  let bytesUploaded = 0;
  for (let round = 0; round < saveRoundsCountMax; round++) {
    const uploads = new ChunkUploads(client, new UploadWindow(clock), signal, progress.advance);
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

interface ScanListOptions {
  readonly base: string;
  readonly excludes: Excludes | undefined;
  readonly requireAll: boolean;
  readonly signal: AbortSignal;
  onWarning(message: string): void;
}

async function scanList(list: PathList, { base, excludes, requireAll, signal, onWarning }: ScanListOptions) {
  const exclusions = new PathExclusions(list, base);
  const { paths, nested, omitted } = await expandPaths(list.included, { exclusions, requireAll, signal, onWarning });
  const scanned: ScannedPath[] = [];
  for (const path of paths) {
    const filters = [exclusions.inside(path) ?? [], excludes ? filtersOf(excludes, path, nested) : []].flat();
    // Every filter runs, because each records which of its patterns have matched.
    const isExcluded: MemberFilter = (...member) => filters.map((filter) => filter(...member)).includes(true);
    scanned.push(await scanPath(path, { isExcluded: filters.length > 1 ? isExcluded : filters[0], signal, onWarning }));
  }
  for (const rule of exclusions.unmatched()) {
    const refusal = exclusions.refusalOf(rule);
    if (refusal) throw refusal;
    onWarning(`${JSON.stringify(rule.text)} excludes nothing`);
  }
  if (excludes !== undefined) await refuseUnobeyed(excludes, { rules: list.included, paths, base, signal, onWarning });
  if (excludes?.hasMatchedAll === false) onWarning(describeUnmatched(excludes.unmatched));
  return { scanned, omitted, rules: entryRulesOf(list, exclusions.effects) };
}

/** The patterns of `exclude` are relative to each listed path, also to one that is saved as part of another. */
function filtersOf({ isExcluded }: Excludes, path: EntryPath, nested: readonly EntryPath[]): MemberFilter[] {
  const inner = nested.flatMap(({ real }) => pathBelow(path.real, real) || []);
  return ['', ...inner.map((each) => `${each}/`)].map(
    (prefix) => (below, isDirectory) => below.startsWith(prefix) && isExcluded(below.slice(prefix.length), isDirectory),
  );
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

/** Uploads nothing, because an entry that cannot fit would first evict all others. Stops counting above the limit. */
async function estimateStoredBytes(
  scanned: readonly ScannedPath[],
  limit: EntryLimit,
  signal: AbortSignal,
): Promise<number> {
  const seen = new Set<string>();
  let storedBytes = 0;
  for (const bytes of dataChunks(scanned)) {
    await yieldTurn(signal);
    const key = hashKey(hashBytes(bytes));
    if (seen.has(key)) continue;
    seen.add(key);
    storedBytes += ((limit.compresses && (await compressIfSmaller(bytes))) || bytes).length;
    if (storedBytes > limit.bytesMax) break;
  }
  return storedBytes;
}
