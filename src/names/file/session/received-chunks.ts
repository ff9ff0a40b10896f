// Lists the sizes and checksums of the bytes that an upload session has received. A client compares them with its file
// before it resumes the session. So a checksum that one caller has only claimed is checked before another gets it.

import { concurrently } from '../../../base/async/concurrently.js';
import { errorCode } from '../../../base/errors.js';
import type { Writer } from '../../../base/names/writer.js';
import type { BlobStore } from '../../../base/store/blob-store.js';
import type { Chunk } from '../../../format/chunk/chunk.js';
import { ManifestBuilder } from '../../../format/chunk/manifest-builder.js';
import { ManifestReader } from '../../../format/chunk/manifest-reader.js';
import type { KvStore, OperationResult } from '../../../meta/kv.js';
import { chunkReadsConcurrencyMax, hasListedSha256 } from '../chunk-checksum.js';
import type { PageOf, PageRequest } from '../file-info.js';
import { chunksPage } from '../list-chunks.js';
import { hasAllChunks } from '../missing-chunks.js';
import { decodeUploadRow, type UploadRow, uploadKeys } from '../upload-rows.js';
import { readUpload } from './upload-writer.js';

/** The largest page whose chunks the server reads. */
const checkedChunksCountMax = 64;

export interface ReceivedChunk {
  readonly size: number;
  /** 32 bytes. */
  readonly sha256: Uint8Array;
}

/** With two claimants the checksums are doubtful for every caller, so the row keeps no more. `writer` is undefined without accounts. */
export function withClaimant(row: UploadRow, writer: Writer | undefined): UploadRow {
  return { ...row, claimedBy: [...new Set(row.claimedBy).add(claimantOf(writer))].slice(0, 2) };
}

function claimantOf(writer: Writer | undefined): string {
  return writer === undefined ? '' : `${writer.account} ${writer.credential}`;
}

/**
 * Lists the complete chunks, then the tail: together, all bytes up to the session's offset. If another caller than `reader`
 * has claimed checksums, it reads the chunks, and lists zeros for a false one. Throws `not_found`.
 */
export async function receivedChunks(
  { kv, store }: { readonly kv: KvStore; readonly store: BlobStore },
  uploadId: string,
  request: PageRequest,
  reader: Writer | undefined,
): Promise<PageOf<ReceivedChunk>> {
  const asked = chunksPage(request);
  await readUpload(kv, uploadId);
  // Read both rows in one transaction, since a part may be arriving.
  const reads = [uploadKeys.session(uploadId), uploadKeys.chunks(uploadId)];
  const { results } = await kv.txn({ success: reads.map((start) => ({ kind: 'range', range: { start } })) });
  const [session, saved] = results.map(firstValue);
  if (session === undefined) return receivedChunks({ kv, store }, uploadId, request, reader);
  const { tail, claimedBy = [] } = decodeUploadRow(session);
  const isDoubtful = claimedBy.some((claimant) => claimant !== claimantOf(reader));
  const { page, pageSize, skip } = isDoubtful
    ? chunksPage({ page: asked.page, pageSize: Math.min(asked.pageSize, checkedChunksCountMax) })
    : asked;
  const { stored, open } = saved === undefined ? nothing : ManifestBuilder.restore(store, saved).soFar;

  const chunks: Chunk[] = [];
  let before = 0;
  for (const manifest of stored) {
    const from = Math.max(0, skip - before);
    before += manifest.chunkCount;
    if (from >= manifest.chunkCount) continue;
    for await (const chunk of new ManifestReader(store, manifest).chunksFrom(from)) {
      if (chunks.length === pageSize) break;
      chunks.push(chunk);
    }
  }
  const from = Math.max(0, skip - before);
  chunks.push(...open.slice(from, from + pageSize - chunks.length));
  const items: ReceivedChunk[] = await concurrently(chunks, chunkReadsConcurrencyMax, undefined, async (chunk) => {
    const isTrue = !isDoubtful || (await hasListedSha256(store, chunk).catch(falseIfLost));
    return { size: chunk.digest.size, sha256: isTrue ? chunk.sha256 : new Uint8Array(chunk.sha256.length) };
  });
  let total = before + open.length;
  if (tail?.sha256 !== undefined && skip <= total++ && items.length < pageSize)
    items.push({ size: tail.size, sha256: Buffer.from(tail.sha256, 'hex') });
  return { items, total, page, pageSize };
}

function falseIfLost(error: unknown): false {
  if (errorCode(error) !== 'corrupt') throw error;
  return false;
}

/** False if one of the session's complete chunks is missing, or known to be damaged. */
export async function hasReceivedChunks(
  { kv, store }: { readonly kv: KvStore; readonly store: BlobStore },
  uploadId: string,
  signal: AbortSignal | undefined,
): Promise<boolean> {
  const saved = await kv.get(uploadKeys.chunks(uploadId));
  if (saved === undefined) return true;
  const { stored, open } = ManifestBuilder.restore(store, saved.value).soFar;
  for (const { root } of stored) if (!(await hasAllChunks(store, root, signal))) return false;
  return !(await store.stat(open.map(({ digest }) => digest.hash))).includes(undefined);
}

const nothing = { stored: [], open: [] } as const;

function firstValue(result: OperationResult): Uint8Array | undefined {
  return result.kind === 'range' ? result.items[0]?.value : undefined;
}
