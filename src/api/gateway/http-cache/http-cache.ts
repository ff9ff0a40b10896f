// The `http` gateway: a key-value cache for ccache, Gradle, Nix, moon and Bazel's HTTP protocol.
//
// | request | effect |
// |---|---|
// | GET, HEAD, PUT, DELETE `/cache/NAMESPACE/KEY` | reads, stores or deletes a value. KEY may contain slashes |
// | GET, HEAD, PUT `/cache/NAMESPACE/cas/SHA256` | reads or stores a blob, whose hash is verified |

import type { BlobHash } from '../../../base/digest.js';
import { parseHash } from '../../../base/digest.js';
import { CairnError } from '../../../base/errors.js';
import { uploadedBlob } from '../../http/decoded-body.js';
import type { Exchange } from '../../http/exchange.js';
import { serveBlob } from '../../http/read-blob.js';
import { consume } from '../../http/request-body.js';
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
            if (!existed) throw new CairnError('not_found', 'key not found');
            return { status: 204, headers: {} };
          },
        },
      },
    },
  ];
}

/** Serves GET and HEAD of a blob by its SHA-256. */
export function readSha256(
  { sha256, random }: Pick<GatewayDeps, 'sha256' | 'random'>,
  exchange: Exchange,
  hash: BlobHash,
): Promise<HttpResponse> {
  const view = { contentType: 'application/octet-stream', headers: {}, size: undefined };
  return serveBlob({ store: sha256, random }, exchange, hash, view);
}

/** Throws `digest_mismatch` if the body has a different SHA-256. */
export async function writeSha256(
  { sha256 }: Pick<GatewayDeps, 'sha256'>,
  exchange: Exchange,
  hash: BlobHash,
): Promise<void> {
  const { size, pieces } = uploadedBlob(exchange);
  const [present] = await sha256.stat([hash], { intent: 'keep' });
  if (present !== undefined) await consume(pieces);
  else await sha256.write(pieces, { expect: { hash, size }, signal: exchange.signal });
}
