// The `http` gateway: a key-value cache for ccache, sccache, Gradle, Maven, Nix, Go, moon and Bazel's HTTP protocol.
//
// | request | effect |
// |---|---|
// | GET, HEAD, PUT, DELETE `/cache/NAMESPACE/KEY` | reads, stores or deletes a value. KEY may contain slashes |
// | GET, HEAD, PUT `/cache/…/cas/HASH`, `/cache/cas/HASH` | reads or stores a blob, whose SHA-256 or BLAKE3 hash is verified |
// | PROPFIND, MKCOL `/cache/NAMESPACE/…` | describes a key or a folder; accepts a folder, and stores nothing |

import { type BlobHash, parseHash } from '../../../base/digest.js';
import { CairnError } from '../../../base/errors.js';
import { nameOfKey } from '../../../names/cache-key/cache-key.js';
import { authorizeKey } from '../../auth/key-access.js';
import { forCaller } from '../../auth/object-access.js';
import { authorize } from '../../auth/principal.js';
import type { HttpResponse } from '../../http/response.js';
import type { Route } from '../../http/router.js';
import type { GatewayRouteDeps } from '../gateway-deps.js';
import { deleteValue, readValue, refuseWhenFull, writeValue } from '../keyed-values.js';
import { readHashed, writeHashed } from './hashed-blobs.js';
import { hasNamedBlobs, mayNameBlobs } from './named-blobs.js';
import { findProperties } from './webdav.js';

const blobPath = /(?:^|\/)cas\/([0-9a-f]{64})$/;
const done: HttpResponse = { status: 200, headers: {} };

export function httpCacheRoutes(deps: GatewayRouteDeps): Route[] {
  const nameOf = (namespace: string, key: string) => ({ namespace: `http/${namespace}`, key });
  const hashIn = (namespace: string, key: string): BlobHash | undefined => {
    const hex = blobPath.exec(namespace === 'cas' ? `cas/${key}` : key)?.[1];
    return hex === undefined ? undefined : parseHash(hex);
  };
  return [
    {
      path: '/cache/{namespace}/{key...}',
      methods: {
        GET: {
          need: 'read:name',
          handle(exchange, namespace, key) {
            const name = nameOf(namespace, key);
            const hash = hashIn(namespace, key);
            if (hash === undefined && !mayNameBlobs(name)) return readValue(deps, exchange, name);
            const visible = forCaller(deps, exchange.principal);
            if (hash === undefined) {
              return readValue(deps, exchange, name, {
                isUsable(key) {
                  const { signal, protection } = exchange;
                  // A request does not reach the fallback of its fallback.
                  const principal = nameOfKey(key) === nameOfKey(name) ? exchange.principal : undefined;
                  return hasNamedBlobs(visible, key, key.blob, { signal, protection, principal });
                },
              });
            }
            authorizeKey(exchange.principal, 'read', name);
            authorize(exchange.principal, 'read:blob');
            return readHashed(visible, exchange, hash);
          },
        },
        PUT: {
          need: 'write:name',
          async handle(exchange, namespace, key) {
            const hash = hashIn(namespace, key);
            if (hash !== undefined) authorizeKey(exchange.principal, 'write', nameOf(namespace, key));
            const written =
              hash === undefined
                ? writeValue(deps, exchange, nameOf(namespace, key))
                : writeHashed(forCaller(deps, exchange.principal), exchange, hash);
            await written.catch(refuseWhenFull);
            return done;
          },
        },
        DELETE: {
          need: 'delete:name',
          async handle({ principal }, namespace, key) {
            const existed = await deleteValue(deps, principal, nameOf(namespace, key));
            if (!existed) throw new CairnError('not_found', 'key not found');
            return { status: 204, headers: {} };
          },
        },
        PROPFIND: {
          need: 'read:name',
          handle: (exchange, namespace, key) => findProperties(deps, exchange, nameOf(namespace, key)),
        },
        MKCOL: { need: 'write:blob', handle: () => ({ status: 201, headers: {} }) },
      },
    },
  ];
}
