// Asks which blobs the server lacks.

import type { Digest } from '../../base/digest.js';
import { envelopeHeadBytes, withFlag2 } from '../../base/envelope.js';
import { limits } from '../../base/limits.js';
import type { Call } from '../transport/blob-connection.js';
import { toCairnError } from '../transport/error-codes.js';
import { decodeDigests, encodeDigests, withCopiesMin } from '../transport/message.js';
import { inRunsOf } from '../transport/wire.js';

export interface MissingOptions {
  readonly signal?: AbortSignal | undefined;
  /** Parts are not missing. They stay for as long as the caller holds parts (`RetentionClient.holdParts`). */
  readonly asParts?: boolean | undefined;
  /** Blobs that fewer nodes of a cluster have are missing, too. */
  readonly copiesMin?: number | undefined;
}

/** The missing digests in the order asked; each once within a batch of `negotiateCountMax`. */
export async function negotiate(
  call: Call,
  digests: readonly Digest[],
  { signal, asParts, copiesMin }: MissingOptions,
): Promise<Digest[]> {
  const missing: Digest[] = [];
  try {
    for (const run of inRunsOf(digests, limits.negotiateCountMax)) {
      // NegotiateBlobs has the same messages, but in a stream, which HTTP/1.1 cannot carry.
      const method = '/cairn.v1.BlobService/FindMissing';
      const question = encodeDigests(run);
      const asked = withCopiesMin(asParts ? withFlag2(question) : question, copiesMin);
      const answer = await call(method, asked, signal);
      // The answer repeats the question: all blobs are missing, as they are in a first sync.
      const found = repeats(answer, question.subarray(envelopeHeadBytes)) ? run : decodeDigests(answer);
      for (const digest of found) missing.push(digest);
    }
  } catch (error) {
    throw toCairnError(error, signal);
  }
  return missing;
}

function repeats(answer: Uint8Array, question: Uint8Array): boolean {
  return answer.length === question.length && answer.every((byte, i) => byte === question[i]);
}
