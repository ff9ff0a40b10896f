// The cost of replication: the same writes and reads on one node, and on three nodes with a replication factor of 3. The
// nodes and the client share this machine's CPUs, so the projected ratio uses the CPU time per call of all nodes.

import { randomBytes } from 'node:crypto';
import { join } from 'node:path';
import type { Digest } from '../../src/base/digest.js';
import { type CairnClient, connect } from '../../src/client/client.js';
import { concurrently, type Effort, median } from '../harness.js';
import { startGroup, startServer, untilReplicated } from '../metadata-servers.js';
import { processorSeconds, type ServerProcess } from '../processes.js';
import { formatBudget, formatNumber } from '../report.js';

const kib = 1024;
/** The least projected rate of writes with one machine per node, relative to a single machine. */
const writeBudget = 0.5;

interface Load {
  readonly name: string;
  readonly blobBytes: number;
  readonly count: number;
  /** Concurrent calls. */
  readonly width: number;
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

/** Returns the report section. `scale` is 1 for a full run. */
export async function replicas(directory: string, scale: number, effort: Effort): Promise<string> {
  const alone = await startServer(join(directory, 'alone'));
  const group = await startGroup(join(directory, 'group'), 3);
  try {
    await untilReplicated(group[0]!.kv, group.length);
    const several = group.map((node) => node.process);
    const loads = [
      { name: '4 KiB, 64 in flight', blobBytes: 4 * kib, count: Math.ceil(8192 * scale), width: 64 },
      { name: '4 MiB, 4 in flight', blobBytes: 4096 * kib, count: Math.ceil(64 * scale), width: 4 },
    ];
    return [
      '## Replication: three replicas compared with one node',
      '',
      'Durable writes are acknowledged once all three nodes have the blob; a read goes to a different node than the write. The client is this process, and shares the CPUs with all nodes. The last ratio projects the throughput of three machines relative to one, from the CPU time per call.',
      '',
      await compareOneAndSeveral(alone.process, several, loads, effort),
    ].join('\n');
  } finally {
    await Promise.all([alone, ...group].map((node) => node.close()));
  }
}

async function compareOneAndSeveral(
  one: ServerProcess,
  several: readonly ServerProcess[],
  loads: readonly Load[],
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
          const { written, read } = await measure(subject, load);
          if (round < 0) continue;
          writes[index]!.push(written);
          reads[index]!.push(read);
        }
      }
      rows.push(row(`writes of ${load.name}`, nodes, writes, writeBudget), row(`reads of ${load.name}`, nodes, reads));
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
async function measure({ servers, clients }: Subject, { blobBytes, count, width }: Load) {
  const bytes = randomBytes(blobBytes * count);
  const digests: Digest[] = [];
  const clientFor = (index: number) => clients[index % clients.length]!;
  const copiesMin = servers.length;
  const written = await sample(servers, count, width, async (index) => {
    const blob = bytes.subarray(index * blobBytes, (index + 1) * blobBytes);
    digests[index] = (await clientFor(index).put(blob, { copiesMin })).digest;
  });
  const read = await sample(servers, count, width, async (index) => {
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

function row(name: string, nodes: number, samples: readonly Sample[][], budget?: number): string {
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
