// The S3 listener of real processes with workers: on replicas, and with TLS on a bucket.

import { randomBytes } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { get } from 'node:https';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { expect, it, onTestFinished } from 'vitest';
import { s3KeysOf } from '../../../src/api/auth/s3-keys.js';
import { connect } from '../../../src/client/connect.js';
import { minioProgram, startMinio } from '../../support/bucket/minio.js';
import { RaftProcesses } from '../../support/cluster/raft-processes.js';
import { useAuthority } from '../../support/network/certificates.js';
import { freePorts } from '../../support/network/free-ports.js';
import { runCairn, startCairnServer } from '../../support/processes/cairn-process.js';
import { S3Client } from '../../support/protocols/s3-client.js';
import { describeWith } from '../../support/runner/shared.js';
import { suiteDirectory } from '../../support/runner/suite-directory.js';
import { storeTree } from './odd-names.js';

const directory = suiteDirectory('s3-deployments');
const authority = useAuthority();
const large = randomBytes(3 << 20).toString('hex');

async function store(client: ReturnType<typeof connect>, small: string): Promise<void> {
  const files = Object.entries({ small, large }).map(([name, content]) => ({ name, content: Buffer.from(content) }));
  await (await client.files()).uploadBatch(files);
  await storeTree({ client }, 'set', { small, large });
}

it('serves the latest writes of another node, and no 404 without a quorum', async () => {
  const group = await RaftProcesses.start(join(directory, 'raft'), 3, { flags: ['--workers', '2'] });
  onTestFinished(() => group.stop());
  const [writer, other, reader] = group.names as [string, string, string];
  const address = `127.0.0.1:${(await freePorts(1))[0]}`;
  await group.kill(reader);
  await group.start(reader, ['--listen', `s3=${address}`]);
  await group.settled();
  const [client, s3] = [connect(group.urlOf(writer)!), new S3Client(`http://${address}`)];
  onTestFinished(() => {
    client.close();
    s3.close();
  });
  for (const small of ['one', 'two']) {
    await store(client, small);
    for (const folder of ['files/', 'trees/set@latest/']) {
      expect((await s3.send(`${folder}small`)).text).toBe(small);
      expect((await s3.send(`${folder}large`)).text === large).toBe(true);
    }
  }
  expect((await s3.list('trees')).keys).toEqual(['set@latest/large', 'set@latest/small']);
  for (const name of [writer, other]) await group.kill(name);
  const outcomes = ['files/none', 'files', 'trees/set@1/none', 'trees/none@1/none', 'trees'].map((key) =>
    s3.outcome(key),
  );
  expect(new Set(await Promise.all(outcomes))).toEqual(new Set(['503 ServiceUnavailable']));
});

describeWith('on a bucket', 'MinIO', minioProgram, (program) => {
  it('serves signed requests over TLS', async () => {
    const minio = await startMinio(program);
    onTestFinished(() => minio.stop());
    const data = ['--data', join(directory, 'bucket')];
    await runCairn(['user', 'add', 'root', '--role', 'admin', '--no-password', ...data]);
    const token = (await runCairn(['token', 'create', '--account', 'root', ...data])).stdout.trim();
    const tls = ['--tls-cert', authority.server.cert, '--tls-key', authority.server.key];
    const listen = ['--listen', 's3=127.0.0.1:0', '--listen', '127.0.0.1:0'];
    const flags = [...data, ...tls, ...listen, '--meta', 'level', '--store', 's3://cairn/s3', '--workers', '2'];
    const server = await startCairnServer(flags, { env: minio.variables, ownProcess: true });
    onTestFinished(() => server.stop().then(() => {}));
    const ca = readFileSync(authority.ca, 'utf8');
    const client = connect(server.url, { token, ca });
    await store(client, 'one').finally(() => client.close());
    await expect.poll(server.stdout).toMatch(/^listening for S3 on https:/m);
    const s3 = new S3Client(/for S3 on (\S+)/.exec(server.stdout())![1]!, s3KeysOf(token));
    const read = (target: string) =>
      new Promise<string>((resolve, reject) => {
        get(s3.presign(target), { ca, agent: false }, (response) => resolve(text(response))).on('error', reject);
      });
    for (const folder of ['files/', 'trees/set@1/']) {
      expect(await read(`${folder}small`)).toBe('one');
      expect((await read(`${folder}large`)) === large).toBe(true);
    }
    expect(await read('trees')).toContain('<Key>set@latest/large</Key>');
  });
});
