// Plans the upload of a file or a blob from the stored chunks of its bases. The server lists the rest only where they differ.

import { yieldTurn } from '../../base/async/interruptible.js';
import { concatBytes } from '../../base/bytes.js';
import { type BlobHash, type Digest, toDigest } from '../../base/digest.js';
import { CairnError } from '../../base/errors.js';
import { transferLimits } from '../../base/limits/transfer.js';
import type { ByteRange } from '../../base/range.js';
import { type Chunking, createCutter } from '../../format/chunk/chunking.js';
import { averageChunkBytes, ChunkList, WholeChunks } from '../../format/delta/chunk-list.js';
import { FileComparison, sampleOf } from '../../format/delta/file-comparison.js';
import { isWorthADelta } from '../../format/delta/plan-delta.js';
import type { ListChunksResponse } from '../../gen/cairn/v1/delta_service_pb.js';
import { createHasher, hashBytes } from '../../lib/blake3/hasher.js';
import { called } from '../transport/called.js';
import type { DeltaUpload, PlannedUpload, StoredContent } from '../transport/delta-calls.js';
import type { FirstRead } from './change-check.js';
import { type DeltaServiceClient, encodeContent } from './compare-chunks.js';
import { piecesOf } from './delta-upload.js';
import { orFallBack } from './fall-back.js';

/** A plan that sends at most this share of the content is not worth the server's reading of another base. */
const goodPlanShareMax = 0.02;

export interface StoredBase {
  readonly base: StoredContent;
  readonly size: number;
  readonly chunks: ChunkList;
  /** How the server cuts the content that is compared with these. */
  readonly chunking: Chunking;
}

export interface FilePlan extends FirstRead {
  /** Undefined if no base shares enough with the content, or the content does not have its size. */
  readonly plan: PlannedUpload | undefined;
  /** The field of Assemble's header that takes the digest. */
  readonly digestField: 'digest' | 'chunksDigest';
}

/** Throws if the server is a tier, or cannot list the chunks of this base. */
export async function listStoredChunks(
  service: DeltaServiceClient,
  base: StoredContent,
  signal: AbortSignal | undefined,
  target: StoredContent['kind'] = base.kind,
): Promise<StoredBase> {
  const pages: Uint8Array[] = [];
  for (let start = 0, count = 0; count <= transferLimits.storedChunksCountMax;) {
    const call = service.listChunks({ content: encodeContent(base), start: BigInt(start) }, signal && { signal });
    const { chunks, sizeBytes, chunking: ofFiles, blobAverageBytes } = await called(call, signal);
    const chunking = decodeChunking(target === 'blob' ? { case: 'averageBytes', value: blobAverageBytes } : ofFiles);
    if (chunking === undefined) break;
    const page = new ChunkList(chunks);
    pages.push(chunks);
    start += page.bytes;
    count += page.count;
    if (page.count > 0 && start < sizeBytes) continue;
    return { base, size: Number(sizeBytes), chunks: new ChunkList(concatBytes(pages)), chunking };
  }
  throw impossibleList();
}

export function decodeChunking({ case: kind, value }: ListChunksResponse['chunking']): Chunking | undefined {
  if (!value) return undefined;
  return kind === 'fixedBytes' ? { kind: 'fixed', chunkBytes: value } : { kind: 'fastcdc', averageBytes: value };
}

