// The list of Cairn's own RPC services.

import { callLimits } from '../../base/limits/call.js';
import { AccessService } from '../../gen/cairn/v1/access_service_pb.js';
import { AccountService } from '../../gen/cairn/v1/account_service_pb.js';
import { AgentService } from '../../gen/cairn/v1/agent_service_pb.js';
import { BlobService } from '../../gen/cairn/v1/blob_service_pb.js';
import { BlockService } from '../../gen/cairn/v1/block_service_pb.js';
import { ClusterService } from '../../gen/cairn/v1/cluster_service_pb.js';
import { CopyService } from '../../gen/cairn/v1/copy_service_pb.js';
import { EventService } from '../../gen/cairn/v1/event_service_pb.js';
import { FileService } from '../../gen/cairn/v1/file_service_pb.js';
import { MemberService } from '../../gen/cairn/v1/member_service_pb.js';
import { MetaService } from '../../gen/cairn/v1/meta_service_pb.js';
import { RetentionService } from '../../gen/cairn/v1/retention_service_pb.js';
import { ScrubService } from '../../gen/cairn/v1/scrub_service_pb.js';
import { StreamService } from '../../gen/cairn/v1/stream_service_pb.js';
import { TreeService } from '../../gen/cairn/v1/tree_service_pb.js';
import { UploadRelayService } from '../../gen/cairn/v1/upload_relay_service_pb.js';
import { Health } from '../../gen/grpc/health/v1/health_pb.js';
import { ServerReflection } from '../../gen/grpc/reflection/v1/reflection_pb.js';
import { ServerReflection as ServerReflectionAlpha } from '../../gen/grpc/reflection/v1alpha/reflection_pb.js';
import { StorageService } from '../../gen/hugo/v1/storage/storage_pb.js';
import { ContentAddressableStorage } from '../../gen/zako/v1/cas/cas_pb.js';
import { Transport } from '../../gen/zako/v1/transport/transport_pb.js';
import type { KvStore } from '../../meta/kv.js';
import type { Members } from '../../meta/raft/members.js';
import type { NumberedFiles } from '../../names/block/numbered-files.js';
import type { LiveStreams } from '../../names/stream/live-streams.js';
import type { ServingState } from '../common/serving-state.js';
import type { UploadHolder } from '../uploads/open-uploads.js';
import { type BlobServiceDeps, blobService } from './blobs/blob-service.js';
import { type CasServiceDeps, casService, transportService } from './blobs/cas-service.js';
import { type RpcService, rpcService } from './call/rpc-service.js';
import type { AssembleDeps } from './delta/assemble.js';
import { deltaService } from './delta/delta-service.js';
import { type EventDeps, eventService } from './events/event-service.js';
import { type FileCallDeps, fileService } from './files/file-service.js';
import { type AccessServiceDeps, accessService } from './services/access-service.js';
import { type AccountServiceDeps, accountService } from './services/account-service.js';
import { type AgentDeps, agentService } from './services/agent-service.js';
import { blockService } from './services/block-service.js';
import { type ClusterDeps, clusterService } from './services/cluster-service.js';
import { type CopyCalls, copyService } from './services/copy-service.js';
import { DescriptorCatalog } from './services/descriptor-catalog.js';
import { healthService } from './services/health-service.js';
import { memberService } from './services/member-service.js';
import { metaService } from './services/meta-service.js';
import type { TreeServiceDeps } from './services/named-tree-calls.js';
import { reflectionService, reflectionServiceAlpha } from './services/reflection-service.js';
import { type RetentionDeps, retentionService } from './services/retention-service.js';
import { type ScrubDeps, scrubService } from './services/scrub-service.js';
import { storageService } from './services/storage-service.js';
import { type StreamServiceDeps, streamService } from './services/stream-service.js';
import { treeService } from './services/tree-service.js';
import { uploadRelayService } from './services/upload-relay-service.js';

