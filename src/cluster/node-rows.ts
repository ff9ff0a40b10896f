// The rows of the metadata that say which nodes there are (docs/FORMATS.md, "The cluster in the metadata"). Whether a node is in
// maintenance stands in a row of its own.

import { CairnError } from '../base/errors.js';
import { decodeJsonRow, encodeJsonRow } from '../meta/json-row.js';
import { textKey } from '../meta/keys.js';
import type { Txn } from '../meta/kv.js';
import { type NodeRole, type NodeState, nodeRoles } from './cluster.js';

/** What a node says of itself. */
export interface NodeDescription {
  readonly nodeId: string;
  /** Of its ordinary port, as clients and other nodes reach it. */
  readonly url: string;
  readonly roles: readonly NodeRole[];
  /** What fails together, such as a rack; copies are kept in different ones. Empty when nothing is known. */
  readonly zone: string;
  readonly capabilities: readonly string[];
  /** Bytes that it can hold. */
  readonly capacityBytes: number;
}

export interface NodeRow extends NodeDescription {
  /** Whether the steward hears from it. */
  readonly isOnline: boolean;
  /** Since when that is so, in milliseconds of Unix time. */
  readonly since: number;
  readonly isDraining: boolean;
}

export interface ClusterNode extends NodeDescription, Pick<NodeRow, 'isOnline' | 'since'> {
  /** What an operator has ordered comes first: a node in maintenance may be offline. */
  readonly state: NodeState;
}

export const nodesPrefix = 'cluster/nodes/';
export const maintenancePrefix = 'cluster/maintenance/';

/** Removes a node from the list of nodes. */
export function forgetNodeTxn(nodeId: string): Txn {
  const keys = [nodesPrefix, maintenancePrefix].map((prefix) => textKey(prefix + nodeId));
  return { success: keys.map((start) => ({ kind: 'delete', range: { start } })) };
}

export function encodeNodeRow({ nodeId: _, isOnline, isDraining, capacityBytes, ...row }: NodeRow): Uint8Array {
  return encodeJsonRow({ version: 1, ...row, capacity: capacityBytes, online: isOnline, draining: isDraining });
}

/** `corrupt` for a row that `encodeNodeRow` did not make. */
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
  if (version !== 1) throw new CairnError('corrupt', `the row of the node ${nodeId} cannot be read`);
  return {
    ...{ nodeId, url, zone, capabilities, since },
    roles: nodeRoles.filter((role) => roles.includes(role)),
    capacityBytes: row.capacity,
    isOnline: row.online,
    isDraining: row.draining,
  };
}

/** Without a steward's knowledge, so never `suspect`. */
export function stateOf({ isOnline, isDraining }: NodeRow, isInMaintenance: boolean): NodeState {
  if (isInMaintenance) return 'maintenance';
  if (isDraining) return 'draining';
  return isOnline ? 'online' : 'offline';
}
