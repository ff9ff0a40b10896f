// Starts MinIO on one disk, where it verifies checksums as Cairn does; undefined if it is not installed.

import { execFile } from 'node:child_process';
import { cp } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import aws4 from 'aws4';
import { minioVariables, startMinio } from '../../test/support/bucket/minio.js';
import { freePorts } from '../../test/support/network/free-ports.js';
import { type ServerProcess, spawnPeer } from '../processes.js';
import { findProgram } from '../programs.js';
import type { Certificate } from '../self-signed.js';

export interface MinioPeer extends ServerProcess {
  readonly directory: string;
  /** A presigned URL of an object. */
  urlFor(method: string, key: string): string;
}

export async function spawnMinio(): Promise<MinioPeer | undefined> {
  const program = findProgram('minio');
  if (program === undefined) return undefined;
  const { url, pid, directory, stop } = await startMinio(program);
  return peerOf({ url, pid: pid!, close: stop, kill: stop }, directory);
}

/** Serves a copy of another MinIO's objects with TLS, from `directory`. Requires curl. */
export async function spawnSecureCopy(plain: MinioPeer, directory: string, tls: Certificate): Promise<MinioPeer> {
  const [data, certificates] = [join(directory, 'data'), join(directory, 'certificates')];
  await cp(join(plain.directory, 'data'), data, { recursive: true, filter: (path) => !path.endsWith('.sys/tmp') });
  await cp(tls.cert, join(certificates, 'public.crt'));
  await cp(tls.key, join(certificates, 'private.key'));
  const host = `127.0.0.1:${(await freePorts(1))[0]}`;
  const args = ['server', '--quiet', '--address', host, '--certs-dir', certificates, data];
  const peer = peerOf((await spawnPeer('minio', args, `https://${host}`, minioVariables(directory)))!, directory);
  // It accepts connections before it serves objects.
  await promisify(execFile)('curl', ['-sSf', '--retry', '6', '--cacert', tls.cert, peer.urlFor('GET', '')]);
  return peer;
}

function peerOf(server: ServerProcess, directory: string): MinioPeer {
  const { url } = server;
  const variables = minioVariables(directory);
  const keys = { accessKeyId: variables.MINIO_ROOT_USER!, secretAccessKey: variables.MINIO_ROOT_PASSWORD! };
  const request = { host: new URL(url).host, service: 's3', region: 'us-east-1', signQuery: true };
  const urlFor = (method: string, key: string) =>
    url + aws4.sign({ ...request, method, path: `/cairn/${key}` }, keys).path;
  return { ...server, directory, urlFor };
}
