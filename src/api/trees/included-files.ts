// The files of a folder that its snapshot takes. It obeys the folder's ignore files, and those that the latest version has
// above the path that the snapshot replaces, as a sync does.

import { errorCode } from '../../base/errors.js';
import {
  checkIgnoreFileSize,
  type FetchIgnoreFile,
  fetchedIgnoreFiles,
  isIgnoreFile,
  isStateDirectory,
  parseIgnoreFile,
} from '../../base/names/ignore-files.js';
import { folderOf, withParents } from '../../base/names/ignore-patterns.js';
import { folderRefusal, storedIgnoreFiles, unlessUnusable } from '../../format/tree/excluded-entries.js';
import { TreeReader } from '../../format/tree/tree-reader.js';
import type { FileInfo } from '../../names/file/file-info.js';
import type { ConversionDeps } from './conversion-deps.js';
import { blobsOf } from './refuse-excluded.js';
import { callNodes } from './tree-nodes.js';

/** Filters a scan of the folder. Throws if an ignore file is too large or not text. */
export type IncludedFiles = (pages: AsyncIterable<FileInfo[]>) => AsyncGenerator<FileInfo[]>;

interface SnapshotPlace {
  readonly prefix: string;
  readonly name: string;
  /** Empty for the whole tree. */
  readonly path: string;
  readonly signal: AbortSignal;
}

/** Throws `failed_precondition` if the latest version's ignore files exclude the path itself. */
export async function includedFiles(deps: ConversionDeps, place: SnapshotPlace): Promise<IncludedFiles> {
  const { prefix, name, path, signal } = place;
  const top = path === '' ? '' : `${path}/`;
  const pathOf = (file: FileInfo) => top + file.name.slice(prefix.length);
  const own = new Map<string, FileInfo>();
  for await (const page of deps.files.scan({ prefix, signal }))
    for (const file of page) if (isIgnoreFile(pathOf(file))) own.set(folderOf(pathOf(file)), file);
  const stored = path === '' ? undefined : await latestIgnoreFiles(deps, place);
  const fetch: FetchIgnoreFile = async (folder) => {
    const file = own.get(folder);
    if (file === undefined) return folder.startsWith(top) ? undefined : stored?.(folder);
    checkIgnoreFileSize(file.name, file.size);
    const pieces = await Array.fromAsync(deps.files.openVersion(file).bytes(undefined, { signal }), (piece) =>
      Buffer.from(piece),
    );
    return parseIgnoreFile(file.name, Buffer.concat(pieces));
  };
  const filesAbove = fetchedIgnoreFiles(fetch);
  const isExcluded = async (path: string, isDirectory: boolean) => {
    const decide = await filesAbove(path);
    return withParents((...entry) => isStateDirectory(...entry) || decide(...entry))(path, isDirectory);
  };
  if (path !== '' && (await isExcluded(path, true))) throw folderRefusal(name, path);
  return async function* (pages) {
    for await (const page of pages) {
      const included: FileInfo[] = [];
      for (const file of page) if (!(await isExcluded(pathOf(file), false))) included.push(file);
      yield included;
    }
  };
}

async function latestIgnoreFiles(
  { store, treeNames }: ConversionDeps,
  { name, signal }: SnapshotPlace,
): Promise<FetchIgnoreFile | undefined> {
  try {
    const reader = await TreeReader.open(callNodes(store, signal), (await treeNames.find(name)).tree);
    return unlessUnusable(storedIgnoreFiles(reader, blobsOf(store)));
  } catch (error) {
    if (errorCode(error) === 'not_found') return undefined;
    throw error;
  }
}
