// Encodes and decodes slices of in-memory blobs, with the code under test.

import { concatBytes } from '../../../src/base/bytes.js';
import type { BlobHash } from '../../../src/base/digest.js';
import { digestBlob } from '../../../src/lib/blake3/hasher.js';
import { allParentsBytes, computeParents } from '../../../src/lib/blake3/slice/compute-parents.js';
import { SliceDecoder, type WantedRange } from '../../../src/lib/blake3/slice/slice-decoder.js';
import { SliceEncoder } from '../../../src/lib/blake3/slice/slice-encoder.js';
import { SubtreeHasher } from '../../../src/lib/blake3/slice/subtree-hasher.js';

const hasher = await SubtreeHasher.load();

export async function parentsOf(blob: Uint8Array, groupBytes?: number): Promise<Uint8Array> {
  const parents = new Uint8Array(allParentsBytes(blob.length, groupBytes));
  const job = {
    digest: digestBlob(blob),
    read: async ({ start, end }: { start: number; end: number }) => blob.subarray(start, end),
    write: async (bytes: Uint8Array, index: number) => parents.set(bytes, 64 * index),
  };
  await computeParents(hasher, job, groupBytes);
  return parents;
}

export async function sliceOf(
  blob: Uint8Array,
  { start, end = blob.length }: WantedRange,
  groupBytes?: number,
): Promise<Uint8Array> {
  const all = await parentsOf(blob, groupBytes);
  const read = (index: number) => all.subarray(64 * index, 64 * index + 64);
  const parents = { read, renew: async (index: number) => read(index) };
  const encoder = new SliceEncoder(hasher, digestBlob(blob), { start, end }, parents, groupBytes);
  const covered = encoder.covered;
  return encoder.encode(blob.subarray(covered.start, covered.end));
}

/** Returns the verified bytes of a slice, and the error that ended decoding, if any. */
export function openSlice(
  pieces: Iterable<Uint8Array>,
  hash: BlobHash,
  wanted: WantedRange,
  groupBytes?: number,
): { readonly proven: Uint8Array; readonly failure: unknown } {
  const decoder = new SliceDecoder(hasher, hash, wanted, groupBytes);
  const proven: Uint8Array[] = [];
  let failure: unknown;
  try {
    for (const piece of pieces) for (const bytes of decoder.push(new Uint8Array(piece))) proven.push(bytes);
    decoder.end();
  } catch (error) {
    failure = error;
  }
  return { proven: concatBytes(proven), failure };
}
