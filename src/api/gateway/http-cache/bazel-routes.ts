// The HTTP routes of the `bazel` gateway, at the paths that bazel-remote has. INSTANCE is optional, and may contain slashes.
//
// | request | effect |
// |---|---|
// | GET, HEAD, PUT `/INSTANCE/ac/HASH` | reads or stores an action result, which gRPC clients of that instance share |
// | GET, HEAD, PUT `/INSTANCE/cas/HASH` | reads or stores a blob, whose SHA-256 or BLAKE3 hash is verified |
// | GET `/status` | the size of this server's store |

import type { Eventual } from '../../../base/async/eventual.js';
import { type BlobHash, hashHex, parseHash } from '../../../base/digest.js';
import { CairnError } from '../../../base/errors.js';
import { resultName } from '../../../names/cache-key/cache-key.js';
import { forCaller } from '../../auth/object-access.js';
import type { Exchange } from '../../http/exchange.js';
import { type HttpResponse, jsonResponse } from '../../http/response.js';
import type { Route, RouteHandler } from '../../http/router.js';
import type { GatewayRouteDeps } from '../gateway-deps.js';
import { readValue, refuseWhenFull, writeValue } from '../keyed-values.js';
import { readHashed, writeHashed } from './hashed-blobs.js';
import { hasNamedBlobs } from './named-blobs.js';

export function bazelRoutes(deps: GatewayRouteDeps): Route[] {
  const visible = ({ principal }: Exchange) => forCaller(deps, principal);
  const readResult = atHash((exchange, hash, instance) =>
    readValue(deps, exchange, resultName(instance, hashHex(hash)), {
      isUsable: (key) => hasNamedBlobs(visible(exchange), key, key.blob, exchange),
    }),
  );
  const writeResult = atHash((exchange, hash, instance) =>
    stored(writeValue(deps, exchange, resultName(instance, hashHex(hash)))),
  );
  const readBlob = atHash((exchange, hash) => readHashed(visible(exchange), exchange, hash));
  const writeBlob = atHash((exchange, hash) => stored(writeHashed(visible(exchange), exchange, hash)));
  return [
    { path: '/status', methods: { GET: { need: 'fetch:blob', handle: (exchange) => status(deps, exchange) } } },
    ...['', '/{instance...}'].flatMap((prefix): Route[] => [
      {
        path: `${prefix}/ac/{hash}`,
        methods: {
          GET: { need: 'read:name', handle: readResult },
          PUT: { need: 'write:name', handle: writeResult },
        },
      },
      {
        path: `${prefix}/cas/{hash}`,
        methods: { GET: { need: 'read:blob', handle: readBlob }, PUT: { need: 'write:blob', handle: writeBlob } },
      },
    ]),
  ];
}

function atHash(
  handle: (exchange: Exchange, hash: BlobHash, instance: string) => Eventual<HttpResponse>,
): RouteHandler {
  return (exchange, ...parts) => {
    // Enabling that gateway must not change the instance of a URL.
    if (exchange.path.startsWith('/cache/'))
      throw new CairnError('not_found', 'paths below /cache need --gateway http');
    return handle(exchange, parseHash(parts.at(-1)!), parts.at(-2) ?? '');
  };
}

function stored(writing: Promise<void>): Promise<HttpResponse> {
  return writing.then(() => ({ status: 200, headers: {} }), refuseWhenFull);
}

/** Clients use it as a probe, so a grant suffices. The sizes cover all namespaces, so they need a role. */
async function status(deps: GatewayRouteDeps, { principal, clock }: Exchange): Promise<HttpResponse> {
  const usage = principal.operations.has('read') ? await deps.usage() : undefined;
  const sizes = usage && {
    CurrSize: usage.storedBytes ?? usage.bytes,
    UncompressedSize: usage.bytes,
    MaxSize: deps.cacheBytesMax ?? 0,
    NumFiles: usage.blobs,
  };
  return jsonResponse(200, { ...sizes, ServerTime: Math.floor(clock.now() / 1000) }, { 'cache-control': 'no-store' });
}
