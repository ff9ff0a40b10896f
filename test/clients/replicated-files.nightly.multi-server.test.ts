// What a file costs on three replicas, through the command and each library, what a Bazel action costs, and that
// cached names stay linearizable.

import { randomBytes, randomUUID } from 'node:crypto';
import { rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { kib, mib } from '../../src/base/units.js';
import { encodeDigest } from '../../src/client/transport/wire.js';
import { BlobService } from '../../src/gen/cairn/v1/blob_service_pb.js';
import { FileService } from '../../src/gen/cairn/v1/file_service_pb.js';
import { digestBlob } from '../../src/lib/blake3/hasher.js';
import { collect } from '../conformance/wire-blobs.js';
import { type HistoryOperation, isLinearizable, type RegisterOperation } from '../sim/linearizability.js';
import { TeamCaller } from '../support/access/teams.js';
import { bazelCalls, findUncached } from '../support/build-caches/bazel-calls.js';
import { useCluster } from '../support/cluster/shared-cluster.js';
import { type ServerWork, workCounter } from '../support/processes/counted-server.js';
import { describeWith } from '../support/runner/shared.js';
import { suiteDirectory } from '../support/runner/suite-directory.js';
import { seededRandom } from '../support/simulation/random.js';
import { installed } from './toolchains.js';
import { type Transfer, transferClients } from './transfer-clients.js';

const directory = suiteDirectory('replicated-files');
const { env, count } = workCounter(directory);

/** Background work, or a conflict on a counter, can only add to a count. So one of three attempts must pass. */
async function expectWork(work: () => Promise<unknown>, check: (work: ServerWork) => void): Promise<void> {
  for (let left = 2; ; left--) {
    const counted = await count(work);
    try {
      return check(counted);
    } catch (error) {
      if (left === 0) throw error;
    }
    // The first scans of GC and repair, a minute after the start, can outlast all attempts.
    await vi.waitFor(async () => expect(await count(() => sleep(1000))).toMatchObject({ calls: 0, rounds: 0 }), 30_000);
  }
}

async function request(url: string, method: string, body: string | null = null): Promise<string | undefined> {
  const response = await fetch(url, { method, body });
  const text = await response.text();
  if (response.status === 404) return undefined;
  expect(response.ok, text).toBe(true);
  return text;
}

describe.each(['0', '1'])('with %s workers', (workers) => {
  const cluster = useCluster(() => ({ env, flags: ['--workers', workers, '--gateway', 'all'] }));

  it('takes the unary parts of a file on any node, and those of a blob on one', async () => {
    const callers = cluster().group.urls.map((url) => new TeamCaller(url, undefined));
    onTestFinished(() => {
      for (const caller of callers) caller.close();
    });
    const content = Buffer.from(seededRandom(7).bytes(3 * mib));
    const [files, blobs] = [callers[0]!.rpc(FileService), callers[0]!.rpc(BlobService)];
    const digest = encodeDigest(digestBlob(content));
    const { uploadId } = (await files.createFileUpload({ name: 'parts', size: BigInt(content.length), copiesMin: 3 }))
      .upload!;
    for (const [index, caller] of callers.entries()) {
      const part = { offset: BigInt(index * mib), data: content.subarray(index * mib, (index + 1) * mib) };
      await caller.rpc(FileService).uploadFilePart({ uploadId, ...part });
      expect((await blobs.uploadPart({ digest, copiesMin: 3, ...part })).copies).toBe(index === 2 ? 3 : 0);
    }
    await files.completeFileUpload({ uploadId });
    const pieces = await collect(callers[1]!.rpc(FileService).readFile({ name: 'parts' }));
    expect(Buffer.concat(pieces.map(({ data }) => data)).equals(content)).toBe(true);
  });

  it('serves Bazel and the HTTP cache on every node, in the threads that accept the calls', async () => {
    const { urls } = cluster().group;
    await expectWork(
      async () => expect(await findUncached(urls[0]!, urls)).toEqual([]),
      (work) => expect(work.forwards).toBe(0),
    );
  });

  it('makes few calls and syncs for a Bazel action', async () => {
    const bazel = bazelCalls(cluster().group.urls[0]!);
    const write = () => bazel.write(randomBytes(16 * kib));
    const output = await write();
    const action = await bazel.updateResult(output);
    const costs = (calls: number, syncs: number) => (work: ServerWork) =>
      expect(work).toMatchObject({ calls, syncs, forwards: 0, rounds: 0, commits: 0 });
    await expectWork(write, costs(4, 6));
    await expectWork(() => bazel.updateResult(output), costs(6, 6));
    await expectWork(() => bazel.getResult(action), costs(2, 0));
    await expectWork(() => bazel.read(output), costs(0, 0));
  });

  it('lists files with one read round, on the leader and on followers', async () => {
    for (const url of cluster().group.urls) {
      await expectWork(
        () => request(`${url}/api/v1/files?after=&page_size=100`, 'GET'),
        (work) => expect(work).toMatchObject({ rounds: 1, commits: 0 }),
      );
    }
  });

  for (const { client, needs, prepare } of transferClients.slice(0, workers === '0' ? undefined : 1)) {
    describeWith(client, needs, installed(needs), () => {
      let transfer: Transfer;
      const upload = async (url: string, name: string, size: number) => {
        const path = join(directory, randomUUID());
        await writeFile(path, randomBytes(size));
        await transfer(url, ['put', name, path]).finally(() => rm(path));
      };

      beforeAll(async () => {
        transfer = await prepare();
      });

      it('commits a new or overwritten file once, without a read round, on the leader and on followers', async () => {
        for (const url of cluster().group.urls) {
          const check = (work: ServerWork) => expect(work).toMatchObject({ rounds: 0, commits: 1, calls: 2 });
          let name = '';
          await expectWork(() => {
            name = randomUUID();
            return upload(url, name, 4 * kib);
          }, check);
          await expectWork(() => upload(url, name, 4 * kib), check);
        }
      });

      it('replicates 64 MiB with at most 60 calls and 180 syncs, and one hash pass on each node', () =>
        expectWork(
          () => upload(cluster().group.urls[0]!, randomUUID(), 64 * mib),
          (work) => {
            expect(work.calls).toBeLessThanOrEqual(60);
            // Each commit also syncs the three Raft logs.
            expect(work.syncs + 3 * work.commits).toBeLessThanOrEqual(180);
            expect(work.hashedBytes / (3 * 64 * mib)).toBeCloseTo(1, 1);
          },
        ));
    });
  }

  it('reads a cached name with one barrier, although other names have changed', async () => {
    const [reader, writer] = cluster().group.urls;
    await request(`${writer}/files/cached`, 'PUT', 'cached');
    const read = async () => expect(await request(`${reader}/files/cached`, 'GET')).toBe('cached');
    await read().then(read);
    await expectWork(
      () => request(`${writer}/files/other`, 'PUT', 'other').then(read),
      (work) => expect(work).toMatchObject({ rounds: 1, rowReads: 0 }),
    );
  });

  it('keeps the reads, writes and deletes of a name linearizable across the nodes', async () => {
    const history: HistoryOperation[] = [];
    const urls = cluster().group.urls.map((url) => `${url}/files/register`);
    const perform = async (url: string, choice: number, value: number): Promise<RegisterOperation> => {
      if (choice < 2) return request(url, 'PUT', `${value}`).then(() => ({ kind: 'write', value }));
      const text = await request(url, choice === 2 ? 'DELETE' : 'GET');
      if (text === undefined) return { kind: 'read', value: undefined };
      return choice === 2 ? { kind: 'write', value: undefined } : { kind: 'read', value: Number(text) };
    };
    const run = async (lane: number) => {
      const random = seededRandom(lane);
      for (let step = 0; step < 120; step++) {
        const called = performance.now();
        const operation = await perform(random.pick(urls), random.below(12), 1000 * lane + step);
        history.push({ operation, called, returned: performance.now() });
      }
    };
    await Promise.all([1, 2, 3].map(run));
    expect(isLinearizable(history)).toBe(true);
  });
});
