// Uploads content as a delta. The first pass over the content lists its chunks, and the second sends those that the
// base lacks. The server checks the digest of the result, so content that changes in between is never stored.

import type { MessageInitShape } from '@bufbuild/protobuf';
import { createClient } from '@connectrpc/connect';
import { yieldTurn } from '../../base/async/interruptible.js';
import { concatBytes } from '../../base/bytes.js';
import type { Digest } from '../../base/digest.js';
import { CairnError } from '../../base/errors.js';
import { clientLimits } from '../../base/limits/client.js';
import { transferLimits } from '../../base/limits/transfer.js';
import { mib } from '../../base/units.js';
import { PieceReader } from '../../format/delta/piece-reader.js';
import { isWorthADelta, planDelta, type Step } from '../../format/delta/plan-delta.js';
import {
  type AssembleRequest_HeaderSchema,
  type AssembleRequestSchema,
  type AssembleResponse_Result,
  DeltaService,
} from '../../gen/cairn/v1/delta_service_pb.js';
import { type Failover, resumeUpload } from '../blobs/resume-upload.js';
import { transportOver } from '../grpc/connect-transport.js';
import type { GrpcCalls } from '../grpc/grpc-connection.js';
import { streamed } from '../transport/called.js';
import type { DeltaUpload, PlannedUpload } from '../transport/delta-calls.js';
import { isBrokenConnection, toCairnError } from '../transport/error-codes.js';
import { encodeDigest } from '../transport/wire.js';
import { type Comparison, type DeltaServiceClient, encodeContent, listBothSides } from './compare-chunks.js';

/** Bytes of content that a client describes per Assemble message, so that the server never waits long for the next. */
const deltaMessageSpanBytesMax = 64 * mib;
/** A shorter distance between two runs of content is read, which costs less than to open the content again. */
const seekBytesMin = mib / 4;

type Header = MessageInitShape<typeof AssembleRequest_HeaderSchema>;
type Target = Pick<Header, 'digest' | 'chunksDigest' | 'asPart' | 'sharedBytes' | 'file' | 'session' | 'copiesMin'>;
type Request = MessageInitShape<typeof AssembleRequestSchema>;

/** Returns undefined if no base shares enough with the content, or the content does not have that size. */
export async function planUpload(
  service: DeltaServiceClient,
  size: number,
  { bases, open, signal, isLocalFirst }: DeltaUpload & Pick<Comparison, 'isLocalFirst'>,
): Promise<PlannedUpload | undefined> {
  const lists = await listBothSides(service, {
    targetBytes: size,
    local: piecesOf(open),
    stored: bases,
    signal,
    isLocalFirst,
  });
  if (lists?.local.bytes !== size) return undefined;
  const best = lists.stored
    .map(({ content, list }) => ({ base: content, ...planDelta(list, lists.local) }))
    .reduce((best, plan) => (plan.copiedBytes > best.copiedBytes ? plan : best));
  return isWorthADelta(best.copiedBytes, size) ? best : undefined;
}

/** The plan for content that equals a stored blob. */
export function planCopy({ hash, size }: Digest): PlannedUpload {
  return {
    base: { kind: 'blob', hash },
    steps: [{ start: 0, length: size, baseStart: 0 }],
    copiedBytes: size,
  };
}

/** How many bytes of a blob the server has from interrupted uploads: before the first attempt, and on request. */
interface Resumption {
  readonly offset: number;
  getOffset(open: GrpcCalls['open']): Promise<number>;
}

interface CheckedUpload extends DeltaUpload {
  /** Runs before the last message, so the server stores no version if it throws. */
  readonly check?: () => Promise<void>;
  /** Called with the end of each message in the content. */
  readonly onReached?: ((offset: number) => void) | undefined;
}

/** Calls Assemble, with the retries of a whole upload. */
export function sendDelta(
  { call, failover }: Pick<GrpcCalls, 'call'> & { readonly failover: Failover },
  plan: PlannedUpload,
  target: Target,
  upload: CheckedUpload,
  resumption?: Resumption,
): Promise<AssembleResponse_Result> {
  const { copiesMin = 0, signal } = upload;
  const send = (open: GrpcCalls['open'], offset = resumption?.offset ?? 0) =>
    assemble({ call, open }, plan, { ...target, copiesMin }, upload, resumption && offset);
  const getOffset = resumption?.getOffset ?? (async () => 0);
  const sendAll = () => resumeUpload(failover, { send, getOffset, hasSourceFailed: () => false, signal });
  return sendAll().catch((error: unknown) => {
    // Even a client without retries repeats the call once. If only the response was lost, a whole upload would add a second version.
    if (failover.retryCount > 0 || !isBrokenConnection(toCairnError(error))) throw error;
    return sendAll();
  });
}

