// The store as gateways use it. Build tools write many blobs of moderate size, and never read them in place, so these
// go into the log like small ones.

import { toDigest } from '../../base/digest.js';
import { CairnError } from '../../base/errors.js';
import type { WholeBlobs } from '../../base/node/whole-blobs.js';
import type { BlobSource, NamedBlob, NamedBlobs, WriteManyOptions, WriteOptions } from '../../base/store/blob-store.js';

export function packingStore(store: NamedBlobs, wholeBlobs: WholeBlobs): NamedBlobs {
  const writeMany = (blobs: readonly NamedBlob[], options?: WriteManyOptions) =>
    store.writeMany(blobs, { ...options, packs: true });
  const writeWhole = (source: BlobSource, { expect, size, ...options }: WriteOptions = {}) =>
    expect &&
    wholeBlobs.receive(source, { size: expect.size ?? size, signal: options.signal }, async (bytes) => {
      const [result] = await writeMany(
        [{ digest: toDigest(expect.hash, expect.size ?? bytes.length), bytes }],
        options,
      );
      if (result instanceof CairnError) throw result;
      return result!;
    });
  return {
    hashName: store.hashName,
    stat: (hashes, options) => store.stat(hashes, options),
    open: (hash, options) => store.open(hash, options),
    readNow: (hash, target) => store.readNow?.(hash, target),
    write: (source, options) => writeWhole(source, options) ?? store.write(source, options),
    writeMany,
  };
}
