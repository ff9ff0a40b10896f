// The composition root of a worker thread. A worker serves the RPC fast path and, over plain HTTP, blobs, trees, links,
// the gateways, S3's objects, and the uploads and downloads of files. It reads the main thread's store directly, or calls the replicas in a cluster. The main
// thread resolves the names and links that the worker has not cached, and serves all other requests.

import type { AnonymousRequests } from '../../api/auth/anonymous-requests.js';
import type { Authorizer } from '../../api/auth/authorizer.js';
import { unrestrictedPrincipal } from '../../api/auth/principal.js';
import type { PublicBlobDeps } from '../../api/auth/public-blobs.js';
import { type Readmit, RevocationWatch } from '../../api/auth/revocation-watch.js';
import { TokenCache } from '../../api/auth/token-cache.js';
import type { TrustedProxies } from '../../api/auth/trusted-proxies.js';
import { cacheService } from '../../api/cache-entry/cache-service.js';
import { callIds } from '../../api/common/call-log.js';
import { ServingState } from '../../api/common/serving-state.js';
import type { GatewayRouteDeps } from '../../api/gateway/gateway-deps.js';
import type { RoutePath } from '../../api/http/router.js';
import { uploadLinkPuts } from '../../api/http/upload-link-routes.js';
import { routerRows } from '../../api/http/v1/api-route.js';
import { batchUploadRoute } from '../../api/http/v1/batch-routes.js';
import { fileContentRoute } from '../../api/http/v1/file-content-route.js';
import { fileUploadRoute } from '../../api/http/v1/file-upload-route.js';
import { tusRoutes } from '../../api/http/v1/tus-routes.js';
import { uploadPartRoute } from '../../api/http/v1/upload-routes.js';
import { createMetrics, type Metrics } from '../../api/metrics/metrics.js';
import { permissionOfMethod } from '../../api/rpc/call/method-rules.js';
import type { Admission } from '../../api/rpc/call/rpc-deps.js';
import { deltaService } from '../../api/rpc/delta/delta-service.js';
import { agentWrites } from '../../api/rpc/services/agent-service.js';
import { involvesTransportToken } from '../../api/rpc/token-admission.js';
import { tierWrites } from '../../api/tier/write-values.js';
import { ByteBudget } from '../../base/async/byte-budget.js';
import { andThen, atHand } from '../../base/async/eventual.js';
import { hashKey, hashOfKey } from '../../base/digest.js';
import { CairnError } from '../../base/errors.js';
import { accessLimits } from '../../base/limits/access.js';
import { WholeBlobs } from '../../base/node/whole-blobs.js';
import type { BlobStore } from '../../base/store/blob-store.js';
import { forwardKeyRecords, type KeyRecordStore } from '../../base/store/key-record-store.js';
import type { DiskReclaimer } from '../../base/store/quota.js';
import type { CallTracer } from '../../lib/trace/call-tracer.js';
import { EvictedKeys } from '../../names/cache-key/evicted-keys.js';
import { LfsFilter } from '../../names/cache-key/lfs-filter.js';
import { type KeyCommitter, putValue } from '../../names/cache-key/put-value.js';
import type { Outboards } from '../../store/cas/outboards/outboards.js';
import type { WorkerStore } from '../../store/cas/worker-store.js';
import type { Leases } from '../../store/eviction/leases.js';
import type { KeyRecordCalls } from '../../store/replicated/key-records/node-key-records.js';
import { UnreplicatedStore } from '../../store/replicated/unreplicated-store.js';
import type { WorkerReplication } from '../backend/worker-replication.js';
import { admittingReplica, writeSpace } from '../backend/write-space.js';
import { engineOf, type ListenAddress, type ServerConfig } from '../config/config.js';
import type { Runtime } from '../config/runtime.js';
import { cachedLookup, keyedBy } from '../threads/cached-lookup.js';
import { filesProxy } from '../threads/file-proxy.js';
import type { Forwarder } from '../threads/forwarder.js';
import { generationOf, generationOfPublic } from '../threads/name-generations.js';
import { finderProxy, holderService } from '../threads/open-upload-proxy.js';
import type { BudgetShares, SharedNumbers } from '../threads/shared-numbers.js';
import { uploadProxy } from '../threads/upload-proxy.js';
import { valueProxy } from '../threads/value-proxy.js';
import type { WorkerChannel } from '../threads/worker-services.js';
import { callDeps } from './call-deps.js';
import { gatewayBlobs, openUploads } from './gateways.js';
import { DelegatedDeletes, keptUntil, storeStack } from './store-stack.js';
import {
  type AddressListeners,
  addressListeners,
  clientHandlers,
  nodeHandlers,
  type ThreadHandlers,
} from './thread-handlers.js';

