// S3 tells its calls apart by their query. So a request with a parameter that its call does not know is refused, instead of being
// served as another call.

import { CairnError } from '../../base/errors.js';
import type { Exchange } from '../http/exchange.js';
import type { RouteCall } from '../http/router.js';

/** The parameters of signatures of both versions. S3 ignores those that begin with `x-`. */
const neutralParameter = /^(x-|(AWSAccessKeyId|Signature|Expires)$)/i;

/** Amazon's limit. */
const partsCountMax = 10_000;

export function hasParameter(name: string): RouteCall['matches'] {
  return ({ url = '' }) => url.includes('?') && new URLSearchParams(url.slice(url.indexOf('?'))).has(name);
}

export function refuseOtherCalls({ query }: Pick<Exchange, 'query'>, known: readonly string[]): void {
  if (query.size === 0) return;
  const other = [...query.keys()].find((name) => !known.includes(name) && !neutralParameter.test(name));
  if (other === undefined) return;
  throw new CairnError('unimplemented', `Cairn does not implement the S3 call with ${JSON.stringify(`?${other}`)}`);
}

export function partNumberOf(text: string): number {
  if (/^\d{1,5}$/.test(text) && Number(text) >= 1 && Number(text) <= partsCountMax) return Number(text);
  throw new CairnError('invalid_argument', `the number of a part must be from 1 to ${partsCountMax}`);
}
