// Helpers that read response bodies: small ones in full, files as streams.

import { CairnError } from '../../base/errors.js';
import { mib } from '../../base/units.js';
import type { Address } from '../transport/address.js';
import { foreignResponse } from '../transport/connection-failure.js';

/** Largest response that is not file content. */
const fileResponseBytesMax = 16 * mib;

export async function textOf(body: AsyncIterable<Uint8Array>): Promise<string> {
  const decoder = new TextDecoder();
  let text = '';
  for await (const piece of body) {
    text += decoder.decode(piece, { stream: true });
    if (text.length > fileResponseBytesMax) {
      throw new CairnError('internal', `the response exceeds ${fileResponseBytesMax} bytes`);
    }
  }
  return text + decoder.decode();
}

interface JsonResponse {
  readonly status: number;
  readonly address: Address;
  readonly body: AsyncIterable<Uint8Array>;
}

/** Returns the `data` field of a JSON response. Throws `unavailable` if the response is not from Cairn. */
export async function dataOf<T>(response: JsonResponse, signal?: AbortSignal): Promise<T> {
  return parseData(await wholeResponse(response, signal));
}

export type WholeResponse = Omit<JsonResponse, 'body'> & { readonly text: string };

/** The part of `dataOf` that is worth a retry. */
export async function wholeResponse(
  { status, address, body }: JsonResponse,
  signal: AbortSignal | undefined,
): Promise<WholeResponse> {
  return { status, address, text: await textOf(piecesOf(body, signal)) };
}

export function parseData<T>(response: WholeResponse): T {
  return parseJson(response, (json) => (json as { data: T }).data);
}

/** Throws `unavailable` if the text is no JSON, or if `select` throws. */
export function parseJson<T>({ status, address, text }: WholeResponse, select: (json: unknown) => T): T {
  try {
    return select(JSON.parse(text));
  } catch (cause) {
    throw new CairnError('unavailable', foreignResponse(status, address), { cause });
  }
}

/** Yields a body's pieces. Throws `canceled` if the signal aborted it, `unavailable` if it was interrupted. */
export async function* piecesOf(
  body: AsyncIterable<Uint8Array>,
  signal: AbortSignal | undefined,
): AsyncGenerator<Uint8Array> {
  try {
    yield* body;
  } catch (cause) {
    throw bodyFailure(cause, signal);
  }
}

/** Converts the error of a body stream, as described for `piecesOf`. */
export function bodyFailure(cause: unknown, signal: AbortSignal | undefined): CairnError {
  if (signal?.aborted) return new CairnError('canceled', 'canceled', { cause });
  // An idle timeout counts as a broken connection. Other `CairnError`s keep their code.
  if (cause instanceof CairnError && cause.code !== 'timeout') return cause;
  return new CairnError('unavailable', `the response was interrupted: ${cause}`, { cause });
}
