// TierService.ReadValue: the lookups that a tier forwards. The response has the result, and then the blob's content.

import { create, type MessageInitShape, toBinary } from '@bufbuild/protobuf';
import { type BlobHash, type Digest, hashesEqual, toDigest, toHash } from '../../base/digest.js';
import { CairnError, errorCode } from '../../base/errors.js';
import { protocolLimits } from '../../base/limits/protocol.js';
import { storeLimits } from '../../base/limits/store.js';
import { envelopeOf } from '../../base/network/envelope.js';
import { clampRange, coversBlob, emptyRange } from '../../base/range.js';
import type { BlobHandle, NamedBlobs, OpenOptions } from '../../base/store/blob-store.js';
import {
  type ReadValueRequest,
  ReadValueRequestSchema,
  ReadValueResponseSchema,
  TierService,
} from '../../gen/cairn/v1/tier_service_pb.js';
import { encodeCacheKey, type LiveCacheKey, nameOfKey } from '../../names/cache-key/cache-key.js';
import type { KeyHit, Output } from '../../names/cache-key/forwarded-calls.js';
import { findAliased } from '../../names/cache-key/sha256-store.js';
import { encodeAlias } from '../../names/cache-key/target.js';
import { protectionIn } from '../auth/blob-protection.js';
import { allows } from '../auth/grants.js';
import { forCaller, mayReadObject } from '../auth/object-access.js';
import { authorize, type Principal } from '../auth/principal.js';
import { visibleRecord } from '../auth/writers.js';
import { SlicePieces, type SlicePiecesDeps } from '../flow/slice-pieces.js';
import { firstHit, openForwarded } from '../gateway/first-hit.js';
import { isComplete } from '../gateway/is-hit.js';
import { lookupOf } from '../gateway/keyed-values.js';
import { type LookupCall, recordLookup } from '../gateway/record-lookup.js';
import type { Cancelable } from '../gateway/remote-execution/result-outputs.js';
import { blobBlocks, untilCanceled } from '../rpc/blobs/blob-blocks.js';
import { refuseTooMany } from '../rpc/blobs/missing-digests.js';
import { type FastPathMethod, fastPathMethod } from '../rpc/fast-path/method.js';
import { messageReader } from '../rpc/fast-path/request-messages.js';
import { findLfsObjects, type RecordReading } from './served-records.js';

export interface ReadValueDeps extends RecordReading {
  /** Absent in workers, which no tier has. */
  describe?(): { readonly isCutOff: boolean };
}

type Result = MessageInitShape<typeof ReadValueResponseSchema>;

interface Call extends Cancelable, Pick<OpenOptions, 'range' | 'asSlice'> {
  readonly principal: Principal;
  readonly copies: readonly BlobHash[];
}

interface Found {
  readonly result: Result;
  /** Set if the caller wants content. */
  readonly handle?: BlobHandle | undefined;
}

/** Each lookup of a tier's clients is such a call. */
export function fastReadValue(deps: ReadValueDeps, flow: SlicePiecesDeps): FastPathMethod {
  const read = messageReader(ReadValueRequestSchema);
  return fastPathMethod(TierService.method.readValue, async (call, messages) => {
    // Copy the bytes, because the hashes are views of them.
    const request = await messages.only('server-streaming', (bytes, cost) => read(new Uint8Array(bytes), cost));
    for await (const result of readValue(deps, flow, request, call)) {
      const envelope = envelopeOf(toBinary(ReadValueResponseSchema, create(ReadValueResponseSchema, result)));
      if (!result.hasContent && result.data === undefined) return [envelope];
      await call.send([envelope]);
      call.throwIfAborted();
    }
    return [];
  });
}

export async function* readValue(
  deps: ReadValueDeps,
  flow: SlicePiecesDeps,
  request: ReadValueRequest,
  caller: Cancelable & LookupCall,
): AsyncGenerator<Result> {
  const { signal, principal, protection } = caller;
  const { keys, asSlice } = request;
  refuseTooMany(keys.length, 2, 'keys');
  const wanted = { start: Number(request.start), end: Number(request.end) };
  const call: Call = {
    signal,
    asSlice,
    range: wanted,
    principal,
    protection: protectionIn(request, protection),
    copies: request.copies.map(toHash),
  };
  const found = await (keys.length > 0 ? findKey(deps, request, call, caller) : findBlob(deps, request, call));
  if (found?.result.record === undefined && deps.describe?.().isCutOff) {
    throw new CairnError('unavailable', 'the upstream is away: a miss proves nothing', { reason: 'upstream_away' });
  }
  const { result = {}, handle } = found ?? {};
  if (handle === undefined) return yield result;
  // A generator that its consumer has abandoned never reaches `finally`.
  const close = () => void handle.close().catch(() => {});
  const { size } = handle.digest;
  const range = clampRange(wanted, size);
  const hasContent = range.start < range.end && !signal.aborted;
  if (hasContent) signal.addEventListener('abort', close);
  else close();
  yield { ...result, hasContent };
  if (!hasContent) return;
  signal.throwIfAborted();
  signal.removeEventListener('abort', close);
  const pieces =
    coversBlob(range, size) && !asSlice
      ? blobBlocks(handle, range, signal, flow)
      : untilCanceled(await SlicePieces.open(handle, range, signal, flow), signal);
  for await (const piece of pieces) {
    // The tier can pass on only whole messages.
    for (let at = 0; at < piece.length; at += storeLimits.blockBytes)
      yield { data: piece.subarray(at, at + storeLimits.blockBytes) };
  }
}

