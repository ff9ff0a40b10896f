// ByteStream.Write and QueryWriteStatus. An upload of an existing blob is acknowledged before its bytes arrive. A large
// upload can be resumed (`open-uploads.ts`); any other restarts from the beginning.

import { CairnError } from '../../../base/errors.js';
import { gatewayLimits } from '../../../base/limits/gateway.js';
import { storeLimits } from '../../../base/limits/store.js';
import type { BlobSource, NamedBlob, StatOptions, WriteOptions } from '../../../base/store/blob-store.js';
import { statForUpload } from '../../../base/store/readable-blobs.js';
import type { Principal } from '../../auth/principal.js';
import { quotaOfCaller } from '../../auth/write-quota.js';
import type { BatchCall } from '../../rpc/blobs/batch-call.js';
import type { ChunkSource } from '../../rpc/blobs/upload.js';
import { type FedUpload, feedUpload, resumeUpload } from '../../uploads/open-uploads.js';
import type { GatewayReading } from '../gateway-deps.js';
import { decompressedUpload, decompressedWhole } from './compressed-blobs.js';
import { orFinalRefusal } from './final-refusal.js';
import { storeFor } from './remote-digest.js';
import { type BlobResource, parseResourceName } from './resource-name.js';
import type { WriteSequence } from './write-sequence.js';

interface WriteOutcome {
  readonly committedSize: bigint;
}

/** Clients expect different sizes for compressed uploads, but all accept -1, which means that the blob exists. */
function completed({ digest, isCompressed }: BlobResource): WriteOutcome {
  return { committedSize: isCompressed ? -1n : BigInt(digest.size) };
}

/** Leases the blob. */
async function isStored(
  deps: GatewayReading,
  { digestFunction, digest }: BlobResource,
  options?: Pick<StatOptions, 'precedesWrite' | 'verifies'>,
): Promise<boolean> {
  const present = await statForUpload(storeFor(deps, digestFunction), digest.hash, { ...options, intent: 'keep' });
  return present?.size === digest.size;
}

function store(deps: GatewayReading, resource: BlobResource, bytes: BlobSource, options?: WriteOptions) {
  return orFinalRefusal(storeFor(deps, resource.digestFunction).write(bytes, { ...options, expect: resource.digest }));
}

async function storeWithFrame(deps: GatewayReading, { digestFunction }: BlobResource, blob: NamedBlob): Promise<void> {
  const [result] = await storeFor(deps, digestFunction).writeMany([blob]);
  if (result instanceof CairnError) throw result;
}

/** For an upload that arrived in one message. */
export async function writeWhole(deps: GatewayReading, resource: BlobResource, bytes: Uint8Array) {
  if (!(await isStored(deps, resource, { precedesWrite: true, verifies: true }))) await store(deps, resource, bytes);
  return completed(resource);
}

/** `data` is that of all messages of the call, which must pass through `sequence`. */
export async function writeResource(
  deps: GatewayReading,
  sequence: WriteSequence,
  data: ChunkSource,
  { signal, held }: Pick<BatchCall, 'signal' | 'held'>,
  principal: Principal,
): Promise<WriteOutcome> {
  const { name, resource, start } = sequence;
  if (await isStored(deps, resource, { precedesWrite: start === 0, verifies: true })) return completed(resource);
  const blob = resource.isCompressed ? decompressedUpload(data, resource.digest, held, signal) : data;
  const quota = quotaOfCaller(principal);
  try {
    if (start > 0) return await resume(deps, sequence, blob);
    if (resource.isCompressed && resource.digest.size <= storeLimits.blockBytes) {
      await orFinalRefusal(storeWithFrame(deps, resource, await decompressedWhole(data, resource.digest, held)));
      return completed(resource);
    }
    const write = (source: BlobSource, signal: AbortSignal) => store(deps, resource, source, { signal, quota });
    const isLarge = resource.digest.size >= gatewayLimits.resumableBlobBytesMin;
    const feeding = isLarge
      ? deps.uploads.own.begin({ name }, principal.name, write, (upload) => feed(upload, sequence, blob))
      : undefined;
    if (feeding !== undefined) return await feeding;
    await write(blob, signal);
    return completed(resource);
  } catch (error) {
    // The error in the client's messages is more specific than the store's resulting error.
    throw data.failure ?? error;
  }
}

async function resume(deps: GatewayReading, sequence: WriteSequence, blob: AsyncIterable<Uint8Array>) {
  const { name, start, resource } = sequence;
  const upload = resumeUpload(deps.uploads.all, await deps.uploads.all.find(name, start), start);
  try {
    return await feed(upload, sequence, blob);
  } catch (error) {
    // Another upload of the same blob ends this one.
    if (await isStored(deps, resource, { verifies: true })) return completed(resource);
    throw error;
  }
}

/** A call that ends early without `finish_write` leaves the upload open, and gets the number of bytes so far. */
async function feed(
  upload: FedUpload,
  sequence: WriteSequence,
  blob: AsyncIterable<Uint8Array>,
): Promise<WriteOutcome> {
  const { resource, start } = sequence;
  const { stored, end } = await feedUpload(upload, blob, { start, end: resource.digest.size });
  if (stored !== undefined) return completed(resource);
  if (end < resource.digest.size && !sequence.isFinished) return { committedSize: BigInt(end) };
  await upload.finish();
  return completed(resource);
}

/** An unknown upload has 0 bytes. The API prescribes NOT_FOUND, but Bazel would then give up instead of starting again. */
export async function queryWriteStatus(deps: GatewayReading, name: string) {
  const resource = parseResourceName(name, 'write');
  const { size } = resource.digest;
  if (await isStored(deps, resource)) return { committedSize: BigInt(size), complete: true };
  // Some clients take the full size for success, so they must send at least the last byte again.
  const receivedBytes = Math.min((await deps.uploads.all.find(name, 0))?.receivedBytes ?? 0, size - 1);
  return { committedSize: BigInt(Math.max(0, receivedBytes)), complete: false };
}
