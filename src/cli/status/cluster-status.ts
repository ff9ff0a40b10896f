// cairn cluster status and ok-to-stop: whether the cluster is well, and whether it would stay available without a node.

import { sleep } from '../../base/clock.js';
import { CairnError, errorCode } from '../../base/errors.js';
import { limits } from '../../base/limits.js';
import type { ServerClusterInfo } from '../../client/services/cluster-client.js';
import type { CommandContext } from '../command/command-context.js';
import { escapeControls } from '../terminal/escape-controls.js';
import { exitCodes } from '../terminal/exit-codes.js';
import { count, formatBytes, formatPath } from '../terminal/format.js';
import { conditionLines } from './problems.js';

const silence = 'the server gives no report, as one with accounts and without a quorum does: `cairn status` says why';

/** Undefined if the server takes too long. The client's own retries would keep the operator waiting for minutes. */
async function inTime<T>(
  { clock, signal }: CommandContext,
  call: (signal: AbortSignal) => Promise<T>,
): Promise<T | undefined> {
  const timeout = new AbortController();
  const abort = () => timeout.abort();
  const cancel = clock.after(limits.statusMillisecondsMax, abort);
  signal.addEventListener('abort', abort);
  try {
    return await call(timeout.signal);
  } catch (error) {
    if (timeout.signal.aborted && !signal.aborted) return undefined;
    throw error;
  } finally {
    cancel();
    signal.removeEventListener('abort', abort);
  }
}

export async function clusterStatus(context: CommandContext): Promise<void> {
  const { client, output, json, endWith } = context;
  const cluster = await client.cluster();
  const info = await inTime(context, (signal) => cluster.info(signal));
  if (info === undefined) throw new CairnError('timeout', silence);
  const lines = json ? [JSON.stringify(info)] : [summary(info), ...conditionLines(info.health?.conditions ?? [], true)];
  for (const line of lines) output.line(line);
  if (!info.isHealthy) endWith(exitCodes.unwell);
}

function summary(info: ServerClusterInfo): string {
  const { clusterName, isHealthy, health, totalNodes, onlineNodes, usedBytes, capacityBytes, groupsBehind } = info;
  const state = isHealthy ? 'healthy' : (health?.state ?? 'degraded');
  const head = `${clusterName} is ${state === 'unknown' ? 'in an unknown state' : state}: ${count(totalNodes, 'node', 'nodes')}`;
  const codes = health?.conditions.map(({ code }) => code) ?? [];
  // The other numbers are then as old as the last contact.
  if (codes.includes('cut_off')) return head;
  const online = onlineNodes - codes.filter((code) => code === 'node_unreachable').length;
  const space = `${formatBytes(usedBytes)} of ${formatBytes(capacityBytes)} used${totalNodes > 1 ? ' on all nodes' : ''}`;
  // A server before 0.3.0 has no condition for them.
  const stale =
    health === undefined && groupsBehind > 0 ? `; ${count(groupsBehind, 'stale replica', 'stale replicas')}` : '';
  return `${head}, ${online} online; ${space}${stale}`;
}

/** Without `nodeId`, the server that is asked is meant. */
export async function okToStop(
  context: CommandContext,
  nodeId: string | undefined,
  waitMilliseconds: number,
): Promise<void> {
  const { client, clock, signal, output, json, endWith } = context;
  const cluster = await client.cluster();
  const deadline = clock.monotonic() + waitMilliseconds;
  const check = async () => (await ask()) ?? { nodeId: nodeId ?? 'the server', obstacles: [silence] };
  const ask = () =>
    inTime(context, (timeout) => cluster.checkStop(nodeId, timeout)).catch((cause: unknown) => {
      if (errorCode(cause) !== 'unimplemented') throw cause;
      const message = 'this server is too old to tell: name a node that runs 0.3.0 or later with --server';
      throw new CairnError('unimplemented', message, { cause });
    });
  let result = await check();
  while (result.obstacles.length > 0 && clock.monotonic() < deadline) {
    await sleep(clock, limits.healthCheckMilliseconds, signal);
    result = await check();
  }
  const { obstacles } = result;
  const name = formatPath(result.nodeId);
  if (json) output.line(JSON.stringify({ node: result.nodeId, ok: obstacles.length === 0, obstacles }));
  else if (obstacles.length === 0) output.line(`${name} can be stopped`);
  else output.line(escapeControls(`do not stop ${name}: ${obstacles.join('; ')}`));
  if (obstacles.length > 0) endWith(exitCodes.unwell);
}
