// The gateway `http`: values under keys, as ccache, Gradle, Nix, and Bazel and moon over HTTP store them.
//
// | request | does |
// |---|---|
// | GET, HEAD, PUT, DELETE `/cache/NAMESPACE/KEY` | reads, stores or forgets a value. KEY may have slashes; the last value counts |
// | GET, HEAD, PUT `/cache/NAMESPACE/cas/SHA256` | the same for a blob, whose bytes must have that hash |

import type { BlobHash } from '../../../base/digest.js';
import { parseHash } from '../../../base/digest.js';
import { CairnError } from '../../../base/errors.js';
import { readBatches } from '../../http/body-batches.js';
import type { Exchange } from '../../http/exchange.js';
import { serveBlob } from '../../http/read-blob.js';
import { consume, declaredBytes } from '../../http/request-body.js';
import type { HttpResponse } from '../../http/response.js';
import type { Route } from '../../http/router.js';
import type { GatewayDeps } from '../gateway-deps.js';
import { countedLookup, readValue, refuseWhenFull, writeValue } from '../keyed-values.js';
import { hasNamedBlobs } from './named-blobs.js';

const blobKey = /^cas\/([0-9a-f]{64})$/;
const done: HttpResponse = { status: 200, headers: {} };

export function httpCacheRoutes(deps: GatewayDeps): Route[] {
  const nameOf = (namespace: string, key: string) => ({ namespace: `http/${namespace}`, key });
  const hashIn = (key: string): BlobHash | undefined => {
    const hex = blobKey.exec(key)?.[1];
    return hex === undefined ? undefined : parseHash(hex);
  };
  return [
    {
      path: '/cache/{namespace}/{key...}',
      methods: {
        GET: {
          need: 'read',
          handle(exchange, namespace, key) {
            const name = nameOf(namespace, key);
            const hash = hashIn(key);
            return hash === undefined
              ? readValue(deps, exchange, name, { isUsable: (value) => hasNamedBlobs(deps, name, value, exchange) })
              : countedLookup(deps, exchange, name.namespace, () => readSha256(deps, exchange, hash));
          },
        },
        PUT: {
          need: 'write',
          async handle(exchange, namespace, key) {
            const hash = hashIn(key);
            const written =
              hash === undefined
                ? writeValue(deps, exchange, nameOf(namespace, key))
                : writeSha256(deps, exchange, hash);
            await written.catch((error: Error) => refuseWhenFull(exchange, error));
            return done;
          },
        },
        DELETE: {
          need: 'delete',
          async handle(_exchange, namespace, key) {
            const existed = hashIn(key) === undefined && (await deps.references.delete(nameOf(namespace, key)));
            if (!existed) throw new CairnError('not_found', 'nothing is stored under this key');
            return { status: 204, headers: {} };
          },
        },
      },
    },
  ];
}

/** Answers GET and HEAD with a blob by its SHA-256. */
export function readSha256(
  { sha256, random }: Pick<GatewayDeps, 'sha256' | 'random'>,
  exchange: Exchange,
  hash: BlobHash,
): Promise<HttpResponse> {
  const view = { contentType: 'application/octet-stream', headers: {}, size: undefined };
  return serveBlob({ store: sha256, random }, exchange, hash, view);
}

/** `digest_mismatch` when the body has another SHA-256. */
export async function writeSha256(
  { sha256 }: Pick<GatewayDeps, 'sha256'>,
  exchange: Exchange,
  hash: BlobHash,
): Promise<void> {
  const size = declaredBytes(exchange);
  const body = readBatches(exchange, size);
  const [present] = await sha256.stat([hash], { intent: 'keep' });
  if (present !== undefined) await consume(body);
  else await sha256.write(body, { expect: { hash, size }, signal: exchange.signal });
}
