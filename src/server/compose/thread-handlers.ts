// Builds the protocol handlers of one thread. The main thread and each worker pass their own means of reaching names and blobs,
// and the routes and services that they add.

import type { Authorizer } from '../../api/auth/authorizer.js';
import type { CallObserver } from '../../api/common/call-log.js';
import type { RequestListeners } from '../../api/common/request-listener.js';
import type { GatewayRouteDeps } from '../../api/gateway/gateway-deps.js';
import { enabledGateways, explainUnknownPath } from '../../api/gateway/gateways.js';
import { gradleDiscards } from '../../api/gateway/http-cache/gradle-discards.js';
import { refuseTokenlessUpload } from '../../api/gateway/nx/nx.js';
import { type HttpDeps, type HttpHandler, httpHandler } from '../../api/http/http-handler.js';
import { type LinkRoutesDeps, linkRoutes } from '../../api/http/link-routes.js';
import { type NamedFileDeps, namedFileRoute } from '../../api/http/named-file-route.js';
import { respondInOutage } from '../../api/http/routes.js';
import { createCors } from '../../api/listener/cors.js';
import {
  type ClientHandlers,
  createDispatcher,
  type DispatcherDeps,
  webSocketPolicy,
} from '../../api/listener/dispatcher.js';
import { withPresignedEmbedding } from '../../api/listener/origin-check.js';
import type { ProtocolListenerDeps } from '../../api/listener/protocol-listener.js';
import type { Metrics } from '../../api/metrics/metrics.js';
import type { BlobDeps } from '../../api/rpc/blobs/blob-deps.js';
import type { RpcDeps } from '../../api/rpc/call/rpc-deps.js';
import type { RpcService } from '../../api/rpc/call/rpc-service.js';
import { FastPath } from '../../api/rpc/fast-path/fast-path.js';
import { fileReadMethods, fileWriteMethods } from '../../api/rpc/fast-path/file-methods.js';
import { nodeMethods } from '../../api/rpc/fast-path/node-methods.js';
import { ownMethods } from '../../api/rpc/fast-path/own-methods.js';
import type { FileTransferDeps } from '../../api/rpc/files/file-transfers.js';
import { type RpcHandlers, rpcHandlers } from '../../api/rpc/rpc-handler.js';
import { type S3Deps, s3Handler } from '../../api/s3/s3-handler.js';
import { fastReadValue } from '../../api/tier/read-value.js';
import type { BlobStore } from '../../base/store/blob-store.js';
import type { KeyRecordCalls } from '../../store/replicated/key-records/node-key-records.js';
import type { ListenAddress, ServerConfig } from '../config/config.js';
import { originChecksFor } from '../config/origin-checks.js';

interface ThreadDeps extends RpcDeps, Pick<DispatcherDeps, 'serving'> {
  readonly config: Omit<ServerConfig, 'bucket'>;
  readonly onCall: CallObserver;
}

interface ClientDeps
  extends Pick<HttpDeps, 'apiRoutes' | 'allPaths' | 'guardRoute' | 'respondToRefused' | 'readHolds'> {
  readonly authorizer: Authorizer;
  readonly metrics: Metrics;
  readonly files: LinkRoutesDeps['files'] & NamedFileDeps['files'] & FileTransferDeps['files'] & S3Deps['files'];
  readonly sessions: FileTransferDeps['sessions'] & S3Deps['sessions'];
  readonly inMainThread?: S3Deps['inMainThread'];
  readonly treeNames: S3Deps['treeNames'];
  readonly tokensWithClaims: S3Deps['tokensWithClaims'];
  readonly links: LinkRoutesDeps['links'];
  readonly keys: GatewayRouteDeps;
  readonly services: readonly RpcService[];
  /** Set in a worker that traces. A trace does not cross the channel to the main thread, which commits. */
  readonly forwardsWrites?: boolean;
}

export interface ThreadHandlers extends ClientHandlers {
  readonly s3: HttpHandler;
  /** Resolves when the HTTP requests now in flight have ended. */
  settled(): Promise<void>;
}