/** The configuration without the settings that hold objects, which cannot be passed to a thread. */
export type WorkerConfig = Omit<ServerConfig, 'bucket'> & { readonly hasBucket: boolean };

export interface ComposeWorkerDeps extends Runtime {
  readonly config: WorkerConfig;
  /** The prefix of this worker's call ids, which distinguishes them from other threads' in the log. */
  readonly name: string;
  readonly store: WorkerStore;
  /** The local replica, for calls of other nodes. */
  readonly own: BlobStore;
  /** Undefined outside a cluster of replicas. */
  readonly ownKeyRecords: KeyRecordCalls | undefined;
  readonly outboards: Outboards;
  readonly numbers: SharedNumbers;
  /** Undefined unless the server is a cache. */
  readonly leases: Leases | undefined;
  /** Undefined on a bucket. */
  readonly reclaimer?: DiskReclaimer | undefined;
  readonly shares: BudgetShares;
  readonly allPaths: readonly RoutePath[];
  readonly channel: WorkerChannel;
  readonly tracer: CallTracer | undefined;
  connections(): number;
}

/** About 8 MB when full. A tree has many blobs for its one name. */
const cachedPublicBlobsCountMax = 32_768;

export interface WorkerComposition {
  readonly serving: ServingState;
  readonly metrics: Metrics;
  readonly anonymous: AnonymousRequests;
  readonly proxies: TrustedProxies;
  readonly shutdown: AbortController;
  /** Resolves when the writes that requests have started are finished. */
  settled(): Promise<void>;
  /** Call this at most once. On a replicated node, the worker forwards blob requests to the main thread until it has a placement. */
  useReplication(replication: WorkerReplication): void;
  listenersFor(address: ListenAddress, forwarder: Forwarder): AddressListeners;
}

