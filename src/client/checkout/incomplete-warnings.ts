// What a checkout says about an incomplete version.

import type { TreeOmissions } from '../../base/names/tree-omissions.js';
import { formatPath } from '../../base/text/escape-controls.js';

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
