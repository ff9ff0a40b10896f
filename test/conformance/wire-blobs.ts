// Unique blobs for the wire suites, with their digests in wire format.

import type { MessageInitShape } from '@bufbuild/protobuf';
import type { Digest } from '../../src/base/digest.js';
import type { DigestSchema } from '../../src/gen/zako/v1/digest/digest_pb.js';
import type { UploadRequestSchema } from '../../src/gen/zako/v1/transport/transport_pb.js';
import { digestBlob } from '../../src/lib/blake3/hasher.js';
import { seededRandom } from '../support/simulation/random.js';

export interface TestBlob {
  readonly bytes: Uint8Array;
  readonly digest: Digest;
  readonly message: { readonly sizeBytes: bigint; readonly blake3: Uint8Array };
}

const noise = seededRandom(1).bytes(16 * 1024 * 1024);
let made = 0;

/** `size` must be 0 or at least 8. */
export function freshBlob(size: number): TestBlob {
  const bytes = noise.slice(0, size);
  if (size >= 8) new DataView(bytes.buffer).setFloat64(0, ++made);
  return namedBlob(bytes);
}

export function namedBlob(bytes: Uint8Array): TestBlob {
  const digest = digestBlob(bytes);
  return { bytes, digest, message: { sizeBytes: BigInt(digest.size), blake3: digest.hash } };
}

/** The messages of an upload: metadata, then chunks. */
export async function* uploadMessages(
  { bytes, message }: TestBlob,
  { chunkBytes = 256 * 1024, asPart = false, copiesMin = 0 } = {},
): AsyncGenerator<MessageInitShape<typeof UploadRequestSchema>> {
  yield { ...metadataMessage(message), asPart, copiesMin };
  for (let start = 0; start < bytes.length; start += chunkBytes) {
    yield chunkMessage(bytes.subarray(start, start + chunkBytes));
  }
}

export function metadataMessage(
  digest: MessageInitShape<typeof DigestSchema> | undefined,
  range?: { start: bigint; length?: bigint },
): MessageInitShape<typeof UploadRequestSchema> {
  return { payload: { case: 'metadata', value: { ...(digest && { digest }), ...(range && { range }) } } };
}

export function chunkMessage(bytes: Uint8Array): MessageInitShape<typeof UploadRequestSchema> {
  return { payload: { case: 'chunk', value: bytes } };
}

export async function* sequence<T>(items: readonly T[]): AsyncGenerator<T> {
  yield* items;
}

export async function collect<T>(items: AsyncIterable<T>): Promise<T[]> {
  const all: T[] = [];
  for await (const item of items) all.push(item);
  return all;
}
