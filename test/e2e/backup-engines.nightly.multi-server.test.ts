// Backs up servers that use Raft, etcd or a bucket while a client stores and deletes files.

import { join } from 'node:path';
import { expect, it } from 'vitest';
import { exitCodes } from '../../src/cli/terminal/exit-codes.js';
import { FileClient } from '../../src/client/files/file-client.js';
import { MemoryObjectStore } from '../support/bucket/memory-object-store.js';
import { RaftProcesses } from '../support/cluster/raft-processes.js';
import { etcdProgram, startEtcd } from '../support/metadata/etcd.js';
import { runCairn } from '../support/processes/cairn-process.js';
import { keepBusy } from '../support/protocols/busy-client.js';
import { describeWith } from '../support/runner/shared.js';
import { serve } from '../support/servers/served.js';
import { seededRandom } from '../support/simulation/random.js';
import { withDirectory } from '../support/stores/local-store.js';

/**
 * Checks that a backup restores on an empty machine with every file intact, including all that existed before it began.
 */
async function expectRestored(addresses: readonly string[], directory: string): Promise<void> {
  const random = seededRandom(1);
  const files = new FileClient({ addresses });
  const stored = new Map<string, Uint8Array>();
  for (let i = 0; i < 5; i++) {
    const bytes = random.bytes(random.below(500_000));
    stored.set((await files.upload(`old-${i}`, bytes)).file_id, bytes);
  }
  files.close();
  const [place, data] = [join(directory, 'place'), join(directory, 'restored')];
  const rest = keepBusy({ addresses });
  const taken = await runCairn(['backup', place], { server: addresses.join() });
  await rest();
  expect(taken).toMatchObject({ code: exitCodes.ok, stderr: `created a repository in ${place}\n` });
  expect(await runCairn(['restore', place, '--data', data])).toMatchObject({ code: exitCodes.ok, stderr: '' });
  const { server, url } = await serve(undefined, { data });
  const restored = new FileClient({ addresses: [url] });
  for (const { file_id, file_size } of (await restored.list()).files) {
    const bytes = await restored.download(file_id);
    expect(bytes).toHaveLength(file_size);
    if (stored.has(file_id)) expect(Buffer.compare(bytes, stored.get(file_id)!)).toBe(0);
    stored.delete(file_id);
  }
  expect([...stored.keys()]).toEqual([]);
  restored.close();
  await server.close();
}

it('backs up a Raft group', () =>
  withDirectory(async (directory) => {
    const group = await RaftProcesses.start(join(directory, 'group'), 3);
    await expectRestored(group.urls, directory).finally(() => group.stop());
  }));

describeWith('backed by a bucket', 'etcd', etcdProgram, (program) => {
  it('with metadata in etcd', () =>
    withDirectory(async (directory) => {
      const etcd = await startEtcd(program, 1);
      const bucket = { url: 's3://test', cacheBytesMax: 2 ** 24, objects: new MemoryObjectStore() };
      const settings = { data: join(directory, 'node'), meta: 'etcd', etcd: etcd.endpoints, bucket } as const;
      const { server, url } = await serve(undefined, settings);
      try {
        await expectRestored([url], directory);
      } finally {
        await server.close();
        await etcd.stop();
      }
    }));
});
