// The routes for blobs, trees, health and metrics. The file API is in `v1/api-v1.ts`.

import { andThen, type Eventual } from '../../base/async/eventual.js';
import { parseHash } from '../../base/digest.js';
import { errorCode, errorCodeHeader } from '../../base/errors.js';
import { namespacesOf } from '../auth/grants.js';
import { authorizeBlobs } from '../auth/public-blobs.js';
import type { ServingStatus } from '../common/serving-state.js';
import type { Metrics } from '../metrics/metrics.js';
import { metricsWithin } from '../metrics/namespace-metrics.js';
import { isScrape, outageMetrics, outageMetricsType } from '../metrics/outage-metrics.js';
import type { Exchange } from './exchange.js';
import type { ContentRequest } from './open-content.js';
import { openBlobRange, plainView, readBlob } from './read-blob.js';
import { type ReadSliceDeps, readSlice, sliceType } from './read-slice.js';
import { type HttpResponse, jsonResponse } from './response.js';
import type { Route } from './router.js';
import { openTreeRange, type ServeTreeDeps, serveTree, serveTreeArchive } from './trees/serve-tree.js';
import { deleteBlob, postBlob, putBlob, type WriteBlobDeps } from './write-blob.js';

export interface RoutesDeps extends ReadSliceDeps, ServeTreeDeps, WriteBlobDeps {
  readonly metrics: Metrics;
  /** Reported by the probes. */
  readonly serving: {
    readonly status: ServingStatus;
    readonly reason?: string | undefined;
    readonly readObstacle?: string | undefined;
    readonly awaited?: readonly string[];
  };
}

export function routes(deps: RoutesDeps): Route[] {
  const { store, metrics, serving } = deps;
  /** Only the readers of public namespaces wait for a check. */
  const ifReadable =
    <Request extends ContentRequest, Result>(read: (request: Request, hash: string) => Eventual<Result>) =>
    (request: Request, hash: string) =>
      request.principal.isPublicOnly
        ? andThen(authorizeBlobs(deps, request.principal, [parseHash(hash)]), () => read(request, hash))
        : read(request, hash);
  return [
    {
      path: '/blobs/{hash}',
      inWorkers: true,
      accept: sliceType,
      methods: { GET: { need: 'fetch:blob', handle: ifReadable((exchange, hash) => readSlice(deps, exchange, hash)) } },
    },
    {
      path: '/blobs/{hash}',
      inWorkers: true,
      methods: {
        GET: {
          need: 'fetch:blob',
          handle: ifReadable((exchange, hash) => readBlob(deps, exchange, hash)),
          openRange: ifReadable((request, hash) => openBlobRange(store, request, parseHash(hash), plainView)),
        },
        PUT: { need: 'write:blob', isConditional: true, handle: (exchange, hash) => putBlob(deps, exchange, hash) },
        DELETE: {
          need: 'delete',
          parameters: ['force'],
          isConditional: true,
          handle: (exchange, hash) => deleteBlob(store, exchange, hash),
        },
      },
    },
    {
      path: '/blobs',
      inWorkers: true,
      methods: { POST: { need: 'write:blob', handle: (exchange) => postBlob(deps, exchange) } },
    },
    {
      path: '/trees/{tree}.tar',
      inWorkers: true,
      methods: { GET: { need: 'read:name', handle: (exchange, tree) => serveTreeArchive(deps, exchange, tree) } },
    },
    {
      path: '/trees/{tree}',
      inWorkers: true,
      methods: { GET: { need: 'read:name', handle: (exchange, tree) => serveTree(deps, exchange, tree, '') } },
    },
    {
      path: '/trees/{tree}/{path...}',
      inWorkers: true,
      methods: {
        GET: {
          need: 'read:name',
          handle: (exchange, tree, path) => serveTree(deps, exchange, tree, `/${path}`),
          openRange: (request, tree, path) => openTreeRange(deps, request, tree, `/${path}`),
        },
      },
    },
    {
      path: '/healthz',
      methods: {
        // Load balancers have no accounts.
        GET: {
          need: 'public',
          handle() {
            const { status, reason, awaited = [] } = serving;
            // Without a quorum no account can be verified, so this is an operator's only source of information.
            const waiting = reason === 'no_leader' && awaited.length > 0 && { waiting_for: awaited };
            // Such a server refuses reads too.
            const shown = reason === 'upstream_unusable' || reason === 'disk_stalled' ? 'unavailable' : status;
            const body = status === 'read_only' ? { status: shown, reason, ...waiting } : { status };
            return probeResponse(status === 'serving', body);
          },
        },
      },
    },
    {
      path: '/readyz',
      methods: {
        GET: {
          need: 'public',
          handle() {
            const { status, readObstacle: reason } = serving;
            const isReady = status !== 'draining' && reason === undefined;
            const body = isReady || status === 'draining' ? { status } : { status: 'unavailable', reason };
            return probeResponse(isReady, body);
          },
        },
      },
    },
    {
      // A server that needs a restart exits, so liveness depends on nothing.
      path: '/livez',
      methods: {
        GET: { need: 'public', handle: () => jsonResponse(200, { status: 'alive' }, { 'cache-control': 'no-store' }) },
      },
    },
    {
      path: '/metrics',
      methods: {
        // Metrics reveal storage use and call rates, so they are not public.
        GET: {
          need: 'read:metrics',
          async handle({ principal }) {
            const headers = { 'content-type': metrics.contentType, 'cache-control': 'no-store' };
            const text = metricsWithin(await metrics.render(), namespacesOf(principal, 'read'));
            return { status: 200, headers, body: Buffer.from(text) };
          },
        },
      },
    },
  ];
}

/** Returns the response to a scrape that has failed for lack of metadata, and undefined for any other failure. */
export function respondInOutage(metrics: Metrics, exchange: Exchange, error: unknown): HttpResponse | undefined {
  if (errorCode(error) !== 'unavailable' || !isScrape(exchange.method, exchange.path, exchange.header('accept')))
    return;
  const conditions = metrics.probedConditions();
  if (conditions.length === 0) return;
  const headers = { 'content-type': outageMetricsType, 'cache-control': 'no-store' };
  return { status: 200, headers, body: Buffer.from(outageMetrics(conditions)) };
}

function probeResponse(isUp: boolean, body: object): HttpResponse {
  return jsonResponse(isUp ? 200 : 503, body, {
    'cache-control': 'no-store',
    ...(!isUp && { [errorCodeHeader]: 'unavailable' }),
  });
}
