// cairn.v1.BlobService: blob operations with a single request message.
// FindMissing, BatchRead, BatchWrite, UploadPart and ReadSlice also have fast paths: see ../fast-path/own-methods.ts.

import { resolve } from 'node:path';
import type { HandlerContext, ServiceImpl } from '@connectrpc/connect';
import { concurrently } from '../../../base/async/concurrently.js';
import { type BlobHash, toHash } from '../../../base/digest.js';
import { callLimits } from '../../../base/limits/call.js';
import { protocolLimits } from '../../../base/limits/protocol.js';
import { emptyRange } from '../../../base/range.js';
import type { Protection } from '../../../base/store/blob-store.js';
import type { ReplicaStatOptions } from '../../../base/store/replica-store.js';
import {
  BlobService,
  type CheckDeleteRequest,
  type DeleteRequest,
  type ListRequest,
  type StatRequest,
} from '../../../gen/cairn/v1/blob_service_pb.js';
import type { Scrubber } from '../../../store/cas/scrub/scrubber.js';
import { forReading, protectionIn } from '../../auth/blob-protection.js';
import { allowsAnywhere } from '../../auth/grants.js';
import { isBoundByWriteOnce, type Principal } from '../../auth/principal.js';
import { authorizeBlobs } from '../../auth/public-blobs.js';
import { resumeOffset } from '../../uploads/resumable-write.js';
import { principalKey, principalOf, protectionOf } from '../call/call-state.js';
import { pageCount } from '../call/page-count.js';
import { decodePageToken, encodePageToken } from '../call/page-token.js';
import { isLocalPeer } from '../call/peer.js';
import { batchCall } from './batch-call.js';
import { batchRead } from './batch-read.js';
import { batchWrite } from './batch-write.js';
import type { BlobDeps } from './blob-deps.js';
import { fromDigestMessage, toDigestMessage } from './digest-message.js';
import { findMissing, refuseTooMany } from './missing-digests.js';
import { readSlice } from './read-slice.js';
import { uploadPart } from './upload-part.js';

export interface BlobServiceDeps extends BlobDeps {
  /** Throws the error that deleting these blobs would cause; undefined if the store deletes any blob. */
  readonly refuseDeletion: ((hashes: readonly BlobHash[]) => Promise<void>) | undefined;
  readonly scrub?: { readonly scrubber: Pick<Scrubber, 'checkedSince'> } | undefined;
  /** Returns the path of a blob's plain file, which then stays. Undefined if the store never replaces its files. */
  readonly keepPath?: ((hash: BlobHash) => Promise<string | undefined>) | undefined;
}

export function blobService(deps: BlobServiceDeps): ServiceImpl<typeof BlobService> {
  const { store } = deps;
  return {
    findMissing: (request, context) =>
      findMissing(deps, { ...request, protection: protectionOf(context) }, context.signal),
    batchRead: (request, context) =>
      batchRead(forReading(deps, protectionOf(context)), request, batchCall(deps, context)),
    batchWrite: (request, context) => batchWrite(deps, request, batchCall(deps, context)),
    uploadPart: (request, context) => uploadPart(deps, request, principalOf(context)),
    stat: (request, context) => statWithPaths(deps, request, context),
    list: (request) => listBlobs(deps, request),
    async delete(request, context) {
      const protectsWriteOnce = isBoundByWriteOnce(principalOf(context));
      const { force, partsOnly } = request;
      return {
        deleted: await store.delete(hashesOf(request), {
          force,
          protectsWriteOnce,
          callers: [principalOf(context).name, ...request.callers],
          collectableOnly: partsOnly || undefined,
        }),
      };
    },
    async checkDelete(request) {
      const hashes = hashesOf(request);
      await deps.refuseDeletion?.(hashes);
      return { present: (await store.stat(hashes)).map((stat) => stat !== undefined) };
    },
    async getUploadOffset({ digest, asPart, copiesMin }, context) {
      const offset = await resumeOffset(deps, {
        principal: principalOf(context),
        digest: fromDigestMessage(digest),
        collectable: asPart || undefined,
        copiesMin: copiesMin || undefined,
      });
      return { offset: BigInt(offset) };
    },
    readSlice: (request, context) => readSlice(forReading(deps, protectionOf(context)), request, context),
  };
}

