// cairn cluster status and ok-to-stop: cluster health, and whether the cluster stays available without a node.

import { sleep } from '../../base/clock.js';
import { CairnError } from '../../base/errors.js';
import { commandLimits } from '../../base/limits/command.js';
import { healthLimits } from '../../base/limits/health.js';
import { escapeControls } from '../../base/text/escape-controls.js';
import type { ServerClusterInfo } from '../../client/services/cluster-client.js';
import type { CommandContext } from '../command/command-context.js';
import { exitCodes } from '../terminal/exit-codes.js';
import { count, formatBytes, formatPath } from '../terminal/format.js';
import { conditionLines } from './problems.js';

const silence =
  'the server did not respond in time, possibly because it is frozen, or has accounts and no quorum: run `cairn status` for the cause';

/** Returns undefined on timeout, which leaves time to fail over to each address. The client's own retries would take minutes. */
async function inTime<T>(
  { clock, signal, connection }: CommandContext,
  call: (signal: AbortSignal) => Promise<T>,
): Promise<T | undefined> {
  const timeout = new AbortController();
  const cancel = clock.after(connection.urls.length * commandLimits.statusMillisecondsMax, () => timeout.abort());
  try {
    return await call(AbortSignal.any([signal, timeout.signal]));
  } catch (error) {
    if (timeout.signal.aborted && !signal.aborted) return undefined;
    throw error;
  } finally {
    cancel();
  }
}

export async function clusterStatus(context: CommandContext): Promise<void> {
  const { client, output, json, endWith } = context;
  const cluster = await client.cluster();
  const info = await inTime(context, (signal) => cluster.info(signal));
  if (info === undefined) throw new CairnError('timeout', silence);
  const lines = json ? [JSON.stringify(info)] : [summary(info), ...conditionLines(info.health.conditions, true)];
  for (const line of lines) output.line(line);
  if (!info.isHealthy) endWith(exitCodes.unwell);
}

function summary(info: ServerClusterInfo): string {
  const { clusterName, isHealthy, health, totalNodes, onlineNodes, usedBytes, capacityBytes } = info;
  const state = isHealthy ? 'healthy' : health.state;
  const head = `${clusterName} is ${state === 'unknown' ? 'in an unknown state' : state}: ${count(totalNodes, 'node', 'nodes')}`;
  const codes = health.conditions.map(({ code }) => code);
  // On a partitioned node the other numbers are stale.
  if (codes.includes('cut_off')) return head;
  const online = onlineNodes - codes.filter((code) => code === 'node_unreachable').length;
  // The sums would count a shared bucket once for each node.
  if (health.parts.bucket !== undefined) return `${head}, ${online} online; the blobs are in an object store`;
  const space = `${formatBytes(usedBytes)} of ${formatBytes(capacityBytes)} used${totalNodes > 1 ? ' on all nodes' : ''}`;
  return `${head}, ${online} online; ${space}`;
}

/** `nodeId` defaults to the node that the client is connected to. */
export async function okToStop(
  context: CommandContext,
  nodeId: string | undefined,
  waitMilliseconds: number,
): Promise<void> {
  const { clock, signal, output, json, endWith } = context;
  const deadline = clock.monotonic() + waitMilliseconds;
  let result = await checkStop(context, nodeId);
  while (result.obstacles.length > 0 && clock.monotonic() < deadline) {
    await sleep(clock, healthLimits.healthCheckMilliseconds, signal);
    result = await checkStop(context, nodeId);
  }
  const { obstacles } = result;
  const name = formatPath(result.nodeId);
  if (json) output.line(JSON.stringify({ node: result.nodeId, ok: obstacles.length === 0, obstacles }));
  else if (obstacles.length === 0) output.line(`${name} can be stopped`);
  else output.line(escapeControls(`do not stop ${name}: ${obstacles.join('; ')}`));
  if (obstacles.length > 0) endWith(exitCodes.unwell);
}

/** A server that does not respond in time is an obstacle too. */
export async function checkStop(
  context: CommandContext,
  nodeId: string | undefined,
): Promise<{ nodeId: string; obstacles: string[] }> {
  const cluster = await context.client.cluster();
  const result = await inTime(context, (timeout) => cluster.checkStop(nodeId, timeout));
  return result ?? { nodeId: nodeId ?? 'the server', obstacles: [silence] };
}
