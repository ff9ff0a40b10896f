// The protocol between the main thread and a request worker: the services that each exposes on their channel, and the main
// thread's implementation of its side.

import type { RecordAudit } from '../../api/audit/audit-entry.js';
import type { Authorizer } from '../../api/auth/authorizer.js';
import type { Caller } from '../../api/auth/credentials.js';
import type { Links } from '../../api/auth/links.js';
import type { TokenClaims } from '../../api/auth/signed-tokens.js';
import type { CacheServiceDeps } from '../../api/cache-entry/cache-service.js';
import type { DiskState } from '../../api/common/serving-state.js';
import type { GatewayDeps, GatewayReading } from '../../api/gateway/gateway-deps.js';
import type { RoutePath } from '../../api/http/router.js';
import type { Snapshot } from '../../api/metrics/metrics.js';
import type { Admission } from '../../api/rpc/call/rpc-deps.js';
import type { ReadHoldCalls } from '../../api/trees/read-holds.js';
import type { UploadFinder, UploadHolder } from '../../api/uploads/open-uploads.js';
import type { UploadRouter } from '../../api/uploads/upload-router.js';
import { Listeners } from '../../base/async/listeners.js';
import type { BlobStore, WriteResult } from '../../base/store/blob-store.js';
import type { DiskReclaimer } from '../../base/store/quota.js';
import type { KvStore } from '../../meta/kv.js';
import type { CacheEntries } from '../../names/cache-key/forwarded-calls.js';
import type { PublicContent } from '../../names/namespace/public-content.js';
import type { TreeNames } from '../../names/tree/tree-names.js';
import type { SharedBucket } from '../../store/bucket/workers/bucket-calls.js';
import type { BucketShare } from '../../store/bucket/workers/share-bucket.js';
import type { SharedChange, SharedDeps, StoreShare } from '../../store/cas/main-thread-store.js';
import type { CommitOptions } from '../../store/cas/writes/write-blob.js';
import type { Unrecord } from '../../store/eviction/leases.js';
import type { NodeKeyRecords } from '../../store/replicated/key-records/node-key-records.js';
import type { LocalReplica } from '../../store/replicated/replica/local-replica.js';
import type { ReplicatedStore } from '../../store/replicated/replicated-store.js';
import type { BodySenders, BodyService } from './body-senders.js';
import { type BucketService, bucketService } from './bucket-proxy.js';
import type { Channel, PlainError } from './channel.js';
import { type FilesService, filesService, type SharedFiles } from './file-proxy.js';
import { type KvService, kvService } from './kv-proxy.js';
import { type ReplicaService, replicaService } from './local-replica-proxy.js';
import { finderService, holderProxy, type SentUploads } from './open-upload-proxy.js';
import { type BudgetShares, newBudgetShares, reclaimShares, type SharedNumbers } from './shared-numbers.js';
import { type DiskService, type StoreService, storeService } from './store-proxy.js';
import { type SharedUploads, type UploadService, uploadService } from './upload-proxy.js';
import { type ValueService, valueService } from './value-proxy.js';

export type MainThreadChannel = Channel<MainThreadServices, WorkerServices>;
export type WorkerChannel = Channel<WorkerServices, MainThreadServices>;

interface MainThreadServices {
  readonly startup: { ready(threadPath: string | undefined): void; failed(error: PlainError): void };
  readonly store: StoreService;
  /** Only one of these two exists. */
  readonly disk: DiskService;
  readonly bucket: BucketService;
  readonly fileUploads: UploadService;
  readonly files: FilesService;
  /** Exists only in a Raft group. */
  readonly names: { barrier(): Promise<void> };
  readonly treeNames: Sharing['treeNames'];
  readonly readHolds: ReadHoldCalls;
  readonly links: Sharing['links'];
  readonly auth: AuthService;
  /** Exists only with an audit log. */
  readonly audit: { record: RecordAudit };
  readonly values: ValueService;
  readonly entryCounts: SharedGateways['entryCounts'];
  readonly entries: CacheEntries;
  readonly uploads: SentUploads<UploadFinder>;
  readonly lfs: Omit<GatewayReading['lfsAccess'], 'mayBeRecorded'>;
  readonly lfsObjects: GatewayDeps['lfsObjects'];
  readonly lfsLocks: GatewayDeps['lfsLocks'];
  /** Exists only in a cache. */
  readonly leases: { unrecord: Unrecord };
  /** Does not exist on a bucket. */
  readonly reclaimer: DiskReclaimer;
  /** This and the next three services exist only in a cluster. */
  readonly replica: ReplicaService;
  readonly replicaKeyRecords: NodeKeyRecords;
  readonly kv: KvService;
  readonly cluster: {
    /** The token that this node presents to its peers. */
    nodeToken(): Promise<string>;
    /** Reports a replica that has run out of its allowance in this worker. */
    onBehind(nodeId: string): void;
    spread(written: WriteResult, options: CommitOptions, signal?: AbortSignal): Promise<WriteResult>;
  };
}

