// What a check of a stopped store says of each thing that is wrong.

import type { CheckedBlobs } from '../../../store/cas/fsck/check-blobs.js';

export interface Finding {
  /** The file, with its place in the data directory, or the digest of a blob. */
  readonly where: string;
  readonly what: string;
  readonly advice: string;
  /** It can be made anew from what is whole. */
  readonly isDerived?: true | undefined;
}

export interface CheckDeps {
  readonly data: string;
  /** Whether the last process that used the store has closed it. */
  readonly wasClosed: boolean;
  readonly report: (finding: Finding) => void;
}

export type BlobsToCheck = Pick<CheckedBlobs, 'table' | 'damaged' | 'store'>;
