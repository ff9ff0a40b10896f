// Builds the services on top of blobs and metadata: files, trees, blocks, streams and upload sessions, their HTTP
// routes, and this node's cluster membership.

import { join } from 'node:path';
import type { Route } from '../../api/http/router.js';
import { startPageRoutes } from '../../api/http/start-page.js';
import { streamRoutes } from '../../api/http/stream-routes.js';
import type { UploadLinkDeps } from '../../api/http/upload-link-routes.js';
import { apiV1Routes } from '../../api/http/v1/api-v1.js';
import { webUiRoutes } from '../../api/http/web-ui.js';
import { streamEvent } from '../../api/rpc/events/event-source.js';
import type { ConversionDeps } from '../../api/trees/conversion-deps.js';
import type { ByteBudget } from '../../base/async/byte-budget.js';
import type { Listeners } from '../../base/async/listeners.js';
import { diskSpaceOf } from '../../base/node/disk-space.js';
import type { BlobStore } from '../../base/store/blob-store.js';
import type { ClusterHealthSource } from '../../cluster/cluster.js';
import { nodeStats } from '../../cluster/node-stats.js';
import { nodeFileSystem } from '../../lib/log/node-file-system.js';
import { FollowedRows } from '../../meta/followed-rows.js';
import { reportingKv } from '../../meta/reporting-kv.js';
import { NumberedFiles } from '../../names/block/numbered-files.js';
import { FileCatalog } from '../../names/file/file-catalog.js';
import { fileKeys } from '../../names/file/file-rows.js';
import { NamedFiles } from '../../names/file/named-files.js';
import { UploadSessions } from '../../names/file/session/upload-sessions.js';
import { UploadRuns, uploadRunBytes } from '../../names/file/upload-runs.js';
import { LiveStreams } from '../../names/stream/live-streams.js';
import { streamKeys } from '../../names/stream/stream-rows.js';
import { treeNameKeys } from '../../names/tree/tree-name-rows.js';
import { TreeNames } from '../../names/tree/tree-names.js';
import { StagingFiles } from '../../store/cas/files/staging-files.js';
import type { Retention } from '../../store/gc/retaining-store.js';
import type { OpenedMetadata } from '../backend/open-metadata.js';
import { readDocument } from '../documents.js';
import { cachedLookup } from '../threads/cached-lookup.js';
import { generationOf, type IsPublic, nameBarrier, voidNames } from '../threads/name-generations.js';
import type { SharedNumbers } from '../threads/shared-numbers.js';
import { version } from '../version.js';
import { readUiDocument, readUiFile } from '../web-files.js';
import { type ClusterComposition, composeCluster } from './cluster.js';
import type { Foundation } from './foundation.js';

export interface NamesDeps
  extends Foundation,
    Pick<ConversionDeps, 'savings' | 'beginHold'>,
    Pick<UploadLinkDeps, 'links' | 'authorizer'> {
  readonly store: BlobStore;
  readonly retention: Retention;
  readonly budget: ByteBudget;
  /** The number of client connections, over all threads. */
  connections(): Promise<number>;
  readonly health: ClusterHealthSource;
}

export interface NamesComposition {
  readonly cluster: ClusterComposition;
  readonly files: NamedFiles;
  /** Set for a Raft group. */
  readonly nameBarrier: (() => Promise<void>) | undefined;
  readonly sessions: UploadSessions;
  readonly treeNames: TreeNames;
  readonly numberedFiles: NumberedFiles;
  readonly streams: LiveStreams;
  readonly apiRoutes: readonly Route[];
}

/** Voids the names that workers have cached before any change of a file or a named tree is acknowledged. */
export function countingNameChanges(
  metadata: OpenedMetadata,
  { nameGenerations }: SharedNumbers,
  writtenKeys: Listeners<[Uint8Array]>,
  isPublic: IsPublic,
): OpenedMetadata {
  const prefixes = [fileKeys.all(), treeNameKeys.all()];
  return {
    ...metadata,
    kv: reportingKv(metadata.kv, prefixes, (written) => {
      voidNames(nameGenerations, written, isPublic);
      writtenKeys.emit(written.start);
    }),
  };
}

