// Restores a cache entry, whole or not at all: no path changes before all content is downloaded and verified. The entry
// decides only what is inside the paths. Where they are is up to the caller.

import { yieldTurn } from '../../base/async/interruptible.js';
import type { Digest } from '../../base/digest.js';
import { CairnError, errorCode } from '../../base/errors.js';
import { parseEntryKey } from '../../base/names/cache-entry.js';
import { type EntryRoot, memberKinds, sumOfRoots } from '../../format/entry/entry-index.js';
import { malformedEntry } from '../../format/entry/entry-tree.js';
import { arrayArgument, checkOptionNames, stringArgument } from '../arguments.js';
import { progressOf } from '../local/directory-options.js';
import type { FoundEntry } from '../services/entry-client.js';
import type { EntryDeps, EntryOptions, EntrySum } from './entry-options.js';
import { listOf } from './entry-paths.js';
import { fetchChunks } from './fetch-chunks.js';
import { fetchEntry } from './fetch-entry.js';
import { withHomeNames } from './home-names.js';
import { type GivenPaths, pathsArgument } from './path-list.js';
import { reviewSelection } from './review-selection.js';
import { RootExtraction } from './root-extraction.js';
import { type SelectedRoot, selectRoots } from './select-roots.js';
import { StagedPath } from './staged-path.js';
import { StagingLocks } from './staging-locks.js';

/** The entries that a restore tries if they turn out to be damaged, or to have other paths. */
const triedEntriesCountMax = 8;

export interface RestoreCacheOptions extends EntryOptions {
  /** Prefixes of keys. After a miss, the newest entry with the first prefix that matches is restored. */
  readonly fallbacks?: readonly string[] | undefined;
  /** An entry is no exact hit if a path is absent, or if its save has excluded something that these paths select. */
  readonly requireAll?: boolean | undefined;
}

export interface RestoredCache extends EntrySum {
  /** False if one of `fallbacks` has found the entry, or if it was saved with a narrower list of paths. */
  readonly isExact: boolean;
  /** The paths and patterns for which nothing was restored. */
  readonly absentPaths: readonly string[];
}

interface SavedPath extends SelectedRoot {
  readonly chunks: readonly Digest[];
}

export async function restoreCache(
  deps: EntryDeps,
  key: string,
  given: readonly string[],
  options: RestoreCacheOptions,
): Promise<RestoredCache | undefined> {
  checkOptionNames(options, {
    cwd: true,
    fallbacks: true,
    requireAll: true,
    signal: true,
    idleTimeoutMilliseconds: true,
    totalTimeoutMilliseconds: true,
    onWarning: true,
    onProgress: true,
  });
  parseEntryKey(stringArgument(key, 'key'));
  const prefixes = [...arrayArgument(options.fallbacks ?? [], 'fallbacks', stringArgument)];
  for (const prefix of prefixes) parseEntryKey(prefix, 'prefix');
  const paths = pathsArgument(given, options.cwd);
  for (const skippedKeys: string[] = []; skippedKeys.length < triedEntriesCountMax;) {
    const found = await deps.entries.find({ key, prefixes, skippedKeys }, deps.signal);
    if (found === undefined) break;
    skippedKeys.push(found.key);
    // The server counts a miss when a lookup skips the exact key, and finds no other.
    const countMiss = () =>
      deps.entries.find({ key, prefixes: [], skippedKeys, skipsNamespaceFallback: true }, deps.signal);
    const restored = await restoreEntry(deps, found, paths, options, countMiss);
    if (restored instanceof CairnError) throw restored;
    if (restored !== undefined) return restored;
  }
  return undefined;
}

/** Undefined if the entry is unusable. Returns the error if the caller's list is at fault. */
async function restoreEntry(
  deps: EntryDeps,
  found: FoundEntry,
  paths: GivenPaths,
  options: RestoreCacheOptions,
  countMiss: () => Promise<unknown>,
): Promise<RestoredCache | CairnError | undefined> {
  const hold = deps.client.readHold({ kind: 'tree', hash: found.tree.hash });
  void hold.begin();
  try {
    const { saved, warnings, refusal, absentPaths, differences } = await readEntry(deps, found.tree, paths);
    if (refusal) return refusal;
    const hasGap = options.requireAll
      ? differences.length + absentPaths.length > 0
      : differences.some(({ isGap }) => isGap);
    const isExact = found.isExact && !hasGap;
    if (found.isExact && !isExact) await countMiss();
    const sum = await writePaths(deps, saved, options);
    for (const warning of warnings) options.onWarning?.(warning);
    for (const { message } of differences) options.onWarning?.(`${found.key} may lack files: ${message}`);
    if (absentPaths.length > 0) options.onWarning?.(`restored nothing for ${listOf(absentPaths)}`);
    return { key: found.key, isExact, absentPaths, ...sum };
  } catch (error) {
    // The job can make the content again, and its save then repairs the entry.
    if (!['not_found', 'corrupt', 'invalid_argument'].includes(errorCode(error))) throw error;
    options.onWarning?.(`cannot use ${found.key}: ${(error as Error).message}`);
    return undefined;
  } finally {
    await hold.end();
  }
}

async function readEntry(deps: EntryDeps, tree: Digest, paths: GivenPaths) {
  const { signal } = deps;
  const { index, data } = await fetchEntry(deps, tree);
  const entry = await withHomeNames(index, paths);
  let end = 0;
  const chunks = new Map<EntryRoot, Digest[]>();
  for (const root of entry.roots) {
    const start = end;
    let left = sumOfRoots([root]).bytes;
    while (left > 0 && end < data.length) left -= data[end++]!.size;
    if (left !== 0) throw malformedEntry('its chunks do not match its index');
    chunks.set(root, data.slice(start, end));
  }
  const selection = await selectRoots(entry, paths, signal);
  const saved = selection.selected.map((each) => ({ chunks: chunks.get(each.root)!, ...each }));
  return { saved, warnings: selection.warnings, ...(await reviewSelection(entry, selection, paths.base, signal)) };
}

async function writePaths({ client, signal, clock }: EntryDeps, saved: readonly SavedPath[], options: EntryOptions) {
  const { onWarning = () => {} } = options;
  const progress = progressOf(options);
  const digests = saved.flatMap(({ chunks }) => chunks);
  for (const { size } of digests) progress.expect(size);
  const chunks = fetchChunks(client, digests, signal);
  const nextChunk = async () => {
    const chunk: Uint8Array = (await chunks.next()).value;
    progress.advance(chunk.length);
    return chunk;
  };
  const leftovers = new Map<string, string[]>();
  const locks = new StagingLocks(clock);
  const stages = saved.map(({ path }) => new StagedPath(path, leftovers, locks));
  const extractions: RootExtraction[] = [];
  try {
    for (const [index, { root, isExcluded }] of saved.entries()) {
      stages[index]!.begin(root.kinds[0] === memberKinds.directory);
      extractions.push(new RootExtraction(root, stages[index]!.content, clock.now() / 1000));
      await extractions[index]!.write(nextChunk);
      if (isExcluded) extractions[index]!.remove(isExcluded);
      await yieldTurn(signal);
    }
    for (const stage of stages) stage.commit();
    locks.release();
  } catch (error) {
    locks.release();
    for (const stage of stages.toReversed()) stage.rollBack();
    throw error;
  } finally {
    await chunks.return(undefined);
  }
  for (const [index, stage] of stages.entries()) {
    stage.removeStaging();
    extractions[index]!.finishDirectories(stage.target, onWarning);
  }
  return sumOfRoots(extractions.map(({ restored }) => restored));
}
