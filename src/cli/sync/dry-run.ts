// cairn sync --dry-run: says what the sync would upload and remove, and fails where it would be refused.

import { checkBefore } from '../../client/sync/named-sync.js';
import { type PreviewDeps, previewSync } from '../../client/sync/preview-sync.js';
import { findRemoved, findReplaced, warnOfLostWork } from '../../client/sync/replaced-version.js';
import { nothingRemoved, refuseRemovals } from '../../format/tree/removed-entries.js';
import type { CommandContext } from '../command/command-context.js';
import { logRemoved } from '../command/version-options.js';
import { count, formatBytes, formatPath } from '../terminal/format.js';

export async function dryRun(context: CommandContext, deps: PreviewDeps, name: string | undefined): Promise<void> {
  const { json, output, log } = context;
  const latest = name === undefined ? undefined : (await findReplaced(deps, name)).latest;
  await checkBefore(deps, latest);
  if (latest !== undefined) await warnOfLostWork(deps, latest);
  let [uploads, uploadBytes] = [0, 0];
  const { files, tree, nodes } = await previewSync({ ...deps, asParts: name !== undefined }, (path, bytes) => {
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
}
