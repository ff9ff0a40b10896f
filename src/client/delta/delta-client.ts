// The client of DeltaService. It loads the protobuf runtime and the chunker, so it is imported only once a transfer has
// a base, or is a large file. Every method falls back quietly, also if the server is a tier, which refuses most of the service.

import { createClient } from '@connectrpc/connect';
import { interruptible } from '../../base/async/interruptible.js';
import { type Digest, hashesEqual } from '../../base/digest.js';
import { errorCode, errorReason } from '../../base/errors.js';
import { gatewayLimits } from '../../base/limits/gateway.js';
import { protocolLimits } from '../../base/limits/protocol.js';
import { transferLimits } from '../../base/limits/transfer.js';
import { systemRandom, uniqueName } from '../../base/random.js';
import { mib } from '../../base/units.js';
import { sharedBytesOf } from '../../format/delta/plan-delta.js';
import { type AssembleResponse_Result, DeltaService } from '../../gen/cairn/v1/delta_service_pb.js';
import { verified } from '../../lib/blake3/verified.js';
import { negotiate } from '../blobs/negotiate.js';
import type { Failover } from '../blobs/resume-upload.js';
import { getUploadOffset } from '../blobs/upload.js';
import { transportOver } from '../grpc/connect-transport.js';
import type { GrpcCalls } from '../grpc/grpc-connection.js';
import { called, streamed } from '../transport/called.js';
import type {
  ComparedBlob,
  DeltaCalls,
  DeltaUpload,
  PlannedUpload,
  SessionDelta,
  StoredContent,
} from '../transport/delta-calls.js';
import { decodeDigest, encodeDigest, inRunsOf } from '../transport/wire.js';
import { changeCheck, digestOf } from './change-check.js';
import type { DeltaServiceClient } from './compare-chunks.js';
import { type DeltaDownload, downloadDelta } from './delta-download.js';
import { assemble, piecesOf, planCopy, planUpload, resultOf, sendDelta } from './delta-upload.js';
import { orFallBack } from './fall-back.js';
import { decodeChunking, type FilePlan, listStoredChunks, planFile, type StoredBase } from './plan-file.js';
import { planFromStore, type StoreLookup } from './plan-from-store.js';
import { looksUnrelated, type SampledUpload } from './sample-chunks.js';

/** From this size, an upload compares samples before it compares whole chunk lists. */
export const sampledUploadBytesMin = 128 * mib;
/** The same for content that can seek, whose sample costs less. */
const sampledSeekableBytesMin = 64 * mib;
/** Each attempt at a blob's delta finds one damaged chunk of its base. After these, the client sends the whole blob. */
const damagedBaseAttemptsCountMax = 4;

export interface DeltaFile extends Pick<StoreLookup, 'mayResume'> {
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
  constructor(private readonly calls: GrpcCalls & { readonly failover: Failover }) {
    this.#service = createClient(DeltaService, transportOver(calls));
  }

