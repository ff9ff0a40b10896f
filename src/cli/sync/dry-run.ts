// cairn sync --dry-run: says what the sync would upload and remove, and fails where it would be refused.

import type { BlobHash } from '../../base/digest.js';
import { CairnError } from '../../base/errors.js';
import { refuseExposed } from '../../client/sync/exposed-paths.js';
import { type PreviewDeps, previewSync } from '../../client/sync/preview-sync.js';
import { findReplaced } from '../../client/sync/replaced-version.js';
import type { NodeSource } from '../../format/tree/node-source.js';
import {
  nothingRemoved,
  type RemovedEntries,
  refuseRemovals,
  removedEntries,
} from '../../format/tree/removed-entries.js';
import { type GuardedVersion, refuseShrinking } from '../../format/tree/version-guards.js';
import type { CommandContext } from '../command/command-context.js';
import { logRemoved } from '../command/version-options.js';
import { count, formatBytes, formatPath } from '../terminal/format.js';

export async function dryRun(context: CommandContext, deps: PreviewDeps, name: string | undefined): Promise<void> {
  const { json, output, log } = context;
  const latest = name === undefined ? undefined : (await findReplaced(deps, name, true)).latest;
  const refuseNewFile = await refuseExposed(deps, latest);
  const named = name === undefined ? {} : { asParts: true, keepsUnread: true, keptFrom: latest?.tree };
  let [uploads, uploadBytes] = [0, 0];
  const { files, tree, nodes } = await previewSync({ ...deps, ...named, refuseNewFile }, (path, bytes) => {
    uploads++;
    uploadBytes += bytes;
    output.line(json ? JSON.stringify({ action: 'upload', path, size: bytes }) : `upload ${formatPath(path)}`);
  });
  const removals = latest === undefined ? nothingRemoved : await findRemoved(deps, latest, tree, nodes);
  const { removed } = removals;
  if (!json) logRemoved(context, removals, 'would remove');
  const most = `${uploads} of ${count(files, 'file', 'files')} (${formatBytes(uploadBytes)})`;
  const summary = `would upload ${most}${removed === 0 ? '' : `, and remove ${count(removed, 'entry', 'entries')}`}`;
  log(summary, { files, uploads, uploadBytes, ...(removed > 0 && removals) });
  refuseRemovals(removals, deps.maxRemoved);
  if (latest !== undefined && !deps.replace)
    await refuseShrinking(nodes, latest, { tree, path: deps.into ?? '', mayRead: true });
}

/** A damaged version does not keep a sync from replacing it, so a failure is only a warning. */
async function findRemoved(
  { signal, into, onWarning }: PreviewDeps,
  replaced: GuardedVersion,
  tree: BlobHash,
  nodes: NodeSource,
): Promise<RemovedEntries> {
  try {
    return await removedEntries(nodes, replaced.tree, tree, into);
  } catch (error) {
    if (!(error instanceof CairnError) || signal.aborted) throw error;
    onWarning(replaced.name, `cannot list what was removed since version ${replaced.version}: ${error.message}`);
    return nothingRemoved;
  }
}
