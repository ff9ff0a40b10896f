// The S3 gateway: its routes, on the general HTTP handler.

import { CairnError } from '../../base/errors.js';
import { s3Region } from '../auth/s3-keys.js';
import type { Exchange } from '../http/exchange.js';
import type { HeldResponseDeps } from '../http/held-response.js';
import { type HandlerDeps, type HttpHandler, routedHandler } from '../http/http-handler.js';
import type { HttpResponse } from '../http/response.js';
import type { Route, RouteMethod } from '../http/router.js';
import { decodePart } from '../http/v1/api-route.js';
import type { Bucket } from './bucket.js';
import { type FilesBucketDeps, filesBucket } from './files-bucket.js';
import { getObject, getObjectTags, openObject } from './get-object.js';
import { listObjects, listVersions } from './list-objects.js';
import type { TreesBucketDeps } from './list-trees.js';
import { refuseOtherCalls } from './query.js';
import { describeS3Error, S3Error } from './s3-error.js';
import { type S3WriteDeps, type WriteCalls, writeCalls } from './s3-writes.js';
import { SignatureCheck, type SignatureDeps } from './signature.js';
import { treesBucket } from './trees-bucket.js';
import { element, xmlResponse } from './xml.js';

export type S3Deps = HandlerDeps &
  SignatureDeps &
  TreesBucketDeps &
  FilesBucketDeps &
  HeldResponseDeps &
  S3WriteDeps & { readonly config: { readonly s3Writes: boolean } };

export function s3Handler(deps: S3Deps): HttpHandler {
  const signatures = new SignatureCheck(deps);
  const authorizationOf = signatures.authorizationOf.bind(signatures);
  const dialect = { protocol: 's3', authorizationOf, describeError: describeS3Error } as const;
  const handler = routedHandler({ ...deps, dialect }, s3Routes(deps, signatures));
  // No response is compressed. A Range header that is still among the headers is not one that the fast path knows.
  return { ...handler, gets: { ...handler.gets, admits: ({ range }) => range === undefined } };
}

function s3Routes(deps: S3Deps, signatures: SignatureCheck): Route[] {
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
  const writes = deps.config.s3Writes ? writeCalls(deps, signatures, bucketOf) : undefined;
  const refusal: RouteMethod = {
    need: 'public',
    isConditional: true,
    parameters: 'unchecked',
    handle(_exchange, name = '') {
      if (writes === undefined) throw new S3Error('MethodNotAllowed', onlyReads);
      bucketOf(name);
      throw new S3Error('MethodNotAllowed', treesOnlyRead);
    },
  };
  const route = (path: string, get: Omit<RouteMethod, 'need'>, calls?: WriteCalls): Route => ({
    path,
    methods: {
      GET: { need: 'read:name', calls: calls?.GET, ...get },
      PUT: { calls: calls?.PUT, ...refusal },
      POST: { calls: calls?.POST, ...refusal },
      DELETE: { calls: calls?.DELETE, ...refusal },
    },
  });
  const ofBucket = { handle: (exchange: Exchange, name: string) => serveBucket(exchange, name, bucketOf(name)) };
  const ofObject: Omit<RouteMethod, 'need'> = {
    inWorkers: true,
    handle(exchange, name, key) {
      const isTagging = exchange.query.has('tagging');
      refuseOtherCalls(exchange, 'tagging');
      const target = [bucketOf(name), decodePart(key)] as const;
      return isTagging ? getObjectTags(exchange, ...target) : getObject(deps, exchange, ...target);
    },
    openRange(request, name, key) {
      refuseOtherCalls(request);
      return key === '' ? undefined : openObject(request, bucketOf(name), decodePart(key));
    },
  };
  return [
    route('/', { handle: (exchange) => listBuckets(exchange, [...buckets.keys()]) }),
    route('/{bucket}', ofBucket, writes?.ofBucket),
    route('/{bucket}/', ofBucket, writes?.ofBucket),
    route('/{bucket}/{key...}', ofObject, writes?.ofObject),
  ];
}

const onlyReads =
  "this is Cairn's S3 listener, which only reads unless the server has --s3-writes. Through the main listener, store a directory with `cairn sync DIRECTORY --name NAME`, or a file with `cairn file put`";
const treesOnlyRead =
  'the bucket "trees" is read-only: write to the bucket "files", and turn that folder into a tree with `cairn file snapshot`';

function listBuckets(exchange: Exchange, all: readonly string[]): HttpResponse {
  refuseOtherCalls(exchange);
  const { query } = exchange;
  const countMax = query.get('max-buckets') ?? `${all.length}`;
  if (!/^[1-9]\d{0,4}$/.test(countMax))
    throw new CairnError('invalid_argument', 'max-buckets must be a positive number');
  const left = all.filter(
    (name) => name > (query.get('continuation-token') ?? '') && name.startsWith(query.get('prefix') ?? ''),
  );
  const names = left.slice(0, Number(countMax));
  const created = element('CreationDate', '1970-01-01T00:00:00.000Z');
  const buckets = names.map((name) => `<Bucket>${element('Name', name)}${created}</Bucket>`);
  const owner = `<Owner>${element('ID', 'cairn')}${element('DisplayName', 'cairn')}</Owner>`;
  const next = element('ContinuationToken', names.length < left.length ? names.at(-1) : undefined);
  return xmlResponse('ListAllMyBucketsResult', `${owner}<Buckets>${buckets.join('')}</Buckets>${next}`);
}

/** HeadBucket, GetBucketLocation, GetBucketVersioning, or a listing. */
function serveBucket(exchange: Exchange, name: string, bucket: Bucket): HttpResponse | Promise<HttpResponse> {
  const call = ['location', 'versioning', 'versions'].find((parameter) => exchange.query.has(parameter));
  refuseOtherCalls(exchange, call);
  if (exchange.method === 'HEAD') return { status: 200, headers: { 'x-amz-bucket-region': s3Region } };
  if (call === 'location') return xmlResponse('LocationConstraint', s3Region);
  if (call === 'versioning')
    return xmlResponse('VersioningConfiguration', element('Status', bucket.olderVersions && 'Enabled'));
  return (call === 'versions' ? listVersions : listObjects)(exchange, name, bucket);
}