  async compareBlob(size: number, upload: DeltaUpload): Promise<ComparedBlob> {
    const { open, signal } = upload;
    const compared = await orFallBack(
      planAndHash(upload, (hashed) => this.#planBlob(size, upload, hashed)),
      signal,
    );
    return compared ?? { digest: await digestOf(await open(), signal), plan: undefined };
  }

  async uploadBlob(...[digest, upload]: Parameters<DeltaCalls['uploadBlob']>): Promise<boolean | undefined> {
    const { compared, asParts: asPart = false, signal } = upload;
    const isResumable = digest.size >= gatewayLimits.resumableBlobBytesMin;
    const getOffset = (open: GrpcCalls['open']) => getUploadOffset(open, digest, upload);
    let refusal: unknown;
    const send = async (attempt: number): Promise<boolean | undefined> => {
      const [plan, offset = 0] = await Promise.all([
        compared && attempt === 1 && !isBase(upload, digest) ? compared.plan : this.#planBlob(digest.size, upload),
        isResumable && attempt === 1 ? orFallBack(getOffset(this.calls.open), signal) : 0,
      ]);
      if (plan === undefined) return undefined;
      const target = { digest: encodeDigest(digest), asPart, sharedBytes: BigInt(sharedBytesOf(plan.steps)) };
      try {
        await sendDelta(this.calls, plan, target, upload, isResumable ? { offset, getOffset } : undefined);
        return false;
      } catch (error) {
        if (errorCode(error) === 'already_exists') return true;
        if (errorReason(error) === 'first_edit') refusal = error;
        // The server's next list leaves out the chunk that it has found damaged.
        const hasLostChunk = errorCode(error) === 'corrupt' && plan.steps.some(({ reusesChunks }) => reusesChunks);
        if (hasLostChunk && attempt < damagedBaseAttemptsCountMax) return send(attempt + 1);
        throw error;
      }
    };
    const existed = await orFallBack(send(1), signal);
    if (refusal !== undefined) throw refusal;
    return existed;
  }

  /** `open` is for the one pass over the whole content. */
  async #planBlob(size: number, upload: DeltaUpload, open = upload.open): Promise<PlannedUpload | undefined> {
    if (await this.looksUnrelated(size, upload)) return undefined;
    const listed = size < protocolLimits.editedBlobBytesMin ? [] : await this.#listStored(upload, 'blob');
    const bases = listed.filter((base) => base.chunks.count > 0);
    if (bases.length > 0) return (await planFile(this.#service, size, bases, { ...upload, open }))?.plan;
    // While its digest is unknown, the content may equal a base of its size, which the server then need not read.
    const isLocalFirst = open !== upload.open && listed.some((base) => base.size === size);
    return planUpload(this.#service, size, { ...upload, open, isLocalFirst });
  }

  /** True if a sample of large content shows that no base is worth comparing. Throws only `canceled`. */
  async looksUnrelated(size: number, upload: SampledUpload): Promise<boolean> {
    return (
      size >= (upload.openRange ? sampledSeekableBytesMin : sampledUploadBytesMin) &&
      looksUnrelated(this.#service, size, upload)
    );
  }

  /**
   * Like `uploadBlob`, but stores a file version and returns it, and leaves `looksUnrelated` to the caller. For a delta that is
   * worth resuming it stores nothing, and returns the sender of a session's part. Throws `digest_mismatch` if the content
   * changes, because a whole upload would then store the new content at the old size.
   */
  async uploadFile(
    { name, size, contentType, failIfExists, knownVersion, equalBlob, mayResume }: DeltaFile,
    upload: DeltaUpload,
  ): Promise<AssembleResponse_Result | SessionDelta | undefined> {
    const { signal } = upload;
    const planned = equalBlob
      ? withDigest(planCopy(equalBlob), equalBlob, signal)
      : await this.#planFile(size, upload, mayResume);
    if (planned === undefined) return undefined;
    const { plan, digest, digestField } = planned;
    const checked = { ...upload, check: changeCheck(size, planned, upload) };
    if (plan !== undefined && needsSession(plan, size)) {
      const isVerified = digestField === 'chunksDigest';
      const verification = isVerified ? { chunksDigest: encodeDigest(digest) } : {};
      return {
        isVerified,
        check: checked.check,
        append: async ({ offset, ...part }, onReached) => {
          const target = { session: { offset: BigInt(offset), ...part }, ...verification };
          await assemble(this.calls, plan, target, { ...checked, onSent: undefined, onReached }, offset);
        },
      };
    }
    const file = {
      name,
      failIfExists,
      knownVersion: BigInt(knownVersion),
      idempotencyKey: uniqueName(systemRandom),
      ...(contentType && { contentType }),
    };
    const target = { file, [digestField]: encodeDigest(digest) };
    const stored = plan && (await orFallBack(sendDelta(this.calls, plan, target, checked), signal));
    if (stored !== undefined) return stored;
    await checked.check();
    return undefined;
  }

  /** Looks in the whole store unless a base has half of the file. Throws only `canceled`. */
  async #planFile(size: number, upload: DeltaUpload, mayResume: DeltaFile['mayResume']) {
    const { bases, signal } = upload;
    const savedBy = (planned: FilePlan | undefined) => planned?.plan?.copiedBytes ?? 0;
    const fromBase = bases.length === 0 ? undefined : await orFallBack(this.#planFromBases(size, upload), signal);
    if (size < transferLimits.lookedUpFileBytesMin || 2 * savedBy(fromBase) >= size) return fromBase;
    const server = await orFallBack(called(this.#service.listChunks({}, signal && { signal }), signal), signal);
    const chunking = server && decodeChunking(server.chunking);
    if (chunking === undefined) return fromBase;
    const findMissing = (chunks: readonly Digest[]) => negotiate(this.calls.call, chunks, { asParts: true, signal });
    const fromStore = await orFallBack(planFromStore({ chunking, findMissing, mayResume }, size, upload), signal);
    return savedBy(fromStore) > savedBy(fromBase) ? fromStore : (fromBase ?? fromStore);
  }

  /** If the server lists no stored chunks, the file is compared like a blob. */
  async #planFromBases(size: number, upload: DeltaUpload) {
    const listed = await this.#listStored(upload, 'manifest');
    if (listed.length > 0) return planFile(this.#service, size, listed, upload);
    const compared = await planAndHash(upload, (open) => planUpload(this.#service, size, { ...upload, open }));
    return compared && withDigest(compared.plan, compared.digest, upload.signal);
  }

  async #listStored({ bases, signal }: DeltaUpload, target: StoredContent['kind']): Promise<StoredBase[]> {
    const lists = await Promise.all(
      bases.map((base) => orFallBack(listStoredChunks(this.#service, base, signal, target), signal)),
    );
    return lists.filter((list) => list !== undefined);
  }

  /** False if the server knows of a missing or damaged chunk. Throws if it cannot list the stored chunks. */
  async hasAllChunks(content: StoredContent, signal: AbortSignal | undefined): Promise<boolean> {
    const { chunks } = await listStoredChunks(this.#service, content, signal);
    for (let chunk = 0; chunk < chunks.count; chunk++) if (chunks.isLost(chunk)) return false;
    return true;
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

/** Like any upload, a delta that sends little is one call. The chunks of one without a base may be those of an earlier session. */
function needsSession({ base, copiedBytes }: PlannedUpload, size: number): boolean {
  return base === undefined || size - copiedBytes > protocolLimits.smallFileBytesMax;
}

function isBase({ bases }: DeltaUpload, digest: Digest): boolean {
  return bases.some(({ kind, hash }) => kind === 'blob' && hashesEqual(hash, digest.hash));
}

/** Hashes the content in the pass that lists its chunks. Returns undefined if `makePlan` does not read all of it. */
async function planAndHash(
  upload: DeltaUpload,
  makePlan: (open: DeltaUpload['open']) => Promise<PlannedUpload | undefined>,
): Promise<ComparedBlob | undefined> {
  const ended = new AbortController();
  const isUnchanged = new Error('the content equals its base');
  let digest: Digest | undefined;
  const onHashed = (found: Digest) => {
    digest = found;
    if (isBase(upload, found)) throw isUnchanged;
  };
  try {
    const plan = await makePlan(() =>
      verified(interruptible(piecesOf(upload.open), ended.signal), undefined, onHashed),
    );
    return digest && { plan, digest };
  } catch (error) {
    if (error !== isUnchanged) throw error;
    return digest && { plan: planCopy(digest), digest };
  } finally {
    ended.abort();
  }
}

function withDigest(plan: FilePlan['plan'], digest: Digest, signal: AbortSignal | undefined): FilePlan {
  return { plan, digest, digestField: 'digest', repeat: (source) => digestOf(source, signal) };
}