/** The server offers a service only if its optional field is set. */
export interface ServiceDeps extends BlobServiceDeps, CasServiceDeps, TreeServiceDeps {
  readonly serving: ServingState;
  readonly accounts?: Pick<AccountServiceDeps, 'accounts' | 'signIn'> | undefined;
  readonly access?: AccessServiceDeps | undefined;
  readonly kv?: KvStore | undefined;
  readonly cluster?: ClusterDeps | undefined;
  readonly events?: EventDeps | undefined;
  /** Set if the metadata is replicated with Raft. */
  readonly members?: Members | undefined;
  readonly retention?: RetentionDeps | undefined;
  readonly copies?: CopyCalls | undefined;
  readonly scrub?: ScrubDeps | undefined;
  readonly delta?: Pick<AssembleDeps, 'files' | 'sessions' | 'edits'> | undefined;
  readonly namedFiles?: FileCallDeps | undefined;
  readonly numberedFiles?: NumberedFiles | undefined;
  readonly streams?: LiveStreams | undefined;
  /** Counts the readers of a stream on other nodes. Undefined for calls from nodes, which count for themselves. */
  readonly readersElsewhere?: StreamServiceDeps['readersElsewhere'];
  /** Set only for calls from other nodes. */
  readonly agent?: AgentDeps | undefined;
  readonly nodeUploads?: UploadHolder | undefined;
}

/** Responses with names and text are compressed if the client accepts it. Blobs and digests are not worth compressing. */
const asText = { compressMinBytes: callLimits.responseCompressBytesMin };

/** Returns Cairn's own services and those of the gateways, plus health and reflection, which list them all. */
export function rpcServices(deps: ServiceDeps, ofGateways: readonly RpcService[] = []): RpcService[] {
  const { accounts, kv, cluster, events, members, retention, scrub, numberedFiles, streams, agent, serving } = deps;
  const services = [
    rpcService(ContentAddressableStorage, casService(deps)),
    rpcService(Transport, transportService(deps)),
    rpcService(BlobService, blobService(deps)),
    deps.delta && deltaService({ ...deps, ...deps.delta }),
    deps.namedFiles && rpcService(FileService, fileService(deps.namedFiles)),
    rpcService(TreeService, treeService(deps), asText),
    accounts && rpcService(AccountService, accountService({ ...accounts, clock: deps.clock }), asText),
    deps.access && rpcService(AccessService, accessService(deps.access), asText),
    kv && rpcService(MetaService, metaService({ ...deps, kv }), asText),
    cluster && rpcService(ClusterService, clusterService({ ...deps, ...cluster }), asText),
    events && rpcService(EventService, eventService({ ...deps, ...events }), asText),
    members && rpcService(MemberService, memberService(members, cluster?.health, deps.clock), asText),
    retention && rpcService(RetentionService, retentionService({ ...deps, ...retention }), asText),
    deps.copies && rpcService(CopyService, copyService({ ...deps, ...deps.copies })),
    scrub && rpcService(ScrubService, scrubService({ ...deps, ...scrub }), asText),
    agent && rpcService(AgentService, agentService({ ...agent, serving })),
    deps.nodeUploads && rpcService(UploadRelayService, uploadRelayService(deps.nodeUploads, deps.clock)),
    numberedFiles && rpcService(StorageService, storageService({ ...deps, numberedFiles })),
    numberedFiles && rpcService(BlockService, blockService(numberedFiles), asText),
    streams && rpcService(StreamService, streamService({ ...deps, streams })),
    ...ofGateways,
  ].filter((service) => service !== undefined);
  const descriptors = services.map(({ descriptor }) => descriptor);
  const catalog = new DescriptorCatalog([...descriptors, Health, ServerReflection, ServerReflectionAlpha]);
  return [
    ...services,
    rpcService(Health, healthService({ serving, serviceNames: catalog.serviceNames })),
    rpcService(ServerReflection, reflectionService(catalog), asText),
    rpcService(ServerReflectionAlpha, reflectionServiceAlpha(catalog), asText),
  ];
}
