// DeltaService.Assemble: builds a blob or a file version from ranges of a base and bytes from the client, and stores it
// like any other upload. Each message is validated before any of its steps runs. The size of the base bounds how much
// a request can make the server read and write beyond what the client sends. A file without a base names stored chunks
// instead, which the server does not write.

import type { Message } from '@bufbuild/protobuf';
import type { Digest } from '../../../base/digest.js';
import { CairnError } from '../../../base/errors.js';
import { protocolLimits } from '../../../base/limits/protocol.js';
import { transferLimits } from '../../../base/limits/transfer.js';
import { type ByteRange, resolveRange } from '../../../base/range.js';
import { PieceReader } from '../../../format/delta/piece-reader.js';
import type {
  AssembleRequest,
  AssembleRequest_Header,
  AssembleRequest_Step,
  AssembleResponse_Result,
} from '../../../gen/cairn/v1/delta_service_pb.js';
import { verified } from '../../../lib/blake3/verified.js';
import type { FilePiece } from '../../../names/file/chunk-writer.js';
import type { NamedFiles } from '../../../names/file/named-files.js';
import type { OpenFileDeps } from '../../../names/file/open-file.js';
import type { UploadOptions } from '../../../names/file/pending-version.js';
import { uploadChanges } from '../../../names/file/upload-changes.js';
import { BasePiece } from '../../../savings/stored-piece.js';
import { authorizeName, type Principal } from '../../auth/principal.js';
import { quotaOfCaller } from '../../auth/write-quota.js';
import { writerOf } from '../../auth/writers.js';
import type { BlobDeps } from '../blobs/blob-deps.js';
import { fromDigestMessage } from '../blobs/digest-message.js';
import { refuseTooMany } from '../blobs/missing-digests.js';
import { refuseExcess, refuseOversized, type UploadDeps, writeUpload } from '../blobs/upload.js';
import { untilAborted } from '../call/until-aborted.js';
import { chunkPieces, storeForEdit } from './edited-blob.js';
import { openSessionPart, type SessionPartDeps } from './session-part.js';
import { namedChunks, reusableChunks, sha256Bytes, spotChecked } from './stored-chunks.js';
import { appendRange, type ContentDeps, findContent, type StoredContent } from './stored-content.js';

export interface AssembleDeps
  extends ContentDeps,
    UploadDeps,
    Pick<BlobDeps, 'outboards'>,
    Pick<SessionPartDeps, 'sessions'> {
  readonly files: Pick<NamedFiles, 'upload' | 'beginVersion' | 'chunking'> & Pick<OpenFileDeps, 'hold'>;
}

type Assembled = Partial<Omit<AssembleResponse_Result, keyof Message>>;

const noBase: StoredContent = { key: '', size: 0, async *read() {} };

