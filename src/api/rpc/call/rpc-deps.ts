// What the RPC face is made of. Everything is injected; defaults live in `server/config.ts`.

import type { ContextKey } from '@connectrpc/connect';
import { createContextKey } from '@connectrpc/connect';
import type { ByteBudget } from '../../../base/async/byte-budget.js';
import type { BlobStore } from '../../../base/blob-store.js';
import type { Clock } from '../../../base/clock.js';
import type { BlobHash } from '../../../base/digest.js';
import type { Logger } from '../../../base/logger.js';
import type { TurnBudget } from '../../../base/node/turn-budget.js';
import type { KvStore } from '../../../meta/kv.js';
import type { Members } from '../../../meta/raft/members.js';
import type { NumberedFiles } from '../../../names/block/numbered-files.js';
import type { LiveStreams } from '../../../names/stream/live-streams.js';
import type { TreeNames } from '../../../names/tree/tree-names.js';
import type { Outboards } from '../../../store/cas/outboards/outboards.js';
import type { AnonymousRequests } from '../../auth/anonymous-requests.js';
import type { Authorizer } from '../../auth/authorizer.js';
import type { Caller } from '../../auth/credentials.js';
import type { Principal } from '../../auth/principal.js';
import type { NodeRequest } from '../../common/request-listener.js';
import type { ServingState } from '../../common/serving-state.js';
import type { GatewayDeps, GatewayReading } from '../../gateway/gateway-deps.js';
import type { CompleteTrees } from '../../trees/complete-trees.js';
import type { EventDeps } from '../events/event-service.js';
import type { AccountServiceDeps } from '../services/account-service.js';
import type { AgentDeps } from '../services/agent-service.js';
import type { ClusterDeps } from '../services/cluster-service.js';
import type { RetentionDeps } from '../services/retention-service.js';
import type { ScrubDeps } from '../services/scrub-service.js';
import type { TokenHolders } from './token-holders.js';
import type { TransportTokens } from './transport-tokens.js';

/** An address as people write it: an IPv4 or IPv6 literal and a port. */
export interface SocketEndpoint {
  readonly ip: string;
  readonly port: number;
}

/** One finished call, for logs and metrics. */
export interface CallRecord {
  readonly id: string;
  /** `ip:port` of the caller, or empty when it was gone already. */
  readonly peer: string;
  /** Name of the account that made the call; empty when the call needed none, or was not admitted. */
  readonly account: string;
  readonly protocol: 'connect' | 'grpc' | 'grpc-web';
  /** `package.Service/Method`. */
  readonly method: string;
  /** `ok`, or the Connect code's name (`not_found`); `unknown` for requests that failed before they reached a method. */
  readonly code: string;
  /** Bytes of the request's and the response's body. */
  readonly bytesIn: number;
  readonly bytesOut: number;
  readonly milliseconds: number;
}

/** Admits a call before anything of its body is read, or fails. `session` is the HTTP/2 session that the call came on. */
export type Admission = (
  method: string,
  header: Pick<Headers, 'get'>,
  caller: Caller,
  session: object | undefined,
) => Principal | Promise<Principal>;

export interface RpcDeps {
  readonly store: BlobStore;
  /** What slices of the store's blobs are made with. */
  readonly outboards: Pick<Outboards, 'open'>;
  /** Until when blobs stay that are found from now on, in milliseconds of Unix time. Undefined: until they are deleted. */
  readonly keptUntil?: (() => number) | undefined;
  /** Fails as the store would fail to delete these blobs; undefined when the store deletes any blob. */
  readonly refuseDeletion?: ((hashes: readonly BlobHash[]) => Promise<void>) | undefined;
  readonly logger: Logger;
  readonly clock: Clock;
  /** Asked about every call before its body is read. */
  readonly admit: Admission;
  /** Ends streaming calls whose credentials were revoked; undefined for calls of nodes. */
  readonly watchRevocation?: Authorizer['watch'] | undefined;
  /** What AccountService works on; undefined where there are no accounts to be kept. */
  readonly accounts?: Pick<AccountServiceDeps, 'accounts' | 'signIn'> | undefined;
  /** What MetaService shows; undefined where there is no metadata. */
  readonly kv?: KvStore | undefined;
  /** Undefined where there is no metadata. */
  readonly treeNames?: TreeNames | undefined;
  /** Undefined where there is no metadata. */
  readonly numberedFiles?: NumberedFiles | undefined;
  /** Undefined where there is no metadata. */
  readonly streams?: LiveStreams | undefined;
  /** Counts the readers of a stream at other nodes; undefined for callers who do so themselves. */
  readonly readersElsewhere?: ((key: string) => Promise<number>) | undefined;
  /** What ClusterService shows; undefined where there is no metadata. */
  readonly cluster?: ClusterDeps | undefined;
  /** What EventService tells of; undefined where there is no metadata. */
  readonly events?: EventDeps | undefined;
  /** What MemberService shows; undefined where no group keeps the metadata. */
  readonly members?: Members | undefined;
  /** What RetentionService works on; undefined where there is no metadata. */
  readonly retention?: RetentionDeps | undefined;
  /** What ScrubService works on; undefined where the blobs are not on this machine's disk. */
  readonly scrub?: ScrubDeps | undefined;
  /** What Bazel and its like work on; undefined where that gateway is off. */
  readonly remoteExecution?: GatewayDeps | undefined;
  /** What AgentService works on; undefined for all callers but nodes. */
  readonly agent?: AgentDeps | undefined;
  readonly tokens: TransportTokens;
  readonly tokenHolders: TokenHolders;
  /** Changes when the server drains, and when it stops or resumes taking writes. */
  readonly serving: ServingState;
  /** Aborted when calls still under way must end; they answer `unavailable`. */
  readonly shutdown: AbortSignal;
  /** The address that clients are told to move blobs to; absent: the one that their connection came in on. */
  readonly advertise?: SocketEndpoint | undefined;
  /** Trees that are known to be complete; undefined when the store does not count the blobs that it loses. */
  readonly completeTrees?: CompleteTrees | undefined;
  /** Told to clients by GetTransportDetails. */
  readonly recommendedConcurrency: number;
  /** Slices of one question about missing blobs that are looked up at once. */
  readonly negotiateConcurrency: number;
  /** Digests that all calls together look up in one turn of the event loop. */
  readonly lookups: TurnBudget;
  /** Memory that streams may take beyond what each has from the start. */
  readonly budget: ByteBudget;
  /** Memory for messages that have to be whole, of all calls together. When it is used up, further messages are refused. */
  readonly messageBudget: ByteBudget;
  /** Counts the calls of callers without valid credentials. */
  readonly anonymous: AnonymousRequests;
  /** A name for each call, in logs. */
  nextCallId(): string;
  /** Called once when a call's response is closed. Must not throw. */
  onCall(call: CallRecord): void;
}

/** The Node request of a call; undefined when a call did not come over a socket. */
export const nodeRequestKey: ContextKey<NodeRequest | undefined> = createContextKey<NodeRequest | undefined>(
  undefined,
  {
    description: 'Node request',
  },
);

/** What the lane works with: all that a worker thread has. */
export type FastPathDeps = Pick<
  RpcDeps,
  | 'store'
  | 'outboards'
  | 'keptUntil'
  | 'logger'
  | 'clock'
  | 'admit'
  | 'watchRevocation'
  | 'kv'
  | 'shutdown'
  | 'negotiateConcurrency'
  | 'lookups'
  | 'budget'
  | 'messageBudget'
  | 'nextCallId'
  | 'onCall'
> & { readonly remoteExecution?: GatewayReading | undefined };
