// PUT, POST and DELETE of blobs. PUT names the blob that it sends, and may be repeated; POST learns the name from the answer. A
// body that is not what it should be stores nothing.

import type { BlobStore, WriteResult } from '../../base/blob-store.js';
import { dateAt } from '../../base/clock.js';
import { formatHash, hashHex, parseHash, toDigest } from '../../base/digest.js';
import { CairnError } from '../../base/errors.js';
import { readBatches } from './body-batches.js';
import { blobTag, requireConditions } from './conditions.js';
import type { Exchange } from './exchange.js';
import { consume, declaredBytes, verifiedBody } from './request-body.js';
import { type HttpResponse, jsonResponse, Refusal } from './response.js';

export interface WriteBlobDeps {
  readonly store: BlobStore;
  /** Until when blobs stay that are found from now on, in milliseconds of Unix time. Undefined: until they are deleted. */
  readonly keptUntil?: (() => number) | undefined;
}

/** In requests: on how many nodes of a cluster the blob must be durable at least; in answers: on how many it is. */
const copiesHeader = 'cairn-copies';

/** 201 when the blob is new, 200 when it was there. `digest_mismatch` when the bytes are not those that the name stands for. */
export async function putBlob(deps: WriteBlobDeps, exchange: Exchange, name: string): Promise<HttpResponse> {
  const { store, keptUntil } = deps;
  const hash = parseHash(name);
  const declared = declaredBytes(exchange);
  refuseOtherThanWholeBlobs(exchange);
  const copiesMin = wantedReplicas(exchange);
  const until = keptUntil?.();
  const [stat] = await store.stat([hash], { intent: 'keep', copiesMin });
  requireConditions(exchange, stat && blobTag(hash));
  if (stat !== undefined) {
    if (declared !== undefined && declared !== stat.size) {
      throw new CairnError('digest_mismatch', `the blob has ${stat.size} bytes, and ${declared} were announced`);
    }
    // A client that waits for `100 Continue` need not send the blob. Others send already: their bytes are checked, not stored.
    if (!exchange.expectsContinue) await consume(verifiedBody(readBatches(exchange, declared), hash, stat.size));
    return answerWritten(exchange, { digest: toDigest(hash, stat.size), existed: true }, until);
  }
  const body = readBatches(exchange, declared);
  const { signal } = exchange;
  const written = await store.write(body, { signal, expect: { hash, size: declared }, copiesMin });
  // Another upload may have stored the blob since the first check.
  if (written.existed) requireConditions(exchange, blobTag(hash));
  return answerWritten(exchange, written, until);
}

/** 201 when the blob is new, 200 when it was there; either way with its location and digest. */
export async function postBlob({ store, keptUntil }: WriteBlobDeps, exchange: Exchange): Promise<HttpResponse> {
  const declared = declaredBytes(exchange);
  refuseOtherThanWholeBlobs(exchange);
  const until = keptUntil?.();
  const options = { signal: exchange.signal, copiesMin: wantedReplicas(exchange) };
  return answerWritten(exchange, await store.write(readBatches(exchange, declared), options), until);
}

/** 204, 404, or 409 for a blob that something needs, unless `force=true` is asked for. */
export async function deleteBlob(store: BlobStore, exchange: Exchange, name: string): Promise<HttpResponse> {
  const hash = parseHash(name);
  const force = isForced(exchange);
  const [stat] = await store.stat([hash]);
  requireConditions(exchange, stat && blobTag(hash));
  let existed: boolean | undefined;
  try {
    // Also when `stat` has found nothing: a damaged blob counts as missing, but can be deleted.
    [existed] = await store.delete([hash], { force });
  } catch (error) {
    if (!(error instanceof CairnError) || error.code !== 'failed_precondition') throw error;
    // This error's own status, 412, is for conditions of the request.
    throw new Refusal(error, {}, 409);
  }
  if (!existed) throw new CairnError('not_found', `there is no blob ${formatHash(hash)}`);
  return { status: 204, headers: {} };
}

function isForced({ query }: Exchange): boolean {
  const force = query.get('force') ?? 'false';
  if (force === 'true' || force === 'false') return force === 'true';
  throw new CairnError('invalid_argument', `force is true or false, not ${JSON.stringify(force)}`);
}

/** On how many nodes the client wants the blob before it is answered; undefined if it does not say. */
export function wantedReplicas(exchange: Pick<Exchange, 'header'>): number | undefined {
  const text = exchange.header(copiesHeader);
  if (text === undefined) return undefined;
  if (/^\d{1,9}$/.test(text)) return Number(text);
  throw new CairnError('invalid_argument', `${copiesHeader} is a number, not ${JSON.stringify(text)}`);
}

function answerWritten(
  exchange: Exchange,
  { digest: { hash, size }, existed, copies }: Pick<WriteResult, 'digest' | 'existed' | 'copies'>,
  keptUntil: number | undefined,
): HttpResponse {
  const headers = {
    etag: blobTag(hash),
    location: exchange.locationOf(`/blobs/${hashHex(hash)}`),
    ...(keptUntil !== undefined && { 'cairn-kept-until': dateAt(keptUntil).toUTCString() }),
    ...(copies !== undefined && { [copiesHeader]: `${copies}` }),
  };
  return jsonResponse(existed ? 200 : 201, { digest: formatHash(hash), size }, headers);
}

/** A part of a blob, or its compressed form, has another digest than the blob. */
function refuseOtherThanWholeBlobs(exchange: Exchange): void {
  for (const name of ['content-range', 'content-encoding']) {
    const value = exchange.header(name);
    if (value !== undefined && value !== 'identity') {
      throw new CairnError('invalid_argument', `${name} is not supported: send the whole blob as it is`);
    }
  }
}
