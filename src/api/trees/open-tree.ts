// Creates a file for each file of a tree. The server chunks each blob as it would an upload, so the file gets the same
// manifest, and then makes the blob share those chunks. A first pass checks all names, so that a refusal changes nothing.

import { concurrently } from '../../base/async/concurrently.js';
import { inBatches } from '../../base/async/in-batches.js';
import { type BlobHash, type Digest, hashesEqual } from '../../base/digest.js';
import { CairnError, lostContent } from '../../base/errors.js';
import { callLimits } from '../../base/limits/call.js';
import { fileLimits } from '../../base/limits/file.js';
import { storeLimits } from '../../base/limits/store.js';
import { overwriteRefusal, rowCost } from '../../base/names/namespace.js';
import type { Writer } from '../../base/names/writer.js';
import { blobPieces } from '../../base/store/blob-pieces.js';
import type { FileItem, TreeItem } from '../../format/tree/tree-item.js';
import { TreeReader } from '../../format/tree/tree-reader.js';
import type { FileInfo } from '../../names/file/file-info.js';
import { checkFolder, nameInFolder } from '../../names/file/file-name.js';
import { type ConversionDeps, chunkLengths } from './conversion-deps.js';
import { refuseIncomplete } from './refuse-incomplete.js';
import { callNodes } from './tree-nodes.js';

/** Symbolic links and empty directories that are listed after opening a tree as files. */
const skippedPathsListedCountMax = 100;

export interface TreeOpening {
  readonly tree: BlobHash;
  /** The name by which the caller gave the tree, if any. */
  readonly treeName?: string | undefined;
  readonly prefix: string;
  /** Whether a file with other content gets a new version. If not, it causes `already_exists`. */
  readonly overwrite: boolean;
  readonly writer?: Writer | undefined;
  readonly signal: AbortSignal;
  /** Called for each file that has been written. */
  onWritten(): void;
}

export interface OpenedTree {
  /** The files of the tree, including those that the folder already had. */
  readonly count: number;
  /** Symbolic links and empty directories, which a folder cannot have, and the first of their paths. */
  readonly skipped: number;
  readonly skippedPaths: string[];
}

interface Change {
  readonly name: string;
  readonly digest: Digest;
}

export async function openTree(deps: ConversionDeps, request: TreeOpening): Promise<OpenedTree> {
  const { tree, prefix, signal } = request;
  checkFolder('prefix', prefix);
  const endHold = deps.beginHold();
  try {
    const reader = await TreeReader.open(callNodes(deps.store, signal), tree, request.treeName);
    await refuseIncomplete(deps, tree, signal);
    const result = await checkOpening(deps, request, reader);
    for await (const items of inBatches(reader.items(), callLimits.batchFilesCountMax)) {
      const changes = await changesOf(deps, request, items);
      const write = (change: Change) => writeFile(deps, request, change);
      await concurrently(changes.filter(isSmall), callLimits.batchFilesInFlightCountMax, signal, write);
      await concurrently(
        changes.filter((change) => !isSmall(change)),
        fileLimits.convertedFilesConcurrencyMax,
        signal,
        write,
      );
    }
    return result;
  } finally {
    endHold();
  }
}

const isSmall = ({ digest }: Change) => digest.size <= storeLimits.packedBlobBytesMax;

async function checkOpening(deps: ConversionDeps, request: TreeOpening, reader: TreeReader): Promise<OpenedTree> {
  const skippedPaths: string[] = [];
  let [skipped, bytes] = [0, 0];
  for await (const items of inBatches(reader.items(), callLimits.batchFilesCountMax)) {
    for (const { digest } of await changesOf(deps, request, items)) bytes += rowCost(digest.size);
    for (const { kind, path } of items) {
      if (kind !== 'file' && ++skipped <= skippedPathsListedCountMax) skippedPaths.push(path);
    }
  }
  if (bytes > 0) await deps.rules.checkQuota(request.prefix, bytes);
  return { count: reader.itemCount - skipped, skipped, skippedPaths };
}

/** The files that the folder lacks, or has with other or damaged content. Throws if one must not be written. */
async function changesOf(
  { files, rules }: ConversionDeps,
  { prefix, overwrite, signal }: TreeOpening,
  items: readonly TreeItem[],
): Promise<Change[]> {
  const changeOf = async ({ path, digest }: FileItem): Promise<Change[]> => {
    const name = nameInFolder(prefix, path);
    const old = await files.findByName(name);
    if (old === undefined) return [{ name, digest }];
    const stored = old.size === digest.size ? await files.digests.ofIntact(old, signal) : undefined;
    if (stored !== undefined && hashesEqual(stored.hash, digest.hash)) return [];
    if (rules.isWriteOnce(name)) throw overwriteRefusal(`the file ${JSON.stringify(name)}`);
    if (overwrite) return [{ name, digest }];
    throw new CairnError('already_exists', `the file ${JSON.stringify(name)} exists with other content, or is damaged`);
  };
  const wanted = items.filter((item) => item.kind === 'file');
  return (await concurrently(wanted, fileLimits.fileDigestsConcurrencyMax, signal, changeOf)).flat();
}

async function writeFile(deps: ConversionDeps, request: TreeOpening, change: Change): Promise<void> {
  const file = await upload(deps, request, change);
  request.onWritten();
  if (file.chunkCount < 2) return;
  await deps.files.digests.save(file, change.digest);
  await deps.savings?.shareChunks(change.digest.hash, await chunkLengths(deps.store, file), request.signal);
}

async function upload(
  { store, files }: ConversionDeps,
  { overwrite, writer, signal }: TreeOpening,
  change: Change,
): Promise<FileInfo> {
  const { name, digest } = change;
  const handle = await store.open(digest.hash);
  if (handle === undefined) throw lostContent(`the content of ${JSON.stringify(name)} was deleted`);
  try {
    const source = isSmall(change) ? await handle.read({ start: 0, end: digest.size }) : blobPieces(handle);
    return await files.upload(name, source, {
      ifExists: overwrite ? 'version' : 'fail',
      expectedSize: digest.size,
      writer,
      signal,
    });
  } finally {
    await handle.close();
  }
}
