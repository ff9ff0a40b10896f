// Builds the main thread's protocol handlers: RPC with its fast path, HTTP and LMOF for clients, and RPC for other nodes. They share
// the memory budgets and one shutdown signal.

import { isIP } from 'node:net';
import type { Accounts } from '../../api/auth/accounts.js';
import type { Links } from '../../api/auth/links.js';
import { SignIn } from '../../api/auth/sign-in.js';
import { callIds } from '../../api/common/call-log.js';
import { historyRoute } from '../../api/http/history-route.js';
import { lmofHandler } from '../../api/lmof/lmof-handler.js';
import type { Metrics } from '../../api/metrics/metrics.js';
import { TokenHolders } from '../../api/rpc/call/token-holders.js';
import type { TransportTokens } from '../../api/rpc/call/transport-tokens.js';
import { rpcServices } from '../../api/rpc/rpc-services.js';
import type { RetentionDeps as RetentionCalls } from '../../api/rpc/services/retention-service.js';
import { admission } from '../../api/rpc/token-admission.js';
import { type TierServiceDeps, tierService } from '../../api/tier/tier-service.js';
import { CompleteTrees } from '../../api/trees/complete-trees.js';
import { ByteBudget } from '../../base/async/byte-budget.js';
import type { BlobHash } from '../../base/digest.js';
import type { History } from '../../base/monitoring/history.js';
import type { DiskReclaimer } from '../../base/store/quota.js';
import { mib } from '../../base/units.js';
import type { CallTracer } from '../../lib/trace/call-tracer.js';
import type { KeyQuotas } from '../../names/namespace/key-quotas.js';
import { PublicContent } from '../../names/namespace/public-content.js';
import type { VersionPruner } from '../../names/namespace/version-pruner.js';
import { ChunkedScrubber } from '../../savings/scrub-chunked.js';
import type { Scrubbing } from '../backend/backend.js';
import { openOutboards } from '../backend/outboards.js';
import { admittingReplica } from '../backend/write-space.js';
import type { ListenAddress } from '../config/config.js';
import type { Sharing } from '../threads/worker-services.js';
import { callDeps } from './call-deps.js';
import { readersElsewhere } from './cluster.js';
import { composeCopies } from './copies.js';
import type { Foundation } from './foundation.js';
import type { Gateways } from './gateways.js';
import type { NamesComposition } from './names.js';
import { agentDepsOf, withoutNames } from './node-calls.js';
import type { RetentionComposition } from './retention.js';
import { keptUntil } from './store-stack.js';
import { type AddressListeners, addressListeners, clientHandlers, nodeHandlers } from './thread-handlers.js';

/** Memory budget shared by all LMOF requests. */
export const lmofHeldBytesMax = 256 * mib;

export interface HandlersDeps extends Foundation {
  readonly tracer: CallTracer | undefined;
  readonly metrics: Metrics;
  readHistory(minutes: number): Promise<History>;
  readonly tokens: TransportTokens;
  /** Memory for streams. */
  readonly budget: ByteBudget;
  readonly accounts: Accounts;
  readonly links: Links;
  readonly scrub: Scrubbing;
  readonly retention: RetentionComposition;
  readonly retentionCalls: RetentionCalls;
  readonly files: NamesComposition;
  readonly gateways: Gateways;
  readonly keyQuotas: KeyQuotas;
  readonly tiers: TierServiceDeps;
  readonly pruner: VersionPruner;
  /** Undefined on a bucket. */
  readonly reclaimer?: DiskReclaimer | undefined;
}

export interface Handlers
  extends Pick<Sharing, 'admit' | 'arePublic' | 'verifyNode' | 'tokensWithClaims' | 'allPaths'> {
  /** Resolves when the HTTP requests now in flight have ended. */
  settled(): Promise<void>;
  /** Aborts the calls that are still in flight when the drain ends. */
  readonly shutdown: AbortController;
  listenersFor(address: ListenAddress): AddressListeners;
}

