// Warns of entries that a sync is about to publish, although the version before, or the directory's last sync, excluded them.

import { yieldTurn } from '../../base/async/interruptible.js';
import type { TreeOmissions } from '../../base/names/tree-omissions.js';
import { formatPath } from '../../base/text/escape-controls.js';
import { readSavedOmissions } from './saved-omissions.js';
import { Excludes } from './sync-excludes.js';
import type { SyncDeps } from './sync-run.js';
import { walk } from './walk.js';

const shownCountMax = 10;
const entriesPerTurn = 1000;

/** Walks the directory only if the sync lacks one of the earlier patterns. */
export async function warnOfExposed(
  deps: Pick<SyncDeps, 'directory' | 'excludes' | 'followsLinks' | 'into' | 'signal' | 'onWarning'>,
  version: TreeOmissions | undefined,
): Promise<void> {
  const { directory, excludes, followsLinks, into, signal, onWarning } = deps;
  const now = new Set(excludes?.patterns);
  const matcherOf = (patterns: readonly string[] = []) =>
    patterns.every((pattern) => now.has(pattern)) ? undefined : new Excludes([], patterns);
  const [ofVersion, ofDirectory] = [matcherOf(version?.patterns), matcherOf(savedPatterns(directory))];
  if (ofVersion === undefined && ofDirectory === undefined) return;
  const top = into === undefined ? '' : `${into}/`;
  const exposed = new Set<string>();
  const isExcluded = (path: string, isDirectory: boolean) => {
    if (excludes?.isExcluded(path, isDirectory)) return true;
    if (ofVersion?.isExcluded(top + path, isDirectory) || ofDirectory?.isExcluded(path, isDirectory)) exposed.add(path);
    return exposed.has(path);
  };
  let count = 0;
  for (const _ of walk(directory, { isExcluded, followsLinks, onProblem() {}, onWarning() {} }))
    if (++count % entriesPerTurn === 0) await yieldTurn(signal);
  const advice = 'add it to .cairnignore to keep it out';
  for (const path of [...exposed].slice(0, shownCountMax))
    onWarning(path, `${formatPath(path)} was excluded before, and this sync publishes it; ${advice}`);
  if (exposed.size > shownCountMax) onWarning(directory, `${exposed.size - shownCountMax} more were excluded before`);
}

function savedPatterns(directory: string): readonly string[] {
  try {
    return readSavedOmissions(directory).patterns;
  } catch {
    // The sync replaces the damaged record.
    return [];
  }
}
