// Stores a folder of files as the next version of a named tree, or as one folder of it. A tree references each content as one blob. A file of
// one chunk is that blob already; for a longer one the server creates a blob that shares the file's chunks.
//
// The folder is scanned four times: to find its ignore files, to refuse it before any work, to create the missing blobs, and
// to build the tree. Only the last scan reads one revision of the metadata, because the third may outlast its history.

import { concurrently } from '../../base/async/concurrently.js';
import { type Digest, hashKey } from '../../base/digest.js';
import { CairnError, damagedContent, errorCode } from '../../base/errors.js';
import { fileLimits } from '../../base/limits/file.js';
import { protocolLimits } from '../../base/limits/protocol.js';
import { checkMessage } from '../../base/names/version-message.js';
import { buildTree } from '../../format/tree/build-tree.js';
import { FolderPaths, type PlacedFile, placeFiles } from '../../format/tree/folder-paths.js';
import { checkPath, type FileItem } from '../../format/tree/tree-item.js';
import type { FileInfo } from '../../names/file/file-info.js';
import { checkFolder } from '../../names/file/file-name.js';
import { folderNotFound } from '../../names/file/folder-files.js';
import { checkTreeName } from '../../names/tree/tree-reference.js';
import { type ConversionDeps, chunkLengths } from './conversion-deps.js';
import { type EditedTree, editTree, type TreeEdit } from './edit-tree.js';
import { type IncludedFiles, includedFiles } from './included-files.js';
import { storingNodes } from './tree-nodes.js';

export interface FolderSnapshot extends Omit<TreeEdit, 'source' | 'host' | 'omissions'> {
  readonly prefix: string;
}

/**
 * Adds no version if the latest one is the same tree. Throws `not_found` for an empty folder, `invalid_argument` for a
 * name that is no path, and `conflict` if a file is deleted before it has been read.
 */
export async function snapshotFolder(deps: ConversionDeps, request: FolderSnapshot): Promise<EditedTree> {
  const { prefix, ...edit } = request;
  const { signal } = edit;
  checkArguments(request);
  const included = await includedFiles(deps, request);
  await checkFiles(deps, request, included);
  const endHold = deps.beginHold();
  try {
    for await (const page of included(deps.files.scan({ prefix, signal }))) {
      await storeContents(
        deps,
        page.filter(({ chunkCount }) => chunkCount > 1),
        signal,
      );
    }
    const { digest, itemCount } = await storingNodes(deps.store, (sink) =>
      buildTree(itemsOf(deps, request, included), sink),
    );
    if (itemCount === 0) throw folderNotFound(prefix);
    return await editTree(deps, { host: '', source: { tree: digest.hash, path: '' }, ...edit });
  } finally {
    endHold();
  }
}

function checkArguments({ prefix, name, path, message }: FolderSnapshot): void {
  checkFolder('prefix', prefix);
  checkTreeName(name);
  if (path !== '') checkPath(path);
  checkMessage(message);
}

async function checkFiles(
  { files, treeNames }: ConversionDeps,
  { prefix, name, signal }: FolderSnapshot,
  included: IncludedFiles,
): Promise<void> {
  const paths = new FolderPaths(prefix);
  let bytes = 0;
  for await (const page of treeFiles(included(files.scan({ prefix, signal })))) {
    for (const { file, placedAs } of page) {
      paths.pathOf(file.name, placedAs);
      if (file.size > protocolLimits.blobBytesMax) {
        throw new CairnError(
          'too_large',
          `the file ${JSON.stringify(file.name)} exceeds the ${protocolLimits.blobBytesMax} bytes that a tree allows`,
        );
      }
      bytes += file.size;
    }
  }
  await treeNames.checkQuota(name, bytes);
}

async function* treeFiles(pages: AsyncIterable<FileInfo[]>): AsyncGenerator<PlacedFile<FileInfo>[]> {
  for await (const page of placeFiles(pages, (info) => info))
    yield page.filter(({ isFolderMarker }) => !isFolderMarker);
}

async function* itemsOf(
  deps: ConversionDeps,
  { prefix, signal }: FolderSnapshot,
  included: IncludedFiles,
): AsyncGenerator<FileItem> {
  for await (const page of treeFiles(included(deps.files.scan({ prefix, signal, isAtomic: true })))) {
    const digests = await storeContents(
      deps,
      page.map(({ file }) => file),
      signal,
    );
    for (const [index, { placedAs }] of page.entries()) {
      yield {
        kind: 'file',
        path: placedAs.slice(prefix.length),
        digest: digests[index]!,
        executable: false,
        readonly: false,
      };
    }
  }
}

/** Returns the digest of each file, once its blob exists and is held. */
async function storeContents(deps: ConversionDeps, page: readonly FileInfo[], signal: AbortSignal): Promise<Digest[]> {
  const { files, store } = deps;
  const digests = await concurrently(page, fileLimits.fileDigestsConcurrencyMax, signal, (file) =>
    files.digests.of(file, signal).catch((error) => explainFailure(deps, file, error)),
  );
  const found = await store.stat(
    digests.map(({ hash }) => hash),
    { intent: 'hold' },
  );
  const missing = new Map<string, number>();
  for (const [index, { hash }] of digests.entries()) if (found[index] === undefined) missing.set(hashKey(hash), index);
  await concurrently([...missing.values()], fileLimits.convertedFilesConcurrencyMax, signal, (index) =>
    storeContent(deps, page[index]!, digests[index]!, signal).catch((error) =>
      explainFailure(deps, page[index]!, error),
    ),
  );
  return digests;
}

async function storeContent(
  { files, store, savings }: ConversionDeps,
  file: FileInfo,
  expect: Digest,
  signal: AbortSignal,
): Promise<void> {
  const options = { expect, signal, collectable: true } as const;
  const pieces = files.openVersion(file).bytes(undefined, { signal });
  try {
    if (savings === undefined) await store.write(pieces, options);
    else await savings.splice(pieces, await chunkLengths(store, file), options);
  } finally {
    await pieces.return(undefined);
  }
}

/** A file that was deleted after the scan looks like a damaged one. */
async function explainFailure({ files }: ConversionDeps, file: FileInfo, cause: unknown): Promise<never> {
  if (!['corrupt', 'not_found'].includes(errorCode(cause))) throw cause;
  const name = JSON.stringify(file.name);
  if (await unlessMissing(files.info(file.fileId, file))) {
    throw damagedContent(`the file ${name} is damaged`, { cause });
  }
  throw new CairnError('conflict', `the file ${name} was deleted during the snapshot: try again`, { cause });
}

function unlessMissing<T>(lookup: Promise<T>): Promise<T | undefined> {
  return lookup.catch((error) => (errorCode(error) === 'not_found' ? undefined : Promise.reject(error)));
}