export interface WorkerServices {
  readonly bucketBodies: BodyService;
  readonly uploads: SentUploads<UploadHolder>;
  readonly worker: {
    changed(change: SharedChange): void;
    ping(): void;
    snapshot(): Promise<Snapshot>;
    reloadCertificates(): Promise<void>;
    setDisk(state: DiskState): Promise<void>;
    writesSettled: ReplicatedStore['settled'];
    drain(milliseconds: number): Promise<void>;
  };
}

interface AuthService
  extends Pick<Authorizer, 'admit' | 'readmit'>,
    Pick<Sharing, 'arePublic' | 'verifyNode' | 'tokensWithClaims'> {
  /** `headers` are those that can hold tokens. `session` is the worker's number for the call's HTTP/2 session. */
  admitCall(method: string, headers: Record<string, string>, caller: Caller, session?: number): ReturnType<Admission>;
  sessionEnded(session: number): void;
}

export interface ShareableStore {
  /** Shares the store with one worker. */
  share(onChange: (change: SharedChange) => void): StoreShare | BucketShare;
  /** Only a bucket has them. */
  readonly bodySenders?: BodySenders;
}

export interface Sharing {
  readonly store: ShareableStore;
  /** Deletes blobs for every thread. */
  readonly retaining: Pick<BlobStore, 'delete'>;
  readonly numbers: SharedNumbers;
  /** Undefined unless the server is a cache. */
  readonly unrecord: Unrecord | undefined;
  /** Undefined on a bucket. */
  readonly reclaimer?: DiskReclaimer | undefined;
  readonly sessions: SharedUploads['sessions'];
  readonly edits?: SharedUploads['edits'];
  readonly files: SharedFiles & SharedUploads['files'];
  readonly nameBarrier?: (() => Promise<void>) | undefined;
  readonly treeNames: Pick<TreeNames, 'find'>;
  readonly readHolds: ReadHoldCalls;
  readonly links: Pick<Links, 'open'>;
  readonly authorizer: Authorizer;
  readonly admit: Admission;
  readonly arePublic: PublicContent['hasAll'];
  readonly audit?: RecordAudit | undefined;
  /** See `NodeAuthorizerDeps.verify`. */
  verifyNode(token: string): Promise<TokenClaims>;
  /** See `SignedTokens.withClaims`. */
  tokensWithClaims(claims: string): Promise<string[]>;
  readonly gateways: SharedGateways;
  /** See `HttpDeps.allPaths`. */
  readonly allPaths: readonly RoutePath[];
  /** Undefined unless the backend is replicated. */
  readonly cluster: SharedCluster | undefined;
}

export interface SharedGateways
  extends Pick<GatewayDeps, 'keyWriter' | 'usage' | 'lfsAccess' | 'lfsObjects' | 'lfsLocks'> {
  readonly uploads: UploadRouter;
  readonly entryCounts: Pick<CacheServiceDeps, 'countLookup' | 'countUnusable'>;
  readonly entries: CacheEntries;
}

interface SharedCluster extends Pick<MainThreadServices['cluster'], 'nodeToken'> {
  readonly kv: KvStore;
  readonly replication: Pick<ReplicatedStore, 'spread'> & {
    readonly local: LocalReplica;
    keyRecords(): NodeKeyRecords;
    onBehind(nodeId: string): void;
    addWriter(settled: ReplicatedStore['settled'], exited: AbortSignal): void;
  };
}

