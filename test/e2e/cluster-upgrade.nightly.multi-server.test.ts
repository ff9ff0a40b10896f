// Rolling upgrades from the last release to this one, while clients store and delete.

import { Code } from '@connectrpc/connect';
import { expect, it } from 'vitest';
import { formatHash } from '../../src/base/digest.js';
import { connect } from '../../src/client/connect.js';
import type { AccountClient } from '../../src/client/services/account-client.js';
import type { ConnectOptions } from '../../src/client/transport/connect-options.js';
import { digestBlob } from '../../src/lib/blake3/hasher.js';
import { password } from '../support/access/accounts.js';
import { findUncached } from '../support/build-caches/bazel-calls.js';
import { ClusterLoad, type Ledger, sha256Of } from '../support/cluster/cluster-load.js';
import { findMissing } from '../support/cluster/cluster-replicas.js';
import { withPeerClient } from '../support/cluster/peer-client.js';
import { RaftProcesses } from '../support/cluster/raft-processes.js';
import { runCairn } from '../support/processes/cairn-process.js';
import { workCounter } from '../support/processes/counted-server.js';
import { compileRelease, findRelease } from '../support/releases/released-program.js';
import { describeWith } from '../support/runner/shared.js';
import { seededRandom } from '../support/simulation/random.js';
import { withDirectory } from '../support/stores/local-store.js';

const random = seededRandom(1);

async function storeBlobs(url: string, { blobs }: Ledger): Promise<void> {
  const client = connect(url);
  for (const size of [700, 200_000, 2_000_000]) {
    const bytes = random.bytes(size);
    const { digest } = await client.put(bytes);
    blobs.set(formatHash(digest.hash), { digest, size, sha256: sha256Of(bytes), acknowledgedAt: 0 });
  }
  client.close();
}

describeWith('a group of the last release', 'the whole git history', findRelease('0.11.0'), (release) => {
  it('loses nothing, and fails no request, in a rolling upgrade', () =>
    withDirectory(async (directory) => {
      const group = await RaftProcesses.start(directory, 3, { program: await compileRelease(release) });
      const { urls } = group;
      const load = new ClusterLoad({ urls, directory, seed: 1, isUp: (url) => group.urls.includes(url) });
      const logs: string[] = [];
      try {
        group.program = undefined;
        for (const name of group.names) {
          await storeBlobs(group.urlOf(name)!, load.ledger);
          logs.push(`${name} before its upgrade:\n${await group.kill(name, 'SIGTERM')}`);
          await group.start(name);
          await group.settled();
        }
        await load.end();
        for (const url of urls) expect(await findMissing(url, load.ledger, directory)).toEqual([]);
        logs.push(...group.names.map((name) => `${name}:\n${group.log(name)}`));
        expect(load.ledger.troubles, logs.join('\n')).toEqual([]);
      } finally {
        await load.end();
        await group.stop();
      }
    }));

  it('suspends GC and conversions through neither an old nor a new node', () =>
    withDirectory(async (directory) => {
      const group = await RaftProcesses.start(directory, 3, { program: await compileRelease(release) });
      try {
        const [upgraded, old] = group.names as [string, string];
        group.program = undefined;
        await group.kill(upgraded, 'SIGTERM');
        await group.start(upgraded);
        await group.settled();
        const isStored = async (body: string) =>
          (await runCairn(['get', formatHash(digestBlob(Buffer.from(body)).hash)], { server: group.urls[0] })).code ===
          0;
        for (const name of [upgraded, old]) {
          const server = group.urlOf(name)!;
          await fetch(`${server}/files/a`, { method: 'PUT', body: name });
          expect(await isStored(name)).toBe(true);
          // The last release deletes without a grace period.
          await runCairn(['file', 'rm', 'a'], { server: group.urlOf(old) });
          const { code, stdout, stderr } = await runCairn(['gc', '--json'], { server });
          expect([code, stdout + stderr]).toEqual([0, expect.not.stringMatching(/upgrade|runs Cairn/)]);
          await expect.poll(() => isStored(name)).toBe(false);
        }
      } finally {
        await group.stop();
      }
    }));

  it('shares a build cache between old and new nodes, whose workers forward none of it in the end', () =>
    withDirectory(async (directory) => {
      const { env, count } = workCounter(directory);
      const flags = ['--cache', '1GiB', '--workers', '1'];
      const group = await RaftProcesses.start(directory, 3, { program: await compileRelease(release), flags, env });
      const useAll = async () => {
        for (const url of group.urls) expect(await findUncached(url, group.urls)).toEqual([]);
      };
      try {
        group.program = undefined;
        for (const name of group.names) {
          await group.kill(name, 'SIGTERM');
          await group.start(name);
          await group.settled();
          await useAll();
        }
        // Background work also calls the other nodes.
        const work = () => count(() => findUncached(group.urls[0]!, group.urls));
        await expect.poll(work).toMatchObject({ forwards: 0 });
      } finally {
        await group.stop();
      }
    }));
});

async function withAccounts<T>(
  url: string,
  as: ConnectOptions,
  work: (accounts: AccountClient) => Promise<T>,
): Promise<T> {
  const client = connect(url, as);
  try {
    return await work(await client.accounts());
  } finally {
    client.close();
  }
}

it('upgrades a group that has accounts, and keeps its peer ports closed', { timeout: 600_000 }, () =>
  withDirectory(async (directory) => {
    const program = await compileRelease('0.11.0');
    const group = await RaftProcesses.start(directory, 3, { program, flags: ['--workers', '0'] });
    const [first, second, last] = group.names as [string, string, string];
    const root = { user: 'root', password };
    const create = (name: string, as: ConnectOptions) =>
      withAccounts(group.urlOf(name)!, as, (accounts) => accounts.createToken({}));
    const revoke = (name: string, id: string) =>
      withAccounts(group.urlOf(name)!, root, (accounts) => accounts.revokeToken(undefined, id));
    const expectEverywhere = async ({ token }: { token: string }, want: string) => {
      const outcomeAt = (url: string) =>
        withAccounts(url, { token }, (accounts) => accounts.self()).then(
          ({ account }) => account?.name,
          ({ code }) => code,
        );
      for (const url of group.urls) await expect.poll(() => outcomeAt(url)).toBe(want);
    };
    const hello = (name: string) => withPeerClient(group.peerAddressOf(name), (client) => client.hello({}));
    try {
      await withAccounts(group.urls[0]!, {}, (accounts) =>
        accounts.addAccount({ name: 'root', roles: ['admin'], password }),
      );
      const stored = await create(first, root);
      group.program = undefined;
      await group.kill(first);
      await group.start(first);

      // Whichever release revokes a token, both reject what the new release created with it.
      for (const revoker of [first, last]) {
        const parent = await create(last, root);
        const child = await create(first, { token: parent.token });
        await expectEverywhere(child, 'root');
        await revoke(revoker, parent.id);
        await expectEverywhere(child, 'unauthenticated');
      }

      // A quorum of one old and one new node commits while the third is down. So does a quorum of two new nodes.
      for (const name of [second, last]) {
        await group.kill(name);
        await expect.poll(() => create(first, root)).toBeDefined();
        const missed = await create(first, root);
        await group.start(name);
        await expectEverywhere(missed, 'root');
      }
      for (const name of group.names) await expect(hello(name)).rejects.toMatchObject({ code: Code.Unauthenticated });
      await group.join('late');
      await expectEverywhere(stored, 'root');
    } finally {
      await group.stop();
    }
  }),
);
