// The terms of a read hold, which clients and servers share.

import type { BlobHash } from './digest.js';

export type ContentKind = 'tree' | 'manifest' | 'blob';

/** A blob, or the root of a tree or of a file version with all that it references. */
export interface HeldContent {
  readonly kind: ContentKind;
  readonly hash: BlobHash;
}

export const readHoldIdBytes = 16;

/** A hold that is not renewed ends after this time. */
export const readHoldMilliseconds = 5 * 60_000;

/** Shorter than the delay of a restarted server's first full GC, so that a read survives a restart. */
export const readHoldRenewalMilliseconds = 30_000;

/** A shorter read of one file takes no hold, because the server sends it at once. */
export const heldReadBytesMin = 4 * 2 ** 20;
