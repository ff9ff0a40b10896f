// Refuses a sync before it sends an entry that the latest version, or the directory's last sync, excluded. Applying the
// earlier patterns instead would leave entries out unnoticed. The server repeats the check for the version.

import { yieldTurn } from '../../base/async/interruptible.js';
import type { FetchIgnoreFile } from '../../base/names/ignore-files.js';
import { formatPath } from '../../base/text/escape-controls.js';
import {
  ExclusionChange,
  exposureRefusal,
  folderRefusal,
  isDamage,
  patternsIn,
  storedIgnoreFiles,
  unlessUnusable,
} from '../../format/tree/excluded-entries.js';
import { TreeReader } from '../../format/tree/tree-reader.js';
import { treeSource } from '../blobs/tree-source.js';
import type { NamedTree } from '../services/named-tree-client.js';
import { blobSource, readIgnoreFile } from './ignore-file.js';
import { readSavedOmissions } from './saved-omissions.js';
import type { SyncDeps } from './sync-run.js';
import { walk } from './walk.js';

const entriesPerTurn = 1000;

type Deps = Pick<SyncDeps, 'client' | 'directory' | 'excludes' | 'followsLinks' | 'into' | 'signal'>;

/**
 * Throws `failed_precondition`. `latest` is undefined if the sync has no version to compare with. It walks the directory only
 * if the sync lacks an earlier pattern, or the ignore file that the version has at the directory's top. A subfolder may lack
 * its ignore file too, so the sync must pass its new files to the result.
 */
export async function refuseExposed(deps: Deps, latest: NamedTree | undefined): Promise<SyncDeps['refuseNewFile']> {
  const { directory, excludes, followsLinks, into = '', signal } = deps;
  const top = into === '' ? '' : `${into}/`;
  const reader = latest && (await TreeReader.open(treeSource(deps.client, signal), latest.tree).catch(unlessDamaged));
  const stored: FetchIgnoreFile = reader
    ? unlessUnusable(storedIgnoreFiles(reader, blobSource(deps)))
    : async () => undefined;
  const own: FetchIgnoreFile = async (folder) =>
    folder.startsWith(top) ? readIgnoreFile(`${directory}/${folder.slice(top.length)}`) : undefined;
  const patterns = excludes?.patterns ?? [];
  const now = new Set(patterns);
  const isDropped = (earlier: readonly string[]) => earlier.some((pattern) => !now.has(pattern));
  const changeFrom = (folder: string, earlier: readonly string[]) =>
    new ExclusionChange(
      { patterns: patternsIn(folder, earlier), files: stored },
      { patterns: patternsIn(into, patterns), files: own },
    );
  const [saved, recorded] = [savedPatterns(directory), latest?.omissions?.patterns ?? []];
  const isVersionAtRisk = isDropped(recorded) || ((await own(top)) === undefined && (await stored(top)) !== undefined);
  const ofVersion = changeFrom('', recorded);
  const refuseByVersion = async (path: string, isDirectory = false) => {
    const exposed = await ofVersion.exposed(top + path, isDirectory);
    if (exposed === undefined || (await reader?.find(top + path).catch(unlessDamaged)) !== undefined) return;
    if (exposed.length < top.length) throw folderRefusal(latest!.name, into);
    throw exposureRefusal(exposed.slice(top.length), formatPath(`${latest!.name}@${latest!.version}`));
  };
  const ofDirectory = isDropped(saved) ? changeFrom(into, saved) : undefined;
  if (!isVersionAtRisk && ofDirectory === undefined) return reader && refuseByVersion;
  let count = 0;
  for (const entry of walk(directory, {
    isExcluded: excludes?.isExcluded,
    followsLinks,
    onProblem() {},
    onWarning() {},
  })) {
    if (++count % entriesPerTurn === 0) await yieldTurn(signal);
    const isDirectory = entry.kind === 'directory';
    if (latest !== undefined) await refuseByVersion(entry.path, isDirectory);
    const exposed = await ofDirectory?.exposed(top + entry.path, isDirectory);
    if (exposed !== undefined) throw exposureRefusal(exposed.slice(top.length), "this directory's last sync");
  }
  return undefined;
}

/** A sync must be able to replace a damaged version. */
function unlessDamaged(error: unknown): undefined {
  if (!isDamage(error)) throw error;
  return undefined;
}

function savedPatterns(directory: string): readonly string[] {
  try {
    return readSavedOmissions(directory).patterns;
  } catch {
    // The sync replaces the damaged record.
    return [];
  }
}
