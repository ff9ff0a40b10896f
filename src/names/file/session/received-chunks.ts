// Lists the sizes and checksums of the bytes that an upload session has received. A client compares them with its file
// before it resumes the session. So the checksums that one caller has only claimed are hidden from all others.

import type { Writer } from '../../../base/names/writer.js';
import type { BlobStore } from '../../../base/store/blob-store.js';
import { ManifestBuilder } from '../../../format/chunk/manifest-builder.js';
import { ManifestReader } from '../../../format/chunk/manifest-reader.js';
import type { KvStore, OperationResult } from '../../../meta/kv.js';
import type { PageOf, PageRequest } from '../file-info.js';
import { chunksPage } from '../list-chunks.js';
import { hasAllChunks } from '../missing-chunks.js';
import { decodeUploadRow, type UploadRow, uploadKeys } from '../upload-rows.js';
import { readUpload } from './upload-writer.js';

export interface ReceivedChunk {
  readonly size: number;
  /** 32 bytes. */
  readonly sha256: Uint8Array;
}

/** Two claimants hide the checksums from every caller, so the row keeps no more. `writer` is undefined without accounts. */
export function withClaimant(row: UploadRow, writer: Writer | undefined): UploadRow {
  return { ...row, claimedBy: [...new Set(row.claimedBy).add(claimantOf(writer))].slice(0, 2) };
}

function claimantOf(writer: Writer | undefined): string {
  return writer === undefined ? '' : `${writer.account} ${writer.credential}`;
}

/**
 * Lists the complete chunks, then the tail: together, all bytes up to the session's offset. Lists nothing if another
 * caller than `reader` has claimed checksums. Throws `not_found`.
 */
export async function receivedChunks(
  { kv, store }: { readonly kv: KvStore; readonly store: BlobStore },
  uploadId: string,
  request: PageRequest,
  reader: Writer | undefined,
): Promise<PageOf<ReceivedChunk>> {
  const { page, pageSize, skip } = chunksPage(request);
  await readUpload(kv, uploadId);
  // Read both rows in one transaction, since a part may be arriving.
  const reads = [uploadKeys.session(uploadId), uploadKeys.chunks(uploadId)];
  const { results } = await kv.txn({ success: reads.map((start) => ({ kind: 'range', range: { start } })) });
  const [session, saved] = results.map(firstValue);
  if (session === undefined) return receivedChunks({ kv, store }, uploadId, request, reader);
  const { tail, claimedBy = [] } = decodeUploadRow(session);
  if (claimedBy.some((claimant) => claimant !== claimantOf(reader))) return { items: [], total: 0, page, pageSize };
  const { stored, open } = saved === undefined ? nothing : ManifestBuilder.restore(store, saved).soFar;
  const rest: ReceivedChunk[] = open.map(({ digest, sha256 }) => ({ size: digest.size, sha256 }));
  if (tail?.sha256 !== undefined) rest.push({ size: tail.size, sha256: Buffer.from(tail.sha256, 'hex') });

  const items: ReceivedChunk[] = [];
  let before = 0;
  for (const manifest of stored) {
    const from = Math.max(0, skip - before);
    before += manifest.chunkCount;
    if (from >= manifest.chunkCount) continue;
    for await (const { digest, sha256 } of new ManifestReader(store, manifest).chunksFrom(from)) {
      if (items.length === pageSize) break;
      items.push({ size: digest.size, sha256 });
    }
  }
  const from = Math.max(0, skip - before);
  items.push(...rest.slice(from, from + pageSize - items.length));
  return { items, total: before + rest.length, page, pageSize };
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