export interface SharedWithWorker {
  readonly deps: SharedDeps | SharedBucket;
  readonly shares: BudgetShares;
  /** Exposes the main thread's services. The caller must do so before it yields, or the worker misses changes. */
  serve(channel: MainThreadChannel): void;
  /** Releases what a dead worker held: its share of the memory budgets, temporary files, reads, writes and watches. */
  release(): Promise<void>;
}

/** Shares the store with one worker, which needs `deps` and `shares` to start. */
export function shareWithWorker(sharing: Sharing): SharedWithWorker {
  const changes = new Listeners<[SharedChange]>();
  const share = sharing.store.share((change) => changes.emit(change));
  const { deps, mainThread, end } = share;
  const shares = newBudgetShares();
  /** Aborts only when no commit of the worker is in flight. */
  const exited = new AbortController();
  const serve = (channel: MainThreadChannel) => {
    changes.add(channel.notifier('worker').changed);
    channel.expose('store', storeService({ ...mainThread, delete: (...args) => sharing.retaining.delete(...args) }));
    if ('bucket' in share) channel.expose('bucket', bucketService(share.bucket));
    else channel.expose('disk', share.mainThread);
    const { bodySenders } = sharing.store;
    if (bodySenders) exited.signal.addEventListener('abort', bodySenders.add(channel.proxy('bucketBodies')));
    channel.expose('fileUploads', uploadService(sharing));
    channel.expose('files', filesService(sharing.files));
    if (sharing.nameBarrier !== undefined) channel.expose('names', { barrier: sharing.nameBarrier });
    channel.expose('treeNames', sharing.treeNames);
    channel.expose('readHolds', sharing.readHolds);
    channel.expose('links', sharing.links);
    channel.expose('auth', authService(sharing));
    if (sharing.audit !== undefined) channel.expose('audit', { record: sharing.audit });
    const { uploads, lfsAccess, lfsObjects, lfsLocks } = sharing.gateways;
    channel.expose('lfs', lfsAccess);
    channel.expose('lfsObjects', lfsObjects);
    channel.expose('lfsLocks', lfsLocks);
    channel.expose('entries', sharing.gateways.entries);
    channel.expose('entryCounts', sharing.gateways.entryCounts);
    channel.expose('values', valueService(sharing.gateways, exited.signal));
    channel.expose('uploads', finderService(uploads));
    exited.signal.addEventListener('abort', uploads.local.add(holderProxy(channel.proxy('uploads'))));
    if (sharing.unrecord !== undefined) channel.expose('leases', { unrecord: sharing.unrecord });
    if (sharing.reclaimer !== undefined) channel.expose('reclaimer', sharing.reclaimer);
    if (sharing.cluster === undefined) return;
    const { replication, kv, nodeToken } = sharing.cluster;
    channel.expose('replica', replicaService(replication.local, exited.signal));
    channel.expose('replicaKeyRecords', replication.keyRecords());
    channel.expose('kv', kvService(kv, exited.signal));
    channel.expose('cluster', {
      nodeToken,
      onBehind: replication.onBehind,
      spread: (written, { collectable }, signal) => replication.spread(written, { collectable, signal }),
    });
    replication.addWriter(channel.proxy('worker').writesSettled, exited.signal);
  };
  const release = async () => {
    reclaimShares(sharing.numbers, shares);
    await end().finally(() => exited.abort());
  };
  return { deps, shares, serve, release };
}

function authService({ authorizer, admit, arePublic, verifyNode, tokensWithClaims }: Sharing): AuthService {
  /** Stand-ins for the worker's HTTP/2 sessions, to which transport tokens are bound. */
  const sessions = new Map<number, object>();
  const sessionOf = (id: number) => sessions.getOrInsert(id, {});
  return {
    arePublic,
    verifyNode,
    tokensWithClaims,
    admit: (...args) => authorizer.admit(...args),
    readmit: (...args) => authorizer.readmit(...args),
    admitCall: (method, headers, caller, session) =>
      admit(
        method,
        { get: (name) => headers[name] ?? null },
        caller,
        session === undefined ? undefined : sessionOf(session),
      ),
    sessionEnded: (id) => void sessions.delete(id),
  };
}
