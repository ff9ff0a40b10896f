// MinIO as a child process on loopback, without its console, update check or telemetry.

import { mkdtemp } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import aws4 from 'aws4';
import { seaweedVariables } from '../../../tools/processes/engine-processes.js';
import { localProcess } from '../../../tools/processes/local-process.js';
import { freePorts } from '../network/free-ports.js';
import { findProgram } from '../runner/find-program.js';
import { type Seaweed, testBucket } from './seaweedfs.js';

/** The program's path; undefined where it is not installed. */
export const minioProgram: string | undefined = findProgram('minio');

/** It has the same bucket and credentials as SeaweedFS, and the KMS key `test`. */
export interface Minio extends Seaweed {
  readonly directory: string;
  /** Sends a request as the administrator. */
  send(request: { method: string; path: string; service?: string; body?: string }): Promise<Response>;
}

export function minioVariables(home: string): Record<string, string> {
  const { AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY } = seaweedVariables('');
  return {
    HOME: home,
    MINIO_ROOT_USER: AWS_ACCESS_KEY_ID,
    MINIO_ROOT_PASSWORD: AWS_SECRET_ACCESS_KEY,
    MINIO_KMS_SECRET_KEY: `test:${Buffer.alloc(32, 1).toString('base64')}`,
    MINIO_BROWSER: 'off',
    MINIO_UPDATE: 'off',
    MINIO_CALLHOME_ENABLE: 'off',
    // Allows the data on the root disk, and preallocates less memory.
    MINIO_CI_CD: 'on',
  };
}

/** Resolves when it serves. */
export async function startMinio(program: string): Promise<Minio> {
  const directory = await mkdtemp(join(tmpdir(), 'cairn-minio-'));
  const host = `127.0.0.1:${(await freePorts(1))[0]}`;
  const url = `http://${host}`;
  const { AWS_ACCESS_KEY_ID: accessKeyId, AWS_SECRET_ACCESS_KEY: secretAccessKey } = seaweedVariables(url);
  const send: Minio['send'] = (request) => {
    const { headers } = aws4.sign(
      { host, service: 's3', region: 'us-east-1', ...request },
      { accessKeyId, secretAccessKey },
    );
    return fetch(url + request.path, { ...request, headers: headers as Record<string, string> });
  };
  const server = localProcess({
    url,
    command: [program, 'server', '--quiet', '--address', host, join(directory, 'data')],
    variables: minioVariables(directory),
    isServing: async () => [200, 409].includes((await send({ method: 'PUT', path: '/cairn' })).status),
  });
  await server.start();
  return { ...testBucket(server, directory), directory, send };
}
