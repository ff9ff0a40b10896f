// Keeps the content of a streamed response from GC and eviction until the response has ended.

import type { BlobHash } from '../../base/digest.js';
import { type HeldContent, heldReadBytesMin, readHoldRenewalMilliseconds } from '../../base/held-content.js';
import { type Random, uniqueName } from '../../base/random.js';
import { allowsAnywhere } from '../auth/grants.js';
import type { ReadHoldCalls } from '../trees/read-holds.js';
import type { Exchange } from './exchange.js';
import type { HttpResponse } from './response.js';

export interface HeldResponseDeps {
  /** Undefined on a tier. */
  readonly readHolds?: ReadHoldCalls | undefined;
  readonly random: Random;
}

export interface ResponseHold {
  /** Called before each piece. */
  renew?(): Promise<void> | undefined;
  end(): void;
}

/** A response whose hold is refused is sent without one. */
export async function holdContent(
  { readHolds, random }: HeldResponseDeps,
  { principal, clock }: Exchange,
  content: HeldContent,
): Promise<ResponseHold> {
  const id = uniqueName(random);
  let renewsAt = Number.NEGATIVE_INFINITY;
  const renew = () => {
    if (clock.monotonic() < renewsAt) return undefined;
    renewsAt = clock.monotonic() + readHoldRenewalMilliseconds;
    return readHolds?.take(id, content, !allowsAnywhere(principal, 'cache')).catch(() => {});
  };
  await renew();
  // Ending fails only when the server stops.
  return { renew, end: () => void readHolds?.end(id).catch(() => {}) };
}

/** Holds the blob of a long response. An open blob does not survive its deletion if it consists of chunks, or is on another node. */
export async function heldBlobResponse(
  deps: HeldResponseDeps,
  exchange: Exchange,
  hash: BlobHash,
  response: HttpResponse,
): Promise<HttpResponse> {
  if (response.body === undefined || Number(response.headers['content-length']) < heldReadBytesMin) return response;
  return heldResponse(await holdContent(deps, exchange, { kind: 'blob', hash }), async () => response);
}

/** Ends the hold when the body is closed, or when there is none to stream. */
export async function heldResponse(hold: ResponseHold, respond: () => Promise<HttpResponse>): Promise<HttpResponse> {
  let isStreamed = false;
  try {
    const response = await respond();
    const { body } = response;
    if (body === undefined || body instanceof Uint8Array) return response;
    isStreamed = true;
    const next = () => hold.renew?.()?.then(() => body.next()) ?? body.next();
    return { ...response, body: { ...body, next, close: () => body.close().finally(hold.end) } };
  } finally {
    if (!isStreamed) hold.end();
  }
}
