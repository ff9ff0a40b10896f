// Measures how small GETs scale with 0, 1 and 2 worker threads. The load generator shares the CPUs with the server, so
// on two cores raw throughput says little. CPU time per response gives the projected throughput with one core per
// thread.

import { randomBytes } from 'node:crypto';
import { join } from 'node:path';
import { digestBlob } from '../../src/lib/blake3/hasher.js';
import { type Effort, median } from '../harness.js';
import { countGets } from '../load.js';
import { processorSeconds, type ServerProcess, spawnCairn } from '../processes.js';
import { formatBudget, formatNumber } from '../report.js';

const blobBytes = 4096;
const connections = 128;
const budgetRatio = 1.6;

interface Sample {
  readonly perSecond: number;
  /** CPU time per response. */
  readonly microseconds: number;
}

/** A section of the report. */
export async function cores(directory: string, seconds: number, { warmUps, runs }: Effort): Promise<string> {
  const counts = [0, 1, 2];
  const servers = await Promise.all(
    counts.map((count) => spawnCairn(join(directory, String(count)), ['--workers', String(count)])),
  );
  try {
    const bytes = randomBytes(blobBytes);
    const path = `/blobs/${Buffer.from(digestBlob(bytes).hash).toString('hex')}`;
    for (const { url } of servers) await fetch(url + path, { method: 'PUT', body: bytes });
    const samples = counts.map((): Sample[] => []);
    for (let round = -warmUps; round < runs; round++) {
      for (const [index, server] of servers.entries()) {
        const sample = await measure(server, path, seconds);
        if (round >= 0) samples[index]!.push(sample);
      }
    }
    return report(counts, samples);
  } finally {
    await Promise.all(servers.map((server) => server.close()));
  }
}

async function measure(server: ServerProcess, path: string, seconds: number): Promise<Sample> {
  const before = await processorSeconds(server);
  const responses = await countGets(server.url, path, connections, seconds);
  const processor = (await processorSeconds(server)) - before;
  return { perSecond: responses / seconds, microseconds: (1e6 * processor) / responses };
}

function report(counts: readonly number[], samples: readonly Sample[][]): string {
  const medians = samples.map((of) => ({
    perSecond: median(of.map(({ perSecond }) => perSecond)),
    microseconds: median(of.map(({ microseconds }) => microseconds)),
  }));
  const capacity = counts.map((count, index) => (Math.max(1, count) * 1e6) / medians[index]!.microseconds);
  const rows = counts.map((count, index) => {
    const { perSecond, microseconds } = medians[index]!;
    const ratio = capacity[index]! / capacity[1]!;
    const budget = count < 2 ? '' : formatBudget(ratio, budgetRatio);
    const figures = [perSecond, microseconds, capacity[index]!].map(formatNumber);
    return `| ${count} | ${figures.join(' | ')} | ${ratio.toFixed(2)} | ${budget} |`;
  });
  return [
    `## Workers: GETs of ${blobBytes} bytes over HTTP/1.1, ${connections} connections`,
    '',
    'Repeated reads of one blob, from the page cache. The client is wrk, or a Node process if wrk is missing.',
    '',
    '| workers | responses per second, measured | µs of CPU time each | projected, one core per thread | ratio to one worker | budget |',
    '|---:|---:|---:|---:|---:|---|',
    ...rows,
    '',
  ].join('\n');
}