export async function assemble(
  deps: AssembleDeps,
  requests: AsyncIterable<AssembleRequest>,
  signal: AbortSignal,
  principal: Principal,
): Promise<Assembled> {
  const messages = untilAborted(requests, signal);
  const header = headerOf((await messages.next()).value);
  if (header.session !== undefined) {
    const part = await openSessionPart(deps, header, header.session, { principal, signal });
    const base = header.base === undefined ? noBase : await findContent(deps, header.base, signal);
    const check = new StepCheck(base, part, Number(header.resumeOffset ?? 0));
    const endHold = base.manifest && deps.files.hold(base.manifest.root);
    await part.append(filePieces(deps, messages, base, check, signal)).finally(endHold);
    return {};
  }
  if (header.file !== undefined) authorizeName(principal, 'write', header.file.name);
  const { chunksDigest } = header;
  if (chunksDigest !== undefined && (header.file === undefined || header.digest !== undefined)) {
    throw invalid('chunks_digest is allowed only for a file, and in place of digest');
  }
  const digest = fromDigestMessage(chunksDigest ?? header.digest);
  if (chunksDigest === undefined) refuseOversized(digest);
  const { file, asPart, resumeOffset } = header;
  if (file !== undefined && resumeOffset !== undefined) throw invalid('resume_offset is not allowed for a file');
  const start = Number(resumeOffset ?? 0);
  const base = chunksDigest && header.base === undefined ? noBase : await findContent(deps, header.base, signal);
  const check = new StepCheck(base, digest, start);
  const copiesMin = header.copiesMin || undefined;
  const { manifest } = base;
  const endHold = manifest && deps.files.hold(manifest.root);
  if (file === undefined) {
    const store = storeForEdit(deps, digest, base, Number(header.sharedBytes));
    const pieces = assembled(messages, base, check, chunkPieces(deps.store, base, signal));
    const write = () =>
      writeUpload({ ...deps, store }, digest, pieces, {
        signal,
        copiesMin,
        quota: quotaOfCaller(principal),
        collectable: asPart || undefined,
        resumption: resumeOffset === undefined ? undefined : { principal, start },
      }).finally(endHold);
    // In a cache, the new chunks may evict their own base.
    const { keptUntilMs, copies } = await (store !== deps.store && base.whileOpen ? base.whileOpen(write) : write());
    return { keptUntilMs, copies };
  }
  const options = {
    signal,
    copiesMin,
    expectedSize: digest.size,
    contentType: file.contentType,
    writer: writerOf(principal),
    ifExists: file.failIfExists ? 'fail' : 'version',
    skipsIfEqualAfter: base === noBase ? undefined : Number(file.knownVersion),
    idempotencyKey: file.idempotencyKey || undefined,
    when: undefined,
    expectedSha256: undefined,
    s3Headers: undefined,
  } satisfies Required<UploadOptions>;
  const storing = chunksDigest
    ? uploadChanges(deps, file.name, filePieces(deps, messages, base, check, signal), digest, options)
    : deps.files.upload(file.name, verified(assembled<never>(messages, base, check, refuseReuse), digest), options);
  const { fileId, version, createdAt, modifiedAt, chunkCount } = await storing.finally(endHold);
  const times = { createdMs: BigInt(createdAt), modifiedMs: BigInt(modifiedAt) };
  return { fileId, version: BigInt(version), chunkCount: BigInt(chunkCount), ...times };
}

/** Runs the steps of a file that may keep stored chunks. */
function filePieces(
  { store }: AssembleDeps,
  messages: AsyncIterable<AssembleRequest>,
  base: StoredContent,
  check: StepCheck,
  signal: AbortSignal,
): AsyncGenerator<FilePiece> {
  const reuse = base.manifest ? reusableChunks(store, base.manifest, signal) : refuseReuse;
  const named = ({ chunks, chunkSha256s }: AssembleRequest_Step) =>
    namedChunks(store, chunks.map(fromDigestMessage), chunkSha256s, signal);
  return spotChecked(store, assembled<FilePiece>(messages, base, check, reuse, named));
}

function refuseReuse(): never {
  throw invalid('for a file, reuses_chunks requires chunks_digest, and a base with stored chunks');
}

function refuseChunks(): never {
  throw invalid('chunks are allowed only for a file that has chunks_digest and no base');
}

function headerOf(first: AssembleRequest | undefined): AssembleRequest_Header {
  if (first?.header !== undefined && first.steps.length === 0 && first.data.length === 0) return first.header;
  throw new CairnError('invalid_argument', 'the first message must have a header and nothing else');
}

/** Runs the steps of all messages. */
async function* assembled<Reused>(
  messages: AsyncIterable<AssembleRequest>,
  base: StoredContent,
  check: StepCheck,
  reuse: (range: ByteRange) => AsyncIterable<Reused>,
  named: (step: AssembleRequest_Step) => Promise<Reused> = refuseChunks,
): AsyncGenerator<Uint8Array | Reused> {
  for await (const message of messages) {
    const copied = new PieceReader(base.read(check.copiesOf(message)));
    try {
      let dataAt = 0;
      for (const step of message.steps) {
        const { length, baseStart, reusesChunks, chunks } = step;
        if (chunks.length > 0) yield await named(step);
        else if (reusesChunks) yield* reuse(resolveRange(base.size, baseStart!, length));
        else if (baseStart !== undefined) yield* withOffsets(copied.take(Number(length)), Number(baseStart));
        else {
          yield message.data.subarray(dataAt, dataAt + Number(length));
          dataAt += Number(length);
        }
      }
    } finally {
      await copied.close();
    }
  }
}

