// Keeps releases before 0.3.0 away from compressed and chunked blobs. No such entry is written while one of them has a
// session, and the bucket is marked before the first, so that they refuse to start. One that starts at that very time
// stops at the version of the object's table of contents.

import { CairnError } from '../../../base/errors.js';
import { markAsEncoded, type StoreIdDeps } from '../format/store-id.js';
import type { CommitLog } from '../log/commit-log.js';

export interface EncodedFormatDeps extends Pick<StoreIdDeps, 'kv' | 'objects'> {
  readonly commitLog: Pick<CommitLog, 'olderNodes' | 'catchUp'>;
}

export class EncodedFormat {
  #marking: Promise<void> | undefined;

  constructor(private readonly deps: EncodedFormatDeps) {}

  get obstacle(): string | undefined {
    const older = [...new Set(this.deps.commitLog.olderNodes)].join(', ');
    return older === '' ? undefined : `blobs stay plain while an older release uses the bucket: upgrade ${older}`;
  }

  /** Call this before each such entry is committed. Fails with `unavailable` if there is an obstacle. */
  async allow(): Promise<void> {
    this.#marking ??= this.#mark().catch((error: unknown) => {
      this.#marking = undefined;
      throw error;
    });
    await this.#marking;
    this.#refuseObstacle();
  }

  async #mark(): Promise<void> {
    await this.deps.commitLog.catchUp();
    this.#refuseObstacle();
    await markAsEncoded(this.deps);
  }

  #refuseObstacle(): void {
    const { obstacle } = this;
    if (obstacle !== undefined) throw new CairnError('unavailable', obstacle);
  }
}
