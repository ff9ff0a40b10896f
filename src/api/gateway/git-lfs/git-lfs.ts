// The `lfs` gateway: a Git LFS server whose objects are blobs addressed by SHA-256. A pushed object may exist nowhere
// else, so it is recorded as a GC root before the push is acknowledged.
//
// | request | effect |
// |---|---|
// | POST `/lfs/REPOSITORY/objects/batch` | returns transfer URLs; objects that already exist need no upload |
// | GET, HEAD, PUT `/lfs/REPOSITORY/objects/SHA256` | transfers one object; downloads resume with `Range` |
// | DELETE `/lfs/REPOSITORY/objects/SHA256` | removes the root, so that the blob can be deleted or evicted |
// | `/lfs/REPOSITORY/locks…` | file locks; see `lock-routes.ts` |

import { Interruptible } from '../../../base/async/interruptible.js';
import { type BlobHash, hashHex, parseHash } from '../../../base/digest.js';
import { CairnError, lostContent } from '../../../base/errors.js';
import { checkedSha256 } from '../../../names/cache-key/sha256-store.js';
import type { DataOperation } from '../../auth/grants.js';
import { forCaller } from '../../auth/object-access.js';
import { authorizeName, operationOf } from '../../auth/principal.js';
import { quotaOfName } from '../../auth/write-quota.js';
import type { Exchange } from '../../http/exchange.js';
import { consume } from '../../http/request-body.js';
import type { HttpResponse } from '../../http/response.js';
import type { Route, RouteMethod } from '../../http/router.js';
import type { GatewayRouteDeps } from '../gateway-deps.js';
import { serveIfPresent } from '../http-cache/hashed-blobs.js';
import { uploadedValue } from '../uploaded-value.js';
import { serveBatch } from './batch.js';
import { describeLfsError } from './lfs-json.js';
import { lockRoutes } from './lock-routes.js';

export function gitLfsRoutes(deps: GatewayRouteDeps): Route[] {
  const routes: Route[] = [
    ...lockRoutes(deps.lfsLocks),
    {
      path: '/lfs/{repository...}/objects/batch',
      methods: {
        POST: { need: 'read:name', handle: (exchange, repository) => serveBatch(deps, exchange, repository) },
      },
    },
    {
      path: '/lfs/{repository...}/objects/{oid}',
      methods: {
        GET: {
          need: 'read:name',
          handle: (exchange, repository, oid) => readObject(deps, exchange, repository, parseHash(oid)),
        },
        PUT: {
          need: 'write:name',
          async handle(exchange, repository, oid) {
            await writeObject(deps, exchange, repository, parseHash(oid));
            return { status: 200, headers: {} };
          },
        },
        DELETE: {
          need: 'delete:name',
          async handle(_exchange, repository, oid) {
            if (await deps.lfsObjects.remove(repository, parseHash(oid))) return { status: 204, headers: {} };
            throw new CairnError('not_found', 'the repository has no such object');
          },
        },
      },
    },
  ];
  return routes.map(({ path, methods }) => ({
    path,
    methods: Object.fromEntries(Object.entries(methods).map(([name, method]) => [name, inRepository(method)])),
    describeError: describeLfsError,
  }));
}

/** The repository, which is the first part of every path, is the name that the caller needs the permission for. */
function inRepository({ need, handle, ...others }: RouteMethod): RouteMethod {
  return {
    ...others,
    need,
    handle(exchange, repository, ...parts) {
      authorizeName(exchange.principal, operationOf(need) as DataOperation, repository);
      return handle(exchange, repository, ...parts);
    },
  };
}

async function readObject(
  deps: GatewayRouteDeps,
  exchange: Exchange,
  repository: string,
  oid: BlobHash,
): Promise<HttpResponse> {
  const serve = ({ sha256 }: GatewayRouteDeps) => serveIfPresent(deps, sha256, exchange, oid);
  const found = await serve(forCaller(deps, exchange.principal));
  if (found !== undefined) return found;
  const object = `object sha256:${hashHex(oid)}`;
  // A push or a delete may run meanwhile, so an object is lost only if its row exists before and after the failed read.
  if (await deps.lfsObjects.confirm(repository, oid)) {
    const recorded = await serve(deps);
    if (recorded !== undefined) return recorded;
    if (await deps.lfsObjects.has(repository, oid))
      throw lostContent(`the server has lost the ${object}: push it again`);
  }
  throw new CairnError('not_found', `there is no ${object}`);
}

/** Throws `digest_mismatch` if the body has a different SHA-256. */
async function writeObject(
  { sha256, lfsObjects }: GatewayRouteDeps,
  exchange: Exchange,
  repository: string,
  oid: BlobHash,
): Promise<void> {
  const { size, pieces } = uploadedValue(exchange);
  await lfsObjects.checkQuota(repository, size ?? 0);
  const quota = quotaOfName(exchange.principal, repository);
  const [present] = await sha256.stat([oid], { intent: 'keep', precedesWrite: true, verifies: true });
  // The row lets the repository's readers read the object, so knowing its ID must not be enough to create one.
  const expect = { hash: oid, size };
  if (present !== undefined) await consume(checkedSha256(new Interruptible(pieces), expect));
  else await sha256.write(pieces, { expect, quota, readsAll: true, signal: exchange.signal });
  await lfsObjects.add(repository, oid);
}
