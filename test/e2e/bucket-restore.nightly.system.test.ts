// A server backed by a bucket, whose metadata is first restored from an older backup and then lost.

import { cp, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import type { Digest } from '../../src/base/digest.js';
import { exitCodes } from '../../src/cli/terminal/exit-codes.js';
import { connect } from '../../src/client/connect.js';
import { etcdMembers } from '../../tools/processes/engine-processes.js';
import { cairnServer } from '../../tools/processes/local-process.js';
import { startSeaweed, weedProgram } from '../support/bucket/seaweedfs.js';
import { etcdProgram } from '../support/metadata/etcd.js';
import { freePorts } from '../support/network/free-ports.js';
import { bundledCairn, runCairn } from '../support/processes/cairn-process.js';
import { describeWith } from '../support/runner/shared.js';
import { seededRandom } from '../support/simulation/random.js';
import { withDirectory } from '../support/stores/local-store.js';

const programs =
  etcdProgram === undefined || weedProgram === undefined ? undefined : { etcd: etcdProgram, weed: weedProgram };

describeWith('with SeaweedFS and etcd', 'weed and etcd', programs, ({ etcd, weed }) => {
  it('loses no blob when its metadata is rolled back or lost', () =>
    withDirectory(async (directory) => {
      const bucket = await startSeaweed(weed);
      const [member] = etcdMembers(etcd, directory, await freePorts(2));
      const [live, backup] = [join(directory, 'm0'), join(directory, 'backup')];
      const [port] = await freePorts(1);
      const { variables } = bucket;
      const flags = ['--store', 's3://cairn/restore', '--meta', 'etcd', '--etcd', member!.url];
      const server = cairnServer(bundledCairn, 'server', { directory, flags, variables, port: port! });
      const run = (command: string) => {
        const args = [command, '--data', join(directory, 'other'), ...flags];
        return runCairn(args, { env: variables, ownProcess: true });
      };
      const random = seededRandom(1);
      const stored: Digest[] = [];
      const client = connect(server.url);
      const store = async () => {
        for (const size of [10, 1000, 100_000, 3_000_000]) stored.push((await client.put(random.bytes(size))).digest);
      };
      const readAll = async () => {
        for (const digest of stored) for await (const _piece of client.get(digest));
      };
      try {
        await member!.start();
        await server.start();
        await store();
        await member!.kill();
        await cp(live, backup, { recursive: true });
        await member!.start();
        await expect.poll(() => client.put(random.bytes(10)).then(() => true, String)).toBe(true);
        await store();

        await member!.kill();
        await rm(live, { recursive: true });
        await cp(backup, live, { recursive: true });
        await member!.start();
        const problems = async () => {
          const { stdout } = await runCairn(['status', '--json'], { server: server.url });
          return JSON.parse(stdout || '{}').problems?.map(({ code }: { readonly code: string }) => code);
        };
        await expect.poll(problems, { interval: 1000 }).toEqual(['forgotten_objects']);
        expect(await run('rebuild')).toMatchObject({ code: exitCodes.ok, stderr: '' });
        await readAll();
        await expect.poll(problems).toEqual(['metadata_distrusted']);
        await expect
          .poll(async () => (await runCairn(['gc', '--trust-metadata'], { server: server.url })).code)
          .toBe(exitCodes.ok);
        await expect.poll(problems).toEqual([]);
        expect(await run('fsck')).toMatchObject({
          code: exitCodes.ok,
          stdout: expect.stringContaining('all is well'),
        });

        await server.kill();
        await member!.kill();
        await rm(live, { recursive: true });
        await member!.start();
        await expect(server.start()).rejects.toThrow('cairn rebuild');
        expect(await run('rebuild')).toMatchObject({ code: exitCodes.ok, stderr: '' });
        await server.start();
        await readAll();
      } finally {
        client.close();
        await server.kill();
        await member!.kill();
        await bucket.stop();
      }
    }));
});