export async function composeNames(deps: NamesDeps): Promise<NamesComposition> {
  const { config, logger, store, retention, kv, clock, random, budget, backend, closers } = deps;
  const { nodeView, connections, health, savings, beginHold, refuseWrites, tasks } = deps;
  const staging = await StagingFiles.open(nodeFileSystem, join(config.data, 'staging'));
  const { rules } = deps.namespaces;
  const catalog = new FileCatalog({ store, retention, kv, clock, random, rules });
  const { soleStore } = backend;
  const gate = backend.disk?.gate;
  const runs =
    soleStore &&
    gate &&
    new UploadRuns({
      clock,
      runBytes: uploadRunBytes,
      memoryBytes: config.runBudgetBytes,
      rollLog: () => soleStore.rollLog(),
      freeBytes: () => gate.freeBytes,
    });
  const fileDeps = {
    store,
    retention,
    kv,
    clock,
    random,
    budget,
    chunking: config.chunking,
    catalog,
    rules,
    refuseWrites,
    disk: gate,
    runs,
  };
  const [{ changedKeys }, { nameGenerations }] = [deps.metadata, deps.numbers];
  const isPublic = (name: string) => deps.namespaces.catalog.isPublic(name);
  const barrier = changedKeys && nameBarrier(nameGenerations, changedKeys, isPublic);
  // Workers have their own caches. Without them, this thread caches the rows that would come from the Raft thread.
  const isCaching = barrier !== undefined && config.workers === 0;
  const findByName = cachedLookup(
    { generationOf: isCaching ? (name) => generationOf(nameGenerations, name) : undefined, barrier, clock },
    (name) => catalog.findByName(name),
  );
  const files = new NamedFiles({ ...fileDeps, findByName });
  const treeNames = new TreeNames({ store, retention, kv, clock, random, rules });
  const streams = new LiveStreams({
    store,
    retention,
    kv,
    clock,
    random,
    rules,
    nodeId: config.nodeId,
    rows: await FollowedRows.open({
      kv,
      clock,
      prefix: streamKeys.tailsPrefix,
      onFailed: (err) => logger.warn({ err }, 'watching live streams failed; retrying'),
    }),
    announce: (change, key) => streamEvent(change, key, clock.now()),
    standsInFor: (nodeId) => cluster.member.term !== undefined && !nodeView.nodes.find(nodeId)?.isOnline,
    tasks,
    diskSpace: () => diskSpaceOf(config.data),
  });
  closers.add(() => streams.close());
  const cluster = await composeCluster({
    ...deps,
    replication: backend.replication,
    stats: nodeStats({
      store: backend.nodeStore,
      freeBytes: backend.freeBytes,
      bytesMax: config.cache?.bytesMax,
      connections,
      streams,
    }),
    chunkCount: async () => (await files.counts()).chunks,
  });
  const uploads = new UploadSessions({
    ...fileDeps,
    staging,
    isShared: backend.hasPeers,
    index: deps.namespaces.uploadIndex,
  });
  closers.add(() => uploads.close());
  const document = config.ui ? await readUiDocument() : undefined;
  uploads.startSweeping(tasks);
  streams.startSweeping();
  return {
    cluster,
    files,
    nameBarrier: barrier,
    sessions: uploads,
    treeNames,
    numberedFiles: new NumberedFiles({ store, retention, kv, clock, random }),
    streams,
    apiRoutes: [
      // The first matching route wins. Without the web UI, `/` serves the start page.
      ...(document === undefined ? [] : webUiRoutes({ document, readFile: readUiFile })),
      ...startPageRoutes({ version, readDocument }),
      ...streamRoutes({ streams, store, random }),
      ...apiV1Routes({
        store,
        treeNames,
        rules,
        savings,
        beginHold,
        cluster: cluster.cluster,
        health,
        tasks,
        kv,
        files,
        uploads,
        random,
        version,
        links: deps.links,
        authorizer: deps.authorizer,
        isAudited: deps.audit !== undefined,
      }),
    ],
  };
}
