// What the background tasks of an idle server cost on a bucket with very many objects.

import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { postgresPrograms, startPostgres } from '../../test/support/metadata/postgres.js';
import { longestTurn, spawnMetered } from '../longest-turn.js';
import { processorSeconds } from '../processes.js';
import { describeMissing } from '../programs.js';
import { formatNumber } from '../report.js';
import { untilTaskRests } from '../server-tasks.js';

const program = fileURLToPath(new URL('../imagined-bucket-server.js', import.meta.url));
const about =
  'The server is real, with metadata in PostgreSQL and no workers. Its bucket is simulated in its process, and each object has one blob. Conversions are off. Turns are in CPU time of the main thread.';

export interface BucketIdleSize {
  readonly objects: number;
  readonly seconds: number;
  readonly waitsForScan: boolean;
}

export async function bucketIdle(
  directory: string,
  { objects, seconds, waitsForScan }: BucketIdleSize,
): Promise<string> {
  const title = `## Bucket: an idle server with ${formatNumber(objects)} objects`;
  if (!postgresPrograms) return `${title}\n\n${describeMissing('postgres')}\n`;
  const postgres = await startPostgres(postgresPrograms);
  const data = join(directory, 'cairn');
  const flags = [
    '--store=s3://imagined',
    '--meta=postgres',
    `--postgres=${postgres.url}`,
    '--node-id=idle',
    '--no-compression-at-rest',
    '--no-chunk-sharing',
  ];
  const row = (what: string, value: number, most: number) =>
    `| ${what} | ${formatNumber(value)} | ≤ ${most}${value > most ? ' **missed**' : ''} |`;
  try {
    const server = await spawnMetered(data, flags, { program, env: { CAIRN_BENCH_OBJECTS: `${objects}` } });
    try {
      const first = await longestTurn(server, data, async () => {
        if (waitsForScan) await untilTaskRests(server.url, 'bucket-orphans');
      });
      const later = await longestTurn(server, data, () => sleep(1000 * seconds));
      // Separately, since the turn meter takes CPU time itself.
      const before = await processorSeconds(server);
      await sleep(1000 * seconds);
      const percent = (100 * ((await processorSeconds(server)) - before)) / seconds;
      return [
        ...[title, '', about, '', '| | measured | budget |', '|---|---:|---|'],
        row('longest turn from startup until the daily orphan scan has ended, ms', first, 50),
        row(`longest turn in the next ${seconds} s, ms`, later, 50),
        row(`% of a core in the ${seconds} s after that`, percent, 2),
        '',
      ].join('\n');
    } finally {
      await server.kill();
    }
  } finally {
    await postgres.stop();
  }
}
