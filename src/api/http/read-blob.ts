// GET and HEAD of one blob, by its own name or another: whole, conditional, or in parts.

import type { BlobStore } from '../../base/blob-store.js';
import { type BlobHash, type Digest, formatHash, parseHash, toDigest } from '../../base/digest.js';
import { CairnError } from '../../base/errors.js';
import type { Random } from '../../base/random.js';
import { blobBody } from './blob-body.js';
import { blobTag } from './conditions.js';
import { type ContentAnswer, contentResponse, respondToCondition } from './content-response.js';
import type { Exchange } from './exchange.js';
import type { HttpResponse, ResponseHeaders } from './response.js';

export interface ReadBlobDeps {
  readonly store: BlobStore;
  /** Makes the boundaries between the parts of an answer. */
  readonly random: Random;
}

/** How a blob is shown. */
export interface BlobView {
  readonly contentType: string;
  /** Sent with every answer about the blob, beside the headers that all blobs have. */
  readonly headers: ResponseHeaders;
  /** The size that the blob must have, where it is known: one of another size is `not_found`. */
  readonly size: number | undefined;
}

/** For `cache-control`: content never changes under the name of its digest. */
export const everlasting = 'max-age=31536000, immutable';
/** With another `Accept` the answer is a slice, and pages of other origins may be refused. */
export const blobVary = 'accept, origin';

const plainView: BlobView = {
  contentType: 'application/octet-stream',
  headers: { vary: blobVary },
  size: undefined,
};

export function readBlob(deps: ReadBlobDeps, exchange: Exchange, name: string): Promise<HttpResponse> {
  return serveBlob(deps, exchange, parseHash(name), plainView);
}

/** Answers GET and HEAD with a blob: whole, in parts, or "not modified". `not_found` when it is not here. */
export async function serveBlob(
  { store, random }: { readonly store: Pick<BlobStore, 'stat' | 'open'>; readonly random: Random },
  exchange: Exchange,
  hash: BlobHash,
  view: BlobView,
): Promise<HttpResponse> {
  if (exchange.method === 'HEAD') {
    const [stat] = await store.stat([hash]);
    if (stat === undefined) throw noSuchBlob(hash);
    return answerBlob(exchange, random, toDigest(hash, stat.size), view);
  }
  const handle = await store.open(hash);
  if (handle === undefined) throw noSuchBlob(hash);
  let answer: ContentAnswer;
  try {
    answer = answerBlob(exchange, random, handle.digest, view);
  } catch (error) {
    await handle.close();
    throw error;
  }
  const { status, headers, parts } = answer;
  return { status, headers, body: await blobBody(exchange, handle, parts) };
}

function answerBlob(exchange: Exchange, random: Random, { hash, size }: Digest, view: BlobView): ContentAnswer {
  if (view.size !== undefined && view.size !== size) throw noSuchBlob(hash);
  const tag = blobTag(hash);
  const headers = { 'accept-ranges': 'bytes', ...immutableHeaders(exchange, tag), ...view.headers };
  const unmodified = respondToCondition(exchange, tag, headers);
  if (unmodified !== undefined) return { ...unmodified, parts: [] };
  return contentResponse(exchange, random, { size, tag, contentType: view.contentType, headers });
}

/** For content that never changes under its name. An answer to an account must not get into a cache that others share. */
export function immutableHeaders({ account }: Pick<Exchange, 'account'>, tag: string): ResponseHeaders {
  return {
    etag: tag,
    'cache-control': `${account === '' ? 'public' : 'private'}, ${everlasting}`,
    // A browser must not take the bytes for a script, whatever they look like.
    'x-content-type-options': 'nosniff',
  };
}

function noSuchBlob(hash: BlobHash): CairnError {
  return new CairnError('not_found', `there is no blob ${formatHash(hash)}`);
}
