// The types that the checks of `cairn fsck` share. `fsck --json` prints each `Finding`.

import type { CheckedBlobs } from '../../../store/cas/fsck/check-blobs.js';

export interface Finding {
  /** A path relative to the data directory, or the digest of a blob. */
  readonly where: string;
  readonly what: string;
  readonly advice: string;
  /** The damaged data can be rebuilt from intact data. */
  readonly isDerived?: true | undefined;
}

export interface CheckDeps {
  readonly data: string;
  /** Whether the store was shut down cleanly. */
  readonly wasClosed: boolean;
  readonly report: (finding: Finding) => void;
}

export type BlobsToCheck = Pick<CheckedBlobs, 'table' | 'damaged' | 'store'>;
