// What a store asks whoever bounds the space that it takes up.

import type { BlobHash } from './digest.js';

export interface Quota {
  /** What the store may take up, all in all. */
  readonly bytesMax: number;
  /** Called before somebody is told that a blob is there, in the same step as the look at it: from now on it stays for a while. */
  want(hash: BlobHash): void;
  /** Whether a blob has to stay. Asked when nobody can find it any more, so that nobody can begin to want it. */
  isWanted(hash: BlobHash): boolean;
  /** Undefined when there is room for so many bytes; otherwise resolves when room was made, or none can be. */
  makeSpace(bytes: number): Promise<void> | undefined;
  /** Sets so many bytes aside for a blob that is about to be stored. `no_space` when there is no room for them. */
  take(bytes: number): void;
  /** The blob is stored, and so counted, or it is not. */
  settle(bytes: number): void;
  /** Dead records take up room that others need. */
  readonly isCrowded: boolean;
}
