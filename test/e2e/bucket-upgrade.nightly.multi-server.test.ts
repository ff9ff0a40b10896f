// A rolling upgrade of servers on a bucket from the last release to this one, while clients store and delete.

import { join } from 'node:path';
import { expect, it } from 'vitest';
import { cairnServer, type LocalProcess } from '../../tools/processes/local-process.js';
import { startSeaweed, weedProgram } from '../support/bucket/seaweedfs.js';
import { ClusterLoad } from '../support/cluster/cluster-load.js';
import { findMissing } from '../support/cluster/cluster-replicas.js';
import { etcdProgram, startEtcd } from '../support/metadata/etcd.js';
import { freePorts } from '../support/network/free-ports.js';
import { bundledCairn, runCairn } from '../support/processes/cairn-process.js';
import { compileRelease, findRelease } from '../support/releases/released-program.js';
import { describeWith } from '../support/runner/shared.js';
import { withDirectory } from '../support/stores/local-store.js';

const needed = etcdProgram && weedProgram ? findRelease('0.11.0') : undefined;

describeWith('servers of the last release on a bucket', 'weed, etcd and the whole git history', needed, (release) => {
  it('refuse a new server with a copy of the bucket, and lose nothing in a rolling upgrade', () =>
    withDirectory(async (directory) => {
      const program = await compileRelease(release);
      const [bucket, etcd, ports] = await Promise.all([
        startSeaweed(weedProgram!),
        startEtcd(etcdProgram!, 1),
        freePorts(2),
      ]);
      const { variables } = bucket;
      const flagsOf = (folder: string) => [
        ...['--store', `s3://cairn/${folder}`],
        ...['--meta', 'etcd', '--etcd', etcd.endpoints[0]!],
      ];
      const servers: LocalProcess[] = [];
      const down = new Set<string>();
      const start = async (i: number, program: string) => {
        servers[i] = cairnServer(program, `n${i}`, { directory, flags: flagsOf('first'), variables, port: ports[i]! });
        await servers[i].start();
      };
      const untilWell = ({ url }: LocalProcess) =>
        expect.poll(() => runCairn(['status'], { server: url }), { interval: 1000 }).toMatchObject({ code: 0 });
      const [objects, copy] = [await bucket.open('first'), await bucket.open('copy')];
      let load: ClusterLoad | undefined;
      try {
        for (const i of [0, 1]) await start(i, program);
        await untilWell(servers[1]!);
        for await (const { name } of objects.list('')) {
          const bytes = await objects.get(name);
          if (bytes !== undefined) await copy.put(name, [bytes]);
        }
        const own = ['--data', join(directory, 'refused'), '--listen', '127.0.0.1:0'];
        const { stderr } = await runCairn(['serve', ...flagsOf('copy'), ...own], { env: variables, ownProcess: true });
        expect(stderr).toContain('use a different bucket');

        const urls = servers.map(({ url }) => url);
        load = new ClusterLoad({ urls, directory, seed: 1, isUp: (url) => !down.has(url) });
        const { ledger } = load;
        const storeMore = () => expect.poll(() => ledger.blobs.size).toBeGreaterThan(ledger.blobs.size + 3);
        await storeMore();
        // The second server also goes back once, so that the last release starts on what this one has written.
        for (const [i, next] of [
          [0, bundledCairn],
          [1, program],
          [1, bundledCairn],
        ] as const) {
          down.add(urls[i]!);
          await servers[i]!.kill('SIGTERM');
          await start(i, next);
          await untilWell(servers[i]!);
          down.delete(urls[i]!);
          await storeMore();
        }
        await load.end();
        for (const url of urls) expect(await findMissing(url, ledger, directory)).toEqual([]);
        expect(ledger.troubles).toEqual([]);
      } finally {
        await load?.end();
        await Promise.all([objects.close(), copy.close(), ...servers.map((server) => server.kill())]);
        await Promise.all([bucket.stop(), etcd.stop()]);
      }
    }));
});
