// The read-only S3 gateway: its routes, on the general HTTP handler. S3 tells its calls apart by their query, so a request with
// a parameter that its call does not know is refused, instead of being served as another call.

import { CairnError } from '../../base/errors.js';
import { s3Region } from '../auth/s3-keys.js';
import type { Exchange } from '../http/exchange.js';
import type { HeldResponseDeps } from '../http/held-response.js';
import { type HandlerDeps, type HttpHandler, routedHandler } from '../http/http-handler.js';
import type { NamedFileDeps } from '../http/named-file-route.js';
import type { HttpResponse } from '../http/response.js';
import type { Route, RouteMethod } from '../http/router.js';
import { decodePart } from '../http/v1/api-route.js';
import type { Bucket } from './bucket.js';
import { filesBucket } from './files-bucket.js';
import { getObject, objectParameters, openObject } from './get-object.js';
import { listingParameters, listObjects } from './list-objects.js';
import type { TreesBucketDeps } from './list-trees.js';
import { describeS3Error, S3Error } from './s3-error.js';
import { SignatureCheck, type SignatureDeps } from './signature.js';
import { treesBucket } from './trees-bucket.js';
import { element, xmlResponse } from './xml.js';

export type S3Deps = HandlerDeps & SignatureDeps & TreesBucketDeps & HeldResponseDeps & Pick<NamedFileDeps, 'files'>;

/** The parameters of signatures of both versions. S3 ignores those that begin with `x-`. */
const neutralParameter = /^(x-|(AWSAccessKeyId|Signature|Expires)$)/i;

export function s3Handler(deps: S3Deps): HttpHandler {
  const signatures = new SignatureCheck(deps);
  const authorizationOf = signatures.authorizationOf.bind(signatures);
  const dialect = { protocol: 's3', authorizationOf, describeError: describeS3Error } as const;
  const handler = routedHandler({ ...deps, dialect }, s3Routes(deps));
  // No response is compressed. A Range header that is still among the headers is not one that the fast path knows.
  return { ...handler, gets: { ...handler.gets, admits: ({ range }) => range === undefined } };
}

function s3Routes(deps: S3Deps): Route[] {
  const buckets = new Map([
    ['files', filesBucket(deps)],
    ['trees', treesBucket(deps)],
  ]);
  const bucketOf = (name: string): Bucket => {
    const bucket = buckets.get(name);
    if (bucket !== undefined) return bucket;
    const message = `there is no bucket ${JSON.stringify(name)}: use "files" or "trees", with path-style addressing`;
    throw new S3Error('NoSuchBucket', message);
  };
  const route = (path: string, get: Omit<RouteMethod, 'need'>): Route => ({
    path,
    methods: { GET: { need: 'read:name', ...get }, PUT: write, POST: write, DELETE: write },
  });
  const ofBucket = { handle: (exchange: Exchange, name: string) => serveBucket(exchange, name, bucketOf(name)) };
  return [
    route('/', { handle: (exchange) => listBuckets(exchange, [...buckets.keys()]) }),
    route('/{bucket}', ofBucket),
    route('/{bucket}/', ofBucket),
    route('/{bucket}/{key...}', {
      inWorkers: true,
      handle(exchange, name, key) {
        refuseOtherCalls(exchange, objectParameters);
        return getObject(deps, exchange, bucketOf(name), decodePart(key));
      },
      openRange(request, name, key) {
        refuseOtherCalls(request, objectParameters);
        return key === '' ? undefined : openObject(request, bucketOf(name), decodePart(key));
      },
    }),
  ];
}

const write: RouteMethod = {
  need: 'public',
  isConditional: true,
  handle() {
    const advice = 'store a directory with `cairn sync DIRECTORY --name NAME`, or a file with `cairn file put`';
    throw new S3Error(
      'MethodNotAllowed',
      `this is Cairn's S3 listener, which only reads. Through the main listener, ${advice}`,
    );
  },
};

function refuseOtherCalls({ query }: Pick<Exchange, 'query'>, known: readonly string[]): void {
  if (query.size === 0) return;
  const other = [...query.keys()].find((name) => !known.includes(name) && !neutralParameter.test(name));
  if (other === undefined) return;
  throw new CairnError('unimplemented', `Cairn does not implement the S3 call with ${JSON.stringify(`?${other}`)}`);
}

function listBuckets(exchange: Exchange, names: readonly string[]): HttpResponse {
  refuseOtherCalls(exchange, []);
  const created = element('CreationDate', '1970-01-01T00:00:00.000Z');
  const buckets = names.map((name) => `<Bucket>${element('Name', name)}${created}</Bucket>`);
  const owner = `<Owner>${element('ID', 'cairn')}${element('DisplayName', 'cairn')}</Owner>`;
  return xmlResponse('ListAllMyBucketsResult', `${owner}<Buckets>${buckets.join('')}</Buckets>`);
}

/** HeadBucket, GetBucketLocation, or a listing. */
function serveBucket(exchange: Exchange, name: string, bucket: Bucket): HttpResponse | Promise<HttpResponse> {
  const isLocation = exchange.query.has('location');
  refuseOtherCalls(exchange, isLocation ? ['location'] : listingParameters);
  if (exchange.method === 'HEAD') return { status: 200, headers: { 'x-amz-bucket-region': s3Region } };
  return isLocation ? xmlResponse('LocationConstraint', s3Region) : listObjects(exchange, name, bucket);
}
