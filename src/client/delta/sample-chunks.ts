// Finds out cheaply whether large content is unrelated to its bases, before both sides list all their chunks.
//
// The server lists a short window of a base at every stride. The client lists a few runs of its own content, each long
// enough to contain a whole window, however far the content has shifted. A shared region that spans a run is therefore
// always found, and smaller regions are found in proportion to their bytes. Both sides stop at the first common chunk.

import { throwIfCanceled, unlessCanceled } from '../../base/async/interruptible.js';
import { CairnError } from '../../base/errors.js';
import { transferLimits } from '../../base/limits/transfer.js';
import { averageChunkBytes, ChunkList, listChunks } from '../../format/delta/chunk-list.js';
import { PieceReader } from '../../format/delta/piece-reader.js';
import { called } from '../transport/called.js';
import type { DeltaUpload, StoredContent } from '../transport/delta-calls.js';
import { type DeltaServiceClient, encodeContent } from './compare-chunks.js';
import { readRuns } from './delta-upload.js';

/** The number of runs in the sample of local content. */
const sampleRunsCount = 32;
/** Content that can seek has fewer, if they would have more than one of its bytes in this many. */
const sampleRatioMin = 12;

export type SampledUpload = Pick<DeltaUpload, 'bases' | 'open' | 'openRange' | 'signal'>;

interface Sampling {
  readonly size: number;
  readonly averageBytes: number;
  readonly windowBytes: number;
  readonly strideBytes: number;
  readonly signal: AbortSignal;
}

/** True if the samples are complete and have no chunk in common. Throws only `canceled`. */
export async function looksUnrelated(
  service: Pick<DeltaServiceClient, 'listChunks'>,
  size: number,
  upload: SampledUpload,
): Promise<boolean> {
  const { bases, signal } = upload;
  const averageBytes = averageChunkBytes(size);
  const windowBytes = transferLimits.sampleWindowChunksCount * averageBytes;
  // With this stride, both sides list about the same number of bytes.
  const strideBytes = windowBytes * Math.ceil(Math.sqrt(size / windowBytes / sampleRunsCount));
  const ended = new AbortController();
  const either = AbortSignal.any(signal === undefined ? [ended.signal] : [ended.signal, signal]);
  const sampling = { size, averageBytes, windowBytes, strideBytes, signal: either };
  const [local, stored] = [new Set<number>(), new Set<number>()];
  const collect = async (lists: AsyncIterable<ChunkList> | ChunkList[], own: Set<number>, other: Set<number>) => {
    for await (const list of lists) {
      for (let index = 0; index < list.count; index++) {
        const key = list.lengthOf(index) * 2 ** 32 + list.keyOf(index);
        if (other.has(key)) return ended.abort();
        own.add(key);
      }
    }
  };
  const runs = localRuns(upload, sampling);
  const compare = async () => {
    // Similar content mostly matches in its first run. The server should not read on while the client waits for its disk.
    const first = await runs.next();
    await collect(first.done ? [] : [first.value], local, stored);
    await Promise.all([
      collect(runs, local, stored),
      ...bases.map((base) => collect(storedWindows(service, base, sampling), stored, local)),
    ]);
  };
  const isUnrelated = await unlessCanceled(compare(), either).then(
    () => !either.aborted,
    () => false,
  );
  ended.abort();
  throwIfCanceled(signal);
  return isUnrelated;
}

/** The runs start at multiples of the stride, so that content that has not shifted is cut as on the server. */
async function* localRuns(upload: SampledUpload, sampling: Sampling): AsyncGenerator<ChunkList> {
  const { size, windowBytes, strideBytes, signal } = sampling;
  const runBytes = strideBytes + windowBytes;
  const count = Math.min(sampleRunsCount, upload.openRange ? Math.floor(size / sampleRatioMin / runBytes) : Infinity);
  const spacing = strideBytes * Math.max(2, Math.floor(size / count / strideBytes));
  const runs = [];
  for (let start = 0; start + runBytes <= size; start += spacing) runs.push({ start, length: runBytes });
  const content = new PieceReader(readRuns({ ...upload, signal }, runs));
  try {
    for (const { length } of runs) yield await listChunks(content.take(length), sampling);
  } finally {
    await content.close();
  }
}

async function* storedWindows(
  service: Pick<DeltaServiceClient, 'listChunks'>,
  base: StoredContent,
  { size, averageBytes, strideBytes, signal }: Sampling,
): AsyncGenerator<ChunkList> {
  const request = { content: encodeContent(base), averageBytes, strideBytes: BigInt(strideBytes) };
  for (let start = 0, end = 1; start < end;) {
    const page = await called(service.listChunks({ ...request, start: BigInt(start) }, { signal }), signal);
    const list = new ChunkList(page.chunks);
    const windowsCount = (Number(page.nextStart) - start) / strideBytes;
    // This bounds the sample, whatever the server sends.
    if (windowsCount < 1 || list.count > windowsCount * (4 * transferLimits.sampleWindowChunksCount + 1)) {
      throw new CairnError('internal', 'the server has sent an impossible sample');
    }
    yield list;
    start = Number(page.nextStart);
    end = Math.min(Number(page.sizeBytes), size * transferLimits.deltaRatioMax);
  }
}
