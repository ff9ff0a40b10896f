// Restores a cache entry, whole or not at all: no path changes before all content is downloaded and verified. The entry
// decides only what is inside the paths. Where they are is up to the caller.

import { yieldTurn } from '../../base/async/interruptible.js';
import type { Digest } from '../../base/digest.js';
import { errorCode } from '../../base/errors.js';
import { parseEntryKey } from '../../base/names/cache-entry.js';
import {
  decodeEntryIndex,
  type EntryRoot,
  entryIndexBytesMax,
  memberKinds,
  sumOfRoots,
} from '../../format/entry/entry-index.js';
import { malformedEntry, readEntryChunks } from '../../format/entry/entry-tree.js';
import { arrayArgument, checkOptionNames, stringArgument } from '../arguments.js';
import { collect } from '../blobs/collect.js';
import { progressOf } from '../local/directory-options.js';
import type { FoundEntry } from '../services/entry-client.js';
import type { EntryDeps, EntryOptions, EntrySum } from './entry-options.js';
import { fetchChunks } from './fetch-chunks.js';
import { type GivenPaths, pathsArgument } from './path-list.js';
import { RootExtraction } from './root-extraction.js';
import { type SelectedRoot, selectRoots } from './select-roots.js';
import { StagedPath } from './staged-path.js';

/** The entries that a restore tries if they turn out to be damaged, or to have other paths. */
const triedEntriesCountMax = 8;

export interface RestoreCacheOptions extends EntryOptions {
  /** Prefixes of keys. After a miss, the newest entry with the first prefix that matches is restored. */
  readonly fallbacks?: readonly string[] | undefined;
}

export interface RestoredCache extends EntrySum {
  /** False if one of `fallbacks` has found the entry. */
  readonly isExact: boolean;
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
    signal: true,
    totalTimeoutMilliseconds: true,
    onWarning: true,
    onProgress: true,
  });
  parseEntryKey(stringArgument(key, 'key'));
  const prefixes = [...arrayArgument(options.fallbacks ?? [], 'fallbacks', stringArgument)];
  for (const prefix of prefixes) parseEntryKey(prefix, 'prefix');
  const paths = pathsArgument(given, options.cwd);
  for (const skippedKeys: string[] = []; skippedKeys.length < triedEntriesCountMax; ) {
    const found = await deps.entries.find({ key, prefixes, skippedKeys }, deps.signal);
    if (found === undefined) break;
    const restored = await restoreEntry(deps, found, paths, options);
    if (restored !== undefined) return restored;
    skippedKeys.push(found.key);
  }
  return undefined;
}

/** Undefined if the entry is unusable. */
async function restoreEntry(deps: EntryDeps, found: FoundEntry, paths: GivenPaths, options: EntryOptions) {
  const hold = deps.client.readHold({ kind: 'tree', hash: found.tree.hash });
  void hold.begin();
  try {
    const { saved, warnings } = await readEntry(deps, found.tree, paths);
    await writePaths(deps, saved, options);
    for (const warning of warnings) options.onWarning?.(warning);
    return { key: found.key, isExact: found.isExact, ...sumOfRoots(saved.map(({ root }) => root)) };
  } catch (error) {
    // The job can make the content again, and its save then repairs the entry.
    if (!['not_found', 'corrupt', 'invalid_argument'].includes(errorCode(error))) throw error;
    options.onWarning?.(`cannot use ${found.key}: ${(error as Error).message}`);
    return undefined;
  } finally {
    await hold.end();
  }
}

async function readEntry(
  { client, signal }: EntryDeps,
  tree: Digest,
  paths: GivenPaths,
): Promise<{ saved: SavedPath[]; warnings: string[] }> {
  const { data, index } = await readEntryChunks((nodes) => client.readBatch(nodes, { signal }), tree);
  if (index.reduce((sum, { size }) => sum + size, 0) > entryIndexBytesMax)
    throw malformedEntry('its index is too long');
  const entry = decodeEntryIndex(await collect(fetchChunks(client, index, signal), entryIndexBytesMax));
  let end = 0;
  const chunks = new Map<EntryRoot, Digest[]>();
  for (const root of entry.roots) {
    const start = end;
    let left = sumOfRoots([root]).bytes;
    while (left > 0 && end < data.length) left -= data[end++]!.size;
    if (left !== 0) throw malformedEntry('its chunks do not match its index');
    chunks.set(root, data.slice(start, end));
  }
  const { selected, warnings } = await selectRoots(entry, paths, signal);
  return { saved: selected.map((each) => ({ chunks: chunks.get(each.root)!, ...each })), warnings };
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
  const stages = saved.map(({ path }) => new StagedPath(path, leftovers));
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
  } catch (error) {
    for (const stage of stages.toReversed()) stage.rollBack();
    throw error;
  } finally {
    await chunks.return(undefined);
  }
  for (const [index, stage] of stages.entries()) {
    stage.removeStaging();
    extractions[index]!.finishDirectories(stage.target, onWarning);
  }
}
