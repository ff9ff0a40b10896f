// A minimal RPC server with one listener and dependencies of the test's choosing.

import { AnonymousRequests } from '../../../src/api/auth/anonymous-requests.js';
import type { CallRecord } from '../../../src/api/common/call-log.js';
import type { RequestListener } from '../../../src/api/common/request-listener.js';
import { ServingState } from '../../../src/api/common/serving-state.js';
import { createProtocolListener, type Http2Kind } from '../../../src/api/listener/protocol-listener.js';
import type { RpcDeps } from '../../../src/api/rpc/call/rpc-deps.js';
import { TokenHolders } from '../../../src/api/rpc/call/token-holders.js';
import { TransportTokens } from '../../../src/api/rpc/call/transport-tokens.js';
import { FastPath } from '../../../src/api/rpc/fast-path/fast-path.js';
import { ownMethods } from '../../../src/api/rpc/fast-path/own-methods.js';
import { rpcHandlers } from '../../../src/api/rpc/rpc-handler.js';
import { rpcServices, type ServiceDeps } from '../../../src/api/rpc/rpc-services.js';
import { type AdmissionDeps, admission } from '../../../src/api/rpc/token-admission.js';
import { ByteBudget } from '../../../src/base/async/byte-budget.js';
import { systemClock } from '../../../src/base/clock.js';
import { callLimits } from '../../../src/base/limits/call.js';
import { memoryLimits } from '../../../src/base/limits/memory.js';
import { TurnBudget } from '../../../src/base/node/turn-budget.js';
import { systemRandom } from '../../../src/base/random.js';
import { openAuthorizer } from '../../support/access/open-authorizer.js';
import { memoryOutboards } from '../../support/stores/memory-outboards.js';
import { MemoryStore } from '../../support/stores/memory-store.js';

export interface RpcServer {
  readonly baseUrl: string;
  readonly port: number;
  readonly deps: RpcDeps & ServiceDeps;
  readonly calls: CallRecord[];
  /** The logged errors. */
  readonly errors: object[];
  stop(): Promise<void>;
}

export interface GivenDeps extends Partial<RpcDeps & ServiceDeps & AdmissionDeps> {
  readonly withFastPath?: boolean;
  readonly http2?: Http2Kind;
}

export function testDeps({
  authorizer = openAuthorizer,
  tokens = new TransportTokens({ clock: systemClock, random: systemRandom, nodeId: 7 }),
  tokenHolders = new TokenHolders(),
  transportTokens = 'optional',
  store = new MemoryStore(),
  ...given
}: Partial<RpcDeps & ServiceDeps & AdmissionDeps> = {}): {
  readonly deps: RpcDeps & ServiceDeps;
  readonly calls: CallRecord[];
  readonly errors: object[];
} {
  const calls: CallRecord[] = [];
  const errors: object[] = [];
  let callId = 0;
  const deps: RpcDeps & ServiceDeps = {
    store,
    outboards: memoryOutboards(store),
    logger: { error: (fields) => void errors.push(fields), warn: () => {} },
    clock: systemClock,
    admit: admission({ awaitsFirstAccount: () => false, authorizer, tokens, tokenHolders, transportTokens }),
    tokens,
    tokenHolders,
    serving: new ServingState(),
    shutdown: new AbortController().signal,
    recommendedConcurrency: 4,
    negotiateConcurrency: 2,
    lookups: new TurnBudget(callLimits.lookupSliceCountMax),
    budget: new ByteBudget(memoryLimits.streamBudgetBytes),
    messageBudget: new ByteBudget(callLimits.messageBudgetBytes),
    anonymous: new AnonymousRequests(),
    nextCallId: () => String(++callId),
    onCall: (call) => void calls.push(call),
    refuseDeletion: undefined,
    watchRevocation: undefined,
    ...given,
  };
  return { deps, calls, errors };
}

/** The fast path is enabled by default. */
export async function startRpcServer({ withFastPath = true, http2, ...given }: GivenDeps = {}): Promise<RpcServer> {
  const { deps, calls, errors } = testDeps(given);
  const fastPath = withFastPath ? new FastPath(deps, ownMethods(deps)) : undefined;
  const rpc = rpcHandlers(deps, rpcServices(deps), fastPath);
  const notFound: RequestListener = (_request, response) => {
    response.writeHead(404);
    response.end('no RPC');
  };
  const port = createProtocolListener({
    handler: (request, response) => (rpc.handlerFor(request, response) ?? notFound)(request, response),
    streams(stream) {
      const serve = fastPath?.matchStream(stream);
      serve?.({});
      return serve !== undefined;
    },
    webSockets: { admits: () => true, messageBudget: deps.messageBudget, spool: deps.spool },
    // Tests may stop the clock of the calls.
    clock: systemClock,
    budget: deps.budget,
    logger: deps.logger,
    http2,
  });
  const { port: number } = await port.listen({ host: '127.0.0.1', port: 0 });
  return {
    baseUrl: `http://127.0.0.1:${number}`,
    port: number,
    deps,
    calls,
    errors,
    async stop() {
      port.drain();
      port.destroy();
      await port.closed();
    },
  };
}
