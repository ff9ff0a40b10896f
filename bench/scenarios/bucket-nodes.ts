// Three nodes in front of an object store and etcd, beside one in front of the same.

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
const title = '## Bucket: three nodes beside one';

/** A section of the report. `scale` is 1 for the full number of calls. */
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
      keepsCopies: false,
      loads: [
        { name: '4 KiB, 64 at once to each node', blobBytes: 4 * kib, count: Math.ceil(4096 * scale), width: 64 },
        { name: '4 MiB, 4 at once to each node', blobBytes: 4096 * kib, count: Math.ceil(32 * scale), width: 4 },
      ],
      budgets: { writes: 1, reads: 1 },
    };
    return [
      title,
      '',
      "All are in front of the same SeaweedFS and etcd. A write is answered when the object store has the blob. A read goes to another node than the write, which then fetches the blob; one node has it on its disk. The client is this process, and all share its processors. Three machines have three times as many: the last ratio is how much of one machine's rate they reach together, by the processor time of each call.",
      '',
      await compareOneAndSeveral(comparison, effort),
    ].join('\n');
  } finally {
    await closeAll(nodes);
    await Promise.all([bucket.kill(), names!.kill()]);
  }
}
