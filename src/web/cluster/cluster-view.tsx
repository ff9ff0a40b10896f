// The cluster section: health, nodes, Raft status and background tasks, refreshed by polling.

import type { ListedTask } from '../../base/tasks/task-status.js';
import type { RebalanceStatus } from '../../client/files/file-shapes.js';
import type { ServerClusterInfo, ServerNode } from '../../client/services/cluster-client.js';
import { Failure } from '../components/failure.js';
import { PageHead } from '../components/page-head.js';
import { useLoaded } from '../state/loaded.js';
import { useTexts } from '../state/preferences.js';
import { readText, type Session, useSession } from '../state/session.js';
import { useFormat } from '../state/use-format.js';
import { HealthSummary } from './health-summary.js';
import { NodeCard } from './node-card.js';
import { RaftGroup, type RaftStatus } from './raft-group.js';
import { TaskList } from './task-list.js';

const pollMilliseconds = 1000;

interface ClusterState {
  readonly info: ServerClusterInfo;
  readonly nodes: readonly ServerNode[];
  readonly raft: RaftStatus;
  readonly rebalance: RebalanceStatus;
  readonly tasks: readonly ListedTask[];
}

export function ClusterView() {
  const texts = useTexts();
  const session = useSession();
  const { value, error, reload } = useLoaded(
    (signal) => loadClusterState(session, signal),
    [session],
    pollMilliseconds,
  );
  return (
    <>
      <PageHead title={texts.sections.cluster} />
      {error && <Failure error={error} onRetry={reload} />}
      {value && !error && <Summary {...value} />}
      {value && <Zones nodes={value.nodes} info={value.info} onChanged={reload} />}
      {value && <RaftGroup status={value.raft} />}
      {value && <TaskList tasks={value.tasks} />}
    </>
  );
}

async function loadClusterState(session: Session, signal: AbortSignal): Promise<ClusterState> {
  const cluster = await session.blobs.cluster();
  const dataOf = async <T,>(path: string) => {
    return (JSON.parse(await readText(session, path, signal)) as { readonly data: T }).data;
  };
  const [info, nodes, raft, rebalance, { tasks }] = await Promise.all([
    cluster.info(signal),
    cluster.nodes({}, signal),
    dataOf<RaftStatus>('api/v1/raft/status'),
    dataOf<RebalanceStatus>('api/v1/rebalance/status'),
    dataOf<Pick<ClusterState, 'tasks'>>('api/v1/tasks'),
  ]);
  return { info, nodes, raft, rebalance, tasks };
}

function Summary({ info, rebalance }: ClusterState) {
  const texts = useTexts();
  const format = useFormat();
  return (
    <HealthSummary info={info}>
      {rebalance.status === 'running' && (
        <p>
          {texts.labelled(
            texts.cluster.moving,
            texts.cluster.moved(format.number(rebalance.migrated_chunks), format.number(rebalance.total_chunks)),
          )}
          <progress max={Math.max(1, rebalance.total_chunks)} value={rebalance.migrated_chunks} aria-hidden="true" />
        </p>
      )}
    </HealthSummary>
  );
}

interface ZonesProps {
  readonly nodes: readonly ServerNode[];
  readonly info: ServerClusterInfo;
  readonly onChanged: () => void;
}

/** Groups the nodes by zone (failure domain). */
function Zones({ nodes, info, onChanged }: ZonesProps) {
  const texts = useTexts();
  const zones = [...new Set(nodes.map(({ zone }) => zone))].sort();
  return (
    <>
      {zones.map((zone) => (
        <section key={zone}>
          {zones.length + zone.length > 1 && <h2>{zone || texts.cluster.noZone}</h2>}
          <ul class="nodes">
            {nodes
              .filter((node) => node.zone === zone)
              .map((node) => (
                <NodeCard
                  key={node.nodeId}
                  node={node}
                  isCoordinator={nodes.length > 1 && node.nodeId === info.steward}
                  isReplicated={nodes.length > 1 && info.health.parts.replicas !== undefined}
                  onChanged={onChanged}
                />
              ))}
          </ul>
        </section>
      ))}
    </>
  );
}
