// One row for each RPC, with what a client must know to call it. A missing method of a listed service is a compile error.
// This file imports only types, so that a client loads no descriptors for it.

import type { DescService } from '@bufbuild/protobuf';
import type {
  ActionCache,
  Capabilities,
  ContentAddressableStorage as RemoteStorage,
} from '../../gen/build/bazel/remote/execution/v2/remote_execution_pb.js';
import type { AccessService } from '../../gen/cairn/v1/access_service_pb.js';
import type { AccountService } from '../../gen/cairn/v1/account_service_pb.js';
import type { AgentService } from '../../gen/cairn/v1/agent_service_pb.js';
import type { BlobService } from '../../gen/cairn/v1/blob_service_pb.js';
import type { BlockService } from '../../gen/cairn/v1/block_service_pb.js';
import type { CacheService } from '../../gen/cairn/v1/cache_service_pb.js';
import type { ClusterService } from '../../gen/cairn/v1/cluster_service_pb.js';
import type { CopyService } from '../../gen/cairn/v1/copy_service_pb.js';
import type { DeltaService } from '../../gen/cairn/v1/delta_service_pb.js';
import type { EventService } from '../../gen/cairn/v1/event_service_pb.js';
import type { FileService } from '../../gen/cairn/v1/file_service_pb.js';
import type { MemberService } from '../../gen/cairn/v1/member_service_pb.js';
import type { MetaService } from '../../gen/cairn/v1/meta_service_pb.js';
import type { RetentionService } from '../../gen/cairn/v1/retention_service_pb.js';
import type { ScrubService } from '../../gen/cairn/v1/scrub_service_pb.js';
import type { StreamService } from '../../gen/cairn/v1/stream_service_pb.js';
import type { TierService } from '../../gen/cairn/v1/tier_service_pb.js';
import type { TreeService } from '../../gen/cairn/v1/tree_service_pb.js';
import type { UploadRelayService } from '../../gen/cairn/v1/upload_relay_service_pb.js';
import type { ByteStream } from '../../gen/google/bytestream/bytestream_pb.js';
import type { Health } from '../../gen/grpc/health/v1/health_pb.js';
import type { StorageService } from '../../gen/hugo/v1/storage/storage_pb.js';
import type { ContentAddressableStorage } from '../../gen/zako/v1/cas/cas_pb.js';
import type { Transport } from '../../gen/zako/v1/transport/transport_pb.js';

export interface MethodTraits {
  /** Whether a call is safe to repeat when its outcome is unknown. */
  readonly retry: boolean;
  /** Whether the response is a stream. */
  readonly streams?: true;
  /** The idle timeout, which is short by default. `long` is for transfers and full scans, and `never` for watches. */
  readonly idle?: 'long' | 'never';
  /** Whether a stream without an idle timeout sends its first message immediately. */
  readonly respondsAtOnce?: true;
  /** Selects the compression: names and text, or the new chunks of a delta. The default is blobs and digests. */
  readonly content?: 'text' | 'delta';
}

type Rows<S extends DescService> = {
  readonly [M in keyof S['method'] & string as Capitalize<M>]: MethodTraits &
    (S['method'][M]['methodKind'] extends 'server_streaming' | 'bidi_streaming'
      ? { streams: true }
      : { streams?: never });
};

