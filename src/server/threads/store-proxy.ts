// Lets another thread ask the owner of a store: the questions, and how blobs are packed into messages.

import type { DeleteOptions, NamedBlob, WriteManyOptions, WriteResult } from '../../base/blob-store.js';
import { type BlobHash, type Digest, hashLength, toDigest, toHash } from '../../base/digest.js';
import { CairnError, type ErrorCode } from '../../base/errors.js';
import type { KeyRecord } from '../../base/key-record-store.js';
import type { LogPosition } from '../../lib/log/record.js';
import type { CommitOptions, MainThreadStore } from '../../store/cas/main-thread-store.js';
import type { Handlers, ThreadLink } from './channel.js';

/** Many blobs in one buffer: their hashes, then their bytes. */
interface PackedBlobs extends CommitOptions {
  readonly sizes: readonly number[];
  readonly buffer: ArrayBuffer;
}

interface LargeBlob extends CommitOptions {
  readonly digest: Digest;
  readonly path: string;
  readonly checksums: Uint8Array;
}

type PlainAnswer = WriteResult | { readonly code: ErrorCode; readonly message: string };

/** Answers the questions of the other thread with this owner. */
export function storeHandlers(owner: MainThreadStore): Handlers {
  return {
    find: (hashes: BlobHash[]) => owner.find(hashes),
    commitLarge: ({ digest, path, checksums, collectable }: LargeBlob) =>
      owner.commitLarge(digest, path, checksums, { collectable }),
    commitMany: async (packed: PackedBlobs, signal: AbortSignal): Promise<PlainAnswer[]> =>
      (await owner.commitMany(unpack(packed), { signal, collectable: packed.collectable })).map((answer) =>
        answer instanceof CairnError ? { code: answer.code, message: answer.message } : answer,
      ),
    stored: (hash: BlobHash, signal: AbortSignal) => owner.stored(hash, signal),
    damaged: ({ hash, copy, reason }: { hash: BlobHash; copy: LogPosition; reason: string }) =>
      owner.damaged(hash, copy, reason),
    delete: ({ hashes, options }: { hashes: BlobHash[]; options: DeleteOptions }) => owner.delete(hashes, options),
    list: (options: Parameters<MainThreadStore['list']>[0]) => owner.list(options),
    usage: () => owner.usage(),
    checkFreeSpace: () => owner.checkFreeSpace(),
    writeNotes: (keyRecords: KeyRecord[]) => owner.writeNotes(keyRecords),
    keyRecordWritten: (key: BlobHash, signal: AbortSignal) => owner.keyRecordWritten(key, signal),
  };
}

/** The owner as the asking thread uses it. */
export function linkedOwner(link: ThreadLink): MainThreadStore {
  return {
    find: (hashes) => link.ask('find', hashes.map(ownHash)),
    commitLarge: (digest, path, checksums, { collectable } = {}) =>
      link.ask('commitLarge', { digest: ownDigest(digest), path, checksums: new Uint8Array(checksums), collectable }),
    async commitMany(blobs, { signal, collectable }: WriteManyOptions = {}) {
      const packed: PackedBlobs = { ...pack(blobs), collectable };
      const answers = await link.ask<PlainAnswer[]>('commitMany', packed, signal, [packed.buffer]);
      return answers.map((answer) => ('code' in answer ? new CairnError(answer.code, answer.message) : answer));
    },
    stored: (hash, signal) => link.ask('stored', ownHash(hash), signal),
    damaged: (hash, { segment, offset }, reason) =>
      link.ask('damaged', { hash: ownHash(hash), copy: { segment, offset }, reason }),
    delete: (hashes, options = {}) => link.ask('delete', { hashes: hashes.map(ownHash), options }),
    list: ({ after, ...options }) => link.ask('list', { ...options, after: after && ownHash(after) }),
    usage: () => link.ask('usage', undefined),
    checkFreeSpace: () => link.ask('checkFreeSpace', undefined),
    writeNotes: (keyRecords) =>
      link.ask(
        'writeNotes',
        keyRecords.map(({ key, bytes }) => ({ key: ownHash(key), bytes: new Uint8Array(bytes) })),
      ),
    keyRecordWritten: (key, signal) => link.ask('keyRecordWritten', ownHash(key), signal),
  };
}

/** A copy in a buffer of its own, since a message carries the whole buffer behind a view. */
function ownHash(hash: BlobHash): BlobHash {
  return toHash(new Uint8Array(hash));
}

function ownDigest({ hash, size }: Digest): Digest {
  return toDigest(ownHash(hash), size);
}

function pack(blobs: readonly NamedBlob[]): PackedBlobs {
  const bytes = blobs.reduce((sum, blob) => sum + hashLength + blob.bytes.length, 0);
  const buffer = new ArrayBuffer(bytes);
  const target = new Uint8Array(buffer);
  let at = 0;
  for (const blob of blobs) {
    target.set(blob.digest.hash, at);
    at += hashLength;
  }
  for (const blob of blobs) {
    target.set(blob.bytes, at);
    at += blob.bytes.length;
  }
  return { sizes: blobs.map((blob) => blob.bytes.length), buffer };
}

function unpack({ sizes, buffer }: PackedBlobs): NamedBlob[] {
  let at = sizes.length * hashLength;
  return sizes.map((size, index) => {
    const hash = toHash(new Uint8Array(buffer, index * hashLength, hashLength));
    const bytes = new Uint8Array(buffer, at, size);
    at += size;
    return { digest: toDigest(hash, size), bytes };
  });
}
