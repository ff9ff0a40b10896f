// Many small blobs in one call, each with its own outcome.

import type { Client } from '@connectrpc/connect';
import type { Digest } from '../../base/digest.js';
import { formatHash, hashesEqual } from '../../base/digest.js';
import { CairnError } from '../../base/errors.js';
import { limits } from '../../base/limits.js';
import type { BlobService } from '../../gen/cairn/v1/blob_service_pb.js';
import type { HashEngine } from '../../lib/blake3/hash-engine.js';
import type { Call, UploadOptions } from '../transport/blob-connection.js';
import { codeOfStatus, isBrokenConnection, toCairnError } from '../transport/error-codes.js';
import { decodeBatchAnswers, withCopiesMin } from '../transport/message.js';
import { encodeDigest } from '../transport/wire.js';
import type { BlobPack } from './blob-pack.js';

/**
 * For each blob, in order: whether it was there before, or why it was not stored. The pack has at most `batchWriteBytesMax`. Node's
 * connection sends it again as a whole when one of the blobs was refused because too few servers answer.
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
  const answers = decodeBatchAnswers(message);
  checkCount(answers.length, count);
  return answers.map(({ existed, code: status, message }) => {
    const code = status === 0 ? undefined : codeOfStatus(status);
    if (code === undefined || code === 'already_exists') return existed || code !== undefined;
    // The digest is well formed, so the server must have refused the bytes.
    return new CairnError(code === 'invalid_argument' ? 'digest_mismatch' : code, message);
  });
}

/** The answer had no room for this blob; ask again. */
const deferred = Symbol('deferred');

/**
 * For each digest, in order: the verified bytes, or undefined if there is no such blob. Throws
 * `corrupt` if the bytes are not those of the digest. No blob may be larger than `batchReadBytesMax`.
 */
export async function batchRead(
  service: Client<typeof BlobService>,
  engine: HashEngine,
  digests: readonly Digest[],
  signal: AbortSignal | undefined,
): Promise<(Uint8Array | undefined)[]> {
  const found: (Uint8Array | undefined)[] = [];
  while (found.length < digests.length) {
    const asked = nextRun(digests, found.length);
    const answers = await readOnce(service, engine, asked, signal);
    const full = answers.indexOf(deferred);
    if (full === 0) throw new CairnError('too_large', `${formatHash(asked[0]!.hash)} does not fit into a batch`);
    // What follows the first blob that did not fit is asked for again with it, to keep the order.
    for (const answer of full < 0 ? answers : answers.slice(0, full)) found.push(answer as Uint8Array | undefined);
  }
  return found;
}

/** As many digests from `start` as one answer can hold; one at least. */
function nextRun(digests: readonly Digest[], start: number): readonly Digest[] {
  let end = start;
  for (let bytes = 0; end < digests.length && end - start < limits.batchItemsCountMax; end++) {
    bytes += digests[end]!.size;
    if (bytes > limits.batchReadBytesMax && end > start) break;
  }
  return digests.slice(start, end);
}

async function readOnce(
  service: Client<typeof BlobService>,
  engine: HashEngine,
  digests: readonly Digest[],
  signal: AbortSignal | undefined,
): Promise<(Uint8Array | undefined | typeof deferred)[]> {
  try {
    const answer = await service.batchRead({ digests: digests.map(encodeDigest) }, signal && { signal });
    checkCount(answer.items.length, digests.length);
    return answer.items.map(({ data, status }, i) => {
      const code = status?.code ? codeOfStatus(status.code) : undefined;
      if (code === undefined) return verified(engine, digests[i]!, data);
      if (code === 'not_found') return undefined;
      if (code === codeOfStatus(8)) return deferred;
      throw new CairnError(code, status?.message ?? '');
    });
  } catch (error) {
    throw toCairnError(error, signal);
  }
}

function verified(engine: HashEngine, digest: Digest, bytes: Uint8Array): Uint8Array {
  if (bytes.length === digest.size && hashesEqual(engine.hash(bytes), digest.hash)) return bytes;
  throw new CairnError('corrupt', `the server sent other bytes than ${formatHash(digest.hash)}`);
}

function checkCount(answers: number, asked: number): void {
  if (answers !== asked) throw new CairnError('internal', `the server answered ${answers} of ${asked} items`);
}