export function composeWorker(deps: ComposeWorkerDeps): WorkerComposition {
  const { config, name, outboards, numbers, shares, channel, clock, random, tracer, connections } = deps;
  const isTracing = tracer !== undefined;
  const serving = new ServingState();
  const metrics = createMetrics({ connections });
  const ids = callIds();
  const audit = config.auditLog === undefined ? undefined : channel.notifier('audit').record;
  const auth = channel.proxy('auth');
  const { calls, shutdown, admitNode } = callDeps(
    { ...deps, metrics, audit },
    () => `${name}.${ids()}`,
    auth.verifyNode,
  );
  const budget = new ByteBudget(config.streamBudgetBytes, numbers.budgetBytes, shares.budgetBytes);
  const hasAccounts = () => Atomics.load(numbers.needsCredentials, 0) !== 0;
  const readmit: Readmit = async (principal, ...call) => (hasAccounts() ? auth.readmit(principal, ...call) : principal);
  const generation = () => Atomics.load(numbers.credentialGeneration, 0);
  const revocations = new RevocationWatch({ clock, readmit, generation });
  const tokenCache = new TokenCache({ admit: auth.admit, random, generation, clock });
  const authorizer: Authorizer = {
    readmit,
    watch: revocations.watch.bind(revocations),
    isOpen: () => !hasAccounts(),
    admit: (caller, permission) => (hasAccounts() ? tokenCache.admit(caller, permission) : unrestrictedPrincipal),
  };
  const admitInMainThread = mainThreadAdmission(channel, hasAccounts, config.transportTokens);
  const admit: Admission = (method, header, caller, session) =>
    involvesTransportToken(config.transportTokens, method, header)
      ? admitInMainThread(method, header, caller, session)
      : authorizer.admit(caller, permissionOfMethod(method));
  // Another server acknowledges its changes of shared metadata before this one learns of them.
  const cacheBy = (read: (key: string) => number, barrier?: () => Promise<void>) => ({
    generationOf: engineOf(config).isShared && barrier === undefined ? undefined : read,
    barrier,
    clock,
  });
  const nameBarrier = config.meta === 'raft' ? channel.coalesce(channel.proxy('names').barrier) : undefined;
  // A change of a namespace's settings counts as one of the credentials.
  const publicBlobs = cacheBy(() => generationOfPublic(numbers.nameGenerations) + generation(), nameBarrier);
  const isPublic = cachedLookup(
    { ...publicBlobs, capacity: cachedPublicBlobsCountMax },
    async (key) => (await auth.arePublic([hashOfKey(key)], 'blob')) || undefined,
  );
  const arePublic: PublicBlobDeps['arePublic'] = (blobs, kind) =>
    kind === 'blob' && blobs.length === 1
      ? andThen(atHand(isPublic(hashKey(blobs[0]!))), Boolean)
      : auth.arePublic(blobs, kind);
  const thread = {
    ...calls,
    config,
    outboards,
    budget,
    serving,
    keptUntil: keptUntil(clock, numbers.leases),
    admit,
    arePublic,
    watchRevocation: authorizer.watch,
    shutdown: shutdown.signal,
  };
  const stackOver = (backend: BlobStore) =>
    storeStack({
      backend,
      space: writeSpace(config, config.hasBucket, deps.reclaimer),
      blobBytesMax: config.cache?.blobBytesMax,
      numbers,
      leases: deps.leases,
      clock,
      metrics,
      guardDeletes: (store) => new DelegatedDeletes(store, deps.store),
    }).store;
  const uploads = openUploads(config, clock, finderProxy(channel.proxy('uploads')));
  channel.expose('uploads', holderService(uploads.own));
  shutdown.signal.addEventListener('abort', () => uploads.own.close());
  const names = cacheBy((name) => generationOf(numbers.nameGenerations, name), nameBarrier);
  const treeVersions = keyedBy(names, (reference) => reference.split('@', 1)[0]!);
  const credentials = cacheBy(generation);
  const fileUploads = uploadProxy(channel, { chunking: config.chunking, budget, clock });
  const keyCommitter = valueProxy(channel, deps.store.compresses && !engineOf(config).isShared);
  const treeNames = { find: cachedLookup(treeVersions, channel.coalesce(channel.proxy('treeNames').find)) };
  const openLink = channel.coalesce(channel.proxy('links').open);
  const links = { open: cachedLookup(credentials, openLink, ({ validUntil }) => validUntil) };
  // A restore may withdraw its hit through another worker.
  const { countLookup, countUnusable } = channel.notifier('entryCounts');
  const handlersOver = (store: BlobStore, keyRecords: KeyRecordStore): ThreadHandlers => {
    const keys = gatewayDeps(deps, { store, keyRecords, keyCommitter, uploads, budget, metrics });
    const over = { ...thread, store, uploads };
    const { upload, beginVersion } = fileUploads;
    const files = {
      ...filesProxy(channel, { store, budget, clock }, names),
      upload,
      beginVersion,
      chunking: config.chunking,
    };
    return clientHandlers(over, {
      authorizer,
      metrics,
      files,
      sessions: fileUploads,
      treeNames,
      tokensWithClaims: auth.tokensWithClaims,
      links,
      readHolds: channel.proxy('readHolds'),
      keys,
      allPaths: deps.allPaths,
      apiRoutes: [
        ...routerRows([
          batchUploadRoute({ files }),
          fileContentRoute({ files, random }),
          fileUploadRoute({ files }),
          uploadPartRoute({ uploads: fileUploads }),
          ...uploadLinkPuts({ links, authorizer, files, uploads: fileUploads }),
        ]),
        ...tusRoutes({ files, uploads: fileUploads }),
      ],
      services: [
        deltaService({ ...over, files, sessions: fileUploads, edits: fileUploads }),
        cacheService({ ...keys, countLookup, countUnusable }, channel.proxy('entries')),
        tierWrites({ ...keys, authorizer, gateways: config.gateways }),
      ],
      forwardsWrites: isTracing,
    });
  };
  const isReplicated = () => Atomics.load(numbers.isReplicated, 0) !== 0;
  const store = stackOver(
    new UnreplicatedStore({
      store: deps.store,
      isReplicated,
      others: {
        spread: (written, { collectable, signal } = {}) =>
          channel.proxy('cluster').spread(written, { collectable }, signal),
        delete: (...blobs) => deps.store.delete(...blobs),
      },
    }),
  );
  let replication: WorkerReplication | undefined;
  // Replication may begin during an upload, whose alias must then reach the replicas.
  const keyRecords = forwardKeyRecords(() => {
    const current = isReplicated() ? replication?.keyRecords : deps.store.keyRecords;
    if (current === undefined) throw new CairnError('unavailable', 'this node cannot reach the other nodes yet');
    return current;
  });
  const unreplicated = handlersOver(store, keyRecords);
  let replicated: ThreadHandlers | undefined;
  const { ownKeyRecords } = deps;
  const replica = admittingReplica(deps.own, config, deps.reclaimer);
  const nodes = nodeHandlers(
    { ...thread, store },
    { store: replica, admit: admitNode, keyRecords: ownKeyRecords && (() => ownKeyRecords) },
    () => (ownKeyRecords ? [agentWrites({ clock, take: (...blob) => replica.write(...blob) })] : []),
  );

  return {
    serving,
    metrics,
    anonymous: calls.anonymous,
    proxies: calls.proxies,
    shutdown,
    async settled() {
      await Promise.all([unreplicated.settled(), replicated?.settled()]);
    },
    useReplication(opened) {
      replication = opened;
      replicated = handlersOver(stackOver(opened.blobs), opened.keyRecords);
    },
    listenersFor: (address, forwarder) =>
      addressListeners(thread, address, {
        clients() {
          if (!isReplicated()) return unreplicated;
          return replication?.hasPlacement() ? replicated : undefined;
        },
        nodes,
        refusing: unreplicated,
        worker: { forward: (request, response) => forwarder.request(request, response), isTracing },
        hasAccounts,
        lmof: (socket) => forwarder.connection(socket),
      }),
  };
}

