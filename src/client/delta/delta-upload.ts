// Uploads content as a delta. The first pass over the content lists its chunks, and the second sends those that the
// base lacks. The server checks the digest of the result, so content that changes in between is never stored.

import type { MessageInitShape } from '@bufbuild/protobuf';
import { concatBytes } from '../../base/bytes.js';
import type { Digest } from '../../base/digest.js';
import { CairnError } from '../../base/errors.js';
import { clientLimits } from '../../base/limits/client.js';
import { transferLimits } from '../../base/limits/transfer.js';
import { mib } from '../../base/units.js';
import { PieceReader } from '../../format/delta/piece-reader.js';
import { type Delta, type DeltaStep, isWorthADelta, planDelta } from '../../format/delta/plan-delta.js';
import type {
  AssembleRequest_HeaderSchema,
  AssembleRequestSchema,
  AssembleResponse_Result,
} from '../../gen/cairn/v1/delta_service_pb.js';
import { streamed } from '../transport/called.js';
import type { DeltaUpload, StoredContent } from '../transport/delta-calls.js';
import { isBrokenConnection, toCairnError } from '../transport/error-codes.js';
import { encodeDigest } from '../transport/wire.js';
import { type DeltaServiceClient, encodeContent, listBothSides } from './compare-chunks.js';

/** Bytes of content that a client describes per Assemble message, so that the server never waits long for the next. */
const deltaMessageSpanBytesMax = 64 * mib;
/** Consecutive attempts at a delta upload that break without progress, before the client uploads the whole content. */
const deltaUploadsCountMax = 2;

type Header = MessageInitShape<typeof AssembleRequest_HeaderSchema>;
type Request = MessageInitShape<typeof AssembleRequestSchema>;

export interface PlannedUpload extends Delta {
  readonly base: StoredContent;
}

/** Returns undefined if no base shares enough with the content, or the content does not have that size. */
export async function planUpload(
  service: DeltaServiceClient,
  size: number,
  { bases, open, signal }: DeltaUpload,
): Promise<PlannedUpload | undefined> {
  const lists = await listBothSides(service, { targetBytes: size, local: piecesOf(open), stored: bases, signal });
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
    steps: [{ chunk: 0, start: 0, length: size, baseStart: 0 }],
    copiedBytes: size,
  };
}

/** How many bytes of a blob the server has from interrupted uploads: before the first attempt, and on request. */
interface Resumption {
  readonly offset: number;
  getOffset(): Promise<number>;
}

/** Calls Assemble, and calls it again if the connection breaks. Attempts that make progress are not counted. */
export async function sendDelta(
  service: DeltaServiceClient,
  { base, steps, copiedBytes }: PlannedUpload,
  { digest, ...target }: { readonly digest: Digest } & Pick<Header, 'asPart' | 'file'>,
  { open, copiesMin = 0, onSent, onReused, signal }: DeltaUpload,
  resumption?: Resumption,
): Promise<AssembleResponse_Result> {
  const header = { ...target, digest: encodeDigest(digest), base: encodeContent(base), copiesMin };
  let offset = resumption?.offset ?? 0;
  let furthest = offset;
  for (let failures = 0; ; ) {
    // A step is repeated whole. The server skips what it has.
    const rest = steps.filter(({ start, length }) => start + length > offset);
    const resumeOffset = BigInt(rest[0]?.start ?? digest.size);
    const content = new PieceReader(piecesOf(open));
    try {
      const requests = requestsOf({ ...header, ...(resumption && { resumeOffset }) }, rest, content, onSent);
      const result = await resultOf(streamed((options) => service.assemble(requests, options), signal));
      onReused?.(copiedBytes);
      return result;
    } catch (error) {
      if (!isBrokenConnection(toCairnError(error))) throw error;
      offset = (await resumption?.getOffset()) ?? 0;
      failures = offset > furthest ? 0 : failures + 1;
      furthest = Math.max(furthest, offset);
      if (failures === deltaUploadsCountMax) throw error;
    } finally {
      // The source may be stalled, so do not wait for it.
      content.close().catch(() => {});
    }
  }
}

/** Reads a stream of keepalives that ends with a result. */
export async function resultOf<Result>(responses: AsyncIterable<{ result?: Result | undefined }>): Promise<Result> {
  let last: Result | undefined;
  for await (const { result } of responses) last = result;
  if (last === undefined) throw new CairnError('internal', 'the response has no result');
  return last;
}

async function* requestsOf(
  header: Header,
  all: readonly DeltaStep[],
  content: PieceReader,
  onSent: DeltaUpload['onSent'],
): AsyncGenerator<Request> {
  yield { header };
  const lastSent = all.findLast(({ baseStart }) => baseStart === undefined)?.start ?? -1;
  if (lastSent >= 0) for await (const _skipped of content.take(all[0]!.start));
  for (const steps of inMessages(all)) {
    const pieces: Uint8Array[] = [];
    for (const { start, length, baseStart } of steps) {
      if (start > lastSent) break;
      // The source may reuse its buffer, so the pieces are copied.
      for await (const piece of content.take(length)) if (baseStart === undefined) pieces.push(new Uint8Array(piece));
    }
    const data = concatBytes(pieces);
    yield { steps: steps.map(encodeStep), data };
    onSent?.(data.length);
  }
}

function* inMessages(all: readonly DeltaStep[]): Generator<DeltaStep[]> {
  let steps: DeltaStep[] = [];
  let dataBytes = 0;
  for (const step of all) {
    steps.push(step);
    if (step.baseStart === undefined) dataBytes += step.length;
    const isFull =
      steps.length === transferLimits.deltaStepsCountMax ||
      2 * dataBytes > transferLimits.deltaStepBytesMax ||
      step.start - steps[0]!.start >= deltaMessageSpanBytesMax;
    if (!isFull) continue;
    yield steps;
    [steps, dataBytes] = [[], 0];
  }
  if (steps.length > 0) yield steps;
}

function encodeStep({ length, baseStart }: DeltaStep) {
  return { length: BigInt(length), ...(baseStart !== undefined && { baseStart: BigInt(baseStart) }) };
}

/** Slices bytes in memory, so that no consumer blocks the event loop for long. */
export async function* piecesOf(open: DeltaUpload['open']): AsyncGenerator<Uint8Array> {
  const source = await open();
  if (!(source instanceof Uint8Array)) return yield* source;
  for (let at = 0; at < source.length; at += clientLimits.uploadChunkBytes) {
    yield source.subarray(at, at + clientLimits.uploadChunkBytes);
  }
}
