// What the conversions between a folder of files and a tree have in common.

import type { WriteRules } from '../../base/names/namespace.js';
import type { BlobStore } from '../../base/store/blob-store.js';
import { ManifestReader } from '../../format/chunk/manifest-reader.js';
import { type FileInfo, manifestOfFile } from '../../names/file/file-info.js';
import type { NamedFiles } from '../../names/file/named-files.js';
import type { TreeNames } from '../../names/tree/tree-names.js';
import type { Savings } from '../../savings/savings.js';

/** A converted file with more chunks shares them only once its blob is cold. */
const convertedFileChunksCountMax = 500_000;

export interface ConversionDeps {
  readonly store: BlobStore;
  readonly files: NamedFiles;
  readonly treeNames: Pick<TreeNames, 'find' | 'edit' | 'checkQuota'>;
  readonly rules: WriteRules;
  /** Undefined if the store cannot share chunks. */
  readonly savings: Pick<Savings, 'splice' | 'shareChunks'> | undefined;
  /** Holds the collectable blobs that are found or stored from now on, until the returned function is called. */
  beginHold(): () => void;
}

/** The sizes of a file's chunks. Empty if there are too many, which leaves the sharing to the background pass. */
export async function chunkLengths(store: BlobStore, file: FileInfo): Promise<number[]> {
  const lengths: number[] = [];
  if (file.chunkCount > convertedFileChunksCountMax) return lengths;
  for await (const { digest } of new ManifestReader(store, manifestOfFile(file)).chunksFrom(0))
    lengths.push(digest.size);
  return lengths;
}
