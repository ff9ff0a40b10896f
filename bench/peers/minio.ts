// Starts MinIO on one disk, where it verifies checksums as Cairn does; undefined if it is not installed.

import aws4 from 'aws4';
import { startMinio } from '../../test/support/minio.js';
import type { ServerProcess } from '../processes.js';
import { findProgram } from '../programs.js';

export interface MinioPeer extends ServerProcess {
  readonly directory: string;
  /** A presigned URL of an object. */
  urlFor(method: 'GET' | 'PUT', key: string): string;
}

export async function spawnMinio(): Promise<MinioPeer | undefined> {
  const program = findProgram('minio');
  if (program === undefined) return undefined;
  const { url, pid, directory, variables, stop } = await startMinio(program);
  const keys = { accessKeyId: variables.AWS_ACCESS_KEY_ID!, secretAccessKey: variables.AWS_SECRET_ACCESS_KEY! };
  const request = { host: new URL(url).host, service: 's3', region: 'us-east-1', signQuery: true };
  const urlFor = (method: string, key: string) =>
    url + aws4.sign({ ...request, method, path: `/cairn/${key}` }, keys).path;
  return { url, pid: pid!, directory, urlFor, close: stop, kill: stop };
}
