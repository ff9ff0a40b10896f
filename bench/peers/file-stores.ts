// Stores of named files behind one interface, each called over HTTP/1.1 by Node's client.

import { randomInt } from 'node:crypto';
import { Agent, type OutgoingHttpHeaders, request } from 'node:http';
import aws4 from 'aws4';
import { startMinio } from '../../test/support/bucket/minio.js';
import { freePorts } from '../../test/support/network/free-ports.js';
import { seaweedPortsCount, seaweedServer } from '../../tools/processes/engine-processes.js';
import { closeAll, type Measured } from '../processes.js';
import { findProgram } from '../programs.js';
import type { SecuredCairn } from '../secured-cairn.js';
import { startGarage } from './garage.js';

export interface FileStore {
  readonly name: string;
  readonly servers: readonly Measured[];
  /** Resolves when the file is durable. */
  put(name: string, bytes: Uint8Array): Promise<unknown>;
  /** Resolves with the length of the body. */
  get(name: string, headers?: OutgoingHttpHeaders): Promise<number>;
  /** Lists the first 100 files. */
  readonly list?: (prefix: string) => Promise<unknown>;
  /** Undefined unless a deletion is durable. */
  readonly remove?: (name: string) => Promise<unknown>;
  close(): Promise<void>;
}

interface Head {
  readonly host: string;
  readonly method: string;
  readonly path: string;
  readonly headers: OutgoingHttpHeaders;
}

/** An idle connection closes before any server would close it. */
const agent = new Agent({ keepAlive: true, timeout: 2000 });

/** The returned function calls one of the URLs at random, and resolves with the length of the response's body. */
function callerOf(urls: readonly string[], authorize: (head: Head) => OutgoingHttpHeaders) {
  return (method: string, path: string, headers: OutgoingHttpHeaders = {}, body?: Uint8Array) =>
    new Promise<number>((resolve, reject) => {
      const url = urls[randomInt(urls.length)]!;
      const head = { host: url.slice('http://'.length), method, path, headers };
      const sent = request(url + path, { method, agent, headers: authorize(head) }, (response) => {
        let length = 0;
        if (response.statusCode! >= 300) reject(new Error(`${method} ${url}${path}: ${response.statusCode}`));
        response.on('data', (piece) => {
          length += piece.length;
        });
        response.on('end', () => resolve(length)).on('error', reject);
      });
      sent.on('error', reject).end(body);
    });
}

export function cairnFiles(...servers: SecuredCairn[]): Required<FileStore> {
  const call = callerOf(
    servers.map(({ url }) => url),
    ({ headers }) => ({ ...headers, ...servers[0]!.headers }),
  );
  return {
    name: 'Cairn',
    servers,
    put: (name, bytes) => call('PUT', `/files/${name}`, {}, bytes),
    get: (name, headers) => call('GET', `/files/${name}`, headers),
    list: (prefix) => call('GET', `/api/v1/files?after=&page_size=100&prefix=${prefix}`),
    remove: (name) => call('DELETE', `/files/${name}`),
    close: () => closeAll(servers),
  };
}

/** Undefined if MinIO is not installed. */
export async function startMinioFiles(): Promise<FileStore | undefined> {
  const program = findProgram('minio');
  if (program === undefined) return undefined;
  const { url, pid, variables, stop } = await startMinio(program);
  const keys = { accessKeyId: variables.AWS_ACCESS_KEY_ID!, secretAccessKey: variables.AWS_SECRET_ACCESS_KEY! };
  return { name: 'MinIO', servers: [{ pid: pid! }], ...s3Calls([url], keys), close: stop };
}

/** Three replicas. Undefined if Garage is not installed. */
export async function startGarageFiles(directory: string): Promise<FileStore | undefined> {
  const program = findProgram('garage');
  if (program === undefined) return undefined;
  const { servers, keys } = await startGarage(program, directory, 3);
  const urls = servers.map(({ url }) => url);
  return { name: 'Garage', servers, ...s3Calls(urls, keys), close: () => closeAll(servers) };
}

/** Each request is signed, without a hash of its body. */
function s3Calls(urls: readonly string[], keys: aws4.Credentials): Omit<FileStore, 'name' | 'servers' | 'close'> {
  const scope = { service: 's3', region: 'us-east-1' };
  const call = callerOf(urls, (head) => {
    const headers = { ...head.headers, 'X-Amz-Content-Sha256': 'UNSIGNED-PAYLOAD' };
    return aws4.sign({ ...scope, ...head, headers }, keys).headers!;
  });
  return {
    put: (name, bytes) => call('PUT', `/cairn/${name}`, {}, bytes),
    get: (name, headers) => call('GET', `/cairn/${name}`, headers),
    list: (prefix) => call('GET', `/cairn?list-type=2&max-keys=100&prefix=${encodeURIComponent(prefix)}`),
    remove: (name) => call('DELETE', `/cairn/${name}`),
  };
}

/** Calls the filer, which is cheaper than the S3 gateway. Undefined if SeaweedFS is not installed. */
export async function startSeaweedFiles(directory: string): Promise<FileStore | undefined> {
  const program = findProgram('weed');
  if (program === undefined) return undefined;
  const ports = await freePorts(seaweedPortsCount);
  const server = await seaweedServer(program, directory, ports);
  await server.start();
  const [, , , filer] = ports;
  const call = callerOf([`http://127.0.0.1:${filer}`], ({ headers }) => headers);
  return {
    name: 'SeaweedFS',
    servers: [{ pid: server.pid! }],
    put: (name, bytes) => call('PUT', `/files/${name}?fsync=true`, {}, bytes),
    get: (name, headers) => call('GET', `/files/${name}`, headers),
    close: server.kill,
  };
}