const methods: ReadonlyMap<string, MethodTraits> = new Map([
  ...service<typeof ContentAddressableStorage>('zako.v1.cas.ContentAddressableStorage', {
    NegotiateBlobs: { retry: true, streams: true },
    GetTransportDetails: { retry: true },
  }),
  ...service<typeof Transport>('zako.v1.transport.Transport', {
    Download: { retry: true, streams: true, idle: 'long' },
    Upload: { retry: true, idle: 'long' },
  }),
  ...service<typeof BlobService>('cairn.v1.BlobService', {
    FindMissing: { retry: true },
    BatchRead: { retry: true },
    BatchWrite: { retry: true },
    UploadPart: { retry: true, idle: 'long' },
    GetUploadOffset: { retry: true },
    Stat: { retry: true },
    List: { retry: true },
    Delete: { retry: false, idle: 'long' },
    CheckDelete: { retry: true, idle: 'long' },
    ReadSlice: { retry: true, streams: true, idle: 'long' },
  }),
  ...service<typeof DeltaService>('cairn.v1.DeltaService', {
    ListChunks: { retry: true },
    ReadRanges: { retry: true, streams: true, idle: 'long', content: 'delta' },
    Assemble: { retry: false, streams: true, idle: 'long', content: 'delta' },
    Promote: { retry: true, streams: true, idle: 'long' },
  }),
  ...service<typeof FileService>('cairn.v1.FileService', {
    GetFile: { retry: true },
    ListFolder: { retry: true },
    ListFileVersions: { retry: true },
    ReadFile: { retry: true, streams: true, idle: 'long' },
    WriteFile: { retry: false, idle: 'long' },
    CopyFile: { retry: false, idle: 'long' },
    RenameFile: { retry: false },
    DeleteFile: { retry: false },
    CreateFileUpload: { retry: false },
    UploadFilePart: { retry: false, idle: 'long' },
    GetFileUpload: { retry: true },
    CompleteFileUpload: { retry: true, idle: 'long' },
    AbortFileUpload: { retry: false },
  }),
  ...textService<typeof TreeService>('cairn.v1.TreeService', {
    ListTree: { retry: true },
    StatTree: { retry: true },
    DiffTrees: { retry: true },
    CheckTree: { retry: true, idle: 'long' },
    SetNamedTree: { retry: false, idle: 'long' },
    EditNamedTree: { retry: false, idle: 'long' },
    CheckTreeQuota: { retry: true },
    GetNamedTree: { retry: true },
    ListNamedTrees: { retry: true },
    ListTreeVersions: { retry: true },
    DeleteNamedTree: { retry: false },
    PruneNamedTree: { retry: false },
  }),
  ...service<typeof CacheService>('cairn.v1.CacheService', {
    FindEntry: { retry: true, idle: 'long' },
    CheckEntry: { retry: true },
    SaveEntry: { retry: true, idle: 'long' },
  }),
  ...service<typeof RetentionService>('cairn.v1.RetentionService', {
    HoldParts: { retry: false, streams: true },
    HoldContent: { retry: true },
    ExtendLease: { retry: true },
    CollectParts: { retry: false, streams: true },
    ExplainBlob: { retry: true, idle: 'long' },
    MeasureNames: { retry: true, streams: true },
    MeasureNamespaces: { retry: true, streams: true },
    ListCacheKeys: { retry: true, streams: true },
    ClearNamespace: { retry: false, streams: true },
    ExplainCacheKey: { retry: true },
    DeleteCacheKey: { retry: false },
    AddPin: { retry: false, idle: 'long' },
    ListPins: { retry: true },
    RemovePins: { retry: false },
    ListNotes: { retry: true },
    WriteNotes: { retry: false },
    CheckMetadata: { retry: true },
    GetChangeToken: { retry: true },
    GetFingerprints: { retry: true, streams: true },
  }),
  ...service<typeof StorageService>('hugo.v1.storage.StorageService', {
    Read: { retry: true, idle: 'long' },
    StreamRead: { retry: true, streams: true, idle: 'long' },
    Write: { retry: false, idle: 'long' },
    StreamWrite: { retry: false, idle: 'long' },
  }),
  ...service<typeof BlockService>('cairn.v1.BlockService', {
    Stat: { retry: true },
    ListVersions: { retry: true },
    PruneVersions: { retry: false },
    Truncate: { retry: false },
    ListNumberedFiles: { retry: true },
    DeleteNumberedFile: { retry: false },
  }),
  ...service<typeof StreamService>('cairn.v1.StreamService', {
    Publish: { retry: false, streams: true, idle: 'never', respondsAtOnce: true },
    AppendRecords: { retry: false },
    Subscribe: { retry: false, streams: true, idle: 'never', respondsAtOnce: true },
    GetStreamStatus: { retry: true },
    ListStreams: { retry: true },
    StopStream: { retry: true, idle: 'long' },
    DeleteStream: { retry: false },
  }),
  ...service<typeof CopyService>('cairn.v1.CopyService', {
    ListForms: { retry: true },
    ReadFrames: { retry: true },
    GetAcceptedForms: { retry: true },
    WriteCopies: { retry: true, idle: 'long' },
    WriteCopy: { retry: false, idle: 'long' },
    WriteChunked: { retry: false, streams: true },
  }),
  ...service<typeof ScrubService>('cairn.v1.ScrubService', {
    GetScrubState: { retry: true },
    CheckBlobs: { retry: true, streams: true },
    ListDamagedBlobs: { retry: true, streams: true, idle: 'long' },
  }),
  ...service<typeof TierService>('cairn.v1.TierService', {
    ListTiers: { retry: true },
    GetUpstreamInfo: { retry: true },
    GetCaller: { retry: true },
    ReadKeys: { retry: true },
    WriteKeys: { retry: false, idle: 'long' },
    ReadValue: { retry: true, streams: true, idle: 'long' },
    WriteValues: { retry: false, idle: 'long' },
    UploadValue: { retry: false, idle: 'long' },
  }),
  ...service<typeof UploadRelayService>('cairn.v1.UploadRelayService', {
    GetOpenUpload: { retry: true },
    FeedOpenUpload: { retry: false, streams: true },
    ListPartSenders: { retry: true },
  }),
  ...service<typeof AgentService>('cairn.v1.AgentService', {
    Describe: { retry: true },
    Verify: { retry: false, idle: 'long' },
    Fill: { retry: false, streams: true },
    AwaitWrites: { retry: false, streams: true },
    ShareHold: { retry: false, streams: true },
    CondemnParts: { retry: false },
    FindHeldParts: { retry: true },
    EndSweep: { retry: false },
    ReadNotes: { retry: true },
    MergeNotes: { retry: false },
    ListOwnNotes: { retry: true },
    FindReferences: { retry: true },
    TakeBlob: { retry: false, streams: true },
    RunSavingStep: { retry: false, streams: true },
    ShareBlob: { retry: false, streams: true },
    TakeChunked: { retry: false, streams: true },
  }),
  ...textService<typeof ClusterService>('cairn.v1.ClusterService', {
    RegisterNode: { retry: false },
    DeregisterNode: { retry: false },
    GetNode: { retry: true },
    ListNodes: { retry: true },
    UpdateNodeStatus: { retry: false },
    Heartbeat: { retry: false },
    WatchNodes: { retry: true, streams: true, idle: 'never' },
    GetClusterInfo: { retry: true },
    GetNodeHealth: { retry: true },
    GetTime: { retry: true },
    CheckStop: { retry: true },
    LocateReplicas: { retry: true },
  }),
  ...textService<typeof EventService>('cairn.v1.EventService', {
    SyncEvents: { retry: false, streams: true, idle: 'never' },
    WatchEvents: { retry: true, streams: true, idle: 'never' },
    MessageStream: { retry: false, streams: true, idle: 'never' },
    WatchTask: { retry: true, streams: true, idle: 'never' },
    BatchGetNodes: { retry: true },
    BatchGetFiles: { retry: true },
  }),
  ...textService<typeof MemberService>('cairn.v1.MemberService', {
    ListMembers: { retry: true },
    RemoveMember: { retry: false },
    TransferLeadership: { retry: false },
  }),
  ...textService<typeof MetaService>('cairn.v1.MetaService', {
    GetKey: { retry: true },
    RangeKeys: { retry: true },
    CountKeys: { retry: true },
    CommitTxn: { retry: false },
    WatchKeys: { retry: true, streams: true, idle: 'never' },
    CompactHistory: { retry: false, idle: 'long' },
    GetMetaStatus: { retry: true },
  }),
  ...textService<typeof AccountService>('cairn.v1.AccountService', {
    Login: { retry: false },
    Register: { retry: false },
    RefreshToken: { retry: false },
    Logout: { retry: false },
    GetUser: { retry: true },
    CreateUser: { retry: false },
    RestoreUsers: { retry: false },
    ListUsers: { retry: true },
    DeleteUser: { retry: false },
    SetRoles: { retry: false },
    SetGrant: { retry: false },
    RotateSigningKey: { retry: false },
    SetPassword: { retry: false },
    CreateToken: { retry: false },
    CreateScopedToken: { retry: false },
    ListTokens: { retry: true },
    RevokeToken: { retry: false },
  }),
  ...service<typeof AccessService>('cairn.v1.AccessService', {
    SetNamespace: { retry: false },
    PreviewNamespace: { retry: true },
    ListNamespaces: { retry: true },
    CreateLink: { retry: false },
  }),
  ...service<typeof Capabilities>('build.bazel.remote.execution.v2.Capabilities', {
    GetCapabilities: { retry: true },
  }),
  ...service<typeof ActionCache>('build.bazel.remote.execution.v2.ActionCache', {
    GetActionResult: { retry: true },
    UpdateActionResult: { retry: false },
  }),
  ...service<typeof RemoteStorage>('build.bazel.remote.execution.v2.ContentAddressableStorage', {
    FindMissingBlobs: { retry: true },
    BatchUpdateBlobs: { retry: false },
    BatchReadBlobs: { retry: true },
    GetTree: { retry: true, streams: true },
    SplitBlob: { retry: false, idle: 'long' },
    SpliceBlob: { retry: false, idle: 'long' },
  }),
  ...service<typeof ByteStream>('google.bytestream.ByteStream', {
    Read: { retry: true, streams: true, idle: 'long' },
    Write: { retry: false, idle: 'long' },
    QueryWriteStatus: { retry: true },
  }),
  ...service<typeof Health>('grpc.health.v1.Health', {
    Check: { retry: true },
    List: { retry: true },
    Watch: { retry: true, streams: true, idle: 'never' },
  }),
]);

/** For the methods of other services. */
export const unknownMethod: MethodTraits = { retry: false };

/** `path` is `/package.Service/Method`. */
export function traitsOf(path: string): MethodTraits {
  return methods.get(path) ?? unknownMethod;
}

function service<S extends DescService>(typeName: string, rows: Rows<S>): [string, MethodTraits][] {
  return Object.entries<MethodTraits>(rows).map(([name, traits]) => [`/${typeName}/${name}`, traits]);
}

function textService<S extends DescService>(typeName: string, rows: Rows<S>): [string, MethodTraits][] {
  return service(typeName, rows).map(([path, traits]) => [path, { content: 'text', ...traits }]);
}