/** Tells an edited blob where in its base the pieces are. */
async function* withOffsets(pieces: AsyncIterable<Uint8Array>, start: number): AsyncGenerator<BasePiece> {
  let baseStart = start;
  for await (const piece of pieces) {
    const { length } = piece;
    yield new BasePiece(piece, baseStart);
    baseStart += length;
  }
}

/** Validates the messages of one call, in order. */
class StepCheck {
  #contentBytes: number;
  #readBytes = 0;
  #copiedBytes = 0;
  #chunksCount = 0;

  constructor(
    private readonly base: StoredContent,
    private readonly digest: Pick<Digest, 'size'>,
    start: number,
  ) {
    this.#contentBytes = start;
  }

  /** Returns the ranges of the base that must be read for the message. */
  copiesOf({ header, steps, data }: AssembleRequest): ByteRange[] {
    if (header !== undefined || steps.length === 0) throw invalid('every later message must have steps and no header');
    refuseTooMany(steps.length, transferLimits.deltaStepsCountMax, 'steps');
    const copies: ByteRange[] = [];
    let dataBytes = 0;
    for (const step of steps) {
      const { length, baseStart, reusesChunks } = step;
      if (reusesChunks && baseStart === undefined) throw invalid('reuses_chunks requires base_start');
      if (length === 0n) throw invalid('a step must not be empty');
      this.#contentBytes += Number(length);
      refuseExcess(this.digest, this.#contentBytes);
      if (step.chunks.length > 0) this.#checkChunks(step);
      else if (baseStart === undefined) dataBytes += Number(length);
      else if (reusesChunks) this.#copy(baseStart, length);
      else appendRange(copies, this.#copy(baseStart, length));
    }
    if (dataBytes !== data.length) throw invalid(`the steps take ${dataBytes} bytes of data, not ${data.length}`);
    for (const { start, end } of copies) this.#readBytes += end - start;
    if (this.#readBytes > protocolLimits.blobBytesMax) {
      throw new CairnError(
        'too_large',
        `chunks, and copies without reuses_chunks, must not exceed ${protocolLimits.blobBytesMax} bytes`,
      );
    }
    return copies;
  }

  #checkChunks({ chunks, chunkSha256s, length, baseStart }: AssembleRequest_Step): void {
    const { deltaCopyBytesMin, listedChunkBytesMax, deltaStepsCountMax, storedChunksCountMax } = transferLimits;
    if (this.base !== noBase || baseStart !== undefined) refuseChunks();
    refuseTooMany(chunks.length, deltaStepsCountMax, 'chunks of one step');
    if (chunkSha256s.length !== 0 && chunkSha256s.length !== sha256Bytes * chunks.length)
      throw invalid(`chunk_sha256s must have ${sha256Bytes} bytes for each chunk`);
    this.#chunksCount += chunks.length;
    refuseTooMany(this.#chunksCount, storedChunksCountMax, 'chunks');
    this.#readBytes += Number(length);
    let end = this.#contentBytes - Number(length);
    for (const { size } of chunks.map(fromDigestMessage)) {
      end += size;
      if (size > listedChunkBytesMax || size < (end === this.digest.size ? 1 : deltaCopyBytesMin)) {
        throw invalid(`a chunk has ${size} bytes, not ${deltaCopyBytesMin} to ${listedChunkBytesMax}`);
      }
    }
    if (end !== this.#contentBytes) throw invalid('the sizes of the chunks must add up to the length of their step');
  }

  #copy(start: bigint, length: bigint): ByteRange {
    const { deltaCopyBytesMin, deltaCopyFactorMax } = transferLimits;
    const range = resolveRange(this.base.size, start, length);
    if (length < deltaCopyBytesMin && this.#contentBytes < this.digest.size) {
      throw invalid(`only the last step may copy fewer than ${deltaCopyBytesMin} bytes`);
    }
    this.#copiedBytes += Number(length);
    if (this.#copiedBytes > deltaCopyFactorMax * this.base.size) {
      throw new CairnError('too_large', `the copies must not exceed ${deltaCopyFactorMax} times the size of the base`);
    }
    return range;
  }
}

function invalid(message: string): CairnError {
  return new CairnError('invalid_argument', message);
}
