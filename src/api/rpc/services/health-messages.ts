// Health reports as messages.

import type { MessageInitShape } from '@bufbuild/protobuf';
import type { Condition, HealthReport } from '../../../base/health.js';
import type { ConditionSchema, HealthReportSchema } from '../../../gen/cairn/v1/cluster_service_pb.js';

export function toConditionMessage(condition: Condition): MessageInitShape<typeof ConditionSchema> {
  const { node = '', refusesWrites = false, ...others } = condition;
  return { ...others, nodeId: node, refusesWrites };
}

export function toHealthMessage({
  state,
  parts,
  conditions,
}: HealthReport): MessageInitShape<typeof HealthReportSchema> {
  return { state, parts: { ...parts }, conditions: conditions.map(toConditionMessage) };
}
