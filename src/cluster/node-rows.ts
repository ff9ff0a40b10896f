// The node registry's rows in the metadata (docs/reference/formats.md). A node's maintenance flag is a separate row.

import { CairnError } from '../base/errors.js';
import { decodeJsonRow, encodeJsonRow } from '../meta/json-row.js';
import { textKey } from '../meta/keys.js';
import type { Txn } from '../meta/kv.js';
import { type NodeRole, type NodeState, nodeRoles } from './cluster.js';

export interface NodeDescription {
  readonly nodeId: string;
  /** The URL at which the other nodes reach the node. */
  readonly url: string;
  readonly roles: readonly NodeRole[];
  /** The failure domain, such as a rack. Replicas are placed in different zones. Empty if unknown. */
  readonly zone: string;
  readonly capabilities: readonly string[];
  readonly capacityBytes: number;
}

export interface NodeRow extends NodeDescription {
  /** Whether the coordinator receives the node's heartbeats. */
  readonly isOnline: boolean;
  /** When `isOnline` last changed, in milliseconds of Unix time. */
  readonly since: number;
  readonly isDraining: boolean;
}

export interface ClusterNode extends NodeDescription, Pick<NodeRow, 'isOnline' | 'since'> {
  /** A state set by an operator takes precedence: a node in maintenance may also be offline. */
  readonly state: NodeState;
}

/** The capability that a node lists while it has no space for more replicas. */
export const lacksSpace = 'lacks-space';

export const nodesPrefix = 'cluster/nodes/';
export const maintenancePrefix = 'cluster/maintenance/';
/** Distinguishes a forgotten node from one that has yet to register. */
export const forgottenPrefix = 'cluster/forgotten/';

/** See `ClockQueries`. A node's row goes with its registration. */
export const clocksPrefix = 'cluster/clocks/';

export function forgetNodeTxn(nodeId: string): Txn {
  const keys = [nodesPrefix, maintenancePrefix, clocksPrefix].map((prefix) => textKey(prefix + nodeId));
  return {
    success: [
      ...keys.map((start) => ({ kind: 'delete', range: { start } }) as const),
      { kind: 'put', key: textKey(forgottenPrefix + nodeId), value: new Uint8Array(0) },
    ],
  };
}

export function encodeNodeRow({ nodeId: _, isOnline, isDraining, capacityBytes, ...row }: NodeRow): Uint8Array {
  return encodeJsonRow({ version: 1, ...row, capacity: capacityBytes, online: isOnline, draining: isDraining });
}

/** Throws `corrupt` for an invalid row. */
export function decodeNodeRow(nodeId: string, value: Uint8Array): NodeRow {
  const { version, url, roles, zone, capabilities, since, ...row } = decodeJsonRow(value) as {
    readonly version: number;
    readonly url: string;
    readonly roles: readonly string[];
    readonly zone: string;
    readonly capabilities: readonly string[];
    readonly since: number;
    readonly capacity: number;
    readonly online: boolean;
    readonly draining: boolean;
  };
  if (version !== 1) throw new CairnError('corrupt', `cannot decode the metadata row of node ${nodeId}`);
  return {
    nodeId,
    url,
    zone,
    capabilities,
    since,
    roles: nodeRoles.filter((role) => roles.includes(role)),
    capacityBytes: row.capacity,
    isOnline: row.online,
    isDraining: row.draining,
  };
}

/** Never `suspect`, which only the coordinator can know. */
export function stateOf({ isOnline, isDraining }: NodeRow, isInMaintenance: boolean): NodeState {
  if (isInMaintenance) return 'maintenance';
  if (isDraining) return 'draining';
  return isOnline ? 'online' : 'offline';
}
