// Checks docs/operating/bucket-access.md against MinIO, which enforces policies, checksums and encryption.

import { randomBytes } from 'node:crypto';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { systemClock } from '../../src/base/clock.js';
import { systemRandom } from '../../src/base/random.js';
import { openObjectStore } from '../../src/lib/object-store/open-object-store.js';
import { type Minio, minioProgram, startMinio } from '../support/bucket/minio.js';
import { findUncached } from '../support/build-caches/bazel-calls.js';
import { runCairn, startCairnServer } from '../support/processes/cairn-process.js';
import { workCounter } from '../support/processes/counted-server.js';
import { describeWith } from '../support/runner/shared.js';
import { readProjectFile } from '../support/runner/source-tree.js';
import { withDirectory } from '../support/stores/local-store.js';

describeWith('with MinIO', 'minio', minioProgram, (program) => {
  let minio: Minio;
  beforeAll(async () => {
    minio = await startMinio(program);
  });
  afterAll(() => minio?.stop());

  it.each(['md5', 'crc32'])('stores encrypted objects in a storage class, with %s', async (checksum) => {
    const store = await minio.open(`${checksum}?checksum=${checksum}&kms-key=test&storage-class=REDUCED_REDUNDANCY`);
    onTestFinished(() => store.close());
    const bytes = new Uint8Array(randomBytes(17 * 2 ** 20));
    await store.put('small', [bytes.subarray(0, 1000)]);
    await store.putLarge('large', bytes.length, async function* (start, end) {
      yield bytes.subarray(start, end);
    });
    for (const name of ['small', 'large']) {
      const { headers } = await minio.send({ method: 'HEAD', path: `/cairn/${checksum}/${name}` });
      expect(headers.get('x-amz-server-side-encryption')).toBe('aws:kms');
      expect(headers.get('x-amz-storage-class')).toBe('REDUCED_REDUNDANCY');
      expect(await store.get(name, { start: 5, end: 900 })).toEqual(bytes.slice(5, 900));
    }
    await store.delete(['small', 'large']);
    expect(await store.get('large')).toBeUndefined();
  });

  it.runIf(process.platform === 'linux')('lets a worker serve the gateways, and send their content to the bucket', () =>
    withDirectory(async (directory) => {
      const { env, count } = workCounter(directory);
      const flags = [
        '--data',
        `${directory}/data`,
        '--store',
        's3://cairn/workers',
        '--workers',
        '1',
        '--gateway',
        'all',
      ];
      const { url, stop } = await startCairnServer(flags, { env: { ...minio.variables, ...env }, ownProcess: true });
      const work = await count(async () => expect(await findUncached(url, [url])).toEqual([])).finally(stop);
      expect(work.forwards).toBe(0);
      expect(work.bucketBytes).toSatisfy((bytes: number) => bytes > 0 && bytes < 100_000);
    }),
  );

  /** The variables for temporary credentials that are limited to the policy. */
  async function limitedTo(Policy: string) {
    const body = String(new URLSearchParams({ Action: 'AssumeRole', Version: '2011-06-15', Policy }));
    const assume = async () => (await minio.send({ method: 'POST', path: '/', service: 'sts', body })).text();
    // MinIO starts its STS after its S3.
    await expect.poll(assume).toContain('<SessionToken>');
    const response = await assume();
    const field = (name: string) => new RegExp(`<${name}>(.*?)<`).exec(response)![1]!;
    return {
      ...minio.variables,
      AWS_ACCESS_KEY_ID: field('AccessKeyId'),
      AWS_SECRET_ACCESS_KEY: field('SecretAccessKey'),
      AWS_SESSION_TOKEN: field('SessionToken'),
    };
  }

  it('needs only the documented policy', () =>
    withDirectory(async (data) => {
      const [, policy] = /```json\n(.*?)```/s.exec(readProjectFile('docs/operating/bucket-access.md'))!;
      const options = { env: await limitedTo(policy!.replaceAll('my-bucket', 'cairn')), ownProcess: true };
      const flags = ['--data', data, '--meta', 'level', '--store', 's3://cairn/cairn'];
      const server = await startCairnServer(flags, options);
      try {
        for (const body of [randomBytes(100), randomBytes(17 * 2 ** 20)]) {
          const stored = await (await fetch(`${server.url}/blobs`, { method: 'POST', body })).text();
          const url = `${server.url}/blobs/${/[0-9a-f]{64}/.exec(stored)}`;
          expect(Buffer.from(await (await fetch(url)).arrayBuffer())).toEqual(body);
        }
      } finally {
        await server.stop();
      }
      expect(await runCairn(['fsck', ...flags], options)).toMatchObject({ code: 0 });
      const deps = { homeDirectory: '/', variables: options.env, clock: systemClock, random: systemRandom };
      const store = await openObjectStore('s3://cairn', { ...deps, readTextFile: async () => undefined });
      onTestFinished(() => store.close());
      await minio.send({ method: 'POST', path: '/cairn/cairn/part?uploads' });
      await store.deleteUnfinished('cairn/part', async () => true);
      await store.delete(['cairn/CAIRN', 'cairn/none']);
      await expect(store.put('outside', [])).rejects.toMatchObject({ code: 'storage' });
    }));
});
