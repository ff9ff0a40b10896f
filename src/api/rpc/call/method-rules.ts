// One row for each RPC: its permission, message limits and audit, and whether a tier or a server in maintenance
// serves it. (HTTP routes declare their own.) A missing method of a listed service is a compile error. A missing service
// admits no call.

import type { DescMethod, DescService } from '@bufbuild/protobuf';
import { Code } from '@connectrpc/connect';
import { assert } from '../../../base/errors.js';
import { callLimits } from '../../../base/limits/call.js';
import { protocolLimits } from '../../../base/limits/protocol.js';
import { kib } from '../../../base/units.js';
import {
  ActionCache,
  Capabilities,
  ContentAddressableStorage as RemoteStorage,
} from '../../../gen/build/bazel/remote/execution/v2/remote_execution_pb.js';
import { AccessService } from '../../../gen/cairn/v1/access_service_pb.js';
import { AccountService } from '../../../gen/cairn/v1/account_service_pb.js';
import { AgentService } from '../../../gen/cairn/v1/agent_service_pb.js';
import { BlobService } from '../../../gen/cairn/v1/blob_service_pb.js';
import { BlockService } from '../../../gen/cairn/v1/block_service_pb.js';
import { CacheService } from '../../../gen/cairn/v1/cache_service_pb.js';
import { ClusterService } from '../../../gen/cairn/v1/cluster_service_pb.js';
import { CopyService } from '../../../gen/cairn/v1/copy_service_pb.js';
import { DeltaService } from '../../../gen/cairn/v1/delta_service_pb.js';
import { EventService } from '../../../gen/cairn/v1/event_service_pb.js';
import { FileService } from '../../../gen/cairn/v1/file_service_pb.js';
import { MemberService } from '../../../gen/cairn/v1/member_service_pb.js';
import { MetaService } from '../../../gen/cairn/v1/meta_service_pb.js';
import { RetentionService } from '../../../gen/cairn/v1/retention_service_pb.js';
import { ScrubService } from '../../../gen/cairn/v1/scrub_service_pb.js';
import { StreamService } from '../../../gen/cairn/v1/stream_service_pb.js';
import { TierService } from '../../../gen/cairn/v1/tier_service_pb.js';
import { TreeService } from '../../../gen/cairn/v1/tree_service_pb.js';
import { UploadRelayService } from '../../../gen/cairn/v1/upload_relay_service_pb.js';
import { ByteStream } from '../../../gen/google/bytestream/bytestream_pb.js';
import { Health } from '../../../gen/grpc/health/v1/health_pb.js';
import { ServerReflection } from '../../../gen/grpc/reflection/v1/reflection_pb.js';
import { ServerReflection as ServerReflectionAlpha } from '../../../gen/grpc/reflection/v1alpha/reflection_pb.js';
import { StorageService } from '../../../gen/hugo/v1/storage/storage_pb.js';
import { ContentAddressableStorage } from '../../../gen/zako/v1/cas/cas_pb.js';
import { Transport } from '../../../gen/zako/v1/transport/transport_pb.js';
import { operationOf, type Permission } from '../../auth/principal.js';
import type { WatchOptions } from '../../auth/revocation-watch.js';
import type { AuditEvent } from '../../common/call-log.js';
import type { MessageLimits } from './message-limits.js';
import type { RpcDeps } from './rpc-deps.js';

interface MethodRules extends WatchOptions {
  readonly need: Permission;
  /** The server refuses the call in maintenance. Without this, it refuses only the new blobs and keys that the method stores. */
  readonly refusedInMaintenance?: true;
  /** The limits of a request message, if the default ones are too low. */
  readonly message?: MessageLimits;
  /** Marks a read whose permission does not show that it is one. A preview of a change is not marked. */
  readonly onlyReads?: true;
  /** The event for the audit log, and the fields that it copies. Secrets stay out because they are not listed. */
  readonly audit?: readonly [event: AuditEvent, request: readonly string[], response?: readonly string[]];
  /**
   * A tier refuses a method without this, which would see only the tier's empty metadata. `leases` marks a read whose
   * caller concludes that blobs need no upload. Bazel's lookup is not marked, since its result is refused.
   */
  readonly tier?: 'serves' | 'leases';
}

