// Writes through S3, beside `PUT /files` and MinIO: the server's CPU time, and the space of a second checkpoint.

import { execFile } from 'node:child_process';
import { randomFillSync, randomUUID } from 'node:crypto';
import { Agent, request } from 'node:http';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { s3KeysOf } from '../../src/api/auth/s3-keys.js';
import { checksumOf } from '../../src/api/s3/checksums.js';
import { kib, mib } from '../../src/base/units.js';
import { minioVariables } from '../../test/support/bucket/minio.js';
import { freePorts } from '../../test/support/network/free-ports.js';
import { S3Client, type S3Response } from '../../test/support/protocols/s3-client.js';
import { type ListedPart, outcomeOf, S3Writer } from '../../test/support/protocols/s3-writer.js';
import { concurrently, type Effort, measure, type Subject } from '../harness.js';
import { bytesIn } from '../less-data/corpus.js';
import { spawnMinio } from '../peers/minio.js';
import { closeAll, cairn as command } from '../processes.js';
import { describeMissing } from '../programs.js';
import { formatLimit, formatNumber } from '../report.js';
import { type SecuredCairn, spawnSecuredCairn, withToken } from '../secured-cairn.js';

export interface S3WriteSizes {
  readonly smallCount: number;
  readonly mediumCount: number;
  readonly checkpointMebibytes: number;
}

/** Stores one object. */
type Put = (key: string, content: Buffer) => Promise<void>;

interface Job {
  readonly label: string;
  readonly bytes: number;
  readonly count: number;
  readonly algorithm: string;
  /** Beside `PUT /files`. */
  readonly ratioMax?: number;
}

const [partBytes, connectionsCount, insertedBytes] = [8 * mib, 8, 1000];

export async function s3Writes(directory: string, sizes: S3WriteSizes, effort: Effort): Promise<string> {
  const title = '## S3: writes\n\n';
  const minio = await spawnMinio();
  if (minio === undefined) return `${title}${describeMissing('minio')}\n`;
  const [address, data] = [`127.0.0.1:${(await freePorts(1))[0]}`, join(directory, 'data')];
  const cairn = await spawnSecuredCairn(data, ['--listen', `s3=${address}`, '--s3-writes'], 'read,write,delete,admin');
  const { MINIO_ROOT_USER: accessKeyId = '', MINIO_ROOT_PASSWORD: secretAccessKey = '' } = minioVariables('');
  const ours = new S3Client(`http://${address}`, s3KeysOf(cairn.token));
  const theirs = new S3Client(minio.url, { accessKeyId, secretAccessKey });
  const agent = new Agent({ keepAlive: true });
  try {
    await theirs.send('files', { method: 'PUT' });
    const checkpointBytes = sizes.checkpointMebibytes * mib;
    const space = await secondCheckpoint(cairn, data, s3Put(ours, 'crc32'), checkpointBytes);
    const checkpoint = `a checkpoint of ${formatNumber(sizes.checkpointMebibytes)} MiB`;
    const jobs: Job[] = [
      { label: 'Put of 4 KiB', bytes: 4 * kib, count: sizes.smallCount, algorithm: 'crc32', ratioMax: 1.15 },
      { label: 'Put of 4 MiB', bytes: 4 * mib, count: sizes.mediumCount, algorithm: 'crc32', ratioMax: 1.15 },
      { label: checkpoint, bytes: checkpointBytes, count: 1, algorithm: 'crc32', ratioMax: 1.3 },
      { label: 'the same with CRC64NVME', bytes: checkpointBytes, count: 1, algorithm: 'crc64nvme' },
    ];
    const rows: string[] = [];
    for (const job of jobs) {
      const content = Buffer.allocUnsafe(job.bytes * job.count);
      const subject = (name: string, server: Subject['server'], put: Put): Subject => ({
        name,
        server,
        prepare: async () => void randomFillSync(content),
        async run() {
          const objectAt = (index: number) => content.subarray(index * job.bytes, (index + 1) * job.bytes);
          await concurrently(connectionsCount, job.count, (index) => put(randomUUID(), objectAt(index)));
          return job.count;
        },
      });
      const subjects = [
        subject('S3', cairn, s3Put(ours, job.algorithm)),
        subject('/files', cairn, filePut(cairn, agent)),
        subject('MinIO', minio, s3Put(theirs, job.algorithm)),
      ];
      const times = (await measure({ subjects }, effort)).map(({ microseconds }) => microseconds);
      const [s3 = 0, files = 0, peer = 0] = times;
      const besideFiles = job.ratioMax === undefined ? '' : formatLimit(s3 / files, job.ratioMax);
      const cells = [job.label, ...times.map(formatNumber), formatNumber(s3 / files), besideFiles];
      rows.push(`| ${[...cells, formatNumber(s3 / peer), formatLimit(s3 / peer, 1)].join(' | ')} |`);
    }
    return `${title}Cairn runs ${withToken}. Each S3 request has a signature, an unsigned payload and a CRC32, unless its row names another checksum. ${connectionsCount} connections send new random bytes. A checkpoint goes through S3 in parts of ${partBytes / mib} MiB, and to \`PUT /files\` in one request. Both servers sync.

| µs of CPU time | Cairn, S3 | \`PUT /files\` | MinIO | beside \`/files\` | budget | beside MinIO | budget |
|---|---:|---:|---:|---:|---|---:|---|
${rows.join('\n')}

A second checkpoint, with ${formatNumber(insertedBytes)} bytes inserted at its start, adds ${formatNumber(space.after)} % of its size to the data directory (budget: ${formatLimit(space.after, 1)}). That is after \`cairn gc\`. Until GC has deleted the chunks at the seams of its parts, it takes ${formatNumber(space.before)} %.
`;
  } finally {
    for (const client of [ours, theirs]) client.close();
    agent.destroy();
    await closeAll([cairn, minio]);
  }
}

