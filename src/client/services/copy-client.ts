// The client for CopyService.

import { type Client, createClient, type Transport } from '@connectrpc/connect';
import { type BlobHash, type Digest, formatHash, toHash } from '../../base/digest.js';
import { CairnError, errorCode } from '../../base/errors.js';
import { clusterLimits } from '../../base/limits/cluster.js';
import type { Collectable, NamedBlob, WriteOptions } from '../../base/store/blob-store.js';
import { CopyRetention, CopyService } from '../../gen/cairn/v1/copy_service_pb.js';
import { called, streamed } from '../transport/called.js';
import { encodeDigest } from '../transport/wire.js';

/** Implements `StoredForms` of store/copy. The writes fail with `digest_mismatch` if the content is not the blob's. */
export class CopyClient {
  readonly #service: Client<typeof CopyService>;
  readonly #signal: AbortSignal | undefined;
  readonly #options: { readonly signal: AbortSignal } | undefined;

  /** The caller closes the connection. `signal` cancels all calls. */
  constructor(transport: Transport, signal?: AbortSignal) {
    this.#service = createClient(CopyService, transport);
    this.#signal = signal;
    this.#options = signal && { signal };
  }

  async describe(digests: readonly Digest[]) {
    const { forms } = await called(
      this.#service.listForms({ digests: digests.map(encodeDigest) }, this.#options),
      this.#signal,
    );
    return digests.map(({ size }, index) => {
      const form = forms[index];
      if (form === undefined || form.isMissing) return undefined;
      const { isCompressed, isChunk, manifest: root, chunkCount, isSuspect } = form;
      const manifest =
        root.length === 0 ? undefined : { root: toHash(root), bytes: size, chunkCount: Number(chunkCount) };
      return { isCompressed, isChunk, manifest, ...(isSuspect && { isSuspect }) };
    });
  }

  async readFrames(wanted: readonly { readonly digest: Digest; readonly start: number }[]) {
    const request = {
      pieces: wanted.map(({ digest, start }) => ({ digest: encodeDigest(digest), start: BigInt(start) })),
    };
    const { pieces } = await called(this.#service.readFrames(request, this.#options), this.#signal);
    return wanted.map(({ digest }, index) => {
      const piece = pieces[index];
      if (piece?.isUnreadable) return new CairnError('corrupt', `the server cannot read ${formatHash(digest.hash)}`);
      return piece?.frames.length ? piece.frames : undefined;
    });
  }

  async acceptedForms(): Promise<{ readonly frames: boolean; readonly chunks: boolean; readonly trustsCopies?: true }> {
    const { frames, chunks, trustsCopies } = await called(
      this.#service.getAcceptedForms({}, this.#options),
      this.#signal,
    );
    return { frames, chunks, ...(trustsCopies && { trustsCopies }) };
  }

  async writeBatch(
    batch: readonly (NamedBlob | { readonly digest: Digest; readonly frames: readonly Uint8Array[] })[],
    collectable: Collectable | undefined,
  ): Promise<void> {
    const blobs = batch.map((blob) => ({
      digest: encodeDigest(blob.digest),
      ...('frames' in blob ? { frames: [...blob.frames] } : { data: blob.bytes }),
    }));
    const writing = this.#service.writeCopies({ blobs, retention: retentionOf(collectable) }, this.#options);
    await called(writing, this.#signal).catch(throwAsMismatch);
  }

  /** Rethrows errors from the source. */
  async writeStream(
    digest: Digest,
    source: AsyncIterable<Uint8Array> | Iterable<Uint8Array>,
    { collectable, isFrames }: Pick<WriteOptions, 'collectable' | 'isFrames'>,
  ): Promise<void> {
    let sourceFailure: { readonly error: unknown } | undefined;
    async function* requests() {
      yield { digest: encodeDigest(digest), retention: retentionOf(collectable), asFrames: isFrames === true };
      try {
        for await (const piece of source) {
          // No frame is long enough to be split.
          for (let at = 0; at < piece.length; at += clusterLimits.forwardedBlobPieceBytesMax) {
            yield { data: piece.subarray(at, at + clusterLimits.forwardedBlobPieceBytesMax) };
          }
        }
      } catch (error) {
        // The stream ends early, so the server stores nothing.
        sourceFailure = { error };
      }
    }
    await called(this.#service.writeCopy(requests(), this.#options), this.#signal).catch((error: unknown) => {
      if (sourceFailure !== undefined) throw sourceFailure.error;
      throwAsMismatch(error);
    });
  }

  /** With `isTrusted`, the server does not hash the whole blob, so the manifest must come from a store. */
  async writeChunked(
    digest: Digest,
    manifest: BlobHash,
    collectable: Collectable | undefined,
    { isTrusted = false }: { readonly isTrusted?: boolean } = {},
  ): Promise<void> {
    const request = { digest: encodeDigest(digest), manifest, retention: retentionOf(collectable), isTrusted };
    let isDone = false;
    try {
      for await (const { done } of streamed((options) => this.#service.writeChunked(request, options), this.#signal))
        isDone = done;
    } catch (error) {
      throwAsMismatch(error);
    }
    if (!isDone) throw new CairnError('unavailable', 'the server did not confirm that it stored a blob');
  }
}

function retentionOf(collectable: Collectable | undefined): CopyRetention {
  if (collectable === undefined) return CopyRetention.UNSPECIFIED;
  return collectable === 'chunk' ? CopyRetention.CHUNK : CopyRetention.COLLECTABLE;
}

/** The requests are well-formed, so `invalid_argument` is about their content. */
function throwAsMismatch(cause: unknown): never {
  throw errorCode(cause) === 'invalid_argument'
    ? new CairnError('digest_mismatch', (cause as Error).message, { cause })
    : cause;
}
