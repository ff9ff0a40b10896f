// `MainThreadStore` across the thread channel. A batch of blobs travels as one transferred buffer: all hashes, then all bytes.

import type { NamedBlob, WriteResult } from '../../base/blob-store.js';
import { hashLength, toDigest, toHash } from '../../base/digest.js';
import { CairnError } from '../../base/errors.js';
import type { CommitOptions, MainThreadStore } from '../../store/cas/main-thread-store.js';
import { fromPlainError, type PlainError, type Remote, toPlainError } from './channel.js';

export interface StoreService extends Omit<MainThreadStore, 'commitMany'> {
  commitPacked(
    buffer: ArrayBuffer,
    sizes: readonly number[],
    options: CommitOptions,
    signal?: AbortSignal,
  ): Promise<(Omit<WriteResult, 'digest'> | PlainError)[]>;
}

export function storeService({ commitMany, ...store }: MainThreadStore): StoreService {
  return {
    ...store,
    async commitPacked(buffer, sizes, { collectable }, signal) {
      const results = await commitMany(unpack(buffer, sizes), { collectable, signal });
      // The caller knows the digests.
      return results.map((result) =>
        result instanceof CairnError
          ? toPlainError(result)
          : { existed: result.existed, durability: result.durability },
      );
    },
  };
}

export function storeProxy(remote: Remote<StoreService>): MainThreadStore {
  const { find, stored, list, usage, checkFreeSpace, writeNotes, keyRecordWritten } = remote;
  return {
    ...{ find, stored, list, usage, checkFreeSpace, writeNotes, keyRecordWritten, delete: remote.delete },
    // Callers may pass wider objects, whose other properties cannot be cloned.
    damaged: (hash, { segment, offset }, reason) => remote.damaged(hash, { segment, offset }, reason),
    commitLarge: (digest, path, checksums, { collectable } = {}) =>
      remote.commitLarge(digest, path, checksums, { collectable }),
    async commitMany(blobs, { signal, collectable } = {}) {
      const sizes = blobs.map(({ bytes }) => bytes.length);
      const results = await remote.commitPacked(pack(blobs), sizes, { collectable }, signal);
      return results.map((result, at) => {
        if ('code' in result) return fromPlainError(result);
        // The caller may reuse the memory that its hash points into.
        return { ...result, digest: toDigest(toHash(new Uint8Array(blobs[at]!.digest.hash)), sizes[at]!) };
      });
    },
  };
}

function pack(blobs: readonly NamedBlob[]): ArrayBuffer {
  const packed = new Uint8Array(blobs.reduce((sum, { bytes }) => sum + hashLength + bytes.length, 0));
  let at = blobs.length * hashLength;
  for (const [index, { digest, bytes }] of blobs.entries()) {
    packed.set(digest.hash, index * hashLength);
    packed.set(bytes, at);
    at += bytes.length;
  }
  return packed.buffer;
}

function unpack(buffer: ArrayBuffer, sizes: readonly number[]): NamedBlob[] {
  let at = sizes.length * hashLength;
  return sizes.map((size, index) => {
    const hash = toHash(new Uint8Array(buffer, index * hashLength, hashLength));
    const bytes = new Uint8Array(buffer, at, size);
    at += size;
    return { digest: toDigest(hash, size), bytes };
  });
}
