// The permission that each RPC requires. (HTTP routes declare their own.) A missing method of a listed service is a
// compile error, and a missing service fails when the RPC handler is built.

import type { DescService } from '@bufbuild/protobuf';
import { assert } from '../../base/errors.js';
import {
  ActionCache,
  Capabilities,
  ContentAddressableStorage as RemoteStorage,
} from '../../gen/build/bazel/remote/execution/v2/remote_execution_pb.js';
import { AccessService } from '../../gen/cairn/v1/access_service_pb.js';
import { AccountService } from '../../gen/cairn/v1/account_service_pb.js';
import { AgentService } from '../../gen/cairn/v1/agent_service_pb.js';
import { BlobService } from '../../gen/cairn/v1/blob_service_pb.js';
import { BlockService } from '../../gen/cairn/v1/block_service_pb.js';
import { CacheService } from '../../gen/cairn/v1/cache_service_pb.js';
import { ClusterService } from '../../gen/cairn/v1/cluster_service_pb.js';
import { CopyService } from '../../gen/cairn/v1/copy_service_pb.js';
import { DeltaService } from '../../gen/cairn/v1/delta_service_pb.js';
import { EventService } from '../../gen/cairn/v1/event_service_pb.js';
import { MemberService } from '../../gen/cairn/v1/member_service_pb.js';
import { MetaService } from '../../gen/cairn/v1/meta_service_pb.js';
import { RetentionService } from '../../gen/cairn/v1/retention_service_pb.js';
import { ScrubService } from '../../gen/cairn/v1/scrub_service_pb.js';
import { StreamService } from '../../gen/cairn/v1/stream_service_pb.js';
import { TierService } from '../../gen/cairn/v1/tier_service_pb.js';
import { TreeService } from '../../gen/cairn/v1/tree_service_pb.js';
import { ByteStream } from '../../gen/google/bytestream/bytestream_pb.js';
import { Health } from '../../gen/grpc/health/v1/health_pb.js';
import { ServerReflection } from '../../gen/grpc/reflection/v1/reflection_pb.js';
import { ServerReflection as ServerReflectionAlpha } from '../../gen/grpc/reflection/v1alpha/reflection_pb.js';
import { StorageService } from '../../gen/hugo/v1/storage/storage_pb.js';
import { ContentAddressableStorage } from '../../gen/zako/v1/cas/cas_pb.js';
import { Transport } from '../../gen/zako/v1/transport/transport_pb.js';
import type { Permission } from './principal.js';