function hashesOf({ hashes }: StatRequest | DeleteRequest | CheckDeleteRequest): BlobHash[] {
  refuseTooMany(hashes.length, protocolLimits.batchItemsCountMax, 'hashes');
  return hashes.map(toHash);
}

/** `Stat` without local paths. `protection` is the most that the caller is entitled to. */
export async function statBlobs(
  { store, scrub }: Pick<BlobServiceDeps, 'store' | 'scrub'>,
  request: StatRequest,
  principal: Principal,
  protection?: Protection,
) {
  const hashes = hashesOf(request);
  const options: ReplicaStatOptions = {
    intent: request.withoutParts ? 'keep' : request.asParts ? 'hold' : undefined,
    protection: protectionIn(request, protection),
    reliedOn: request.reliedOn || undefined,
    precedesWrite: request.precedesWrite || undefined,
    verifies: request.verifies && allowsAnywhere(principal, 'cache'),
    withoutChunks: request.withoutChunks || undefined,
  };
  const stats = await store.stat(hashes, options);
  const items = hashes.map((hash, index) => {
    const stat = stats[index];
    if (stat === undefined) return { hash };
    const checked = scrub?.scrubber.checkedSince(hash);
    return {
      hash,
      sizeBytes: BigInt(stat.size),
      isUnleased: stat.isUnleased === true,
      ...(checked !== undefined && { checkedSinceMs: BigInt(checked) }),
    };
  });
  return { items };
}

async function statWithPaths(deps: BlobServiceDeps, request: StatRequest, context: HandlerContext) {
  const { store, keepPath = (hash) => localPathOf(store, hash) } = deps;
  await authorizeBlobs(deps, principalOf(context), hashesOf(request));
  const hasPaths = request.withLocalPath && isLocalPeer(context);
  const found = await statBlobs(deps, request, context.values.get(principalKey), protectionOf(context));
  if (!hasPaths) return found;
  const items = await concurrently(found.items, callLimits.batchConcurrencyMax, context.signal, async (item) => {
    const path = 'sizeBytes' in item ? await keepPath(item.hash) : undefined;
    return path === undefined ? item : { localPath: resolve(path), ...item };
  });
  return { items };
}

async function localPathOf(store: BlobServiceDeps['store'], hash: BlobHash): Promise<string | undefined> {
  const handle = await store.open(hash, { range: emptyRange });
  await handle?.close();
  return handle?.localPath;
}

async function listBlobs({ store }: BlobServiceDeps, { pageSize, pageToken, after: start, partsOnly }: ListRequest) {
  const count = pageCount(pageSize);
  const first = start.length === 0 ? undefined : toHash(start);
  const after = pageToken === '' ? first : toHash(decodePageToken(BlobService.typeName, pageToken));
  // Fetch one extra entry to detect whether another page follows.
  const [listed, usage] = await Promise.all([
    store.list({ after, limit: count + 1, collectableOnly: partsOnly || undefined }),
    store.usage(),
  ]);
  const page = listed.slice(0, count);
  const last = page.at(-1);
  return {
    digests: page.map(toDigestMessage),
    nextPageToken: last !== undefined && listed.length > count ? encodePageToken(BlobService.typeName, last.hash) : '',
    totalCount: BigInt(usage.blobs),
    totalBytes: BigInt(usage.bytes),
    ...(usage.storedBytes !== undefined && { storedBytes: BigInt(usage.storedBytes) }),
    ...(usage.deadBytes !== undefined && { deadBytes: BigInt(usage.deadBytes) }),
    ...(usage.stuckBytes !== undefined && { stuckBytes: BigInt(usage.stuckBytes) }),
    ...(usage.keptBytes !== undefined && { keptBytes: BigInt(usage.keptBytes) }),
  };
}
