// The admission step of writes. It compares the declared size of a stream with the writer's quota, the cache and the free
// disk before the first byte is read, and stops a stream of unknown size at those bounds. It reserves nothing, because a
// client could declare a size and then stall. Bytes that are already in memory pass: their commit takes the space.

import type { BlobSource, BlobStore, WriteOptions, WriteResult } from '../../base/blob-store.js';
import { CairnError } from '../../base/errors.js';
import { ForwardingStore } from '../../base/forwarding-store.js';
import { limits } from '../../base/limits.js';
import type { NamespaceQuota } from '../../base/namespace.js';
import type { DiskSpace } from '../../base/node/disk-space.js';
import { formatBytes } from '../../base/quantities.js';

/** What one server can receive. */
export interface WriteSpace {
  /** The largest blob. Undefined unless the server is a cache with a hard limit. */
  readonly capacityBytes: number | undefined;
  /** Measures the disk on which the server spools uploads. */
  diskSpace(): Promise<DiskSpace>;
}

export class AdmittingStore extends ForwardingStore {
  /** `space` returns undefined if `store` sends blobs to replicas, each of which checks its own space. */
  constructor(
    store: BlobStore,
    private readonly space: () => WriteSpace | undefined,
  ) {
    super(store);
  }

  override write(source: BlobSource, options: WriteOptions = {}): Promise<WriteResult> {
    if (source instanceof Uint8Array) return super.write(source, options);
    const { expect, quota } = options;
    // The size of a blob does not say how much space its frames take.
    const size = options.isFrames ? undefined : (expect ?? options).size;
    const space = this.space();
    const isSmall = size !== undefined && size <= limits.admissionStepBytes;
    if (isSmall && sizeRefusal(size, space?.capacityBytes, quota) === undefined) return super.write(source, options);
    if (size === undefined) return super.write(bounded(source, space, quota), options);
    return this.#admit(size, space, options).then(() => super.write(source, options));
  }

  async #admit(size: number, space: WriteSpace | undefined, { expect, quota }: WriteOptions): Promise<void> {
    const refusal = sizeRefusal(size, space?.capacityBytes, quota) ?? (await diskRefusal(size, space));
    if (refusal === undefined) return;
    // A blob that is already stored needs no space.
    const [stored] = expect === undefined ? [] : await this.stat([expect.hash]);
    if (stored?.size !== size) throw refusal;
  }
}

/** The error for a blob that can never fit the cache (`too_large`) or the quota (`no_space`). */
export function sizeRefusal(
  bytes: number,
  capacityBytes: number | undefined,
  quota: NamespaceQuota | undefined,
): CairnError | undefined {
  if (quota !== undefined && bytes > quota.quotaBytes) {
    const limit = `the quota of ${formatBytes(quota.quotaBytes)} of the namespace ${JSON.stringify(quota.namespace)}`;
    const subject = { kind: 'namespace', id: quota.namespace } as const;
    return new CairnError('no_space', `the blob exceeds ${limit}: ask an admin to raise the quota`, { subject });
  }
  if (capacityBytes === undefined || bytes <= capacityBytes) return undefined;
  const message = `the blob exceeds the size of this cache, which accepts at most ${capacityBytes} bytes`;
  return new CairnError('too_large', message);
}

/** Leaves one step free, so that small writes continue. A disk that cannot be measured refuses nothing. */
async function diskRefusal(bytes: number, space: WriteSpace | undefined): Promise<CairnError | undefined> {
  const disk = await space?.diskSpace().catch(() => undefined);
  if (!disk?.totalBytes || bytes + limits.admissionStepBytes <= disk.freeBytes) return undefined;
  return new CairnError('no_space', "the server's disk is too full for this blob");
}

/** Not a generator, whose `return` would wait for a source that has stalled. */
function bounded(
  source: AsyncIterable<Uint8Array>,
  space: WriteSpace | undefined,
  quota: NamespaceQuota | undefined,
): AsyncIterable<Uint8Array> {
  return {
    [Symbol.asyncIterator]() {
      const pieces = source[Symbol.asyncIterator]();
      const close = async () => (await pieces.return?.()) ?? ({ done: true, value: undefined } as const);
      let bytes = 0;
      let admittedBytes = limits.admissionStepBytes;
      return {
        return: close,
        async next() {
          const step = await pieces.next();
          if (step.done) return step;
          bytes += step.value.length;
          let refusal = sizeRefusal(bytes, space?.capacityBytes, quota);
          if (bytes > admittedBytes) {
            admittedBytes = bytes + limits.admissionStepBytes;
            refusal ??= await diskRefusal(step.value.length + limits.admissionStepBytes, space);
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