/** The growth of the data directory in percent of a checkpoint, before and after GC. */
async function secondCheckpoint({ url, token }: SecuredCairn, data: string, put: Put, bytes: number) {
  const collect = async () => {
    await promisify(execFile)(process.execPath, [command, 'gc', '--server', url], { env: { CAIRN_TOKEN: token } });
    return bytesIn(data);
  };
  const content = randomFillSync(Buffer.allocUnsafe(insertedBytes + bytes));
  await put('checkpoint', content.subarray(insertedBytes));
  const first = await collect();
  await put('checkpoint', content);
  const percentOf = (size: number) => (100 * (size - first)) / bytes;
  return { before: percentOf(await bytesIn(data)), after: percentOf(await collect()) };
}

function s3Put(client: S3Client, algorithm: string): Put {
  const writer = new S3Writer(client);
  const header = `x-amz-checksum-${algorithm}`;
  const headersOf = async (body: Buffer) => ({
    'X-Amz-Content-Sha256': 'UNSIGNED-PAYLOAD',
    [header]: await checksumOf(algorithm, [body]),
  });
  const check = (response: S3Response) => {
    if (outcomeOf(response) !== '200') throw new Error(`a write has failed: ${response.text}`);
  };
  return async (key, content) => {
    if (content.length <= partBytes) return check(await writer.put(key, content, await headersOf(content)));
    const type = { 'x-amz-checksum-type': algorithm === 'crc32' ? 'COMPOSITE' : 'FULL_OBJECT' };
    const uploadId = await writer.begin(key, { 'x-amz-checksum-algorithm': algorithm.toUpperCase(), ...type });
    const parts: ListedPart[] = [];
    await concurrently(connectionsCount, Math.ceil(content.length / partBytes), async (index) => {
      const body = content.subarray(index * partBytes, (index + 1) * partBytes);
      const [headers, element] = [await headersOf(body), `Checksum${algorithm.toUpperCase()}`];
      const more = `<${element}>${headers[header]}</${element}>`;
      parts[index] = { more, ...(await writer.add(key, uploadId, index + 1, { body, headers })) };
    });
    check(await writer.complete(key, uploadId, parts, type));
  };
}

function filePut({ url, headers }: SecuredCairn, agent: Agent): Put {
  return (key, content) =>
    new Promise((resolve, reject) => {
      const sent = request(`${url}/files/${key}`, { method: 'PUT', agent, headers }, (response) => {
        if (response.statusCode !== 201) reject(new Error(`PUT /files has failed with ${response.statusCode}`));
        response.resume().on('end', resolve);
      });
      sent.on('error', reject).end(content);
    });
}
