// The client of DeltaService. It loads the protobuf runtime and the chunker, so it is imported only once a transfer has
// a base. Every method falls back quietly, also if the server is too old to offer the service.

import { createClient } from '@connectrpc/connect';
import { throwIfCanceled } from '../../base/async/interruptible.js';
import type { Digest } from '../../base/digest.js';
import { errorCode } from '../../base/errors.js';
import { gatewayLimits } from '../../base/limits/gateway.js';
import { protocolLimits } from '../../base/limits/protocol.js';
import { systemRandom, uniqueName } from '../../base/random.js';
import { mib } from '../../base/units.js';
import { DeltaService } from '../../gen/cairn/v1/delta_service_pb.js';
import { createHasher } from '../../lib/blake3/hasher.js';
import { getUploadOffset } from '../blobs/upload.js';
import { transportOver } from '../grpc/connect-transport.js';
import type { GrpcCalls } from '../grpc/grpc-connection.js';
import { streamed } from '../transport/called.js';
import type { DeltaCalls, DeltaUpload } from '../transport/delta-calls.js';
import { decodeDigest, encodeDigest, inRunsOf } from '../transport/wire.js';
import { changeCheck, digestOf } from './change-check.js';
import type { DeltaServiceClient } from './compare-chunks.js';
import { type DeltaDownload, downloadDelta } from './delta-download.js';
import { piecesOf, planCopy, planUpload, resultOf, sendDelta } from './delta-upload.js';
import { orFallBack } from './fall-back.js';
import { type FilePlan, listStoredChunks, planFile } from './plan-file.js';
import { looksUnrelated, type SampledUpload } from './sample-chunks.js';

/** From this size, an upload compares samples before it compares whole chunk lists. */
export const sampledUploadBytesMin = 128 * mib;
/** The same for content that can seek, whose sample costs less. */
const sampledSeekableBytesMin = 64 * mib;

export interface DeltaFile {
  readonly name: string;
  readonly size: number;
  readonly contentType: string | undefined;
  readonly failIfExists: boolean;
  /** The latest version before this upload, or 0. */
  readonly knownVersion: number;
  /** A stored blob with the same content, which makes any base unnecessary. */
  readonly equalBlob?: Digest | undefined;
}

export class DeltaClient implements DeltaCalls {
  readonly #service: DeltaServiceClient;

  /** The caller closes the connection. */
  constructor(private readonly calls: GrpcCalls) {
    this.#service = createClient(DeltaService, transportOver(calls));
  }

  uploadBlob(...[digest, upload]: Parameters<DeltaCalls['uploadBlob']>): Promise<boolean | undefined> {
    const isResumable = digest.size >= gatewayLimits.resumableBlobBytesMin;
    const getOffset = async () =>
      (await orFallBack(getUploadOffset(this.calls.open, digest, upload), upload.signal)) ?? 0;
    const send = async () => {
      if (await this.looksUnrelated(digest.size, upload)) return undefined;
      const [plan, offset] = await Promise.all([
        planUpload(this.#service, digest.size, upload),
        isResumable ? getOffset() : 0,
      ]);
      if (plan === undefined) return undefined;
      try {
        await sendDelta(
          this.#service,
          plan,
          { digest: encodeDigest(digest), asPart: upload.asParts ?? false },
          upload,
          isResumable ? { offset, getOffset } : undefined,
        );
        return false;
      } catch (error) {
        if (errorCode(error) === 'already_exists') return true;
        throw error;
      }
    };
    return orFallBack(send(), upload.signal);
  }

  /** True if a sample of large content shows that no base is worth comparing. Throws only `canceled`. */
  async looksUnrelated(size: number, upload: SampledUpload): Promise<boolean> {
    return (
      size >= (upload.openRange ? sampledSeekableBytesMin : sampledUploadBytesMin) &&
      looksUnrelated(this.#service, size, upload)
    );
  }

  /**
   * Like `uploadBlob`, but stores a file version and returns it, and leaves `looksUnrelated` to the caller. Throws
   * `digest_mismatch` if the content changes, because a whole upload would then store the new content at the old size.
   */
  async uploadFile(
    { name, size, contentType, failIfExists, knownVersion, equalBlob }: DeltaFile,
    upload: DeltaUpload,
  ): Promise<{ readonly fileId: string; readonly version: number } | undefined> {
    const { signal } = upload;
    const planned = equalBlob
      ? withDigest(planCopy(equalBlob), equalBlob, signal)
      : await orFallBack(this.#planFile(size, upload), signal);
    if (planned === undefined) return undefined;
    const { plan, digest, digestField } = planned;
    const check = changeCheck(size, planned, upload);
    const file = {
      name,
      failIfExists,
      knownVersion: BigInt(knownVersion),
      idempotencyKey: uniqueName(systemRandom),
      ...(contentType && { contentType }),
    };
    const target = { file, [digestField]: encodeDigest(digest) };
    const stored = plan && (await orFallBack(sendDelta(this.#service, plan, target, { ...upload, check }), signal));
    if (stored !== undefined) return { fileId: stored.fileId, version: Number(stored.version) };
    await check();
    return undefined;
  }

  /** If the server lists no stored chunks, the file is compared like a blob. */
  async #planFile(size: number, upload: DeltaUpload) {
    const { bases, signal } = upload;
    const lists = await Promise.all(
      bases.map((base) => orFallBack(listStoredChunks(this.#service, base, signal), signal)),
    );
    const listed = lists.filter((list) => list !== undefined);
    if (listed.length === 0) return this.#planAndHash(size, upload);
    return planFile(this.#service, size, listed, upload);
  }

  /** Hashes the content in the pass that lists its chunks. */
  async #planAndHash(size: number, upload: DeltaUpload) {
    const hasher = createHasher();
    const ended = new AbortController();
    let isRead = false;
    async function* hashed(): AsyncGenerator<Uint8Array> {
      for await (const piece of piecesOf(upload.open)) {
        // A pass that is no longer needed may still deliver a piece.
        throwIfCanceled(ended.signal);
        hasher.update(piece);
        yield piece;
      }
      isRead = true;
    }
    try {
      const plan = await planUpload(this.#service, size, { ...upload, open: hashed });
      const digest = hasher.digest();
      return isRead ? withDigest(plan, digest, upload.signal) : undefined;
    } catch (error) {
      hasher.discard();
      throw error;
    } finally {
      ended.abort();
    }
  }

  download(download: DeltaDownload): AsyncGenerator<Uint8Array> {
    return downloadDelta(this.#service, download);
  }

  async promote(...[digests, { copiesMin = 0, signal }]: Parameters<DeltaCalls['promote']>): Promise<Digest[]> {
    const missing: Digest[] = [];
    for (const run of inRunsOf(digests, protocolLimits.batchItemsCountMax)) {
      const request = { digests: run.map(encodeDigest), copiesMin };
      const responses = streamed((options) => this.#service.promote(request, options), signal);
      const result = await orFallBack(resultOf(responses), signal);
      missing.push(...(result?.missing.map(decodeDigest) ?? run));
    }
    return missing;
  }
}

function withDigest(plan: FilePlan['plan'], digest: Digest, signal: AbortSignal | undefined): FilePlan {
  return { plan, digest, digestField: 'digest', repeat: (source) => digestOf(source, signal) };
}