/** Makes one call of Assemble. With an `offset`, it leaves out the steps that end before it. */
export async function assemble(
  calls: Pick<GrpcCalls, 'call' | 'open'>,
  { base, steps, copiedBytes }: PlannedUpload,
  target: Target,
  upload: CheckedUpload,
  offset: number | undefined,
): Promise<AssembleResponse_Result> {
  const service = createClient(DeltaService, transportOver(calls));
  // A step is repeated whole. The server skips what it has.
  const rest = steps.filter(({ start, length }) => start + length > (offset ?? 0));
  const resumption = offset === undefined ? {} : { resumeOffset: BigInt(rest[0]?.start ?? offset) };
  const header = { ...target, ...(base && { base: encodeContent(base) }), ...resumption };
  const read = stepsToRead(rest, upload);
  const content = new PieceReader(readRuns(upload, read));
  let checking: Promise<void> | undefined;
  const beforeLast = () => {
    checking = upload.check?.();
    return checking;
  };
  try {
    const requests = requestsOf(header, rest, new Set(read), content, { ...upload, beforeLast });
    const result = await resultOf(streamed((options) => service.assemble(requests, options), upload.signal));
    upload.onReused?.(copiedBytes);
    return result;
  } catch (error) {
    // The server may stop waiting for a check that reads a large file. The next check is quick.
    await checking;
    throw toCairnError(error, upload.signal);
  } finally {
    // The source may be stalled, so do not wait for it.
    content.close().catch(() => {});
  }
}

/** Reads a stream of keepalives that ends with a result. */
export async function resultOf<Result>(responses: AsyncIterable<{ result?: Result | undefined }>): Promise<Result> {
  let last: Result | undefined;
  for await (const { result } of responses) last = result;
  if (last === undefined) throw new CairnError('internal', 'the response has no result');
  return last;
}

function isSent({ baseStart, chunks }: Step): boolean {
  return baseStart === undefined && chunks === undefined;
}

/** Content that cannot seek is read in step with the messages, so that the server never waits for a long skip. */
function stepsToRead(steps: readonly Step[], { openRange }: DeltaUpload): Step[] {
  return openRange ? steps.filter(isSent) : steps.slice(0, steps.findLastIndex(isSent) + 1);
}

async function* requestsOf(
  header: Header,
  all: readonly Step[],
  isRead: ReadonlySet<Step>,
  content: PieceReader,
  {
    onSent,
    onReached,
    beforeLast,
  }: Pick<CheckedUpload, 'onSent' | 'onReached'> & { beforeLast(): Promise<void> | undefined },
): AsyncGenerator<Request> {
  yield { header };
  for (const steps of inMessages(all)) {
    const pieces: Uint8Array[] = [];
    for (const step of steps) {
      if (!isRead.has(step)) continue;
      // The source may reuse its buffer, so the pieces are copied.
      for await (const piece of content.take(step.length)) if (isSent(step)) pieces.push(new Uint8Array(piece));
    }
    const data = concatBytes(pieces);
    if (steps.at(-1) === all.at(-1)) await beforeLast();
    yield { steps: steps.map(encodeStep), data };
    onSent?.(data.length);
    onReached?.(steps.at(-1)!.start + steps.at(-1)!.length);
  }
}

function* inMessages(all: readonly Step[]): Generator<Step[]> {
  let steps: Step[] = [];
  let [dataBytes, chunksCount] = [0, 0];
  for (const step of all) {
    steps.push(step);
    if (isSent(step)) dataBytes += step.length;
    chunksCount += step.chunks?.length ?? 0;
    const isFull =
      steps.length + chunksCount >= transferLimits.deltaStepsCountMax ||
      2 * dataBytes > transferLimits.deltaStepBytesMax ||
      step.start - steps[0]!.start >= deltaMessageSpanBytesMax;
    if (!isFull) continue;
    yield steps;
    [steps, dataBytes, chunksCount] = [[], 0, 0];
  }
  if (steps.length > 0) yield steps;
}

function encodeStep({ length, baseStart, reusesChunks, chunks = [] }: Step) {
  return {
    length: BigInt(length),
    reusesChunks: reusesChunks ?? false,
    chunks: chunks.map(({ digest }) => encodeDigest(digest)),
    chunkSha256s: concatBytes(chunks.map(({ sha256 }) => sha256)),
    ...(baseStart !== undefined && { baseStart: BigInt(baseStart) }),
  };
}

/** Yields the bytes of ascending runs of the content. It skips what lies between them, by seeking if it can. */
export async function* readRuns(
  { open, openRange, signal }: Pick<DeltaUpload, 'open' | 'openRange' | 'signal'>,
  runs: readonly Pick<Step, 'start' | 'length'>[],
): AsyncGenerator<Uint8Array> {
  const endOf = (index: number) => runs[index]!.start + runs[index]!.length;
  for (let first = 0, next = 1; first < runs.length; first = next++) {
    while (next < runs.length && (!openRange || runs[next]!.start - endOf(next - 1) < seekBytesMin)) next++;
    const from = openRange ? runs[first]!.start : 0;
    const content = new PieceReader(piecesOf(openRange ? () => openRange(from, endOf(next - 1)) : open));
    try {
      let at = from;
      for (const { start, length } of runs.slice(first, next)) {
        for await (const _skipped of content.take(start - at)) await yieldTurn(signal);
        yield* content.take(length);
        at = start + length;
      }
    } finally {
      await content.close();
    }
  }
}

/** Slices bytes in memory, so that no consumer blocks the event loop for long. */
export async function* piecesOf(open: DeltaUpload['open']): AsyncGenerator<Uint8Array> {
  const source = await open();
  if (!(source instanceof Uint8Array)) return yield* source;
  for (let at = 0; at < source.length; at += clientLimits.uploadChunkBytes) {
    yield source.subarray(at, at + clientLimits.uploadChunkBytes);
  }
}
