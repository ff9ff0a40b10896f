// Compares three nodes with one, all backed by the same object store and etcd.

import { join } from 'node:path';
import {
  etcdMembers,
  seaweedPortsCount,
  seaweedServer,
  seaweedVariables,
} from '../../src/cli/demo/engine-processes.js';
import { freePorts } from '../../test/support/free-ports.js';
import type { Effort } from '../harness.js';
import { compareOneAndSeveral } from '../one-and-several.js';
import { closeAll, type ServerProcess, spawnCairn } from '../processes.js';
import { describeMissing, findProgram } from '../programs.js';

const kib = 1024;
const title = '## Bucket: three nodes compared with one';

/** Returns the report section. `scale` is 1 for a full run. */
export async function bucketNodes(directory: string, scale: number, effort: Effort): Promise<string> {
  const [weed, etcd] = [findProgram('weed'), findProgram('etcd')];
  if (weed === undefined) return `${title}\n\n${describeMissing('weed')}\n`;
  if (etcd === undefined) return `${title}\n\n${describeMissing('etcd')}\n`;
  const bucket = await seaweedServer(weed, join(directory, 'weed'), await freePorts(seaweedPortsCount));
  const [names] = etcdMembers(etcd, join(directory, 'etcd'), await freePorts(2));
  const nodes: ServerProcess[] = [];
  const start = async (group: string, name: string) => {
    const flags = [`--store=s3://cairn/${group}`, '--meta=etcd', `--etcd=${names!.url}`, `--etcd-prefix=${group}/`];
    const node = await spawnCairn(join(directory, name), [...flags, `--node-id=${name}`], {
      env: seaweedVariables(bucket.url),
    });
    nodes.push(node);
    return node;
  };
  try {
    await Promise.all([bucket.start(), names!.start()]);
    const comparison = {
      one: await start('one', 'alone'),
      several: [await start('three', 'a'), await start('three', 'b'), await start('three', 'c')],
      isReplicated: false,
      loads: [
        { name: '4 KiB, 64 in flight per node', blobBytes: 4 * kib, count: Math.ceil(4096 * scale), width: 64 },
        { name: '4 MiB, 4 in flight per node', blobBytes: 4096 * kib, count: Math.ceil(32 * scale), width: 4 },
      ],
      budgets: { writes: 1, reads: 1 },
    };
    return [
      title,
      '',
      'All nodes are backed by the same SeaweedFS and etcd. A write is acknowledged once the object store has the blob. With three nodes, a read goes to a different node than the write, which must fetch the blob; a single node has it on disk. The client is this process, and shares the CPUs with all nodes. The last ratio projects the throughput of three machines relative to one, from the CPU time per call.',
      '',
      await compareOneAndSeveral(comparison, effort),
    ].join('\n');
  } finally {
    await closeAll(nodes);
    await Promise.all([bucket.kill(), names!.kill()]);
  }
}
