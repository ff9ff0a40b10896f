// Blobs that somebody is about to delete. Before they go, all nodes that answer questions have agreed: from then on nobody is told
// that they are there who would rely on it, and nobody stores them. So no client hears "it is there" from one node when another has
// deleted the blob.

import { type BlobHash, hashKey } from '../../../base/digest.js';
import type { RemovalTerms } from '../format/commit-log-rows.js';

/** `readers` only want the bytes that are there now. `others` store blobs, or expect them to stay. */
export type Concerned = 'readers' | 'others';

export interface Removal {
  readonly id: string;
  readonly terms: RemovalTerms;
  /** Blobs that may go, by `hashKey`. Those that somebody wants meanwhile are taken out. */
  blobs: Map<string, BlobHash>;
  /** Of its row in the metadata. */
  revision: number;
  /** Sessions that have not agreed yet. */
  readonly awaited: Set<string>;
  /** It is too late to take blobs out. */
  isDecided: boolean;
}

export class LeavingBlobs {
  readonly #removals = new Map<string, Removal>();

  begin(
    removal: Pick<Removal, 'id' | 'terms'> & Partial<Pick<Removal, 'revision'>>,
    hashes: readonly BlobHash[],
    awaited: Iterable<string> = [],
  ): Removal {
    const begun: Removal = {
      ...{ revision: 0, isDecided: false, ...removal },
      blobs: new Map(hashes.map((hash) => [hashKey(hash), hash])),
      awaited: new Set(awaited),
    };
    this.#removals.set(removal.id, begun);
    return begun;
  }

  get(id: string): Removal | undefined {
    return this.#removals.get(id);
  }

  /** The session has agreed that these blobs go, but for those that its clients count on. */
  agree(id: string, session: string, kept: readonly BlobHash[]): void {
    const removal = this.#removals.get(id);
    for (const hash of kept) removal?.blobs.delete(hashKey(hash));
    removal?.awaited.delete(session);
  }

  /** A session that is over answers nobody any more. */
  sessionEnded(session: string): void {
    for (const { awaited } of this.#removals.values()) awaited.delete(session);
  }

  end(id: string): void {
    this.#removals.delete(id);
  }

  /** The removals that hold one of the blobs back. */
  holding(hashes: readonly BlobHash[], from: Concerned): Removal[] {
    if (this.#removals.size === 0) return [];
    const keys = hashes.map(hashKey);
    // To find out what is needed, parts and others are read that may go.
    const letsRead = ({ kind }: RemovalTerms) => kind === 'parts' || kind === 'ordered';
    return [...this.#removals.values()].filter(
      ({ terms, blobs }) => (from === 'others' || !letsRead(terms)) && keys.some((key) => blobs.has(key)),
    );
  }
}
