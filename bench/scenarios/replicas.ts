// The cost of replication: the same writes and reads on one node, and on three nodes with a replication factor of 3.

import { join } from 'node:path';
import type { Effort } from '../harness.js';
import { startGroup, startServer } from '../metadata-servers.js';
import { compareOneAndSeveral } from '../one-and-several.js';

const kib = 1024;

/** Returns the report section. `scale` is 1 for a full run. */
export async function replicas(directory: string, scale: number, effort: Effort): Promise<string> {
  const alone = await startServer(join(directory, 'alone'));
  const group = await startGroup(join(directory, 'group'), 3);
  try {
    const comparison = {
      one: alone.process,
      several: group.map((node) => node.process),
      isReplicated: true,
      loads: [
        { name: '4 KiB, 64 in flight', blobBytes: 4 * kib, count: Math.ceil(8192 * scale), width: 64 },
        { name: '4 MiB, 4 in flight', blobBytes: 4096 * kib, count: Math.ceil(64 * scale), width: 4 },
      ],
      budgets: { writes: 0.5 },
    };
    return [
      '## Replication: three replicas compared with one node',
      '',
      'Durable writes are acknowledged once all three nodes have the blob; a read goes to a different node than the write. The client is this process, and shares the CPUs with all nodes. The last ratio projects the throughput of three machines relative to one, from the CPU time per call.',
      '',
      await compareOneAndSeveral(comparison, effort),
    ].join('\n');
  } finally {
    await Promise.all([alone, ...group].map((node) => node.close()));
  }
}