/** The default for methods that are not public. */
export const ordinaryMessage = { bytesMax: 256 * kib, fieldsCountMax: 4096 } as const;
/** For messages that carry content. */
export const dataMessage = {
  bytesMax: protocolLimits.requestMessageBytesMax,
  fieldsCountMax: protocolLimits.requestMessageFieldsCountMax,
};
/** For messages with one piece of content. */
const partMessage = { ...ordinaryMessage, bytesMax: dataMessage.bytesMax };
const { listMessage } = callLimits;
// To Bazel, `resource_exhausted` means a full disk, and it retries. So an oversized message gets another code.
const bazelList = { ...listMessage, code: Code.InvalidArgument };
const bazelLongList = { ...bazelList, fieldsCountMax: dataMessage.fieldsCountMax };
const bazelData = { ...dataMessage, code: Code.InvalidArgument };

/** By `package.Service/Method`. */
export const methodRules: ReadonlyMap<string, MethodRules> = new Map([
  ...service(ContentAddressableStorage, {
    negotiateBlobs: { need: 'read:blob', isEndless: true, message: listMessage, tier: 'leases' },
    getTransportDetails: { need: 'transfer:blob', tier: 'serves' },
  }),
  ...service(Transport, {
    download: { need: 'fetch:blob', tier: 'serves' },
    upload: { need: 'write:blob', message: dataMessage, tier: 'serves' },
  }),
  ...service(BlobService, {
    findMissing: { need: 'read:blob', message: listMessage, tier: 'leases' },
    batchRead: { need: 'fetch:blob', message: listMessage, tier: 'serves' },
    batchWrite: { need: 'write:blob', message: dataMessage, tier: 'serves' },
    uploadPart: { need: 'write:blob', message: partMessage, tier: 'serves' },
    getUploadOffset: { need: 'write:blob', onlyReads: true, tier: 'serves' },
    stat: { need: 'fetch:blob', message: listMessage, tier: 'serves' },
    list: { need: 'read', tier: 'serves' },
    delete: {
      need: 'delete',
      message: listMessage,
      audit: ['delete', ['hashes', 'force', 'callers']],
      tier: 'serves',
    },
    checkDelete: { need: 'delete', message: listMessage, tier: 'serves' },
    readSlice: { need: 'fetch:blob', tier: 'serves' },
  }),
  // The methods that write also require `read`, which they check themselves.
  ...service(DeltaService, {
    listChunks: { need: 'fetch:blob' },
    readRanges: { need: 'fetch:blob' },
    assemble: { need: 'write:name', message: dataMessage },
    promote: { need: 'write:blob', message: listMessage, tier: 'serves' },
  }),
  ...service(FileService, {
    getFile: { need: 'read:name' },
    listFolder: { need: 'read:name' },
    listFileVersions: { need: 'read:name' },
    readFile: { need: 'read:name' },
    writeFile: { need: 'write:name', refusedInMaintenance: true, message: partMessage },
    copyFile: { need: 'write:name', refusedInMaintenance: true },
    renameFile: {
      need: 'delete:name',
      refusedInMaintenance: true,
      audit: ['move', ['name', 'new_name']],
    },
    deleteFile: { need: 'delete:name', audit: ['delete', ['name']] },
    createFileUpload: { need: 'write:name', refusedInMaintenance: true },
    uploadFilePart: { need: 'write:name', refusedInMaintenance: true, message: partMessage },
    getFileUpload: { need: 'resume:name' },
    completeFileUpload: { need: 'write:name', refusedInMaintenance: true },
    abortFileUpload: { need: 'write:name', audit: ['delete', ['upload_id']] },
  }),
  ...service(TreeService, {
    listTree: { need: 'fetch:blob', tier: 'serves' },
    statTree: { need: 'fetch:blob', tier: 'serves' },
    diffTrees: { need: 'fetch:blob', tier: 'serves' },
    checkTree: { need: 'read:blob', tier: 'leases' },
    setNamedTree: { need: 'write:name' },
    editNamedTree: { need: 'write:name' },
    checkTreeQuota: { need: 'write:name' },
    getNamedTree: { need: 'read:name' },
    listNamedTrees: { need: 'read:name' },
    listTreeVersions: { need: 'read:name' },
    deleteNamedTree: { need: 'delete:name', audit: ['delete', ['name']] },
    pruneNamedTree: { need: 'delete:name', audit: ['delete', ['name', 'dry_run']] },
  }),
  ...service(CacheService, {
    findEntry: { need: 'read:name', tier: 'serves' },
    checkEntry: { need: 'write:name', refusedInMaintenance: true, tier: 'serves' },
    saveEntry: { need: 'write:name', refusedInMaintenance: true, tier: 'serves' },
  }),
  ...service(RetentionService, {
    holdParts: { need: 'write:blob', isEndless: true },
    holdContent: { need: 'fetch:blob' },
    extendLease: { need: 'read:blob', message: listMessage, tier: 'leases' },
    collectParts: {
      need: 'admin',
      audit: ['delete', ['trust_metadata', 'accept_loss', 'evict_unclassified', 'erase', 'delete_standalone']],
    },
    explainBlob: { need: 'read:report' },
    measureNames: { need: 'read:report' },
    measureNamespaces: { need: 'read:report' },
    listCacheKeys: { need: 'admin', onlyReads: true },
    clearNamespace: {
      need: 'admin',
      refusedInMaintenance: true,
      audit: ['delete', ['namespace', 'before']],
    },
    explainCacheKey: { need: 'read:name' },
    deleteCacheKey: { need: 'delete:name', audit: ['delete', ['namespace', 'key']] },
    addPin: { need: 'write:name' },
    listPins: { need: 'read:name' },
    removePins: { need: 'delete:name', audit: ['delete', ['name', 'hash']] },
    listNotes: { need: 'admin', onlyReads: true },
    writeNotes: { need: 'admin', message: dataMessage, audit: ['cluster', []] },
    checkMetadata: { need: 'admin', onlyReads: true },
    getChangeToken: { need: 'admin', onlyReads: true },
    getFingerprints: { need: 'admin', onlyReads: true },
  }),
  ...service(StorageService, {
    read: { need: 'read' },
    streamRead: { need: 'read' },
    write: { need: 'write', message: dataMessage },
    streamWrite: { need: 'write', message: dataMessage },
  }),
  ...service(BlockService, {
    stat: { need: 'read' },
    listVersions: { need: 'read' },
    pruneVersions: { need: 'delete', audit: ['delete', ['ino', 'dry_run']] },
    truncate: { need: 'write' },
    listNumberedFiles: { need: 'read' },
    deleteNumberedFile: { need: 'delete', audit: ['delete', ['ino']] },
  }),
  ...service(StreamService, {
    publish: { need: 'write:name', isEndless: true, message: dataMessage },
    appendRecords: { need: 'write:name', message: dataMessage },
    subscribe: { need: 'read:name', isEndless: true },
    getStreamStatus: { need: 'read:name' },
    listStreams: { need: 'read:name' },
    stopStream: { need: 'write:name' },
    deleteStream: { need: 'delete:name', audit: ['delete', ['stream_key']] },
  }),
  ...service(CopyService, {
    listForms: { need: 'read', message: listMessage },
    readFrames: { need: 'read', message: listMessage },
    // These write without a quota.
    getAcceptedForms: { need: 'admin', onlyReads: true },
    writeCopies: { need: 'admin', message: listMessage, audit: ['cluster', []] },
    writeCopy: { need: 'admin', audit: ['cluster', []] },
    writeChunked: { need: 'admin', audit: ['cluster', []] },
  }),
  ...service(ScrubService, {
    getScrubState: { need: 'read', tier: 'serves' },
    checkBlobs: { need: 'admin', tier: 'serves' },
    listDamagedBlobs: { need: 'read', tier: 'serves' },
  }),
  // WriteKeys also requires `delete` for a deletion, which it checks itself.
  ...service(TierService, {
    listTiers: { need: 'public', onlyReads: true, tier: 'serves' },
    getUpstreamInfo: { need: 'fetch:blob', tier: 'serves' },
    getCaller: { need: 'read:report', tier: 'serves' },
    readKeys: { need: 'read:name', tier: 'serves' },
    writeKeys: { need: 'write:name', message: dataMessage, tier: 'serves' },
    readValue: { need: 'read:name', tier: 'serves' },
    writeValues: { need: 'write:name', message: dataMessage, tier: 'serves' },
    uploadValue: { need: 'write:name', message: dataMessage, tier: 'serves' },
  }),
  ...service(AgentService, {
    describe: { need: 'node', onlyReads: true },
    verify: { need: 'node', message: listMessage },
    fill: { need: 'node' },
    awaitWrites: { need: 'node', message: listMessage },
    shareHold: { need: 'node' },
    condemnParts: { need: 'node', message: listMessage },
    findHeldParts: { need: 'node', message: listMessage },
    endSweep: { need: 'node', message: listMessage },
    readNotes: { need: 'node', onlyReads: true, message: listMessage },
    mergeNotes: { need: 'node', message: dataMessage },
    listOwnNotes: { need: 'node', onlyReads: true },
    findReferences: { need: 'node', onlyReads: true, message: listMessage },
    takeBlob: { need: 'node' },
    runSavingStep: { need: 'node' },
    shareBlob: { need: 'node' },
    takeChunked: { need: 'node' },
  }),
  ...service(UploadRelayService, {
    getOpenUpload: { need: 'node', onlyReads: true },
    feedOpenUpload: { need: 'node', message: partMessage },
    listPartSenders: { need: 'node', onlyReads: true },
  }),
  ...service(ClusterService, {
    registerNode: { need: 'node' },
    deregisterNode: { need: 'admin', audit: ['cluster', ['node_id']] },
    getNode: { need: 'read', tier: 'serves' },
    listNodes: { need: 'read', tier: 'serves' },
    updateNodeStatus: { need: 'admin', audit: ['cluster', ['node_id', 'status']] },
    heartbeat: { need: 'node' },
    watchNodes: { need: 'read', isEndless: true },
    getClusterInfo: { need: 'read', tier: 'serves' },
    getNodeHealth: { need: 'read', tier: 'serves' },
    getTime: { need: 'public', onlyReads: true, tier: 'serves' },
    checkStop: { need: 'read' },
    locateReplicas: { need: 'read' },
  }),
  ...service(EventService, {
    syncEvents: { need: 'write', isEndless: true },
    watchEvents: { need: 'read:report', isEndless: true },
    messageStream: { need: 'read:report', isEndless: true },
    watchTask: { need: 'read', isEndless: true },
    batchGetNodes: { need: 'read' },
    batchGetFiles: { need: 'read:name' },
  }),
  ...service(MemberService, {
    listMembers: { need: 'admin', onlyReads: true },
    removeMember: { need: 'admin', audit: ['cluster', ['node_id']] },
    transferLeadership: { need: 'admin', audit: ['cluster', ['node_id']] },
  }),
  ...service(MetaService, {
    getKey: { need: 'admin', onlyReads: true },
    rangeKeys: { need: 'admin', onlyReads: true },
    countKeys: { need: 'admin', onlyReads: true },
    commitTxn: { need: 'admin', message: listMessage, audit: ['cluster', []] },
    watchKeys: { need: 'admin', onlyReads: true, isEndless: true },
    compactHistory: { need: 'admin', audit: ['cluster', ['revision']] },
    getMetaStatus: { need: 'admin', onlyReads: true },
  }),
  ...service(AccountService, {
    // These issue credentials, or carry them in the request message.
    login: { need: 'public' },
    register: { need: 'public', audit: ['account', ['username']] },
    refreshToken: { need: 'public' },
    logout: { need: 'public' },
    getUser: { need: 'account', onlyReads: true, tier: 'serves' },
    createUser: { need: 'admin', audit: ['account', ['username', 'roles', 'grants']] },
    restoreUsers: { need: 'admin', message: dataMessage, audit: ['account', [], ['usernames']] },
    listUsers: { need: 'admin', onlyReads: true },
    deleteUser: { need: 'admin', audit: ['account', ['username']] },
    setRoles: { need: 'admin', audit: ['account', ['username', 'roles']] },
    setGrant: { need: 'admin', audit: ['account', ['username', 'grant']] },
    rotateSigningKey: { need: 'admin', audit: ['account', ['overlap_seconds']] },
    // For the caller's own account. The methods themselves require `admin` for other accounts.
    setPassword: { need: 'account', audit: ['account', ['username']] },
    createToken: { need: 'account', audit: ['account', ['username'], ['token']] },
    createScopedToken: { need: 'account', audit: ['account', ['username'], ['token']] },
    listTokens: { need: 'account', onlyReads: true },
    revokeToken: { need: 'account', audit: ['account', ['username', 'id']] },
  }),
  // CreateLink requires what the link allows, which it checks itself.
  ...service(AccessService, {
    setNamespace: {
      need: 'admin',
      audit: [
        'account',
        ['namespace', 'fallback', 'write_once', 'is_public', 'quota_bytes', 'logs_writes', 'max_age_seconds', 'keep'],
      ],
    },
    previewNamespace: { need: 'admin' },
    listNamespaces: { need: 'read:report' },
    createLink: {
      need: 'account',
      audit: ['link', ['blob', 'file', 'tree', 'tree_name', 'tree_file', 'upload', 'upload_file'], ['expires_at_ms']],
    },
  }),
  ...service(Capabilities, {
    getCapabilities: { need: 'read:blob', tier: 'serves' },
  }),
  ...service(ActionCache, {
    getActionResult: { need: 'read:name', tier: 'serves' },
    updateActionResult: { need: 'write:name', message: bazelData, tier: 'serves' },
  }),
  ...service(RemoteStorage, {
    findMissingBlobs: { need: 'read:blob', message: bazelLongList, tier: 'serves' },
    batchUpdateBlobs: { need: 'write:blob', message: bazelData, tier: 'serves' },
    batchReadBlobs: { need: 'read:blob', message: bazelList, tier: 'serves' },
    getTree: { need: 'read:blob', tier: 'serves' },
    // Splitting stores the chunks.
    splitBlob: { need: 'read:blob', tier: 'serves' },
    spliceBlob: { need: 'write:blob', message: bazelList, tier: 'serves' },
  }),
  ...service(ByteStream, {
    read: { need: 'read:blob', tier: 'serves' },
    write: { need: 'write:blob', message: bazelData, tier: 'serves' },
    queryWriteStatus: { need: 'write:blob', onlyReads: true, tier: 'serves' },
  }),
  // Load balancers have no accounts, and the service descriptors are in the public source anyway.
  ...service(Health, {
    check: { need: 'public', onlyReads: true, tier: 'serves' },
    list: { need: 'public', onlyReads: true, tier: 'serves' },
    watch: { need: 'public', onlyReads: true, tier: 'serves' },
  }),
  ...service(ServerReflection, {
    serverReflectionInfo: { need: 'public', onlyReads: true, tier: 'serves' },
  }),
  ...service(ServerReflectionAlpha, {
    serverReflectionInfo: { need: 'public', onlyReads: true, tier: 'serves' },
  }),
]);

