// The library's `checkout`: turns the reports of a checkout run into callbacks and errors.

import { resolve } from 'node:path';
import type { BlobHash } from '../../base/digest.js';
import { CairnError } from '../../base/errors.js';
import { formatPath } from '../../base/text/escape-controls.js';
import { checkOptionNames, pathArgument, wrongType } from '../arguments.js';
import { type DirectoryOptions, progressOf } from '../local/directory-options.js';
import type { ResolvedTree } from '../services/named-tree-client.js';
import { excludesArgument } from '../sync/sync-excludes.js';
import { type CheckoutAction, type CheckoutContext, type CheckoutSum, checkoutInto } from './checkout-directory.js';
import { type CheckoutFlags, checkedFlags } from './checkout-flags.js';

export interface CheckoutOptions extends DirectoryOptions, CheckoutFlags {
  /** With `dryRun`, called for each change that a checkout would make. */
  readonly onPreview?: ((path: string, action: CheckoutAction) => void) | undefined;
}

export interface CheckedOutTree extends Readonly<CheckoutSum> {
  readonly tree: BlobHash;
  /** The version that was fetched, if the tree was given by name. */
  readonly version: number | undefined;
}

const keptReasons = {
  local: 'it was created or edited locally; the option force replaces it',
  excluded: 'it is excluded or contains excluded entries; see the option deleteExcluded',
  conflict: 'both sides have changed it; update again with its path in the option mine or theirs',
};

export async function checkout(
  deps: Pick<CheckoutContext, 'client' | 'clock' | 'signal'>,
  source: ResolvedTree,
  directory: string,
  options: CheckoutOptions,
): Promise<CheckedOutTree> {
  const path = resolve(pathArgument(directory, 'directory'));
  checkOptionNames(options, {
    delete: true,
    deleteExcluded: true,
    force: true,
    path: true,
    update: true,
    mine: true,
    theirs: true,
    export: true,
    dryRun: true,
    cache: true,
    onPreview: true,
    exclude: true,
    signal: true,
    onProblem: true,
    onWarning: true,
    onProgress: true,
    onReused: true,
  });
  // A value such as 'false' must not destroy files.
  for (const flag of ['delete', 'deleteExcluded', 'force', 'update', 'export', 'dryRun', 'cache'] as const) {
    if (typeof (options[flag] ?? false) !== 'boolean') throw wrongType(flag, 'a boolean', options[flag]);
  }
  let firstError: CairnError | undefined;
  const remember = (_: string, error: CairnError) => {
    firstError ??= error;
  };
  const { onProblem = remember, onWarning = () => {}, onReused = () => {}, onPreview = () => {} } = options;
  const context: CheckoutContext = {
    ...deps,
    onProblem,
    onWarning,
    onReused,
    onPreview,
    startProgress: () => progressOf(options),
    onKept: (entry, reason) => {
      const why = keptReasons[reason];
      onProblem(entry, new CairnError('failed_precondition', `${formatPath(entry)} was not replaced: ${why}`));
    },
  };
  const sum = await checkoutInto(context, source, path, checkedFlags(options, ''), excludesArgument(options.exclude));
  if (firstError !== undefined) throw firstError;
  return { tree: source.tree, version: source.version, ...sum };
}