interface GatewayBase extends Pick<GatewayRouteDeps, 'keyRecords' | 'uploads'> {
  readonly store: BlobStore;
  readonly keyCommitter: KeyCommitter;
  readonly budget: ByteBudget;
  readonly metrics: Metrics;
}

function gatewayDeps(
  deps: ComposeWorkerDeps,
  { store, keyRecords, keyCommitter, uploads, budget, metrics }: GatewayBase,
): GatewayRouteDeps {
  const { config, channel, numbers, random } = deps;
  const wholeBlobs = new WholeBlobs(budget);
  const values = channel.proxy('values');
  const { readersOf, addUploader } = channel.proxy('lfs');
  const filter = new LfsFilter(numbers.lfsFilter);
  return {
    ...gatewayBlobs({ store, keyRecords, durability: config.durability }, wholeBlobs),
    keyRecords,
    uploads,
    wholeBlobs,
    random,
    putValue: (...write) => putValue({ keys: keyCommitter, store, wholeBlobs }, ...write),
    keyWriter: values,
    usage: values.usage,
    lfsAccess: { readersOf, addUploader, mayBeRecorded: (oid) => filter.mayHave(oid) },
    lfsObjects: channel.proxy('lfsObjects'),
    lfsLocks: channel.proxy('lfsLocks'),
    countLookup: metrics.observeLookup,
    evictedKeys: new EvictedKeys(numbers.evictedKeys, deps.clock),
    cacheBytesMax: config.cache?.bytesMax,
    isEncrypted: config.tls !== undefined,
  };
}

const tokenHeaders = ['authorization', 'x-cairn-transport-token'];

/**
 * Admits the RPCs that involve a transport token by calling the main thread, which has those tokens. Without accounts and
 * with optional tokens, every call is admitted, so the worker calls the main thread only the first time that a session
 * presents a token, to have it counted.
 */
function mainThreadAdmission(
  channel: WorkerChannel,
  hasAccounts: () => boolean,
  transportTokens: ServerConfig['transportTokens'],
): Admission {
  const sessions = new WeakMap<object, { readonly id: number; readonly seen: Set<string> }>();
  let lastId = 0;
  const stateOf = (session: object) => {
    let state = sessions.get(session);
    if (state === undefined) {
      const id = ++lastId;
      state = { id, seen: new Set() };
      sessions.set(session, state);
      (session as { once?(event: 'close', listener: () => void): void }).once?.('close', () =>
        channel.notifier('auth').sessionEnded(id),
      );
    }
    return state;
  };
  return (method, header, caller, session) => {
    const isOpen = !hasAccounts() && transportTokens === 'optional';
    const presented = tokenHeaders.flatMap((name) => header.get(name) ?? []).join(' ');
    const state = session && stateOf(session);
    if (isOpen && state?.seen.has(presented)) return unrestrictedPrincipal;
    const headers: Record<string, string> = {};
    for (const name of tokenHeaders) {
      const value = header.get(name);
      if (value !== null) headers[name] = value;
    }
    return channel
      .proxy('auth')
      .admitCall(method, headers, caller, state?.id)
      .then((principal) => {
        if (state !== undefined && state.seen.size < accessLimits.tokensPerSessionCountMax) state.seen.add(presented);
        return principal;
      });
  };
}
