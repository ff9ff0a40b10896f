// Which services there are. The one place that knows them all.

import type { ConnectRouter } from '@connectrpc/connect';
import { limits } from '../../base/limits.js';
import { AccountService } from '../../gen/cairn/v1/account_service_pb.js';
import { AgentService } from '../../gen/cairn/v1/agent_service_pb.js';
import { BlobService } from '../../gen/cairn/v1/blob_service_pb.js';
import { BlockService } from '../../gen/cairn/v1/block_service_pb.js';
import { ClusterService } from '../../gen/cairn/v1/cluster_service_pb.js';
import { EventService } from '../../gen/cairn/v1/event_service_pb.js';
import { MemberService } from '../../gen/cairn/v1/member_service_pb.js';
import { MetaService } from '../../gen/cairn/v1/meta_service_pb.js';
import { RetentionService } from '../../gen/cairn/v1/retention_service_pb.js';
import { ScrubService } from '../../gen/cairn/v1/scrub_service_pb.js';
import { StreamService } from '../../gen/cairn/v1/stream_service_pb.js';
import { TreeService } from '../../gen/cairn/v1/tree_service_pb.js';
import { Health } from '../../gen/grpc/health/v1/health_pb.js';
import { ServerReflection } from '../../gen/grpc/reflection/v1/reflection_pb.js';
import { ServerReflection as ServerReflectionAlpha } from '../../gen/grpc/reflection/v1alpha/reflection_pb.js';
import { StorageService } from '../../gen/hugo/v1/storage/storage_pb.js';
import { ContentAddressableStorage } from '../../gen/zako/v1/cas/cas_pb.js';
import { Transport } from '../../gen/zako/v1/transport/transport_pb.js';
import { addRemoteExecution, remoteExecutionServices } from '../gateway/remote-execution/remote-execution.js';
import { blobService } from './blobs/blob-service.js';
import { casService } from './blobs/cas-service.js';
import { transportService } from './blobs/transport-service.js';
import type { RpcDeps } from './call/rpc-deps.js';
import { eventService } from './events/event-service.js';
import { accountService } from './services/account-service.js';
import { agentService } from './services/agent-service.js';
import { blockService } from './services/block-service.js';
import { clusterService } from './services/cluster-service.js';
import { DescriptorCatalog } from './services/descriptor-catalog.js';
import { healthService } from './services/health-service.js';
import { memberService } from './services/member-service.js';
import { metaService } from './services/meta-service.js';
import { reflectionService, reflectionServiceAlpha } from './services/reflection-service.js';
import { retentionService } from './services/retention-service.js';
import { scrubService } from './services/scrub-service.js';
import { storageService } from './services/storage-service.js';
import { streamService } from './services/stream-service.js';
import { treeService } from './services/tree-service.js';

/** Answers of names and text are compressed for clients that accept it; blobs hardly shrink, and digests not at all. */
const asText = { compressMinBytes: limits.responseCompressBytesMin };

export function rpcRoutes(deps: RpcDeps): (router: ConnectRouter) => void {
  // Reflection and health name only the services that this server has.
  const catalog = new DescriptorCatalog([
    ContentAddressableStorage,
    Transport,
    BlobService,
    TreeService,
    ...(deps.accounts === undefined ? [] : [AccountService]),
    ...(deps.kv === undefined ? [] : [MetaService]),
    ...(deps.cluster === undefined ? [] : [ClusterService]),
    ...(deps.events === undefined ? [] : [EventService]),
    ...(deps.members === undefined ? [] : [MemberService]),
    ...(deps.retention === undefined ? [] : [RetentionService]),
    ...(deps.scrub === undefined ? [] : [ScrubService]),
    ...(deps.agent === undefined ? [] : [AgentService]),
    ...(deps.numberedFiles === undefined ? [] : [StorageService, BlockService]),
    ...(deps.remoteExecution === undefined ? [] : remoteExecutionServices),
    ...(deps.streams === undefined ? [] : [StreamService]),
    Health,
    ServerReflection,
    ServerReflectionAlpha,
  ]);
  const { serviceNames } = catalog;
  return (router) => {
    if (deps.accounts !== undefined) {
      router.service(AccountService, accountService({ ...deps.accounts, clock: deps.clock }), asText);
    }
    if (deps.cluster !== undefined) {
      router.service(ClusterService, clusterService({ ...deps, ...deps.cluster }), asText);
    }
    if (deps.events !== undefined) router.service(EventService, eventService({ ...deps, ...deps.events }), asText);
    if (deps.members !== undefined) router.service(MemberService, memberService(deps.members), asText);
    if (deps.kv !== undefined) router.service(MetaService, metaService({ ...deps, kv: deps.kv }), asText);
    if (deps.retention !== undefined) {
      router.service(RetentionService, retentionService({ ...deps, ...deps.retention }), asText);
    }
    if (deps.scrub !== undefined) {
      router.service(ScrubService, scrubService({ ...deps, ...deps.scrub }), asText);
    }
    if (deps.numberedFiles !== undefined) {
      router.service(StorageService, storageService({ ...deps, numberedFiles: deps.numberedFiles }));
      router.service(BlockService, blockService(deps.numberedFiles), asText);
    }
    if (deps.remoteExecution !== undefined) addRemoteExecution(router, deps.remoteExecution, deps);
    if (deps.streams !== undefined) {
      router.service(StreamService, streamService({ ...deps, streams: deps.streams }));
    }
    if (deps.agent !== undefined) {
      router.service(AgentService, agentService({ ...deps.agent, serving: deps.serving }));
    }
    router
      .service(ContentAddressableStorage, casService(deps))
      .service(Transport, transportService(deps))
      .service(BlobService, blobService(deps))
      .service(TreeService, treeService(deps), asText)
      .service(Health, healthService({ serving: deps.serving, serviceNames }))
      .service(ServerReflection, reflectionService(catalog), asText)
      .service(ServerReflectionAlpha, reflectionServiceAlpha(catalog), asText);
  };
}
