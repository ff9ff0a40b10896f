// The leases of a cache server that is backed by a bucket, including those that it inherits from servers that have
// stopped. Together, the running servers know every lease, or one of them vetoes all evictions. A hand-over includes
// the deadline of that pause, so it ends one lease period after the crash, however many servers are replaced meanwhile.
//
// A server that restarts after a crash recovers the leases that it has granted, but not those that it has inherited. So a
// server that joined less than one lease period ago also needs one of the servers that it found running, because only
// those know the leases from before its time.

import type { BlobHash } from '../../base/digest.js';
import { type BlobUse, type EndedSession, noUse } from '../bucket/delete/blob-use.js';
import { Leases, type SharedLeases } from './leases.js';
import { decodeLeases, encodeLeases } from './leases-file.js';
import { boundedCopy, copyLeases, mergeLeases, resetLeases } from './saved-leases.js';

/** For the only server of a bucket, whose data directory has the leases of its earlier sessions. */
export function soleServerUse(leases: Leases): BlobUse {
  return {
    ...noUse,
    want: (hash) => leases.grantToWrite(hash),
    findUsed: (blobs, seconds) => blobs.filter((blob) => leases.retains(blob, seconds)),
  };
}

export class BucketLeases implements BlobUse {
  readonly #leases: Leases;
  /** Undefined until the first one begins. */
  session: string | undefined;
  /** For each stopped server whose leases no server is known to have, the time until which they may last. */
  #unknown: readonly { readonly until: number }[] = [];
  /** The servers that were running when this one joined, and still are. */
  #elders = new Set<string>();
  /** The leases from before this server joined last until this time. */
  #earlierUntil = 0;
  /** Whether one of the elders has crashed, and has recovered only its own leases. */
  #hasLostElder = false;

  /** `recover` loads the leases of a process that crashed, if it can, and returns that process's session. */
  constructor(
    private readonly shared: SharedLeases,
    private readonly recover: () => Promise<string | undefined> = async () => undefined,
  ) {
    this.#leases = new Leases(shared);
  }

  want(hash: BlobHash): void {
    this.#leases.grantToWrite(hash);
  }

  onWritten(hash: BlobHash): void {
    this.#leases.touch(hash);
  }

  findUsed(blobs: readonly BlobHash[], seconds: number): readonly BlobHash[] {
    if (this.pauseSeconds > 0) return blobs;
    return blobs.filter((blob) => this.#leases.retains(blob, seconds));
  }

  /** For how much longer this server vetoes all evictions. */
  get pauseSeconds(): number {
    return this.shared.breaksLeases ? 0 : Math.max(0, this.#unknownUntil - this.#leases.now);
  }

  /** The time until which leases may last that this server cannot account for. */
  get #unknownUntil(): number {
    const lacksEarlier = this.#hasLostElder && this.#elders.size === 0;
    return Math.max(lacksEarlier ? this.#earlierUntil : 0, ...this.#unknown.map(({ until }) => until));
  }

  async begin(session: string, others: readonly string[]): Promise<string | undefined> {
    const isFirst = this.session === undefined;
    const predecessor = this.session ?? (await this.recover());
    if (isFirst && predecessor === undefined && others.length > 0) resetLeases(this.#leases, 0);
    // Other servers may have come and gone since the earlier session.
    if (predecessor !== undefined && others.length === 0) this.#addUnknown();
    // A gap in this server's knowledge outlasts its session.
    this.#addUnknown(this.#unknownUntil - this.#leases.now);
    this.session = session;
    this.#elders = new Set(others);
    this.#earlierUntil = this.#leases.latestExpiry;
    this.#hasLostElder = false;
    return predecessor;
  }

  onNodeGone(session: string): EndedSession {
    const gone = this.#addUnknown();
    const wasElder = this.#elders.delete(session);
    const forget = () => {
      this.#unknown = this.#unknown.filter((other) => other !== gone);
    };
    return {
      isUnknown: () => this.#unknown.includes(gone) && this.#leases.now < gone.until,
      inherit: (handOver) => {
        const leases = decodeLeases(handOver);
        if (leases === undefined) return;
        // The clocks of two servers tick up to a second apart.
        if (leases.assumed > leases.now) this.#addUnknown(leases.assumed - leases.now + 1);
        mergeLeases(this.#leases, leases);
        forget();
      },
      onResumed: () => {
        this.#hasLostElder ||= wasElder;
        forget();
      },
    };
  }

  #addUnknown(seconds = this.shared.seconds): { readonly until: number } {
    const { now } = this.#leases;
    const added = { until: now + seconds };
    this.#unknown = [...this.#unknown.filter(({ until }) => now < until), added];
    return added;
  }

  leave(): Uint8Array {
    const copy = boundedCopy(copyLeases(this.#leases));
    return encodeLeases({ ...copy, assumed: Math.max(copy.assumed, this.#unknownUntil) });
  }
}
