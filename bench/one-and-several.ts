// Compares one node with several under the same workload. The nodes and the client share this machine's CPUs, so raw
// throughput says little about a real cluster. The projected ratio uses the CPU time per call, summed over all nodes.

import { randomBytes } from 'node:crypto';
import type { Digest } from '../src/base/digest.js';
import { type CairnClient, connect } from '../src/client/client.js';
import { concurrently, type Effort, median } from './harness.js';
import { processorSeconds, type ServerProcess } from './processes.js';
import { formatBudget, formatNumber } from './report.js';

export interface Load {
  readonly name: string;
  readonly blobBytes: number;
  readonly count: number;
  /** Concurrent calls; per node if the nodes divide the work, since a larger cluster has more clients. */
  readonly width: number;
}

/** Targets: the minimum projected throughput with one machine per node, relative to a single machine. */
export interface Budgets {
  readonly writes?: number | undefined;
  readonly reads?: number | undefined;
}

export interface Comparison {
  readonly one: ServerProcess;
  readonly several: readonly ServerProcess[];
  /** Whether a write is acknowledged only once every node has the blob. */
  readonly isReplicated: boolean;
  readonly loads: readonly Load[];
  readonly budgets: Budgets;
}

interface Sample {
  readonly perSecond: number;
  /** CPU time per call, summed over all nodes. */
  readonly microseconds: number;
}

interface Subject {
  readonly servers: readonly ServerProcess[];
  readonly clients: readonly CairnClient[];
}

export async function compareOneAndSeveral(
  { one, several, isReplicated, loads, budgets }: Comparison,
  { warmUps, runs }: Effort,
): Promise<string> {
  const subjects = [[one], several].map(
    (servers): Subject => ({ servers, clients: servers.map(({ url }) => connect(url)) }),
  );
  const nodes = several.length;
  try {
    const rows: string[] = [];
    for (const load of loads) {
      const writes = subjects.map((): Sample[] => []);
      const reads = subjects.map((): Sample[] => []);
      for (let round = -warmUps; round < runs; round++) {
        for (const [index, subject] of subjects.entries()) {
          const { written, read } = await measure(subject, load, isReplicated);
          if (round < 0) continue;
          writes[index]!.push(written);
          reads[index]!.push(read);
        }
      }
      rows.push(
        row(`writes of ${load.name}`, nodes, writes, budgets.writes),
        row(`reads of ${load.name}`, nodes, reads, budgets.reads),
      );
    }
    return [
      `| calls | one node, per second | ${nodes} nodes | ratio | µs of CPU time, one node | ${nodes} together | ${nodes} machines relative to one | budget |`,
      '|---|---:|---:|---:|---:|---:|---:|---|',
      ...rows,
      '',
    ].join('\n');
  } finally {
    for (const { clients } of subjects) for (const client of clients) client.close();
  }
}

/** Distributes the calls round-robin. */
async function measure({ servers, clients }: Subject, { blobBytes, count, width }: Load, isReplicated: boolean) {
  const bytes = randomBytes(blobBytes * count);
  const digests: Digest[] = [];
  const clientFor = (index: number) => clients[index % clients.length]!;
  const totalWidth = isReplicated ? width : width * servers.length;
  const copiesMin = isReplicated ? servers.length : undefined;
  const written = await sample(servers, count, totalWidth, async (index) => {
    const blob = bytes.subarray(index * blobBytes, (index + 1) * blobBytes);
    digests[index] = (await clientFor(index).put(blob, { copiesMin })).digest;
  });
  const read = await sample(servers, count, totalWidth, async (index) => {
    // Read from a different node than the one that accepted the write.
    for await (const _ of clientFor(index + 1).get(digests[index]!));
  });
  return { written, read };
}

async function sample(
  servers: readonly ServerProcess[],
  count: number,
  width: number,
  call: (index: number) => Promise<void>,
): Promise<Sample> {
  const processor = async () => (await Promise.all(servers.map(processorSeconds))).reduce((sum, each) => sum + each, 0);
  const before = await processor();
  const start = performance.now();
  await concurrently(width, count, call);
  const seconds = (performance.now() - start) / 1000;
  return { perSecond: count / seconds, microseconds: (1e6 * ((await processor()) - before)) / count };
}

function row(name: string, nodes: number, samples: readonly Sample[][], budget: number | undefined): string {
  const of = (part: keyof Sample) => samples.map((some) => median(some.map((each) => each[part])));
  const rates = of('perSecond');
  const times = of('microseconds');
  const ratio = (nodes * times[0]!) / times[1]!;
  const cells = [
    ...rates.map(formatNumber),
    (rates[1]! / rates[0]!).toFixed(2),
    ...times.map(formatNumber),
    ratio.toFixed(2),
    budget === undefined ? '' : formatBudget(ratio, budget),
  ];
  return `| ${name} | ${cells.join(' | ')} |`;
}