/** `method` is `package.Service/Method`. Undefined for a service that is not Cairn's. */
export function rulesOf(method: string | DescMethod): MethodRules | undefined {
  return methodRules.get(typeof method === 'string' ? method : `${method.parent.typeName}/${method.name}`);
}

export function permissionOfMethod(method: string): Permission {
  const rules = rulesOf(method);
  assert(rules !== undefined, `${method} has no row in api/rpc/call/method-rules.ts`);
  return rules.need;
}

/**
 * How to decode a JSON request. A method that changes data refuses unknown fields and enum values. Binary messages have no names
 * to misspell, and keep their unknown fields, which a newer node may send.
 */
export function jsonOptionsOf(method: DescMethod): { readonly ignoreUnknownFields: boolean } {
  const rules = rulesOf(method);
  return { ignoreUnknownFields: rules === undefined || rules.onlyReads || operationOf(rules.need) === 'read' };
}

export function refuseInMaintenance({ refuseWrites }: Pick<RpcDeps, 'refuseWrites'>, method: string): void {
  if (rulesOf(method)?.refusedInMaintenance) refuseWrites?.();
}

export function messageLimitsOf(method: string): MessageLimits {
  const rules = rulesOf(method);
  return rules?.message ?? (rules?.need === 'public' ? callLimits.publicMessage : ordinaryMessage);
}

function service<S extends DescService>(descriptor: S, rows: Readonly<Record<keyof S['method'], MethodRules>>) {
  return descriptor.methods.map(
    ({ localName, name }) => [`${descriptor.typeName}/${name}`, rows[localName as keyof S['method']]] as const,
  );
}
