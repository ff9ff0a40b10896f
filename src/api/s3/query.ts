// S3 tells its calls apart by their query. So a request with a parameter of another call is refused, instead of being served as the
// wrong call. A write also refuses any parameter that it does not know, while a read ignores it.

import { CairnError } from '../../base/errors.js';
import type { Exchange } from '../http/exchange.js';
import type { RouteCall } from '../http/router.js';

/** The parameters of signatures of both versions. S3 ignores those that begin with `x-`. */
const neutralParameter = /^(x-|(AWSAccessKeyId|Signature|Expires)$)/i;

/** The parameters that select a call of Amazon S3, or of MinIO, on GET. */
const selectingParameters = new Set([
  ...[
    'abac',
    'accelerate',
    'acl',
    'analytics',
    'attributes',
    'cors',
    'encryption',
    'events',
    'intelligent-tiering',
    'inventory',
  ],
  ...[
    'lambdaArn',
    'legal-hold',
    'lifecycle',
    'location',
    'logging',
    'metadataConfiguration',
    'metadataTable',
    'metrics',
  ],
  ...['notification', 'object-lock', 'ownershipControls', 'policy', 'policyStatus', 'publicAccessBlock', 'replication'],
  ...[
    'requestPayment',
    'retention',
    'session',
    'tagging',
    'torrent',
    'uploadId',
    'uploads',
    'versioning',
    'versions',
    'website',
  ],
]);

/** Amazon's limit. */
export const partsCountMax = 10_000;

export function hasParameter(name: string): RouteCall['matches'] {
  return ({ url = '' }) => url.includes('?') && new URLSearchParams(url.slice(url.indexOf('?'))).has(name);
}

/** For a read. `own` is the parameter that has selected its call. */
export function refuseOtherCalls({ query }: Pick<Exchange, 'query'>, own?: string): void {
  for (const name of query.keys()) if (name !== own && selectingParameters.has(name)) throw unknownCall(name);
}

/** For a write. */
export function refuseOtherParameters({ query }: Pick<Exchange, 'query'>, known: readonly string[]): void {
  for (const name of query.keys()) if (!known.includes(name) && !neutralParameter.test(name)) throw unknownCall(name);
}

function unknownCall(parameter: string): CairnError {
  return new CairnError(
    'unimplemented',
    `Cairn does not implement the S3 call with ${JSON.stringify(`?${parameter}`)}`,
  );
}

/** Undefined stands for the latest version. S3 calls the version of an object without versions "null". */
export function versionNumberOf(versionId: string | null | undefined): number | undefined {
  if ((versionId ?? 'null') === 'null') return undefined;
  if (/^[1-9]\d{0,14}$/.test(versionId!)) return Number(versionId);
  throw new CairnError('invalid_argument', "versionId must be a version's number");
}

export function partNumberOf(text: string): number {
  if (/^\d{1,5}$/.test(text) && Number(text) >= 1 && Number(text) <= partsCountMax) return Number(text);
  throw new CairnError('invalid_argument', `the number of a part must be from 1 to ${partsCountMax}`);
}