const methodPermissions: ReadonlyMap<string, Permission> = new Map([
  ...service(ContentAddressableStorage, { negotiateBlobs: 'read:blob', getTransportDetails: 'read:blob' }),
  ...service(Transport, { download: 'read:blob', upload: 'write:blob' }),
  ...service(BlobService, {
    findMissing: 'read:blob',
    batchRead: 'read:blob',
    batchWrite: 'write:blob',
    getUploadOffset: 'write:blob',
    stat: 'read:blob',
    list: 'read',
    delete: 'delete',
    checkDelete: 'delete',
    readSlice: 'read:blob',
  }),
  // The methods that write also require `read`, which they check themselves.
  ...service(DeltaService, {
    listChunks: 'read:blob',
    readRanges: 'read:blob',
    assemble: 'write:name',
    promote: 'write:blob',
  }),
  ...service(TreeService, {
    listTree: 'read:blob',
    statTree: 'read:blob',
    diffTrees: 'read:blob',
    checkTree: 'read:blob',
    setNamedTree: 'write:name',
    checkTreeQuota: 'write:name',
    getNamedTree: 'read:name',
    listNamedTrees: 'read:name',
    listTreeVersions: 'read:name',
    deleteNamedTree: 'delete:name',
    pruneNamedTree: 'delete:name',
  }),
  ...service(CacheService, { findEntry: 'read:name', checkEntry: 'write:name', saveEntry: 'write:name' }),
  ...service(RetentionService, {
    holdParts: 'write:blob',
    holdContent: 'read:blob',
    extendLease: 'read:blob',
    collectParts: 'admin',
    explainBlob: 'read:report',
    measureNames: 'read:report',
    measureNamespaces: 'read:report',
    listCacheKeys: 'admin',
    clearNamespace: 'admin',
    deleteCacheKey: 'delete:name',
    addPin: 'write:name',
    listPins: 'read:name',
    removePins: 'delete:name',
    listNotes: 'admin',
    writeNotes: 'admin',
    checkMetadata: 'admin',
    getChangeToken: 'admin',
    getFingerprints: 'admin',
  }),
  ...service(StorageService, { read: 'read', streamRead: 'read', write: 'write', streamWrite: 'write' }),
  ...service(BlockService, {
    stat: 'read',
    listVersions: 'read',
    pruneVersions: 'delete',
    truncate: 'write',
    listNumberedFiles: 'read',
    deleteNumberedFile: 'delete',
  }),
  ...service(StreamService, {
    publish: 'write:name',
    appendRecords: 'write:name',
    subscribe: 'read:name',
    getStreamStatus: 'read:name',
    listStreams: 'read:name',
    stopStream: 'write:name',
    deleteStream: 'delete:name',
  }),
  ...service(CopyService, {
    listForms: 'read',
    readFrames: 'read',
    // These write without a quota.
    getAcceptedForms: 'admin',
    writeCopies: 'admin',
    writeCopy: 'admin',
    writeChunked: 'admin',
  }),
  ...service(ScrubService, { getScrubState: 'read', checkBlobs: 'admin', listDamagedBlobs: 'read' }),
  // WriteKeys also requires `delete` for a deletion, which it checks itself.
  ...service(TierService, {
    listTiers: 'public',
    getUpstreamInfo: 'read:blob',
    getCaller: 'read:report',
    readKeys: 'read:name',
    writeKeys: 'write:name',
    readValue: 'read:name',
    writeValues: 'write:name',
    uploadValue: 'write:name',
  }),
  ...service(AgentService, {
    describe: 'node',
    listBlobs: 'node',
    verify: 'node',
    fill: 'node',
    awaitWrites: 'node',
    shareHold: 'node',
    condemnParts: 'node',
    findHeldParts: 'node',
    endSweep: 'node',
    readNotes: 'node',
    mergeNotes: 'node',
    listOwnNotes: 'node',
    findReferences: 'node',
    takeBlob: 'node',
    runSavingStep: 'node',
    shareBlob: 'node',
  }),
  ...service(ClusterService, {
    registerNode: 'node',
    deregisterNode: 'admin',
    getNode: 'read',
    listNodes: 'read',
    updateNodeStatus: 'admin',
    heartbeat: 'node',
    watchNodes: 'read',
    getClusterInfo: 'read',
    getNodeHealth: 'read',
    checkStop: 'read',
    locateReplicas: 'read',
  }),
  ...service(EventService, {
    syncEvents: 'write',
    watchEvents: 'read:report',
    messageStream: 'read:report',
    watchTask: 'read',
    batchGetNodes: 'read',
    batchGetFiles: 'read:name',
  }),
  ...service(MemberService, { listMembers: 'admin', removeMember: 'admin', transferLeadership: 'admin' }),
  ...service(MetaService, {
    getKey: 'admin',
    rangeKeys: 'admin',
    countKeys: 'admin',
    commitTxn: 'admin',
    watchKeys: 'admin',
    compactHistory: 'admin',
    getMetaStatus: 'admin',
  }),
  ...service(AccountService, {
    // These issue credentials, or carry them in the request message.
    login: 'public',
    register: 'public',
    refreshToken: 'public',
    logout: 'public',
    getUser: 'account',
    createUser: 'admin',
    listUsers: 'admin',
    deleteUser: 'admin',
    setRoles: 'admin',
    setGrant: 'admin',
    rotateSigningKey: 'admin',
    // For the caller's own account. The methods themselves require `admin` for other accounts.
    setPassword: 'account',
    createToken: 'account',
    createScopedToken: 'account',
    listTokens: 'account',
    revokeToken: 'account',
  }),
  // CreateLink requires what the link allows, which it checks itself.
  ...service(AccessService, { setNamespace: 'admin', listNamespaces: 'read:report', createLink: 'account' }),
  ...service(Capabilities, { getCapabilities: 'read:blob' }),
  ...service(ActionCache, { getActionResult: 'read:name', updateActionResult: 'write:name' }),
  ...service(RemoteStorage, {
    findMissingBlobs: 'read:blob',
    batchUpdateBlobs: 'write:blob',
    batchReadBlobs: 'read:blob',
    getTree: 'read:blob',
    // Splitting stores the chunks.
    splitBlob: 'read:blob',
    spliceBlob: 'write:blob',
  }),
  ...service(ByteStream, { read: 'read:blob', write: 'write:blob', queryWriteStatus: 'write:blob' }),
  // Load balancers have no accounts, and the service descriptors are in the public source anyway.
  ...service(Health, { check: 'public', list: 'public', watch: 'public' }),
  ...service(ServerReflection, { serverReflectionInfo: 'public' }),
  ...service(ServerReflectionAlpha, { serverReflectionInfo: 'public' }),
]);

/** `method` is `package.Service/Method`. */
export function permissionOfMethod(method: string): Permission {
  const permission = methodPermissions.get(method);
  assert(permission !== undefined, `${method} has no entry in api/auth/method-permissions.ts`);
  return permission;
}

/** Whether callers without credentials may call this method. */
export function isPublicMethod(method: string): boolean {
  return methodPermissions.get(method) === 'public';
}

function service<S extends DescService>(descriptor: S, permissions: Readonly<Record<keyof S['method'], Permission>>) {
  return descriptor.methods.map(
    ({ localName, name }) => [`${descriptor.typeName}/${name}`, permissions[localName as keyof S['method']]] as const,
  );
}
