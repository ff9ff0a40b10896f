// Finds out which blobs the server is missing.

import type { Digest } from '../../base/digest.js';
import { errorCode, errorReason } from '../../base/errors.js';
import { clientLimits } from '../../base/limits/client.js';
import { envelopeHeadBytes, withFlag2 } from '../../base/network/envelope.js';
import type { Call } from '../transport/blob-connection.js';
import { toCairnError } from '../transport/error-codes.js';
import { decodeDigests, encodeDigests, withCopiesMin } from '../transport/message.js';
import { inRunsOf } from '../transport/wire.js';

export interface MissingOptions {
  readonly signal?: AbortSignal | undefined;
  /**
   * Works with collectable blobs: existing ones count as present, and uploads are stored as collectable. They are
   * protected from GC while the caller has a hold (`RetentionClient.holdParts`).
   */
  readonly asParts?: boolean | undefined;
  /** The minimum number of replicas. A blob with fewer counts as missing. */
  readonly copiesMin?: number | undefined;
}

/** Returns the missing digests in request order, deduplicated within each batch of `negotiateCountMax`. */
export async function negotiate(
  call: Call,
  digests: readonly Digest[],
  { signal, asParts, copiesMin }: MissingOptions,
): Promise<Digest[]> {
  const missing: Digest[] = [];
  try {
    for (const run of inRunsOf(digests, clientLimits.negotiateCountMax)) {
      // NegotiateBlobs has the same messages, but is a bidirectional stream.
      const method = '/cairn.v1.BlobService/FindMissing';
      const query = encodeDigests(run);
      const request = withCopiesMin(asParts ? withFlag2(query) : query, copiesMin);
      const response = await call(method, request, signal);
      // If the response equals the query, every blob is missing (as in a first sync) and decoding can be skipped.
      const found = repeats(response, query.subarray(envelopeHeadBytes)) ? run : decodeDigests(response);
      for (const digest of found) missing.push(digest);
    }
  } catch (error) {
    throw toCairnError(error, signal);
  }
  return missing;
}

function repeats(response: Uint8Array, query: Uint8Array): boolean {
  return response.length === query.length && response.every((byte, i) => byte === query[i]);
}

/** Whether the caller lacks the right to this lookup. False for invalid credentials, with which no other call succeeds either. */
export function isDenied(error: unknown): boolean {
  return errorCode(error) === 'permission_denied' || errorReason(error) === 'not_public';
}

/** Handles the failure of a lookup before an upload. A caller that may only write, or only read public names, cannot ask. */
export function allIfDenied(digests: Digest[]): (error: unknown) => Digest[] {
  return (error) => {
    if (isDenied(error)) return digests;
    throw error;
  };
}
