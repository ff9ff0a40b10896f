// One range of a blob on its way from the upstream, for one sequential reader. After a broken connection or a failover,
// it resumes behind the last byte.

import { concatBytes } from '../base/bytes.js';
import type { Digest } from '../base/digest.js';
import { CairnError, damagedContent } from '../base/errors.js';
import type { ByteRange } from '../base/range.js';
import { SliceDecoder } from '../lib/blake3/slice/slice-decoder.js';
import { SubtreeHasher } from '../lib/blake3/slice/subtree-hasher.js';
import type { Upstream } from './upstream.js';
import type { UpstreamLink } from './upstream-link.js';

/** `plain` bytes are unchecked, `verified` ones are taken from a slice, and `slice` is that slice itself, unchecked. */
export type TransferForm = 'plain' | 'verified' | 'slice';

/** The content of a response in flight: plain bytes, or else a slice. */
export interface OpenResponse {
  readonly link: UpstreamLink;
  readonly pieces: AsyncGenerator<Uint8Array>;
  readonly canceler: AbortController;
}

export interface TransferDeps {
  readonly upstream: Pick<Upstream, 'call'>;
  readonly counts: { fetchedBytes: number };
}

export class Transfer {
  #response: OpenResponse | undefined;
  #position: number;
  /** The bytes before `#position`, from the start of the last read. A reader that has stalled repeats that read. */
  #buffer: Uint8Array[] = [];
  #bufferStart: number;
  readonly #canceler = new AbortController();

  constructor(
    private readonly deps: TransferDeps,
    private readonly digest: Digest,
    readonly range: ByteRange,
    readonly form: TransferForm,
    begun?: OpenResponse,
  ) {
    this.#position = this.#bufferStart = range.start;
    this.#response = begun && this.#decoded(begun);
  }

  /** Returns the next piece, or undefined after the last. */
  async next(): Promise<Uint8Array | undefined> {
    const isSlice = this.form === 'slice';
    if (!isSlice && this.#position === this.range.end) return undefined;
    const piece = await this.deps.upstream.call((link) => this.#nextOver(link), this.#canceler.signal);
    if (piece === undefined && isSlice) return undefined;
    if (piece === undefined || (!isSlice && piece.length > this.range.end - this.#position)) {
      throw damagedContent('the upstream sent another number of bytes than requested');
    }
    this.#position += piece.length;
    this.deps.counts.fetchedBytes += piece.length;
    if (!isSlice && this.#position === this.range.end) {
      if (this.#response !== undefined) awaitStatus(this.#response);
      this.#response = undefined;
    }
    return piece;
  }

  async #nextOver(link: UpstreamLink): Promise<Uint8Array | undefined> {
    if (this.#canceler.signal.aborted) throw new CairnError('canceled', 'the transfer was canceled');
    if (this.#response?.link !== link) this.#response = this.#request(link);
    const response = this.#response;
    try {
      return (await response.pieces.next()).value;
    } catch (error) {
      if (this.#response === response) this.#response = undefined;
      response.canceler.abort();
      throw error;
    }
  }

  #request(link: UpstreamLink): OpenResponse {
    const { digest, form, range } = this;
    if (form === 'slice' && this.#position > range.start)
      throw new CairnError('unavailable', 'a slice was interrupted');
    const canceler = new AbortController();
    const rest = { start: this.#position, end: range.end };
    async function* pieces() {
      yield* link.transfers[form === 'plain' ? 'read' : 'readSlice'](digest, rest, canceler.signal);
    }
    return this.#decoded({ link, canceler, pieces: pieces() });
  }

  #decoded(response: OpenResponse): OpenResponse {
    if (this.form !== 'verified') return response;
    const [{ hash }, rest] = [this.digest, { start: this.#position, end: this.range.end }];
    async function* pieces() {
      const decoder = new SliceDecoder(await SubtreeHasher.load(), hash, rest);
      for await (const piece of response.pieces) {
        const groups = Array.from(decoder.push(piece), (group) => new Uint8Array(group));
        if (groups.length > 0) yield concatBytes(groups);
      }
    }
    return { ...response, pieces: pieces() };
  }

  canRead({ start, end }: ByteRange): boolean {
    return start >= this.#bufferStart && start <= this.#position && end <= this.range.end;
  }

  /** Requires `canRead`, and must not be mixed with `next`. The caller owns the result. */
  async read({ start, end }: ByteRange): Promise<Uint8Array> {
    while (this.#position < end) this.#buffer.push((await this.next())!);
    const all = this.#buffer.length === 1 ? this.#buffer[0]! : concatBytes(this.#buffer);
    const kept = all.subarray(start - this.#bufferStart);
    [this.#buffer, this.#bufferStart] = [[kept], start];
    return new Uint8Array(kept.subarray(0, end - start));
  }

  cancel(): void {
    this.#canceler.abort();
    this.#response?.canceler.abort();
  }
}

/** Lets a response whose content has arrived end by itself, because servers limit resets. Its status changes nothing. */
export function awaitStatus({ pieces, canceler }: OpenResponse): void {
  const cancel = () => canceler.abort();
  pieces.next().then(cancel, cancel);
}
