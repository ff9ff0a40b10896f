// The `lfs` gateway: a Git LFS server whose objects are blobs addressed by SHA-256. A pushed object may exist nowhere
// else, so it is recorded as a GC root before the push is acknowledged.
//
// | request | effect |
// |---|---|
// | POST `/lfs/REPOSITORY/objects/batch` | returns transfer URLs; objects that already exist need no upload |
// | GET, HEAD, PUT `/lfs/REPOSITORY/objects/SHA256` | transfers one object; downloads resume with `Range` |
// | DELETE `/lfs/REPOSITORY/objects/SHA256` | removes the root, so that the blob can be deleted or evicted |
// | POST `/lfs/REPOSITORY/locks/verify` | reports that no file is locked |

import { Type } from '@sinclair/typebox';
import { allDone } from '../../../base/async/all-done.js';
import { Semaphore } from '../../../base/async/semaphore.js';
import { type BlobHash, hashHex, parseHash, toDigest } from '../../../base/digest.js';
import { CairnError } from '../../../base/errors.js';
import { limits } from '../../../base/limits.js';
import type { Exchange } from '../../http/exchange.js';
import { consume } from '../../http/request-body.js';
import { type HttpResponse, jsonResponse } from '../../http/response.js';
import type { Route } from '../../http/router.js';
import { readJson } from '../../http/v1/json-body.js';
import type { GatewayDeps } from '../gateway-deps.js';
import { serveIfPresent } from '../http-cache/hashed-blobs.js';
import { uploadedValue } from '../uploaded-value.js';

const jsonType = 'application/vnd.git-lfs+json';

const Batch = Type.Object({
  operation: Type.Union([Type.Literal('upload'), Type.Literal('download')]),
  hash_algo: Type.Optional(Type.String()),
  objects: Type.Array(
    Type.Object({ oid: Type.String({ pattern: '^[0-9a-f]{64}$' }), size: Type.Integer({ minimum: 0 }) }),
    { maxItems: limits.lfsObjectsCountMax },
  ),
});

export function gitLfsRoutes(deps: GatewayDeps): Route[] {
  return [
    {
      path: '/lfs/{repository...}/objects/batch',
      methods: { POST: { need: 'read', handle: (exchange, repository) => serveBatch(deps, exchange, repository) } },
    },
    {
      path: '/lfs/{repository...}/objects/{oid}',
      methods: {
        GET: {
          need: 'read',
          handle: (exchange, repository, oid) => readObject(deps, exchange, repository, parseHash(oid)),
        },
        PUT: {
          need: 'write',
          async handle(exchange, repository, oid) {
            await writeObject(deps, exchange, repository, parseHash(oid));
            return { status: 200, headers: {} };
          },
        },
        DELETE: {
          need: 'delete',
          async handle(_exchange, repository, oid) {
            if (await deps.lfsObjects.remove(repository, parseHash(oid))) return { status: 204, headers: {} };
            throw new CairnError('not_found', 'the repository has no such object');
          },
        },
      },
    },
    {
      path: '/lfs/{repository...}/locks/verify',
      methods: { POST: { need: 'read', handle: () => lfsResponse({ ours: [], theirs: [] }) } },
    },
  ];
}

async function readObject(
  deps: GatewayDeps,
  exchange: Exchange,
  repository: string,
  oid: BlobHash,
): Promise<HttpResponse> {
  const serve = () => serveIfPresent(deps, deps.sha256, exchange, oid);
  const response =
    (await serve()) ?? ((await deps.lfsObjects.repairAlias(repository, oid)) ? await serve() : undefined);
  if (response === undefined) throw new CairnError('not_found', `there is no object sha256:${hashHex(oid)}`);
  return response;
}

/** Throws `digest_mismatch` if the body has a different SHA-256. */
async function writeObject(
  { sha256, lfsObjects }: GatewayDeps,
  exchange: Exchange,
  repository: string,
  oid: BlobHash,
): Promise<void> {
  const { size, pieces } = uploadedValue(exchange);
  const [present] = await sha256.stat([oid], { intent: 'keep' });
  if (present !== undefined) await consume(pieces);
  else await sha256.write(pieces, { expect: { hash: oid, size }, signal: exchange.signal });
  await lfsObjects.add(repository, oid);
}

/** Returns the size of each object that can be downloaded or needs no upload, and undefined for the others. */
async function sizesOf(
  { sha256, lfsObjects }: GatewayDeps,
  repository: string,
  operation: 'upload' | 'download',
  oids: readonly BlobHash[],
): Promise<(number | undefined)[]> {
  // An object's row also retains a blob that was stored again as collectable.
  const stats = await sha256.stat(oids, operation === 'upload' ? { intent: 'keep' } : { intent: 'hold' });
  const lookups = new Semaphore(limits.lfsLookupsCountMax);
  const sizeOf = async (oid: BlobHash, size: number | undefined) => {
    // A blob that another client stored may be evicted. Only an upload, which needs write permission, records the root.
    if (operation === 'upload') return size !== undefined && (await lfsObjects.has(repository, oid)) ? size : undefined;
    if (size !== undefined || !(await lfsObjects.repairAlias(repository, oid))) return size;
    return (await sha256.stat([oid], { intent: 'hold' }))[0]?.size;
  };
  return allDone(oids.map((oid, index) => lookups.run(() => sizeOf(oid, stats[index]?.size))));
}

async function serveBatch(deps: GatewayDeps, exchange: Exchange, repository: string): Promise<HttpResponse> {
  const { operation, objects, hash_algo: algorithm = 'sha256' } = await readJson(exchange, Batch, jsonType);
  if (algorithm !== 'sha256') throw new CairnError('invalid_argument', 'hash_algo must be sha256');
  const oids = objects.map(({ oid, size }) => toDigest(parseHash(oid), size).hash);
  const sizes = await sizesOf(deps, repository, operation, oids);
  const objectsUrl = `${baseUrl(exchange, deps.isEncrypted)}${exchange.path.slice(0, -'batch'.length)}`;
  const authorization = exchange.header('authorization');
  const header = authorization === undefined ? {} : { header: { authorization } };
  const described = objects.map((object, index) => {
    const isHere = sizes[index] === object.size;
    if (isHere && operation === 'upload') return object;
    if (!isHere && operation === 'download') return { ...object, error: { code: 404, message: 'object not found' } };
    return { ...object, authenticated: true, actions: { [operation]: { href: objectsUrl + object.oid, ...header } } };
  });
  return lfsResponse({ transfer: 'basic', objects: described, hash_algo: 'sha256' });
}

function lfsResponse(value: unknown): HttpResponse {
  const response = jsonResponse(200, value);
  return { ...response, headers: { ...response.headers, 'content-type': jsonType } };
}

/** The URL that the client used, also behind a proxy that terminates TLS and sets `x-forwarded-proto`. */
function baseUrl(exchange: Exchange, isEncrypted: boolean): string {
  const isSecure = isEncrypted || exchange.header('x-forwarded-proto') === 'https';
  return `${isSecure ? 'https' : 'http'}://${exchange.header('host')}`;
}
