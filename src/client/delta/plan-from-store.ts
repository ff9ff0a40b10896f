// Plans the upload of a file that has no base, from the chunks that the server has stored for any other content. A sample
// comes first, so that unrelated content costs two small calls and no pass over the file.

import { type BlobHash, type Digest, digestKey, toDigest } from '../../base/digest.js';
import { transferLimits } from '../../base/limits/transfer.js';
import { mib } from '../../base/units.js';
import type { Chunking } from '../../format/chunk/chunking.js';
import { isWorthADelta, type Step } from '../../format/delta/plan-delta.js';
import { called } from '../transport/called.js';
import type { DeltaUpload } from '../transport/delta-calls.js';
import type { DeltaServiceClient } from './compare-chunks.js';
import { readRuns } from './delta-upload.js';
import { decodeChunking, type FilePlan, firstPass, hashChunks } from './plan-file.js';

/** A sample has the square root of the content's size in these units as its number of windows, but at least two. */
const sampleUnitBytes = 8 * mib;
/** The chunks of a sample that the server must have. A single one may be empty space. */
const sampleMatchesCountMin = 2;
/** Stored chunks are merged into steps of up to this size. */
const storedStepBytesMax = 64 * mib;

export interface StoreLookup {
  readonly service: DeltaServiceClient;
  findMissing(chunks: readonly Digest[]): Promise<readonly Digest[]>;
  /** Whether an interrupted upload may have stored the chunks. The client then resumes that, and plans nothing. */
  mayResume(): Promise<boolean>;
}

/** Returns undefined if it has read only a sample. Throws if the server is too old, or refuses the caller. */
export async function planFromStore(
  { service, findMissing, mayResume }: StoreLookup,
  size: number,
  upload: DeltaUpload,
): Promise<FilePlan | undefined> {
  const { signal } = upload;
  const chunking = decodeChunking((await called(service.listChunks({}, signal && { signal }), signal)).chunking);
  if (chunking === undefined) return undefined;
  const chunks: Digest[] = [];
  const add = (chunk: Uint8Array, hash: BlobHash) => chunks.push(toDigest(hash, chunk.length));
  const findStored = async () => {
    const missing = new Set((await findMissing(chunks)).map(digestKey));
    return new Set(chunks.map(digestKey).filter((key) => !missing.has(key)));
  };
  for (const window of sampleWindows(size, chunking)) {
    await hashChunks({ open: () => readRuns(upload, [window]), signal }, chunking, add);
  }
  if ((await findStored()).size < sampleMatchesCountMin || (await mayResume())) return undefined;
  chunks.length = 0;
  const unplanned = await firstPass(upload, chunking, add);
  if (unplanned.digest.size !== size) return unplanned;
  const steps = stepsOf(chunks, await findStored());
  const copiedBytes = steps.reduce((sum, step) => sum + (step.chunks ? step.length : 0), 0);
  return isWorthADelta(copiedBytes, size) ? { ...unplanned, plan: { base: undefined, steps, copiedBytes } } : unplanned;
}

/** A window spans several chunks, because its first cuts differ from those of a pass that began earlier. */
function sampleWindows(size: number, chunking: Chunking): Pick<Step, 'start' | 'length'>[] {
  const length =
    transferLimits.sampleWindowChunksCount * (chunking.kind === 'fixed' ? chunking.chunkBytes : chunking.averageBytes);
  const count = Math.max(2, Math.floor(Math.sqrt(size / sampleUnitBytes)));
  const spacing = length * Math.max(1, Math.floor(size / count / length));
  return Array.from({ length: Math.min(count, Math.floor(size / length)) }, (_, index) => ({
    start: index * spacing,
    length,
  }));
}

function stepsOf(chunks: readonly Digest[], storedKeys: ReadonlySet<string>): Step[] {
  const steps: { start: number; length: number; baseStart: undefined; chunks?: Digest[] }[] = [];
  let end = 0;
  for (const chunk of chunks) {
    const [start, last] = [end, steps.at(-1)];
    end += chunk.size;
    if (!storedKeys.has(digestKey(chunk))) {
      for (let at = start; at < end; at += transferLimits.deltaStepBytesMax) {
        steps.push({ start: at, length: Math.min(end - at, transferLimits.deltaStepBytesMax), baseStart: undefined });
      }
    } else if (
      last?.chunks &&
      last.length < storedStepBytesMax &&
      last.chunks.length < transferLimits.deltaStepsCountMax
    ) {
      last.chunks.push(chunk);
      last.length += chunk.size;
    } else steps.push({ start, length: chunk.size, baseStart: undefined, chunks: [chunk] });
  }
  return steps;
}
