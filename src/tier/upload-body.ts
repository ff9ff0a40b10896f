// The body of an upload that passes through a tier. It is read only as fast as it is sent on, so that its client sees the pace
// of the link. The bytes are hashed, and kept for a second attempt and for the copy, as long as the disk takes them.

import { interruptible } from '../base/async/interruptible.js';
import type { Clock } from '../base/clock.js';
import type { Digest } from '../base/digest.js';
import { CairnError, errorCode } from '../base/errors.js';
import { callLimits } from '../base/limits/call.js';
import { protocolLimits } from '../base/limits/protocol.js';
import type { BlobSource, WriteOptions } from '../base/store/blob-store.js';
import { checkExpected } from '../base/store/expected-blob.js';
import { createHasher } from '../lib/blake3/hasher.js';
import type { CopyDeps } from './downloads.js';
import { GrowingBlob } from './growing-blob.js';

export interface UploadBodyDeps extends CopyDeps {
  readonly clock: Pick<Clock, 'monotonic'>;
}

const noBytes = new Uint8Array(0);

/** The upload needs bytes again that the tier's own disk has not taken. */
export class BodyNotKept extends CairnError {
  constructor(cause: unknown) {
    super(errorCode(cause), `the disk of this tier cannot hold the upload: ${(cause as Error).message}`, { cause });
  }
}

export class UploadBody {
  /** The bytes that have been read. */
  length = 0;
  /** Set once the body has ended, and matches what the writer has declared. */
  digest: Digest | undefined;
  /** Set once the body has broken off, or proved invalid. */
  failure: { readonly error: unknown } | undefined;
  readonly #canceler = new AbortController();
  readonly #source: Iterator<Uint8Array> | AsyncIterator<Uint8Array>;
  readonly #size: number | undefined;
  readonly #kept: GrowingBlob;
  readonly #hasher = createHasher();
  #isHashing = true;
  #diskFailure: { readonly error: unknown } | undefined;
  /** The end of what has been read. The source may reuse its memory for the next piece. */
  #last: Uint8Array = noBytes;
  #reading: Promise<void> | undefined;
  #waitedMilliseconds = 0;
  #waitsSince: number | undefined;

  constructor(
    private readonly deps: UploadBodyDeps,
    source: BlobSource,
    private readonly options: WriteOptions,
  ) {
    this.#size = options.expect?.size ?? options.size;
    this.#kept = new GrowingBlob(deps.temporary, this.#size);
    this.#source = source instanceof Uint8Array ? [source].values() : interruptible(source, this.signal);
    options.signal?.addEventListener('abort', this.#cancel);
  }

  readonly #cancel = () => this.#canceler.abort();

  /** Aborts when the writer cancels, the body fails, or it is closed. */
  get signal(): AbortSignal {
    return this.#canceler.signal;
  }

  /** Whether all bytes so far can be read again. */
  get isKept(): boolean {
    return this.#diskFailure === undefined;
  }

  /** For how long the writer has kept the tier waiting. */
  get waitedMilliseconds(): number {
    return (
      this.#waitedMilliseconds + (this.#waitsSince === undefined ? 0 : this.deps.clock.monotonic() - this.#waitsSince)
    );
  }

  /** Reads one more piece, or finds the end. Concurrent calls share a read. */
  async advance(): Promise<void> {
    if (this.failure !== undefined) throw this.failure.error;
    if (this.digest !== undefined) return;
    this.#reading ??= this.#read()
      .catch((error: unknown) => {
        this.failure ??= { error };
        this.#cancel();
        throw error;
      })
      .finally(() => {
        this.#reading = undefined;
      });
    await this.#reading;
  }

  async readToEnd(): Promise<Digest> {
    while (this.digest === undefined) await this.advance();
    return this.digest;
  }

  async #read(): Promise<void> {
    const { clock, onLocalFailure } = this.deps;
    const size = this.#size;
    this.#last = noBytes;
    this.#waitsSince = clock.monotonic();
    const { done, value: piece } = await this.#source.next();
    [this.#waitedMilliseconds, this.#waitsSince] = [this.waitedMilliseconds, undefined];
    if (done) {
      this.#isHashing = false;
      const digest = this.#hasher.digest();
      checkExpected(this.options.expect, digest);
      this.#kept.end(this.isKept ? 'complete' : 'stopped');
      this.digest = digest;
      return;
    }
    if (this.length + piece.length > (size ?? protocolLimits.blobBytesMax)) {
      throw size === undefined
        ? new CairnError('too_large', `a blob must not exceed ${protocolLimits.blobBytesMax} bytes`)
        : new CairnError('digest_mismatch', `expected ${size} bytes, got more`);
    }
    this.#hasher.update(piece);
    if (this.isKept) {
      await this.#kept.append(piece).catch((error: unknown) => {
        this.#diskFailure = { error };
        onLocalFailure(error);
      });
    }
    this.length += piece.length;
    this.#last = piece;
  }

  /** Yields the body from its start, and throws instead of ending unless it is valid. Each piece is valid until the next. */
  async *pieces(): AsyncGenerator<Uint8Array> {
    for (let start = 0; start < this.length || this.digest === undefined;) {
      const end = Math.min(this.length, start + callLimits.downloadMessageBytesMax);
      const lastStart = this.length - this.#last.length;
      if (start === end) await this.advance();
      else if (start >= lastStart) yield this.#last.subarray(start - lastStart, end - lastStart);
      else {
        const kept = await this.#readKept(start, Math.min(end, lastStart));
        yield kept;
        start += kept.length;
        continue;
      }
      start = end;
    }
  }

  async #readKept(start: number, end: number): Promise<Uint8Array> {
    try {
      if (end > this.#kept.length) throw this.#diskFailure?.error;
      return await this.#kept.read({ start, end });
    } catch (cause) {
      throw new BodyNotKept(cause);
    }
  }

  /** Compares what both bodies have read after `start`. Returns up to where they are equal, or undefined if they differ. */
  async compare(other: UploadBody, start: number): Promise<number | undefined> {
    const end = Math.min(this.#kept.length, other.#kept.length, start + callLimits.downloadMessageBytesMax);
    if (end <= start) return start;
    // The other upload may end at any time.
    const both = await Promise.all([this, other].map((body) => body.#kept.read({ start, end }))).catch(() => undefined);
    if (both === undefined) return start;
    return Buffer.compare(both[0]!, both[1]!) === 0 ? this.compare(other, end) : undefined;
  }

  /** Stores the local copy of a body that has ended, if it can have one. Never rejects. */
  async copy(): Promise<void> {
    const { local, copyBytesMax, onLocalFailure } = this.deps;
    if (this.isKept && this.length <= copyBytesMax) await this.#kept.copyTo(local, this.digest!).catch(onLocalFailure);
  }

  async close(): Promise<void> {
    this.options.signal?.removeEventListener('abort', this.#cancel);
    this.failure ??= { error: new CairnError('canceled', 'the upload has ended') };
    this.#cancel();
    await Promise.allSettled([this.#reading]);
    await this.#source.return?.();
    if (this.#isHashing) this.#hasher.discard();
    await this.#kept.remove().catch(this.deps.onLocalFailure);
  }
}
