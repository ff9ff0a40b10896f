// Servers of the last release become servers of this version, one after another, while clients store and delete.

import { mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { formatHash } from '../../src/base/digest.js';
import { connect } from '../../src/client/connect.js';
import { runCairn } from '../support/cairn-process.js';
import { countUnsettled, findMissing, findWrongCopies } from '../support/cluster-copies.js';
import { ClusterLoad, type Ledger, newLedger, sha256Of } from '../support/cluster-load.js';
import { withDirectory } from '../support/local-store.js';
import { RaftProcesses } from '../support/raft-processes.js';
import { seededRandom } from '../support/random.js';
import { compileRelease, findRelease } from '../support/released-program.js';
import { describeWith } from '../support/shared.js';

const random = seededRandom(1);

async function storeBlobs(url: string, { blobs }: Ledger): Promise<void> {
  const client = connect(url);
  for (const size of [700, 200_000, 2_000_000]) {
    const bytes = random.bytes(size);
    const { digest } = await client.put(bytes);
    blobs.set(formatHash(digest.hash), { digest, size, sha256: sha256Of(bytes), answeredAt: 0 });
  }
  client.close();
}

describeWith('a group of release 0.1.0', 'the whole git history', findRelease('0.1.0'), (release) => {
  it('is upgraded one server after another, and loses nothing', { timeout: 1_200_000 }, async () => {
    await withDirectory(async (directory) => {
      const old = join(directory, release);
      await mkdir(old);
      const program = await compileRelease(release, old);
      const group = await RaftProcesses.start(directory, 3, { program });
      // That release keeps blobs where they were stored, so the clients know one server alone.
      const [server, ...others] = group.urls as [string, ...string[]];
      const load = new ClusterLoad({ urls: [server], directory, seed: 1, isUp: () => true });
      const ledgers = new Map([[server, load.ledger], ...others.map((url) => [url, newLedger()] as const)]);
      try {
        for (const url of others) await storeBlobs(url, ledgers.get(url)!);
        group.program = undefined;
        for (const name of group.names) {
          await group.kill(name);
          await group.start(name);
          await storeBlobs(group.urlOf(name)!, ledgers.get(group.urlOf(name)!)!);
        }
        expect(await runCairn(['cluster', 'replicas', '3'], { server })).toMatchObject({ code: 0 });
        await load.end();
        for (const [url, ledger] of ledgers) expect(await findMissing(url, ledger, directory)).toEqual([]);
        // From the first copy on, the release before is refused, which would delete what others need.
        await expect.poll(() => countUnsettled(group.urls)).toBeLessThan(Number.POSITIVE_INFINITY);
        group.program = program;
        await expect(group.join('late')).rejects.toThrow('it needs a newer release');
        group.program = undefined;
        await expect.poll(() => countUnsettled(group.urls), { timeout: 600_000, interval: 5000 }).toBe(0);
        for (const ledger of ledgers.values()) {
          for (const url of group.urls) expect(await findMissing(url, ledger, directory)).toEqual([]);
        }
        await group.stop();
        const disks = group.names.map((name) => join(directory, name));
        for (const ledger of ledgers.values()) expect(await findWrongCopies(disks, ledger)).toEqual([]);
      } catch (error) {
        const logs = group.names.map((name) => `${name}:\n${group.log(name)}`);
        process.stderr.write(`${[...load.ledger.troubles, ...logs].join('\n')}\n`);
        throw error;
      } finally {
        await load.end();
        await group.stop();
      }
    });
  });
});
