// Reads the bodies of answers: short ones as a whole, files piece by piece.

import { CairnError } from '../../base/errors.js';
import { limits } from '../../base/limits.js';
import type { Address } from '../transport/address.js';
import { foreignResponse } from '../transport/connection-failure.js';

/** All of a short body, as text. */
export async function textOf(body: AsyncIterable<Uint8Array>): Promise<string> {
  const decoder = new TextDecoder();
  let text = '';
  for await (const piece of body) {
    text += decoder.decode(piece, { stream: true });
    if (text.length > limits.fileResponseBytesMax) {
      throw new CairnError('internal', `an answer has more than ${limits.fileResponseBytesMax} bytes`);
    }
  }
  return text + decoder.decode();
}

interface JsonAnswer {
  readonly status: number;
  readonly address: Address;
  readonly body: AsyncIterable<Uint8Array>;
}

/** The `data` of an answer in JSON. Throws `unavailable` if the answer is not one of Cairn's. */
export async function dataOf<T>({ status, address, body }: JsonAnswer): Promise<T> {
  const text = await textOf(body);
  try {
    return (JSON.parse(text) as { data: T }).data;
  } catch (cause) {
    throw new CairnError('unavailable', foreignResponse(status, address), { cause });
  }
}

/** The pieces of a body. Throws `canceled` if the signal ended it, `unavailable` if it broke off. */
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

/** What has become of a body that failed so: as `piecesOf` throws it. */
export function bodyFailure(cause: unknown, signal: AbortSignal | undefined): CairnError {
  if (signal?.aborted) return new CairnError('canceled', 'canceled', { cause });
  // A connection that has fallen silent counts as broken. All other errors that have a code keep it.
  if (cause instanceof CairnError && cause.code !== 'timeout') return cause;
  return new CairnError('unavailable', `the answer broke off: ${cause}`, { cause });
}
