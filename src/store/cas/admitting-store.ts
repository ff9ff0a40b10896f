// The admission step of writes. It compares the declared size of a stream with the writer's quota, the cache and the free
// disk before the first byte is read, and stops a stream of unknown size at those bounds. It reserves nothing, because a
// client could declare a size and then stall. For the same reason, a server whose disk is too full frees it only as the bytes
// arrive. Bytes that are already in memory pass, up to the operator's limit for one blob: their commit takes the space.
// A blob that is written as chunks needs the space of its new chunks only.

import { CairnError, quotaRefusal } from '../../base/errors.js';
import { storeLimits } from '../../base/limits/store.js';
import type { NamespaceQuota } from '../../base/names/namespace.js';
import type { DiskSpace } from '../../base/node/disk-space.js';
import type {
  BlobSource,
  BlobStore,
  NamedBlob,
  WriteManyOptions,
  WriteOptions,
  WriteResult,
} from '../../base/store/blob-store.js';
import { ForwardingStore } from '../../base/store/forwarding-store.js';
import type { DiskReclaimer } from '../../base/store/quota.js';
import { formatBytes } from '../../base/text/quantities.js';
import { gib } from '../../base/units.js';

/** An upload measures the disk as it grows, unless the free space is this multiple of its size. */
const ampleDiskFactor = 16;
/** Compaction needs room of its own, so with less free space than this, each step of an upload consults it. */
const compactionRoomBytesMax = gib;

/** What one server can receive. */
export interface WriteSpace {
  /** The largest blob. Undefined unless the server is a cache with a hard limit. */
  readonly capacityBytes: number | undefined;
  /** Measures the disk on which the server spools uploads. */
  diskSpace(): Promise<DiskSpace>;
  /** Whether the blobs leave that disk, which chunks then never touch. */
  readonly onlySpools?: boolean;
  /** Whether `reclaimer` compacts a store, and does not evict from a cache. */
  readonly compacts?: boolean;
  readonly reclaimer?: DiskReclaimer | undefined;
}

export class AdmittingStore extends ForwardingStore {
  /**
   * `space` returns undefined if `store` sends blobs to replicas, each of which checks its own space. `blobBytesMax`
   * is the operator's limit for a standalone blob.
   */
  constructor(
    store: BlobStore,
    private readonly space: () => WriteSpace | undefined,
    private readonly blobBytesMax?: number,
  ) {
    super(store);
  }

  override write(source: BlobSource, options: WriteOptions = {}): Promise<WriteResult> {
    const { expect, quota, asChunks } = options;
    if (asChunks !== undefined && asChunks.newBytes === undefined) return super.write(source, options);
    const bytesMax = options.collectable ? undefined : this.blobBytesMax;
    if (source instanceof Uint8Array) {
      const refusal = limitRefusal(source.length, bytesMax);
      return refusal === undefined ? super.write(source, options) : Promise.reject(refusal);
    }
    // The size of a blob does not say how much space its frames take.
    const size = options.isFrames ? undefined : (expect ?? options).size;
    const space = this.space();
    const refusal = size === undefined ? undefined : boundsRefusal(size, space, quota, bytesMax);
    if (size !== undefined && size <= storeLimits.admissionStepBytes && !refusal) return super.write(source, options);
    return this.#writeLarge(source, size, refusal, { space, bytesMax }, options);
  }

  async #writeLarge(
    source: AsyncIterable<Uint8Array>,
    size: number | undefined,
    known: CairnError | undefined,
    { space, bytesMax }: { readonly space: WriteSpace | undefined; readonly bytesMax: number | undefined },
    options: WriteOptions,
  ): Promise<WriteResult> {
    const { expect, quota, asChunks } = options;
    const refuse = (bytes: number) => boundsRefusal(bytes, space, quota, bytesMax);
    if (size === undefined) return super.write(bounded(source, refuse, space), options);
    if (known === undefined && asChunks !== undefined && space?.onlySpools) return super.write(source, options);
    const [newBytes, freeBytes] = [asChunks?.newBytes ?? size, known ? 0 : await freeBytesOf(space)];
    const refusal =
      known ?? (newBytes <= freeBytes || (await canReclaim(newBytes, space)) ? undefined : diskIsTooFull());
    if (refusal === undefined) {
      const isTight = !asChunks && space?.reclaimer !== undefined && freeBytes < ampleDiskFactor * size + roomOf(space);
      return super.write(isTight ? bounded(source, refuse, space, size) : source, options);
    }
    // A blob that is already stored needs no space.
    const [stored] = expect === undefined ? [] : await this.stat([expect.hash]);
    if (stored?.size !== size) throw refusal;
    return super.write(source, options);
  }

  override writeMany(blobs: readonly NamedBlob[], options?: WriteManyOptions): Promise<(WriteResult | CairnError)[]> {
    const bytesMax = this.blobBytesMax;
    const fits = bytesMax === undefined || options?.collectable || blobs.every(({ digest }) => digest.size <= bytesMax);
    if (fits) return super.writeMany(blobs, options);
    const refusals = blobs.map(({ digest }) => limitRefusal(digest.size, bytesMax));
    const admitted = blobs.filter((_, index) => refusals[index] === undefined);
    return super.writeMany(admitted, options).then((results) => refusals.map((refusal) => refusal ?? results.shift()!));
  }
}

