// `cairn move` into a real object store, while the command, the new server and the object store are interrupted.

import { expect, it } from 'vitest';
import type { Digest } from '../../src/base/digest.js';
import { exitCodes } from '../../src/cli/terminal/exit-codes.js';
import { connect } from '../../src/client/connect.js';
import { FileClient } from '../../src/client/files/file-client.js';
import { cairnServer } from '../../tools/processes/local-process.js';
import { startSeaweed, weedProgram } from '../support/bucket/seaweedfs.js';
import { freePorts } from '../support/network/free-ports.js';
import { bundledCairn, type Finished, finished, runCairn, spawnCairn } from '../support/processes/cairn-process.js';
import { describeWith } from '../support/runner/shared.js';
import { seededRandom } from '../support/simulation/random.js';
import { withDirectory } from '../support/stores/local-store.js';

const mib = 2 ** 20;

describeWith('with SeaweedFS', 'weed', weedProgram, (weed) => {
  it('resumes after interruptions while clients keep writing', () =>
    withDirectory(async (directory) => {
      const bucket = await startSeaweed(weed);
      const [oldPort, newPort] = await freePorts(2);
      const old = cairnServer(bundledCairn, 'old', { directory, flags: [], port: oldPort! });
      const next = cairnServer(bundledCairn, 'new', {
        directory,
        variables: bucket.variables,
        port: newPort!,
        flags: ['--store', 's3://cairn/move'],
      });
      const storedBytes = async () => {
        const metrics = await fetch(`${next.url}/metrics`).then((response) => response.text());
        return Number(/^cairn_store_bytes (\d+)/m.exec(metrics)?.[1]);
      };
      /** Runs a move, and triggers an action once the given number of additional bytes has arrived. */
      const move = async (mebibytes: number, disturb: (stop: () => void) => unknown): Promise<Finished> => {
        const before = await storedBytes();
        const child = spawnCairn(['move', next.url], { server: old.url });
        const moved = finished(child);
        await expect.poll(storedBytes, { interval: 10 }).toBeGreaterThan(before + mebibytes * mib);
        await disturb(() => child.kill('SIGINT'));
        return moved;
      };
      const random = seededRandom(1);
      const stored: Digest[] = [];
      const [client, end] = [connect(old.url), connect(next.url)];
      const store = async (sizes: readonly number[]) => {
        for (const { digest } of await Promise.all(sizes.map((size) => client.put(random.bytes(size)))))
          stored.push(digest);
      };
      try {
        await Promise.all([old.start(), next.start()]);
        const film = random.bytes(3 * mib);
        const { file_id: fileId } = await new FileClient({ addresses: [old.url] }).upload('film', film);
        for (let i = 0; i < 5; i++) await store([4 * mib, 4 * mib, ...Array(100).fill(10_000)]);

        expect((await move(5, (stop) => stop())).code).not.toBe(exitCodes.ok);
        await store([10, 2 * mib]);
        expect((await move(5, () => next.kill())).code).not.toBe(exitCodes.ok);
        await store([20, 2 * mib]);
        await next.start();
        const restart = () => bucket.kill().then(() => bucket.start());
        let last = await move(5, restart);
        // SeaweedFS takes about as long to start as a server waits for it.
        if (last.code === exitCodes.unreachable) last = await runCairn(['move', next.url], { server: old.url });
        expect(last).toMatchObject({ code: exitCodes.ok, stderr: '' });
        await expect(client.put(random.bytes(30))).rejects.toMatchObject({ code: 'no_node' });

        await next.kill();
        await next.start();
        for (const digest of stored) for await (const _piece of end.get(digest));
        expect(Buffer.compare(await new FileClient({ addresses: [next.url] }).download(fileId), film)).toBe(0);
      } finally {
        client.close();
        end.close();
        await Promise.all([old.kill(), next.kill()]);
        await bucket.stop();
      }
    }));
});
