// A card with one node's status and disk usage.

import type { ServerNode } from '../../client/services/cluster-client.js';
import { Time } from '../components/time.js';
import { confirmAction } from '../state/confirmations.js';
import { attempt } from '../state/notice.js';
import { useTexts } from '../state/preferences.js';
import { useSession } from '../state/session.js';
import { useFormat } from '../state/use-format.js';

export interface NodeCardProps {
  readonly node: ServerNode;
  readonly isCoordinator: boolean;
  /** Whether other nodes can store the blobs that clients send to this one. */
  readonly isReplicated: boolean;
  readonly onChanged: () => void;
}

export function NodeCard({ node, isCoordinator, isReplicated, onChanged }: NodeCardProps) {
  const texts = useTexts();
  const format = useFormat();
  const { blobs, may } = useSession();
  const { nodeId, address, status, roles, since, heartbeat } = node;
  const { usedBytes = 0, capacityBytes = node.capacityBytes } = heartbeat?.stats ?? {};
  const isOrdered = status === 'maintenance' || status === 'draining';
  const order = async () => {
    const { maintenanceTitle, maintenanceStops, maintenanceText, maintenanceOn: action } = texts.cluster;
    const text = texts.sentence(maintenanceStops[isReplicated ? 'replicated' : 'alone']) + maintenanceText;
    if (!isOrdered && !(await confirmAction({ title: maintenanceTitle(nodeId), text, action }))) return;
    await (await blobs.cluster()).order(nodeId, isOrdered ? 'online' : 'maintenance');
    onChanged();
  };
  return (
    <li class="card" data-node={nodeId}>
      <h2>{address ? <a href={address}>{nodeId}</a> : nodeId}</h2>
      <p class={`status ${status}`}>
        {texts.cluster.statuses[status]}
        <span class="quiet">
          {' '}
          <Time at={since} />
        </span>
      </p>
      <meter max={Math.max(1, capacityBytes)} value={usedBytes} aria-label={texts.cluster.used} />
      <p class="quiet">
        {format.bytes(usedBytes)} / {format.bytes(capacityBytes)}
      </p>
      <p class="quiet">
        {texts.list([
          ...roles.map((role) => texts.cluster.roleNames[role]),
          ...(isCoordinator ? [texts.cluster.coordinator] : []),
        ])}
      </p>
      {may('admin') && (
        <button type="button" class="link" onClick={() => attempt(order)}>
          {isOrdered ? texts.cluster.maintenanceOff : texts.cluster.maintenanceOn}
          <span class="hidden"> {nodeId}</span>
        </button>
      )}
    </li>
  );
}