function boundsRefusal(
  bytes: number,
  space: WriteSpace | undefined,
  quota: NamespaceQuota | undefined,
  bytesMax: number | undefined,
): CairnError | undefined {
  return limitRefusal(bytes, bytesMax) ?? sizeRefusal(bytes, space?.capacityBytes, quota);
}

function limitRefusal(bytes: number, bytesMax: number | undefined): CairnError | undefined {
  if (bytesMax === undefined || bytes <= bytesMax) return undefined;
  const message = `the blob exceeds this server's --max-blob-size of ${bytesMax} bytes`;
  return new CairnError('too_large', message, { limit: 'max_blob_size' });
}

/** The error for a blob that can never fit the cache (`too_large`) or the quota (`no_space`). */
export function sizeRefusal(
  bytes: number,
  capacityBytes: number | undefined,
  quota: NamespaceQuota | undefined,
): CairnError | undefined {
  if (quota !== undefined && bytes > quota.quotaBytes) {
    const limit = `the quota of ${formatBytes(quota.quotaBytes)} of the namespace ${JSON.stringify(quota.namespace)}`;
    return quotaRefusal(quota.namespace, `the blob exceeds ${limit}: ask an admin to raise the quota`);
  }
  if (capacityBytes === undefined || bytes <= capacityBytes) return undefined;
  const message = `the blob exceeds the size of this cache, which accepts at most ${capacityBytes} bytes`;
  return new CairnError('too_large', message, { limit: 'cache_size' });
}

/** Leaves one step out, so that small writes continue. A disk that cannot be measured refuses nothing. */
async function freeBytesOf(space: WriteSpace | undefined): Promise<number> {
  const disk = await space?.diskSpace().catch(() => undefined);
  return disk?.totalBytes ? disk.freeBytes - storeLimits.admissionStepBytes : Number.POSITIVE_INFINITY;
}

async function canReclaim(size: number, space: WriteSpace | undefined): Promise<boolean> {
  return space?.reclaimer !== undefined && size <= (await space.reclaimer.capacityBytes());
}

function roomOf(space: WriteSpace | undefined): number {
  return space?.compacts ? compactionRoomBytesMax : 0;
}

function diskIsTooFull(): CairnError {
  return new CairnError('no_space', "the server's disk is too full for this blob");
}

/** Whether the disk takes the next `bytes` of a stream. `unadmittedBytes` is its size so far, unless it has declared one. */
async function fitsDisk(bytes: number, space: WriteSpace | undefined, unadmittedBytes: number | undefined) {
  if (bytes + roomOf(space) <= (await freeBytesOf(space))) return true;
  // A cache must not evict for a stream that can no longer fit.
  if (unadmittedBytes !== undefined && !space?.compacts && !(await canReclaim(unadmittedBytes, space))) return false;
  await space?.reclaimer?.makeFree(bytes + storeLimits.admissionStepBytes);
  return bytes <= (await freeBytesOf(space));
}

/** Not a generator, whose `return` would wait for a source that has stalled. `size` is the declared one. */
function bounded(
  source: AsyncIterable<Uint8Array>,
  refuse: (bytes: number) => CairnError | undefined,
  space: WriteSpace | undefined,
  size?: number,
): AsyncIterable<Uint8Array> {
  return {
    [Symbol.asyncIterator]() {
      const pieces = source[Symbol.asyncIterator]();
      const close = async () => (await pieces.return?.()) ?? ({ done: true, value: undefined } as const);
      let bytes = 0;
      let admittedBytes = size === undefined ? storeLimits.admissionStepBytes : 0;
      return {
        return: close,
        async next() {
          const step = await pieces.next();
          if (step.done) return step;
          bytes += step.value.length;
          let refusal = refuse(bytes);
          if (refusal === undefined && bytes > admittedBytes) {
            admittedBytes = bytes + storeLimits.admissionStepBytes;
            const nextBytes =
              step.value.length + Math.min(storeLimits.admissionStepBytes, (size ?? admittedBytes) - bytes);
            if (!(await fitsDisk(nextBytes, space, size === undefined ? bytes : undefined))) refusal = diskIsTooFull();
          }
          if (refusal === undefined) return step;
          // The refusal is the error that the client needs.
          close().catch(() => {});
          throw refusal;
        },
      };
    },
  };
}
