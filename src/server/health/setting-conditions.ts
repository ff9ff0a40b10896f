// Names the shared settings in which the running servers of a deployment differ.

import type { Condition } from '../../base/monitoring/health.js';
import type { ClusterNode } from '../../cluster/node-rows.js';
import { settingOf, sharedSettings } from '../config/shared-settings.js';

export function settingConditions(nodes: readonly ClusterNode[]): Condition[] {
  return sharedSettings.flatMap((setting): Condition[] => {
    const nodesByValue = new Map<string, string[]>();
    for (const node of nodes) {
      const value = node.isOnline ? settingOf(node, setting) : undefined;
      if (value !== undefined) nodesByValue.set(value, [...(nodesByValue.get(value) ?? []), node.nodeId]);
    }
    if (nodesByValue.size < 2) return [];
    const values = [...nodesByValue].map(([value, nodeIds]) => `${value} on ${nodeIds.join(', ')}`).join('; ');
    const message = `the servers differ in ${setting.flag} (${values}), so ${setting.effect}`;
    const advice = `start all servers with the same ${setting.flag}`;
    return [{ part: 'nodes', code: 'settings_differ', state: 'degraded', message, advice }];
  });
}
