// Looks up a single tree, file or folder in a snapshot, so that it can be restored to a running server.

import { ByteBudget } from '../base/async/byte-budget.js';
import type { Clock } from '../base/clock.js';
import { type BlobHash, type Digest, formatHash } from '../base/digest.js';
import { CairnError, errorCode } from '../base/errors.js';
import { storeLimits } from '../base/limits/store.js';
import type { TreeOmissions } from '../base/names/tree-omissions.js';
import type { BlobStore } from '../base/store/blob-store.js';
import { nodesOf } from '../format/tree/node-source.js';
import { treeBlobs } from '../format/tree/tree-blobs.js';
import { prefixRange } from '../meta/keys.js';
import { rowsIn } from '../meta/within-ranges.js';
import { decodeFileRow, decodeVersionRow, fileKeys, type VersionRow } from '../names/file/file-rows.js';
import { readFile } from '../names/file/read-file.js';
import type { S3Headers } from '../names/file/s3-headers.js';
import type { NoAttributes } from '../names/file/version-attributes.js';
import { decodeTreeName, decodeVersion, treeNameKeys } from '../names/tree/tree-name-rows.js';
import { parseTreeReference, type TreeReference } from '../names/tree/tree-reference.js';
import { type BackupSnapshot, orMissing } from './snapshot.js';

export interface BackedUpTree {
  readonly name: string;
  readonly tree: BlobHash;
  readonly omissions: TreeOmissions | undefined;
  readonly message: string | undefined;
  /** Yields the tree's nodes, also lost ones, and file contents. Throws `corrupt` if the root is lost. */
  blobs(): AsyncGenerator<Digest>;
}

export interface BackedUpFile {
  readonly name: string;
  readonly size: number;
  readonly contentType: string | undefined;
  readonly s3Headers: S3Headers | undefined;
  pieces(): AsyncGenerator<Uint8Array>;
}

/** Finds the newest version of a tree, or a numbered one such as `docs@3`. */
export async function findTree(
  store: Pick<BlobStore, 'open'>,
  { rows }: BackupSnapshot,
  text: string,
): Promise<BackedUpTree | undefined> {
  const { name, version, before } = referenceIn(text) ?? {};
  if (name === undefined || before !== undefined) return undefined;
  const row = await rows.get(version === undefined ? treeNameKeys.name(name) : treeNameKeys.version(name, version));
  if (row === undefined) return undefined;
  const { tree, omissions, message } =
    version === undefined ? decodeTreeName(row.value).latest : decodeVersion(row.value);
  return {
    name,
    tree,
    omissions,
    message,
    async *blobs() {
      const read = orMissing(nodesOf(store));
      if ((await read(tree)) === undefined)
        throw new CairnError('corrupt', `${formatHash(tree)} is damaged or missing in the backup`);
      for await (const { nodes, missingNodes, files } of treeBlobs(read, tree))
        yield* [...nodes, ...missingNodes, ...files];
    },
  };
}

/** Returns undefined if the text is not a valid tree reference. It may still be a file name. */
function referenceIn(text: string): TreeReference | undefined {
  try {
    return parseTreeReference(text);
  } catch (error) {
    if (errorCode(error) === 'invalid_argument') return undefined;
    throw error;
  }
}

/** Finds the newest version of the file with exactly this name, or else a numbered version such as `video@3`. */
export async function findFile(
  store: Pick<BlobStore, 'open'>,
  { rows }: BackupSnapshot,
  text: string,
  clock: Clock,
): Promise<BackedUpFile | undefined> {
  const found = await findVersion(rows, text);
  return found && backedUpFile(store, found, clock);
}

/** Yields the newest version of each file in a folder and below it. The name of a folder ends with a slash. */
export async function* filesInFolder(
  store: Pick<BlobStore, 'open'>,
  { rows }: BackupSnapshot,
  folder: string,
  clock: Clock,
): AsyncGenerator<BackedUpFile> {
  for await (const { value } of rowsIn(rows, prefixRange(fileKeys.byName(folder)))) {
    const { name, latest } = decodeFileRow(value);
    yield backedUpFile(store, { name, ...latest }, clock);
  }
}

function backedUpFile(
  store: Pick<BlobStore, 'open'>,
  { name, manifest, attributes }: VersionRow & { readonly name: string },
  clock: Clock,
): BackedUpFile {
  const range = { start: 0, end: manifest.bytes };
  const budget = new ByteBudget(storeLimits.readBytesMax);
  // The caller of the restore is the writer of the new version.
  const { contentType, s3Headers, writer: _writer, ...lost } = attributes;
  lost satisfies NoAttributes;
  return {
    name,
    size: manifest.bytes,
    contentType,
    s3Headers,
    pieces: () => readFile({ store, manifest, range, budget, clock }),
  };
}

async function findVersion(rows: BackupSnapshot['rows'], text: string) {
  const exact = await rows.get(fileKeys.byName(text));
  if (exact !== undefined) return { ...decodeFileRow(exact.value).latest, name: text };
  const [, name, number] = /^(.+)@([1-9]\d{0,14})$/.exec(text) ?? [];
  const file = name === undefined ? undefined : await rows.get(fileKeys.byName(name));
  const version = file && (await rows.get(fileKeys.version(decodeFileRow(file.value).fileId, Number(number))));
  return version && { ...decodeVersionRow(version.value), name: name! };
}