export function composeHandlers(deps: HandlersDeps): Handlers {
  const { config, clock, serving, metrics, numbers, backend, accounts, closers } = deps;
  const { disk, replication } = backend;
  const { store } = deps.retention;
  const { cluster, files, sessions, treeNames, apiRoutes } = deps.files;
  const { authorizer } = accounts;

  const verifyNode = (token: string) => accounts.signed.verify(token, ['node']);
  const tokensWithClaims = (claims: string) => accounts.signed.withClaims(claims);
  const { calls, shutdown, admitNode } = callDeps(deps, callIds(), verifyNode);

  const outboards = openOutboards(deps, backend.blobs, backend.outboards);
  closers.add(() => outboards.close());
  const { tier, links } = deps;
  const { uploads } = deps.gateways;
  const blobs = { store, outboards, uploads, keptUntil: tier ? tier.keptUntil : keptUntil(clock, numbers.leases) };

  const lmof = lmofHandler({
    ...calls,
    files,
    cluster: cluster.cluster,
    authorizer: tier?.guard.lmof(authorizer) ?? authorizer,
    budget: new ByteBudget(lmofHeldBytesMax),
  });
  const { catalog, rules: nameQuotas } = deps.namespaces;
  const publicContent = new PublicContent({ kv: deps.kv, store, catalog, clock, random: deps.random });
  const arePublic = publicContent.hasAll.bind(publicContent);
  const keyUsage = async () => deps.keyQuotas.usage();
  const isAudited = deps.audit !== undefined;
  const access = {
    isAudited,
    pruner: deps.pruner,
    catalog,
    nameQuotas,
    keyUsage,
    authorizer,
    links,
    store,
    files,
    treeNames,
  };
  const copies = composeCopies(deps, deps.retention.savings);
  const namedFiles = { files, sessions };
  const rpcDeps = {
    config,
    ...rpcDepsOf(deps),
    ...blobs,
    ...calls,
    arePublic: tier ? undefined : arePublic,
    access,
    namedFiles,
    copies: copies?.ofClients,
    shutdown: shutdown.signal,
  };
  const clients = clientHandlers(rpcDeps, {
    ...namedFiles,
    inMainThread: namedFiles,
    authorizer,
    metrics,
    treeNames,
    tokensWithClaims,
    links,
    // A tier fetches an evicted copy again.
    readHolds: tier ? undefined : deps.retentionCalls.readHolds,
    keys: deps.gateways.keys,
    guardRoute: tier && ((route) => tier.guard.route(route)),
    respondToRefused: tier && ((exchange, error) => tier.guard.respondToRefused(exchange, error)),
    apiRoutes: [...apiRoutes, historyRoute(deps.readHistory)],
    services: rpcServices(rpcDeps, [tierService(deps.tiers, rpcDeps), ...deps.gateways.services(rpcDeps)]),
  });

  const beginHold = async () => deps.retention.holds.begin();
  const { savings, steps } = deps.retention;
  const agent = disk && agentDepsOf({ config, store: disk, clock, replication, beginHold, savings, steps });
  const nodes = nodeHandlers(
    { ...rpcDeps, ...withoutNames, agent, copies: copies?.ofNodes, nodeUploads: deps.gateways.shared.uploads.local },
    {
      store: admittingReplica(backend.nodeStore, config, deps.reclaimer),
      admit: admitNode,
      keyRecords: agent?.keyRecords,
    },
    rpcServices,
  );

  return {
    settled: clients.settled,
    allPaths: clients.http.router.paths,
    tokensWithClaims,
    shutdown,
    admit: rpcDeps.admit,
    arePublic,
    verifyNode,
    listenersFor: (address) =>
      addressListeners(rpcDeps, address, {
        clients: () => clients,
        nodes,
        refusing: clients,
        hasAccounts: () => !authorizer.isOpen(),
        awaitsFirstAccount: accounts.awaitsFirst,
        lmof: (socket) => lmof(serving.disk === 'stalled' ? socket.destroy() : socket),
      }),
  };
}

/** The dependencies that only RPCs use. */
function rpcDepsOf(deps: HandlersDeps) {
  const { config, clock, random, serving, tokens, budget, accounts, metadata } = deps;
  const { disk, soleStore } = deps.backend;
  const { cluster, files, treeNames, numberedFiles, streams } = deps.files;
  const { retaining } = deps.retention;
  const { kv, members } = metadata;
  const { transportTokens, recommendedConcurrency, nodeId } = config;
  const tokenHolders = new TokenHolders();
  const admit = admission({
    authorizer: accounts.authorizer,
    awaitsFirstAccount: accounts.awaitsFirst,
    tokens,
    tokenHolders,
    transportTokens,
  });
  return {
    serving,
    kv,
    members,
    treeNames,
    numberedFiles,
    streams,
    tokens,
    tokenHolders,
    budget,
    // The message has no field for a host name.
    advertise: config.clientAdvertise ?? (isIP(config.advertise?.ip ?? '') === 0 ? undefined : config.advertise),
    recommendedConcurrency,
    admit: deps.tier?.guard.rpc(admit) ?? admit,
    isTier: deps.tier !== undefined,
    watchUpstream: deps.tier?.upstream.watch,
    watchRevocation: accounts.authorizer.watch,
    accounts: { accounts, signIn: new SignIn({ accounts, clock, registrationRole: config.registrationRole }) },
    refuseDeletion: retaining.refuseDeletion.bind(retaining),
    retention: deps.retentionCalls,
    scrub: withChunkedBlobs(deps),
    delta: { files, sessions: deps.files.sessions, edits: deps.retention.savings?.edits },
    keepPath: disk && ((hash: BlobHash) => disk.paths.keep(hash)),
    readersElsewhere: readersElsewhere({ nodeView: deps.nodeView, nodeId, clock, random }),
    cluster: cluster.service,
    events: { ...cluster.service, kv, clock, random, files, tasks: cluster.tasks },
    holdNewBlobs: () => deps.retention.holds.begin(),
    completeTrees: soleStore && new CompleteTrees(() => soleStore.deletedCount),
  };
}

/** A tier has no chunked blobs. */
function withChunkedBlobs({ scrub, backend, retention: { savings } }: HandlersDeps) {
  if (savings === undefined || backend.savings === undefined) return scrub;
  const { scrubber } = scrub;
  return { ...scrub, scrubber: new ChunkedScrubber({ scrubber, backend: backend.savings, tracker: savings.tracker }) };
}