/** The handlers for clients, over the store stack `thread.store`. */
export function clientHandlers(thread: ThreadDeps & BlobDeps, deps: ClientDeps): ThreadHandlers {
  const { config, clock, logger } = thread;
  const { authorizer, metrics, keys, services, forwardsWrites, apiRoutes = [] } = deps;
  const gateways = enabledGateways(config.gateways);
  const httpDeps = { ...thread, ...deps, random: keys.random };
  const discard = gradleDiscards({ clock, logger, onDiscarded: metrics.observeDiscard });
  const methods = [
    ...ownMethods(thread),
    ...fileReadMethods(deps),
    ...(forwardsWrites ? [] : fileWriteMethods(deps)),
    fastReadValue({ ...keys, authorizer }, thread),
    ...gateways.fastPathMethods(keys, thread),
  ];
  const http = httpHandler({
    ...httpDeps,
    explainUnknownPath: (path) => explainUnknownPath(config.gateways, path),
    respondToFailed: (...failure) =>
      discard(...failure) ?? refuseTokenlessUpload(...failure) ?? respondInOutage(metrics, ...failure),
    apiRoutes: [...apiRoutes, namedFileRoute(httpDeps), ...linkRoutes(httpDeps), ...gateways.routes(keys)],
  });
  const s3 = s3Handler(httpDeps);
  return {
    rpc: rpcHandlers(
      thread,
      forwardsWrites ? [] : services,
      config.fastPath ? new FastPath(thread, methods) : undefined,
    ),
    http,
    s3,
    settled: async () => void (await Promise.all([http.settled(), s3.settled()])),
  };
}

interface ReplicaDeps {
  /** The local replica. It does not check references before a delete; the calling node has done that. */
  readonly store: BlobStore;
  readonly admit: RpcDeps['admit'];
  /** Undefined unless the node can hold replicas. */
  readonly keyRecords: (() => KeyRecordCalls) | undefined;
}

/** The handlers for calls from other nodes. `servicesOver` receives the dependencies for such calls. */
export function nodeHandlers<Deps extends ThreadDeps & BlobDeps>(
  thread: Deps,
  { store, admit, keyRecords }: ReplicaDeps,
  servicesOver: (deps: Deps) => RpcService[],
): RpcHandlers {
  const deps = {
    ...thread,
    store,
    admit,
    keptUntil: undefined,
    uploads: undefined,
    spool: undefined,
    watchRevocation: undefined,
    isReplicaDraining: () => thread.serving.status === 'draining',
  };
  const methods = [...ownMethods(deps), ...(keyRecords ? nodeMethods(store, keyRecords) : [])];
  return rpcHandlers(deps, servicesOver(deps), thread.config.fastPath ? new FastPath(deps, methods) : undefined);
}

export type AddressListeners = RequestListeners & Pick<ProtocolListenerDeps, 'lmof' | 'budget' | 'http2'>;

interface ListenersDeps extends Pick<DispatcherDeps, 'nodes' | 'worker'> {
  /** Returns undefined while a worker must forward all requests of clients. */
  clients(): ThreadHandlers | undefined;
  /** Any handlers of this thread, for the refusals that precede routing. */
  readonly refusing: ThreadHandlers;
  hasAccounts(): boolean;
  /** Absent in a worker, which forwards the creation of an account. */
  readonly awaitsFirstAccount?: () => boolean;
  readonly lmof: ProtocolListenerDeps['lmof'];
}

export function addressListeners(
  thread: ThreadDeps,
  { protocol, host }: ListenAddress,
  deps: ListenersDeps,
): AddressListeners {
  const { config, serving, budget } = thread;
  const isS3 = protocol === 's3';
  const ofHost = originChecksFor(config, deps.hasAccounts, deps.awaitsFirstAccount)(host);
  const originCheck = isS3 ? withPresignedEmbedding(ofHost, deps.hasAccounts) : ofHost;
  const s3Clients = () => {
    const http = deps.clients()?.s3;
    return http && { rpc: undefined, http };
  };
  return {
    ...createDispatcher({
      ...deps,
      originCheck,
      cors: createCors(config.corsOrigins),
      serving,
      servesRpc: protocol === 'all' || protocol === 'grpc',
      servesHttp: protocol !== 'grpc',
      clients: isS3 ? s3Clients : deps.clients,
      refuse: deps.refusing[isS3 ? 's3' : 'http'].refuse,
    }),
    webSockets: isS3 ? undefined : webSocketPolicy(originCheck, thread),
    lmof: protocol === 'all' ? deps.lmof : undefined,
    budget,
    http2: config.http2,
  };
}
