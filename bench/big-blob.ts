// Generates a large, unique blob with its hashes and upload messages.

import { createHash, randomBytes } from 'node:crypto';
import { open } from 'node:fs/promises';
import { create, toBinary } from '@bufbuild/protobuf';
import { type Digest, hashHex } from '../src/base/digest.js';
import { encodeDigest } from '../src/client/transport/wire.js';
import { UploadRequestSchema } from '../src/gen/zako/v1/transport/transport_pb.js';
import { createHasher } from '../src/lib/blake3/hasher.js';
import { envelope } from './http2-client.js';

const mib = 1024 * 1024;

export interface BigBlob {
  /** 1 MiB each. Only the first differs from the rest. */
  readonly pieces: readonly Uint8Array[];
  readonly size: number;
  readonly digest: Digest;
  /** The blob's HTTP path on Cairn. */
  readonly path: string;
  /** In hex; computed lazily. */
  readonly sha256: string;
}

export function makeBigBlob(mebibytes: number): BigBlob {
  const filler = randomBytes(mib);
  const pieces = [randomBytes(mib), ...Array.from({ length: mebibytes - 1 }, () => filler)];
  const hasher = createHasher();
  for (const piece of pieces) hasher.update(piece);
  const digest = hasher.digest();
  let sha256: string | undefined;
  return {
    pieces,
    size: mebibytes * mib,
    digest,
    path: `/blobs/${hashHex(digest.hash)}`,
    get sha256() {
      sha256 ??= sha256Of(pieces);
      return sha256;
    },
  };
}

function sha256Of(pieces: readonly Uint8Array[]): string {
  const hash = createHash('sha256');
  for (const piece of pieces) hash.update(piece);
  return hash.digest('hex');
}

/** The framed messages of an Upload call. */
export function uploadMessages({ digest, pieces }: Pick<BigBlob, 'digest' | 'pieces'>): Uint8Array[] {
  const metadata = { digest: encodeDigest(digest) };
  return [
    create(UploadRequestSchema, { payload: { case: 'metadata', value: metadata } }),
    ...pieces.map((value) => create(UploadRequestSchema, { payload: { case: 'chunk', value } })),
  ].map((message) => envelope(toBinary(UploadRequestSchema, message)));
}

/** Writes a file and syncs its data. */
export async function writeDurably(path: string, pieces: Iterable<Uint8Array>): Promise<void> {
  const file = await open(path, 'w');
  for (const piece of pieces) await file.write(piece);
  await file.datasync();
  await file.close();
}
