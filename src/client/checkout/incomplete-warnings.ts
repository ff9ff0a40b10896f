// What a checkout, and any other command that reads a whole folder, says about an incomplete version.

import { CairnError } from '../../base/errors.js';
import { anyPath, type TreeOmissions, unreadWithin } from '../../base/names/tree-omissions.js';
import { formatPath } from '../../base/text/escape-controls.js';
import { quotedPattern } from '../../format/tree/excluded-entries.js';
import type { ResolvedTree } from '../services/named-tree-client.js';

/** Empty for a complete version. */
export function incompleteWarnings(omissions: TreeOmissions | undefined): string[] {
  if (!omissions?.incomplete) return [];
  const { paths, changedPaths = [] } = omissions;
  const causes = changedPaths.map(
    (path) => `${formatPath(path)} changed while its sync read it, and may mix two states`,
  );
  if (paths.length > 0) {
    causes.push('its sync could not store every entry ("cairn cache save" also keeps links that lead outside)');
  } else if (causes.length === 0) causes.push('its sync could not store every entry intact');
  return causes.map((cause) => `this version is incomplete: ${cause}`);
}

/** An error for each path of the folder that the version lacks because its sync could not read it. The keys are relative to the folder. */
export function unreadErrors(
  { name, version, omissions }: ResolvedTree,
  folder: string,
  { canExclude = false } = {},
): Map<string, CairnError> {
  const top = folder && `${folder}/`;
  const errors = unreadWithin(omissions, [top]).map((path): [string, CairnError] => {
    const own = path.slice(top.length);
    const what = path === anyPath ? 'more paths than it can list' : formatPath(path);
    const advice = `use a complete version, or ${canExclude && own !== '' ? `pass --exclude ${quotedPattern('', own)}` : 'give its digest to accept that'}`;
    const message = `${formatPath(`${name}@${version}`)} lacks ${what}, which its sync could not read: ${advice}`;
    return [own, new CairnError('failed_precondition', message, { reason: 'not_stored' })];
  });
  return new Map(errors);
}
