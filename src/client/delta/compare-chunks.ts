// Obtains the chunk lists of local content and of content on the server. The two sides work concurrently.

import type { Client } from '@connectrpc/connect';
import { concatBytes } from '../../base/bytes.js';
import { CairnError } from '../../base/errors.js';
import { transferLimits } from '../../base/limits/transfer.js';
import { averageChunkBytes, ChunkList, listChunks } from '../../format/delta/chunk-list.js';
import { isWorthADelta } from '../../format/delta/plan-delta.js';
import type { DeltaService } from '../../gen/cairn/v1/delta_service_pb.js';
import { called } from '../transport/called.js';
import type { StoredContent } from '../transport/delta-calls.js';
import { orFallBack } from './fall-back.js';

export type DeltaServiceClient = Client<typeof DeltaService>;

export interface Comparison {
  /** The size of the content to be transferred. Longer content is compared only up to `deltaRatioMax` times that. */
  readonly targetBytes: number;
  readonly local: AsyncIterable<Uint8Array>;
  readonly stored: readonly StoredContent[];
  /** Asks the server only after the local content has been read without an error. */
  readonly isLocalFirst?: boolean | undefined;
  readonly signal: AbortSignal | undefined;
}

export interface ChunkLists {
  readonly local: ChunkList;
  /** Not empty. Omits content that is missing, unreadable or too small to help. */
  readonly stored: readonly { readonly content: StoredContent; readonly list: ChunkList }[];
}

/** Returns undefined, without reading all local content, if none of the stored content is usable. */
export async function listBothSides(
  service: DeltaServiceClient,
  { targetBytes, local, stored, isLocalFirst, signal }: Comparison,
): Promise<ChunkLists | undefined> {
  const ended = new AbortController();
  const localList = listChunks(local, {
    averageBytes: averageChunkBytes(targetBytes),
    signal: AbortSignal.any(signal === undefined ? [ended.signal] : [ended.signal, signal]),
    isEnough: (bytes) => bytes > targetBytes * transferLimits.deltaRatioMax,
  });
  // The result is not awaited if the server has nothing to compare it with.
  localList.catch(() => {});
  try {
    if (isLocalFirst) await localList;
    const lists = await Promise.all(
      stored.map((content) => orFallBack(listStored(service, content, targetBytes, signal), signal)),
    );
    const usable = lists.flatMap((list, index) => (list === undefined ? [] : { content: stored[index]!, list }));
    return usable.length === 0 ? undefined : { local: await localList, stored: usable };
  } finally {
    ended.abort();
  }
}

async function listStored(
  service: DeltaServiceClient,
  stored: StoredContent,
  targetBytes: number,
  signal: AbortSignal | undefined,
): Promise<ChunkList | undefined> {
  const request = { content: encodeContent(stored), averageBytes: averageChunkBytes(targetBytes) };
  const pages: Uint8Array[] = [];
  for (let start = 0, end = 1; start < end;) {
    const call = service.listChunks({ ...request, start: BigInt(start) }, signal && { signal });
    const { chunks, sizeBytes } = await called(call, signal);
    if (!isWorthADelta(Number(sizeBytes), targetBytes)) return undefined;
    const { count, bytes } = new ChunkList(chunks);
    // This bounds the list, whatever the server sends.
    if (count === 0 || ((count - 1) * request.averageBytes) / 4 > bytes) {
      throw new CairnError('corrupt', 'the server sent an impossible chunk list');
    }
    pages.push(chunks);
    start += bytes;
    end = Math.min(Number(sizeBytes), targetBytes * transferLimits.deltaRatioMax);
  }
  return new ChunkList(concatBytes(pages));
}

export function encodeContent({ kind, hash }: StoredContent) {
  return { kind: { case: kind, value: hash } };
}
