// Batch reads and writes of small blobs, with a status per blob.

import { type Digest, formatHash, hashesEqual } from '../../base/digest.js';
import { CairnError } from '../../base/errors.js';
import { clientLimits } from '../../base/limits/client.js';
import { protocolLimits } from '../../base/limits/protocol.js';
import type { HashEngine } from '../../lib/blake3/hash-engine.js';
import type { Call, UploadOptions } from '../transport/blob-connection.js';
import { codeOfStatus, isBrokenConnection, toCairnError } from '../transport/error-codes.js';
import { decodeBatchItems, decodeBatchResults, encodeDigests, withCopiesMin } from '../transport/message.js';
import { remoteError } from '../transport/remote-error.js';
import type { BlobPack } from './blob-pack.js';

/**
 * Returns, for each blob in order, whether it already existed or why it was not stored. The pack must be at most
 * `batchWriteBytesMax`. In Node, the whole batch is retried if a blob was rejected because too few servers responded.
 */
export async function batchWrite(
  call: Call,
  { digests, envelope }: BlobPack,
  { signal, copiesMin }: Pick<UploadOptions, 'signal' | 'copiesMin'>,
): Promise<(boolean | CairnError)[]> {
  let outcomes: (boolean | CairnError)[] | undefined;
  const check = (message: Uint8Array) => {
    outcomes = outcomesIn(message, digests.length);
    const failure = outcomes.find((outcome) => outcome instanceof CairnError && isBrokenConnection(outcome));
    if (failure !== undefined) throw failure;
  };
  try {
    const message = await call('/cairn.v1.BlobService/BatchWrite', withCopiesMin(envelope, copiesMin), signal, check);
    return outcomes ?? outcomesIn(message, digests.length);
  } catch (error) {
    if (outcomes !== undefined && !signal?.aborted) return outcomes;
    throw toCairnError(error, signal);
  }
}

function outcomesIn(message: Uint8Array, count: number): (boolean | CairnError)[] {
  const results = decodeBatchResults(message);
  checkCount(results.length, count);
  return results.map(({ existed, code: status, message }) => {
    const code = status === 0 ? undefined : codeOfStatus(status);
    if (code === undefined || code === 'already_exists') return existed || code !== undefined;
    // The digest is well-formed, so `invalid_argument` means that the content did not match it.
    return remoteError(code === 'invalid_argument' ? 'digest_mismatch' : code, message);
  });
}

/** Marks a blob that did not fit in the response and must be requested again. */
const deferred = Symbol('deferred');

/**
 * Returns each blob's verified bytes in order, or undefined if it does not exist. Throws `corrupt` if the bytes do not
 * match the digest. Each blob must be at most `batchReadBytesMax`.
 */
export async function batchRead(
  call: Call,
  engine: HashEngine,
  digests: readonly Digest[],
  signal: AbortSignal | undefined,
): Promise<(Uint8Array | undefined)[]> {
  const found: (Uint8Array | undefined)[] = [];
  while (found.length < digests.length) {
    const requested = nextRun(digests, found.length);
    const results = await readOnce(call, engine, requested, signal);
    const full = results.indexOf(deferred);
    if (full === 0)
      throw new CairnError('too_large', `${formatHash(requested[0]!.hash)} is too large for a batch read`);
    // To keep the order, request everything from the first deferred blob onwards again.
    for (const result of full < 0 ? results : results.slice(0, full)) found.push(result as Uint8Array | undefined);
  }
  return found;
}

/** Returns as many digests from `start` as fit in one response, and at least one. */
function nextRun(digests: readonly Digest[], start: number): readonly Digest[] {
  let end = start;
  for (let bytes = 0; end < digests.length && end - start < protocolLimits.batchItemsCountMax; end++) {
    bytes += digests[end]!.size;
    if (bytes > clientLimits.batchReadBytesMax && end > start) break;
  }
  return digests.slice(start, end);
}

async function readOnce(
  call: Call,
  engine: HashEngine,
  digests: readonly Digest[],
  signal: AbortSignal | undefined,
): Promise<(Uint8Array | undefined | typeof deferred)[]> {
  try {
    const items = decodeBatchItems(await call('/cairn.v1.BlobService/BatchRead', encodeDigests(digests), signal));
    checkCount(items.length, digests.length);
    return items.map(({ data, code: status, message }, i) => {
      const code = status === 0 ? undefined : codeOfStatus(status);
      if (code === undefined) return verified(engine, digests[i]!, data);
      if (code === 'not_found') return undefined;
      if (code === codeOfStatus(8)) return deferred;
      throw remoteError(code, message);
    });
  } catch (error) {
    throw toCairnError(error, signal);
  }
}

function verified(engine: HashEngine, digest: Digest, bytes: Uint8Array): Uint8Array {
  if (bytes.length === digest.size && hashesEqual(engine.hash(bytes), digest.hash)) return bytes;
  throw new CairnError('corrupt', `the data from the server does not match ${formatHash(digest.hash)}`);
}

function checkCount(received: number, requested: number): void {
  if (received !== requested) throw new CairnError('internal', `the server returned ${received} of ${requested} items`);
}
