// A restarted server deletes by its saved GC marks, on each metadata engine and with a bucket.

import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { hashHex, parseHash } from '../../src/base/digest.js';
import { connect } from '../../src/client/client.js';
import { FileClient } from '../../src/client/files/file-client.js';
import { hashBytes } from '../../src/lib/blake3/hasher.js';
import { savedMarksCountMin } from '../../src/store/gc/marks-saver.js';
import { minioProgram, startMinio } from '../support/bucket/minio.js';
import { uploadTree } from '../support/content/upload-tree.js';
import { etcdProgram, startEtcd } from '../support/metadata/etcd.js';
import { postgresPrograms, startPostgres } from '../support/metadata/postgres.js';
import { freePorts } from '../support/network/free-ports.js';
import { runCairn, startCairnServer } from '../support/processes/cairn-process.js';
import { describeWith } from '../support/runner/shared.js';

/** Each name of a tree has its own marks. */
const namesCount = 20;
const tree = Object.fromEntries(
  Array.from({ length: savedMarksCountMin / namesCount }, (_, i) => [`${i}`, `content ${i}`]),
);
const late = Buffer.from('stored after the marks were saved');

async function restartWith(flags: readonly string[], env: Readonly<Record<string, string>> = {}): Promise<void> {
  const data = await mkdtemp(join(tmpdir(), 'cairn-marks-'));
  onTestFinished(() => rm(data, { recursive: true }));
  const serve = async (
    signal: NodeJS.Signals,
    work: (client: ReturnType<typeof connect>, url: string) => Promise<void>,
  ) => {
    const server = await startCairnServer(['--data', data, ...flags], { env });
    const client = connect(server.url);
    try {
      await work(client, server.url);
    } finally {
      client.close();
      await server.stop(signal);
    }
  };
  await serve('SIGTERM', async (client, url) => {
    const root = parseHash(await uploadTree(client, tree, { asParts: flags.includes('--store') }));
    const names = await client.namedTrees();
    for (let i = 0; i < namesCount; i++) await names.set(`tree-${i}`, root);
    expect(await runCairn(['gc'], { server: url })).toMatchObject({ code: 0 });
    // From now on, only the saved marks show what the tree references.
    await client.delete([root], { force: true });
  });
  await serve('SIGKILL', async (_, url) => {
    const files = new FileClient({ addresses: [url] });
    await files.upload('late', late).finally(() => files.close());
  });
  await serve('SIGTERM', async (client, url) => {
    expect(await runCairn(['gc'], { server: url })).toMatchObject({ code: 0 });
    await expect(client.delete([hashBytes(late)])).rejects.toMatchObject({ code: 'failed_precondition' });
    const isLeafStored = async () =>
      (await fetch(`${url}/blobs/${hashHex(hashBytes(Buffer.from('content 0')))}`, { method: 'HEAD' })).ok;
    expect(await isLeafStored()).toBe(true);
    const fromScratch = await runCairn(['gc', '--trust-metadata'], { server: url });
    if (flags.includes('--store')) expect(await isLeafStored()).toBe(false);
    else expect(fromScratch.stderr).toContain('not fully readable');
  });
}

describeWith('saved marks', 'minio', minioProgram, (program) => {
  it('LevelDB and a bucket', async () => {
    const minio = await startMinio(program);
    await restartWith(['--store', 's3://cairn/marks'], minio.variables).finally(() => minio.stop());
  });
});

it('Raft', async () => {
  const peer = `127.0.0.1:${(await freePorts(1))[0]}`;
  await restartWith(['--meta', 'raft', '--node-id', 'a', '--peers', `a=${peer}`, '--peer-listen', peer]);
});

describeWith('saved marks', 'etcd', etcdProgram, (program) => {
  it('etcd', async () => {
    const etcd = await startEtcd(program, 1);
    await restartWith(['--meta', 'etcd', '--etcd', etcd.endpoints[0]!]).finally(() => etcd.stop());
  });
});

describeWith('saved marks', 'postgres', postgresPrograms, (programs) => {
  it('PostgreSQL', async () => {
    const { url, stop } = await startPostgres(programs);
    await restartWith(['--meta', 'postgres', '--postgres', url]).finally(stop);
  });
});