/** Returns undefined without reading the content if every base is too small. */
export async function planFile(
  service: DeltaServiceClient,
  size: number,
  bases: readonly StoredBase[],
  upload: DeltaUpload,
): Promise<FilePlan | undefined> {
  const { signal } = upload;
  const averageBytes = averageChunkBytes(size);
  const candidates = bases
    .filter((base) => isWorthADelta(base.size, size))
    .map(({ base, chunks, size }) => ({ base, chunks, comparison: new FileComparison(chunks, size, averageBytes) }));
  if (candidates.length === 0) return undefined;
  const unplanned = await firstPass(upload, bases[0]!.chunking, (chunk, hash) => {
    for (const { comparison } of candidates) comparison.add(chunk, hash);
  });
  if (unplanned.digest.size !== size) return unplanned;
  let plan: PlannedUpload | undefined;
  for (const { base, chunks, comparison } of candidates.sort((a, b) => a.comparison.gapBytes - b.comparison.gapBytes)) {
    // If the server finds damage in the ranges, the stored chunks are still of use.
    const list = async (ranges: readonly ByteRange[]) =>
      (await orFallBack(listRanges(service, base, ranges, averageBytes, signal), signal)) ??
      new ChunkList(new Uint8Array(0));
    const spare = comparison.rangesToList();
    // Windows of a whole base are not cut where the content is, so they could miss a repeating pattern altogether.
    const windows = chunks.count === 0 ? [] : sampleOf(spare, averageBytes);
    const ranges = windows.length === 0 || comparison.resembles(await list(windows), windows.length) ? spare : [];
    const next = comparison.plan(ranges, await list(ranges));
    if (plan === undefined || next.copiedBytes > plan.copiedBytes) plan = { base, ...next };
    if (size - plan.copiedBytes <= goodPlanShareMax * size) break;
  }
  return plan !== undefined && isWorthADelta(plan.copiedBytes, size) ? { ...unplanned, plan } : unplanned;
}

type OnChunk = (chunk: Uint8Array, hash: BlobHash) => void;

/** Reads the whole content. The result has no plan yet. */
export async function firstPass(upload: DeltaUpload, chunking: Chunking, onChunk: OnChunk): Promise<FilePlan> {
  return {
    plan: undefined,
    digest: await hashChunks(upload, chunking, onChunk),
    digestField: 'chunksDigest',
    repeat: (source) => hashChunks({ open: () => source, signal: upload.signal }, chunking, () => {}),
  };
}

/** Reads the content, and returns its size with the hash of its chunks' hashes. */
export async function hashChunks(
  { open, signal }: Pick<DeltaUpload, 'open' | 'signal'>,
  chunking: Chunking,
  onChunk: OnChunk,
): Promise<Digest> {
  const chunks = new WholeChunks(createCutter(chunking), transferLimits.listedChunkBytesMax);
  const hasher = createHasher();
  let size = 0;
  const add = (chunk: Uint8Array) => {
    const hash = hashBytes(chunk);
    hasher.update(hash);
    size += chunk.length;
    onChunk(chunk, hash);
    return yieldTurn(signal);
  };
  try {
    for await (const piece of piecesOf(open)) for (const chunk of chunks.push(piece)) await add(chunk);
    for (const chunk of chunks.finish()) await add(chunk);
  } catch (error) {
    hasher.discard();
    throw error;
  }
  return toDigest(hasher.digest().hash, size);
}

export async function listRanges(
  service: DeltaServiceClient,
  base: StoredContent,
  all: readonly ByteRange[],
  averageBytes: number,
  signal: AbortSignal | undefined,
): Promise<ChunkList> {
  const left = all.map((range) => ({ ...range }));
  const pages: Uint8Array[] = [];
  for (let first = 0; first < left.length;) {
    const ranges = left
      .slice(first, first + transferLimits.deltaStepsCountMax)
      .map(({ start, end }) => ({ start: BigInt(start), length: BigInt(end - start) }));
    const call = service.listChunks({ content: encodeContent(base), averageBytes, ranges }, signal && { signal });
    const page = new ChunkList((await called(call, signal)).chunks);
    if (page.count === 0) throw impossibleList();
    for (let chunk = 0; chunk < page.count; chunk++) {
      const [range, length] = [left[first], page.lengthOf(chunk)];
      if (range === undefined) throw impossibleList();
      range.start += length;
      if (range.start === range.end) first++;
      // This bounds the list, whatever the server sends.
      else if (range.start > range.end || length < averageBytes / 4) throw impossibleList();
    }
    pages.push(page.rows);
  }
  return new ChunkList(concatBytes(pages));
}

function impossibleList(): CairnError {
  return new CairnError('corrupt', 'the server sent an impossible chunk list');
}
