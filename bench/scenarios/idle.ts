// Startup time and memory of an idle server, by number of worker threads.

import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { type Effort, median } from '../harness.js';
import { processorSeconds, residentMib, spawnCairn } from '../processes.js';

/** Time for a server to become idle after startup. */
const restMilliseconds = 1000;

interface Sample {
  readonly seconds: number;
  readonly processor: number;
  readonly mebibytes: number;
}

/** A section of the report, with a row for each number of workers. */
export async function idle(directory: string, counts: readonly number[], { warmUps, runs }: Effort): Promise<string> {
  const samples = counts.map((): Sample[] => []);
  for (let round = -warmUps; round < runs; round++) {
    for (const [index, count] of counts.entries()) {
      const sample = await start(join(directory, `${round}-${count}`), count);
      if (round >= 0) samples[index]!.push(sample);
    }
  }
  const rows = counts.map((count, index) => {
    const of = (part: keyof Sample) => median(samples[index]!.map((sample) => sample[part]));
    return `| ${count} | ${of('seconds').toFixed(2)} | ${of('processor').toFixed(2)} | ${Math.round(of('mebibytes'))} |`;
  });
  return [
    '## Idle: an empty server without requests',
    '',
    '| workers | seconds to start | CPU seconds | MiB of memory |',
    '|---:|---:|---:|---:|',
    ...rows,
    '',
  ].join('\n');
}

async function start(directory: string, workers: number): Promise<Sample> {
  const before = performance.now();
  const server = await spawnCairn(directory, ['--workers', String(workers)]);
  const seconds = (performance.now() - before) / 1000;
  const processor = await processorSeconds(server);
  await sleep(restMilliseconds);
  const mebibytes = await residentMib(server);
  await server.close();
  return { seconds, processor, mebibytes };
}
