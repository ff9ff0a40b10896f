// Blobs that HTTP clients address by a hash in the path. Bazel's HTTP protocol does not name its hash function, so a
// blob there is accepted under either its SHA-256 or its BLAKE3 hash. Both resist preimages, so a hash has one content.

import { createHash } from 'node:crypto';
import { type BlobHash, hashesEqual, hashHex, toDigest, toHash } from '../../../base/digest.js';
import { CairnError, errorCode } from '../../../base/errors.js';
import type { NamedBlobs, WriteOptions } from '../../../base/store/blob-store.js';
import { createHasher, hashBytes } from '../../../lib/blake3/hasher.js';
import { sha256Digest } from '../../../names/cache-key/sha256-store.js';
import { encodeAlias } from '../../../names/cache-key/target.js';
import { recordUploads } from '../../auth/object-access.js';
import type { Principal } from '../../auth/principal.js';
import { quotaOfCaller } from '../../auth/write-quota.js';
import type { Exchange } from '../../http/exchange.js';
import { serveBlob } from '../../http/read-blob.js';
import { consume } from '../../http/request-body.js';
import type { HttpResponse } from '../../http/response.js';
import { serveUnlessDamaged } from '../damage-as-miss.js';
import type { GatewayRouteDeps } from '../gateway-deps.js';
import { uploadedValue } from '../uploaded-value.js';

const view = { contentType: 'application/octet-stream', headers: {}, size: undefined };

/** Serves GET and HEAD of a blob. Undefined if the store lacks it. */
export async function serveIfPresent(
  { random }: Pick<GatewayRouteDeps, 'random'>,
  store: NamedBlobs,
  exchange: Exchange,
  hash: BlobHash,
  serve: typeof serveUnlessDamaged = serveBlob,
): Promise<HttpResponse | undefined> {
  try {
    return await serve({ store, random }, exchange, hash, view);
  } catch (error) {
    if (errorCode(error) === 'not_found') return undefined;
    throw error;
  }
}

/** Serves GET and HEAD of the blob that has this SHA-256 or BLAKE3 hash. */
export async function readHashed(deps: GatewayRouteDeps, exchange: Exchange, hash: BlobHash): Promise<HttpResponse> {
  const attempts = [
    () => serveIfPresent(deps, deps.sha256, exchange, hash, serveUnlessDamaged),
    () => serveIfPresent(deps, deps.blobs, exchange, hash, serveUnlessDamaged),
  ];
  // On a tier each lookup costs a round trip, so both start together. At most one hash function finds a blob.
  const begun = deps.forwarded && attempts.map((attempt) => attempt());
  if (begun) void Promise.allSettled(begun);
  let inconclusive: unknown;
  for (const [index, attempt] of attempts.entries()) {
    try {
      const response = await (begun?.[index] ?? attempt());
      if (response !== undefined) return response;
    } catch (error) {
      // A lookup that cannot decide must not hide a blob that the next one finds.
      if (errorCode(error) !== 'unavailable' && !begun) throw error;
      inconclusive ??= error;
    }
  }
  throw inconclusive ?? new CairnError('not_found', `no blob has the SHA-256 or BLAKE3 ${hashHex(hash)}`);
}

/** Stores the request body. Throws `digest_mismatch`, and stores nothing, unless one of its two hashes matches. */
export async function writeHashed(deps: GatewayRouteDeps, exchange: Exchange, hash: BlobHash): Promise<void> {
  const { size, pieces } = uploadedValue(exchange);
  if (await hasHashed(deps, hash)) return consume(pieces);
  return storeHashed(deps, exchange.principal, hash, pieces, { size, signal: exchange.signal });
}

/** Whether an upload under this hash is unnecessary. Leases the blob. */
export async function hasHashed(deps: GatewayRouteDeps, hash: BlobHash): Promise<boolean> {
  for (const store of [deps.sha256, deps.blobs]) {
    const [present] = await store.stat([hash], { intent: 'keep', precedesWrite: true, verifies: true });
    if (present !== undefined) return true;
  }
  return false;
}

/** Like `writeHashed`, for any source. `deps` must be narrowed to the principal. */
export async function storeHashed(
  deps: GatewayRouteDeps,
  principal: Principal,
  hash: BlobHash,
  pieces: AsyncIterable<Uint8Array>,
  { size, signal }: Pick<WriteOptions, 'size' | 'signal'>,
): Promise<void> {
  const writing = deps.wholeBlobs.receive(pieces, { size, signal }, async (bytes) => {
    const sha256 = sha256Digest(bytes).hash;
    const isSha256 = hashesEqual(sha256, hash);
    if (!isSha256) refuseMismatch(hash, sha256, hashBytes(bytes));
    await (isSha256 ? deps.sha256 : deps.blobs).write(bytes, { expect: toDigest(hash, bytes.length), signal });
  });
  if (writing !== undefined) return writing;
  const { forwarded } = deps;
  const [source, options] = [checked(pieces, hash), { size, quota: quotaOfCaller(principal), signal }];
  const digest = forwarded
    ? await forwarded.putHashed(hash, source, options)
    : (await deps.blobs.write(source, options)).digest;
  if (hashesEqual(digest.hash, hash)) return;
  if (!forwarded) await deps.keyRecords.keep([{ key: hash, bytes: encodeAlias(digest) }]);
  await recordUploads(deps.lfsAccess, principal, [hash]);
}

/** Yields the pieces, and throws instead of ending unless one of their two hashes matches. */
async function* checked(pieces: AsyncIterable<Uint8Array>, hash: BlobHash): AsyncGenerator<Uint8Array> {
  const [sha256, blake3] = [createHash('sha256'), createHasher()];
  let isComplete = false;
  try {
    for await (const piece of pieces) {
      sha256.update(piece);
      blake3.update(piece);
      yield piece;
    }
    isComplete = true;
  } finally {
    if (!isComplete) blake3.discard();
  }
  refuseMismatch(hash, toHash(sha256.digest()), blake3.digest().hash);
}

function refuseMismatch(expected: BlobHash, sha256: BlobHash, blake3: BlobHash): void {
  if (hashesEqual(expected, sha256) || hashesEqual(expected, blake3)) return;
  throw new CairnError(
    'digest_mismatch',
    `content hashes to sha256:${hashHex(sha256)} and blake3:${hashHex(blake3)}, expected ${hashHex(expected)}`,
  );
}
