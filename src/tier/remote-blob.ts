// An open blob whose bytes come from the upstream. A reader that has announced the whole blob gets the bytes as they
// arrive, and the last ones only if the hash matches. Every other read is verified before it returns.

import { Semaphore } from '../base/async/semaphore.js';
import { concatBytes } from '../base/bytes.js';
import type { Digest } from '../base/digest.js';
import { assert } from '../base/errors.js';
import { storeLimits } from '../base/limits/store.js';
import { type ByteRange, clampRange, coversBlob, emptyRange } from '../base/range.js';
import type { BlobHandle } from '../base/store/blob-store.js';
import { SliceDecoder } from '../lib/blake3/slice/slice-decoder.js';
import { SubtreeHasher } from '../lib/blake3/slice/subtree-hasher.js';
import type { CopyDeps, Download, Downloads } from './downloads.js';
import { EndCheck } from './end-check.js';
import { GrowingBlob } from './growing-blob.js';
import { Transfer, type TransferDeps, type TransferForm } from './transfer.js';

export interface RemoteBlobDeps extends CopyDeps, TransferDeps {
  readonly downloads: Pick<Downloads, 'join'>;
  /** Called with the length of each range that has crossed the link without leaving a copy. */
  onRange(digest: Digest, bytes: number): void;
}

export class RemoteBlob implements BlobHandle {
  readonly localPath = undefined;
  readonly pieceBytesMax = storeLimits.blockBytes;
  readonly #check: EndCheck;
  readonly #turns = new Semaphore(1);
  #announced = emptyRange;
  #download: Download | undefined;
  #hasTriedDownload = false;
  /** This reader's own. */
  #transfer: Transfer | undefined;
  #isOpen = true;

  /** Takes ownership of `begun`. */
  constructor(
    private readonly deps: RemoteBlobDeps,
    readonly digest: Digest,
    begun?: Transfer,
  ) {
    this.#check = new EndCheck(digest, 'blake3');
    this.#transfer = begun;
    if (begun?.form === 'plain') this.#joinDownload(begun);
  }

  #joinDownload(begun?: Transfer): void {
    if (this.#hasTriedDownload) return;
    this.#hasTriedDownload = true;
    this.#download = this.deps.downloads.join(this.digest, begun);
    if (this.#download !== undefined && begun !== undefined) this.#transfer = undefined;
  }

  /** Waits for the first byte of the whole blob, so that a blob that is gone fails before a response begins. */
  async begin(): Promise<void> {
    await this.#readPlain({ start: 0, end: 1 });
  }

  readonly willRead = (range: ByteRange): void => {
    this.#announced = range;
  };

  async read(range: ByteRange, scratch?: Uint8Array): Promise<Uint8Array> {
    const { start, end } = range;
    const { size } = this.digest;
    assert(this.#isOpen && start >= 0 && start <= end && end <= size, 'reads use an open handle, inside the blob');
    assert(end - start <= storeLimits.readBytesMax, 'reads are at most readBytesMax long');
    if (start === end) return new Uint8Array(0);
    return this.#turns.run(async () => {
      const isWhole = coversBlob(this.#announced, size) || coversBlob(range, size);
      if (!isWhole || !this.#check.follows(range)) return this.#readVerified(range);
      const bytes = await this.#readPlain(range, scratch);
      // A client that has the whole blob may count on the copy in an outage.
      if (this.#check.take(range, bytes)) await this.#download?.settled;
      return bytes;
    });
  }

  async #readPlain({ start, end }: ByteRange, scratch?: Uint8Array): Promise<Uint8Array> {
    this.#joinDownload();
    const shared = this.#download?.bytes;
    if (await shared?.reaches(end)) return shared!.read({ start, end }, scratch);
    const rest = { start: Math.max(start, shared?.length ?? 0), end };
    const bytes = await this.#readOwn('plain', rest, this.digest.size);
    return rest.start === start ? bytes : concatBytes([await shared!.read({ start, end: rest.start }), bytes]);
  }

  async #readVerified(range: ByteRange): Promise<Uint8Array> {
    const { start, end } = this.#announced;
    const bytes = await this.#readOwn('verified', range, range.start >= start ? Math.max(range.end, end) : range.end);
    this.deps.onRange(this.digest, bytes.length);
    return bytes;
  }

  /** A new transfer reaches to `end`. */
  #readOwn(form: TransferForm, range: ByteRange, end: number): Promise<Uint8Array> {
    const isSuitable = this.#transfer?.form === form && this.#transfer.canRead(range);
    return (isSuitable ? this.#transfer! : this.#replaceTransfer(form, { start: range.start, end })).read(range);
  }

  #replaceTransfer(form: TransferForm, range: ByteRange): Transfer {
    this.#transfer?.cancel();
    this.#transfer = new Transfer(this.deps, this.digest, range, form);
    return this.#transfer;
  }

  readonly readSlice = (range: ByteRange) => this.#slicePieces(clampRange(range, this.digest.size));

  /** The slice of a whole blob leaves a copy. */
  async *#slicePieces(range: ByteRange): AsyncGenerator<Uint8Array, undefined> {
    const { local, temporary, copyBytesMax, onLocalFailure, onRange } = this.deps;
    const { digest } = this;
    const begun = this.#transfer;
    const isSuitable = begun?.form === 'slice' && begun.range.start === range.start && begun.range.end === range.end;
    const transfer = isSuitable ? begun : this.#replaceTransfer('slice', range);
    const decoder = new SliceDecoder(await SubtreeHasher.load(), digest.hash, range);
    const copy = new GrowingBlob(temporary, digest.size);
    let isCopying = coversBlob(range, digest.size) && digest.size <= copyBytesMax;
    const keep = async (bytes: Uint8Array) => {
      await copy.append(bytes);
      if (copy.length < digest.size) return;
      copy.end('complete');
      await copy.copyTo(local, digest);
    };
    const giveUp = (error: unknown) => {
      isCopying = false;
      onLocalFailure(error);
    };
    try {
      for (let piece = await transfer.next(); piece !== undefined; piece = await transfer.next()) {
        for (const bytes of decoder.push(new Uint8Array(piece))) {
          if (isCopying) await keep(bytes).catch(giveUp);
          else onRange(digest, bytes.length);
        }
        yield piece;
      }
      decoder.end();
    } finally {
      await copy.remove().catch(onLocalFailure);
    }
    return undefined;
  }

  async close(): Promise<void> {
    if (!this.#isOpen) return;
    this.#isOpen = false;
    await this.#turns.settled();
    this.#transfer?.cancel();
    this.#check.discard();
    await this.#download?.leave();
  }
}
