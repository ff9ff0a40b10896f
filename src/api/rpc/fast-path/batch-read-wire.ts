// Writes BatchRead's answer by hand when all blobs are there. Its layout is known before they are read, so that each blob is
// read right into its place.

import type { Digest } from '../../../base/digest.js';
import { digestLength, EnvelopeWriter, fieldLength, tags } from '../../../base/envelope.js';

export interface BatchReadEnvelope {
  /** The answer in its envelope. It is complete once every room holds the bytes of its blob. */
  readonly envelope: Uint8Array;
  /** The place for the bytes of each blob within the envelope. */
  readonly rooms: readonly Uint8Array[];
}

export function layOutBatchRead(digests: readonly Digest[]): BatchReadEnvelope {
  let bytes = 0;
  for (const digest of digests) bytes += fieldLength(itemLength(digest));
  const writer = new EnvelopeWriter(bytes);
  const rooms = digests.map((digest) => {
    writer.tag(tags.bytes1, itemLength(digest));
    writer.digest(digest);
    // The field of an empty blob is left out.
    if (digest.size > 0) writer.tag(tags.bytes2, digest.size);
    const room = writer.envelope.subarray(writer.at, writer.at + digest.size);
    writer.at += digest.size;
    // The status: an empty message, which means success.
    writer.tag(tags.bytes3, 0);
    return room;
  });
  return { envelope: writer.finish(), rooms };
}

function itemLength(digest: Digest): number {
  return fieldLength(digestLength(digest)) + (digest.size > 0 ? fieldLength(digest.size) : 0) + fieldLength(0);
}
