// What HTTP gateways share: a value is a blob, and a reference leads to it from the key that a build tool has chosen.

import type { Digest } from '../../base/digest.js';
import { CairnError, errorCode } from '../../base/errors.js';
import { limits } from '../../base/limits.js';
import { type Reference, type ReferenceName, readReference } from '../../names/reference/reference.js';
import { readBatches } from '../http/body-batches.js';
import type { Exchange } from '../http/exchange.js';
import { serveBlob } from '../http/read-blob.js';
import { declaredBytes } from '../http/request-body.js';
import { type HttpResponse, Refusal, type ResponseHeaders } from '../http/response.js';
import type { GatewayDeps, GatewayReading } from './gateway-deps.js';

interface ValueView {
  headersOf?(details: Reference['details']): ResponseHeaders;
  /** Whether everything is here without which the value is of no use; otherwise it counts as gone. */
  isUsable?(value: Digest): Promise<boolean>;
}

/** `invalid_argument` for names that are empty or too long. */
function checkedName(name: ReferenceName): ReferenceName {
  const { length } = name.namespace + name.key;
  if (name.key === '' || length > limits.referenceNameCharactersMax) {
    throw new CairnError('invalid_argument', `a key has 1 to ${limits.referenceNameCharactersMax} characters`);
  }
  return name;
}

/** Answers GET and HEAD. `not_found` when nobody has stored the key, or its value is gone. */
export async function readValue(
  deps: Pick<GatewayDeps, 'blobs' | 'keyRecords' | 'random' | 'countLookup'>,
  exchange: Exchange,
  name: ReferenceName,
  { headersOf = () => ({}), isUsable = async () => true }: ValueView = {},
): Promise<HttpResponse> {
  return countedLookup(deps, exchange, name.namespace, async () => {
    const reference = await readReference(deps.keyRecords, checkedName(name));
    if (reference === undefined || !(await isUsable(reference.blob))) {
      throw new CairnError('not_found', 'nothing is stored under this key');
    }
    return serveBlob({ store: deps.blobs, random: deps.random }, exchange, reference.blob.hash, {
      contentType: 'application/octet-stream',
      // The next one who asks may get another value.
      headers: { 'cache-control': 'no-cache', ...headersOf(reference.details) },
      size: undefined,
    });
  });
}

/** Counts a GET as a hit or a miss. */
export async function countedLookup(
  { countLookup }: Pick<GatewayReading, 'countLookup'>,
  { method }: Exchange,
  namespace: string,
  look: () => Promise<HttpResponse>,
): Promise<HttpResponse> {
  const count = (isHit: boolean) => method === 'GET' && countLookup(namespace, isHit);
  try {
    const answer = await look();
    count(true);
    return answer;
  } catch (error) {
    if (errorCode(error) === 'not_found') count(false);
    throw error;
  }
}

/** Stores the request's body under the key, in the place of what was there. */
export async function writeValue(
  { references }: GatewayDeps,
  exchange: Exchange,
  name: ReferenceName,
  details: Reference['details'] = {},
): Promise<void> {
  checkedName(name);
  const declared = declaredBytes(exchange);
  await references.put(name, readBatches(exchange, declared), { signal: exchange.signal, size: declared, details });
}

/**
 * Answers a failed PUT. Gradle goes on using a cache for which a value was too large, and none that fails in another way; Turborepo
 * would wait, and send the value again.
 */
export function refuseWhenFull(exchange: Exchange, error: Error): never {
  if (errorCode(error) !== 'no_space') throw error;
  exchange.fault = error;
  throw new Refusal(error, {}, 413);
}
