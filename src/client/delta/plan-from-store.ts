// Plans the upload of a file that has no base, from the chunks that the server has stored for any other content. A sample
// comes first, so that unrelated content costs two small calls and no pass over the file.

import { hash as hashOf } from 'node:crypto';
import { type Digest, digestKey, hashesEqual, toDigest } from '../../base/digest.js';
import { transferLimits } from '../../base/limits/transfer.js';
import { mib } from '../../base/units.js';
import type { Chunk } from '../../format/chunk/chunk.js';
import type { Chunking } from '../../format/chunk/chunking.js';
import { isWorthADelta, type Step } from '../../format/delta/plan-delta.js';
import type { DeltaUpload } from '../transport/delta-calls.js';
import { readRuns } from './delta-upload.js';
import { type FilePlan, firstPass, hashChunks } from './plan-file.js';

/** A sample has the square root of the content's size in these units as its number of windows, but at least two. */
const sampleUnitBytes = 8 * mib;
/** The chunks of a sample that the server must have. A single one may be empty space. */
const sampleMatchesCountMin = 2;
/** Stored chunks are merged into steps of up to this size. */
const storedStepBytesMax = 64 * mib;

export interface StoreLookup {
  /** How the server cuts a file. */
  readonly chunking: Chunking;
  findMissing(chunks: readonly Digest[]): Promise<readonly Digest[]>;
  /** Whether an interrupted upload of all bytes may have stored the chunks. The client then resumes that, and plans nothing. */
  mayResume(): Promise<boolean>;
}

/** Returns undefined if it has read only a sample. Throws if the server refuses the caller. */
export async function planFromStore(
  { chunking, findMissing, mayResume }: StoreLookup,
  size: number,
  upload: DeltaUpload,
): Promise<FilePlan | undefined> {
  const { signal } = upload;
  const findStored = async (digests: readonly Digest[]) => {
    const missing = new Set((await findMissing(digests)).map(digestKey));
    return new Set(digests.map(digestKey).filter((key) => !missing.has(key)));
  };
  const sample: Digest[] = [];
  for (const window of sampleWindows(size, chunking)) {
    const open = () => readRuns(upload, [window]);
    await hashChunks({ open, signal }, chunking, (chunk, hash) => sample.push(toDigest(hash, chunk.length)));
  }
  if ((await findStored(sample)).size < sampleMatchesCountMin || (await mayResume())) return undefined;
  const chunks: Chunk[] = [];
  const unplanned = await firstPass(upload, chunking, (chunk, hash) => {
    const last = chunks.at(-1);
    // Empty space is a run of equal chunks, and SHA-256 is the slowest step.
    if (last !== undefined && hashesEqual(last.digest.hash, hash)) chunks.push(last);
    else chunks.push({ digest: toDigest(hash, chunk.length), sha256: hashOf('sha256', chunk, 'buffer') });
  });
  if (unplanned.digest.size !== size) return unplanned;
  const steps = stepsOf(chunks, await findStored(chunks.map(({ digest }) => digest)));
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

function stepsOf(chunks: readonly Chunk[], storedKeys: ReadonlySet<string>): Step[] {
  const steps: { start: number; length: number; baseStart: undefined; chunks?: Chunk[] }[] = [];
  let end = 0;
  for (const chunk of chunks) {
    const [start, last] = [end, steps.at(-1)];
    const { size } = chunk.digest;
    end += size;
    if (!storedKeys.has(digestKey(chunk.digest))) {
      for (let at = start; at < end; at += transferLimits.deltaStepBytesMax) {
        steps.push({ start: at, length: Math.min(end - at, transferLimits.deltaStepBytesMax), baseStart: undefined });
      }
    } else if (
      last?.chunks &&
      last.length < storedStepBytesMax &&
      last.chunks.length < transferLimits.deltaStepsCountMax
    ) {
      last.chunks.push(chunk);
      last.length += size;
    } else steps.push({ start, length: size, baseStart: undefined, chunks: [chunk] });
  }
  return steps;
}