/** Counts as a use of the blob. Opens it only if the caller wants content. For a build tool, a damaged blob is a miss. */
async function locate(
  blobs: KeyHit['blobs'],
  hash: BlobHash,
  { range = emptyRange, asSlice, copies }: Call,
  isForBuild: true | undefined,
): Promise<{ digest: Digest; handle?: BlobHandle } | undefined> {
  if (range.start < range.end && !copies.some((copy) => hashesEqual(copy, hash))) {
    const handle = await blobs.open(hash, { range, asSlice, intactOnly: isForBuild }).catch((error: unknown) => {
      if (!isForBuild || errorCode(error) !== 'corrupt') throw error;
      return undefined;
    });
    return handle && { digest: handle.digest, handle };
  }
  const stat = (await blobs.stat([hash], { intent: 'hold', protection: 'use' }))[0] ?? (await blobs.stat([hash]))[0];
  return stat && { digest: toDigest(hash, stat.size) };
}

async function findBlob(
  deps: RecordReading,
  { sha256, blake3 }: ReadValueRequest,
  call: Call,
): Promise<Found | undefined> {
  authorize(call.principal, 'read:blob');
  const oids = sha256.length > 0 ? [toHash(sha256)] : [];
  const [aliased] = await findAliased(deps.keyRecords, oids, { provesAbsence: true });
  const [lfsReaders] = await findLfsObjects(deps, call.principal, oids, [aliased && encodeAlias(aliased)]);
  const hash = oids.length > 0 ? aliased?.hash : toHash(blake3);
  const isForBuild = (oids.length > 0 && lfsReaders === undefined) || undefined;
  const blob =
    hash && mayReadObject(call.principal, lfsReaders) ? await locate(deps.blobs, hash, call, isForBuild) : undefined;
  return (
    blob && { handle: blob.handle, result: { record: encodeAlias(blob.digest), ...(lfsReaders && { lfsReaders }) } }
  );
}

async function findKey(
  deps: RecordReading,
  request: ReadValueRequest,
  call: Call,
  caller: LookupCall,
): Promise<Found | undefined> {
  const keys = request.keys.filter((key) => allows(call.principal, 'read', nameOfKey(key)));
  if (keys.length === 0) return undefined;
  const { isCounted } = request;
  const forwarded = await deps.forwarded?.findHit(keys, { ...call, ...lookupOf(call), isCounted });
  const open = async (cacheKey: LiveCacheKey) => {
    const hit = await checkOutputs(
      deps,
      cacheKey,
      call,
      keys.length > 1 && nameOfKey(cacheKey) === nameOfKey(keys[0]!),
    );
    return hit && openHit(hit, call);
  };
  const outcome = await (forwarded === undefined
    ? firstHit(deps, keys, open)
    : openForwarded(forwarded, (hit) => openHit(hit, call)));
  recordLookup(deps, caller, keys[0]!, outcome, isCounted);
  return typeof outcome === 'string' ? { result: { missCause: outcome } } : outcome.opened;
}

async function openHit({ cacheKey, blobs, outputs }: KeyHit, call: Call): Promise<Found | undefined> {
  const result = {
    record: visibleRecord(call.principal, encodeCacheKey(cacheKey)),
    namesLfsObject: outputs === undefined,
    outputs: (outputs ?? []).map(({ blob, sha256 }) => ({ record: encodeAlias(blob), ...(sha256 && { sha256 }) })),
  };
  const blob = await locate(blobs, cacheKey.blob.hash, call, true);
  return blob && { result, handle: blob.handle };
}

/** Runs the gateway's check, and collects the blobs that it finds. `hasFallback` if the tier's own caller would look beyond this key's namespace. */
async function checkOutputs(
  deps: RecordReading,
  cacheKey: LiveCacheKey,
  call: Call,
  hasFallback: boolean,
): Promise<KeyHit | undefined> {
  const { blobs, keyRecords, lfsAccess, authorizer } = deps;
  const outputs: Output[] = [];
  const freeCount = () => protocolLimits.keyRecordsInResponseCountMax - outputs.length;
  let namesLfsObject = false;
  const observing = {
    ...deps,
    blobs: observed(
      blobs,
      async (digests) => void outputs.push(...digests.slice(0, freeCount()).map((blob) => ({ blob }))),
    ),
    sha256: observed(forCaller(deps, call.principal).sha256, async (digests) => {
      const oids = digests.map(({ hash }) => hash);
      const candidates = authorizer.isOpen() ? [] : oids.filter((oid) => lfsAccess.mayBeRecorded(oid));
      namesLfsObject ||=
        candidates.length > 0 && (await lfsAccess.readersOf(candidates)).some((readers) => readers !== undefined);
      const aliased = await findAliased(keyRecords, oids.slice(0, freeCount()));
      outputs.push(...aliased.flatMap((blob, index) => (blob ? [{ blob, sha256: oids[index] }] : [])));
    }),
  };
  if (!(await isComplete(observing, cacheKey, hasFallback ? call : { ...call, principal: undefined })))
    return undefined;
  return { cacheKey, blobs, outputs: namesLfsObject ? undefined : outputs };
}

function observed(store: NamedBlobs, onFound: (digests: Digest[]) => Promise<void>): NamedBlobs {
  return {
    async stat(hashes, options) {
      const stats = await store.stat(hashes, options);
      await onFound(stats.flatMap((stat, index) => (stat ? [toDigest(hashes[index]!, stat.size)] : [])));
      return stats;
    },
    open: (hash, options) => store.open(hash, options),
    readNow: (hash, target) => store.readNow?.(hash, target),
    write: (source, options) => store.write(source, options),
    writeMany: (blobs, options) => store.writeMany(blobs, options),
  };
}
