// cairn cluster rebalance: reports rebalancing progress and sets its rate limit.

import { CairnError } from '../../base/errors.js';
import type { RebalanceStatus } from '../../client/files/file-shapes.js';
import { parseBytes } from '../../server/config/parse-settings.js';
import type { CommandContext } from '../command/command-context.js';
import { withFileClient } from '../command/with-service.js';
import { count } from '../terminal/format.js';

export async function rebalance(
  context: CommandContext,
  action: 'status' | 'start',
  rate: string | undefined,
): Promise<void> {
  const { signal, output, json } = context;
  if (rate !== undefined && action !== 'start') {
    throw new CairnError('invalid_argument', '--rate is for `cairn cluster rebalance start`');
  }
  const bytesPerSecond = rate === undefined ? undefined : parseBytes(rate);
  const status = await withFileClient(context, (client) =>
    action === 'start' ? client.startRebalance({ bytesPerSecond, signal }) : client.rebalanceStatus(signal),
  );
  output.line(json ? JSON.stringify(status) : textOf(status));
}

function textOf({ status, migrated_chunks, total_chunks }: RebalanceStatus): string {
  if (status !== 'running') return `${status}: no blob has to move`;
  if (total_chunks === 0) return 'running';
  return `running: about ${migrated_chunks} of ${count(total_chunks, 'blob', 'blobs')} moved`;
}
