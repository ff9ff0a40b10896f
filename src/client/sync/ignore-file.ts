// The ignore files that apply to a local directory: its own in every folder, and those of its parents up to the top of the
// working copy. A sync into a folder also obeys those that the name's latest version has above that folder.

import { lstatSync, readFileSync, statSync } from 'node:fs';
import { relative, sep } from 'node:path';
import { CairnError, errorCode } from '../../base/errors.js';
import {
  checkIgnoreFileSize,
  fetchedIgnoreFiles,
  ignoreFileName,
  ignoreFiles,
  isStateDirectory,
  parseIgnoreFile,
  stateDirectoryName,
} from '../../base/names/ignore-files.js';
import { type Decide, type IgnorePatterns, withParents } from '../../base/names/ignore-patterns.js';
import { systemCode } from '../../base/node/system-error.js';
import { formatPath } from '../../base/text/escape-controls.js';
import { type BlobSource, folderRefusal, storedIgnoreFiles } from '../../format/tree/excluded-entries.js';
import { TreeReader } from '../../format/tree/tree-reader.js';
import { treeSource } from '../blobs/tree-source.js';
import { unreadable } from '../local/file-chunks.js';
import { workingCopyTop } from './record-directory.js';
import { Excludes } from './sync-excludes.js';
import type { SyncDeps } from './sync-run.js';

/** The caller's patterns win over the files. The result throws if a file is unreadable, since too much would be published. */
export async function withIgnoreFiles(
  deps: Pick<SyncDeps, 'client' | 'signal' | 'directory' | 'name' | 'into'>,
  given: readonly string[],
): Promise<Excludes> {
  const { directory, name, into } = deps;
  const local = publishedIgnoreFiles(directory);
  const stored = name === undefined || into === undefined ? undefined : await storedAbove(deps, name, into);
  return new Excludes(given, (path, isDirectory) => local(path, isDirectory) ?? stored?.(path, isDirectory));
}

/** Like `localIgnoreFiles`, but throws `failed_precondition` if the working copy excludes the directory itself. */
export function publishedIgnoreFiles(directory: string): Decide {
  const { decide, excludingTop } = localIgnoreFiles(directory);
  if (excludingTop !== undefined) {
    const remedy = `change its ${ignoreFileName}, or make the directory a working copy of its own by creating ${stateDirectoryName}/ in it`;
    const message = `the working copy ${formatPath(excludingTop)} excludes ${formatPath(directory)}: ${remedy}`;
    throw new CairnError('failed_precondition', message, { reason: 'excluded_entry' });
  }
  // An unusable file at the top fails before anything is sent.
  decide(ignoreFileName, false);
  return decide;
}

/** `directory` is a real path, and `decide` takes paths relative to it. `excludingTop` is set if the directory is excluded. */
export function localIgnoreFiles(directory: string): { decide: Decide; excludingTop: string | undefined } {
  const top = workingCopyTop(directory) ?? directory;
  const files = ignoreFiles((folder) => readIgnoreFile(`${top}/${folder}`));
  const own = relative(top, directory).replaceAll(sep, '/');
  if (own === '') return { decide: files, excludingTop: undefined };
  const isExcluded = withParents((...entry) => isStateDirectory(...entry) || files(...entry))(own, true);
  return {
    decide: (path, isDirectory) => files(`${own}/${path}`, isDirectory),
    excludingTop: isExcluded ? top : undefined,
  };
}

/** `folder` ends in a slash. The file may be a link, as to a .gitignore. */
export function readIgnoreFile(folder: string): IgnorePatterns | undefined {
  const path = folder + ignoreFileName;
  try {
    if (lstatIfReachable(path) === undefined) return undefined;
    const stats = statSync(path);
    if (!stats.isFile()) throw new CairnError('invalid_argument', `${formatPath(path)} is not a file`);
    checkIgnoreFileSize(path, stats.size);
    return parseIgnoreFile(path, readFileSync(path));
  } catch (error) {
    if (systemCode(error) === 'ENOENT') return undefined;
    throw error instanceof CairnError ? error : unreadable(path, error);
  }
}

/** No other file can be read in a folder that cannot be entered, and the walk reports those. */
function lstatIfReachable(path: string) {
  try {
    return lstatSync(path, { throwIfNoEntry: false });
  } catch (error) {
    if (['ENOTDIR', 'EACCES', 'ENAMETOOLONG', 'ELOOP'].includes(systemCode(error) ?? '')) return undefined;
    throw error;
  }
}

/** Undefined for a new name, and for a caller that may only write. */
async function storedAbove(
  deps: Pick<SyncDeps, 'client' | 'signal'>,
  name: string,
  into: string,
): Promise<Decide | undefined> {
  const { client, signal } = deps;
  const latest = await (await client.namedTrees()).find(name, { signal }).catch((error: unknown) => {
    if (!['not_found', 'permission_denied'].includes(errorCode(error))) throw error;
  });
  if (latest === undefined) return undefined;
  const reader = await TreeReader.open(treeSource(client, signal), latest.tree);
  const decide = await fetchedIgnoreFiles(storedIgnoreFiles(reader, blobSource(deps)))(into);
  if (withParents(decide)(into, true)) throw folderRefusal(name, into);
  return (path, isDirectory) => decide(`${into}/${path}`, isDirectory);
}

export function blobSource({ client, signal }: Pick<SyncDeps, 'client' | 'signal'>): BlobSource {
  return async (digest) => (await client.readBatch([digest], { signal }))[0];
}
