// The public interfaces through which the operator test stores, reads and deletes. Each call makes one attempt, and
// throws unless the server gave a definite response.

import { createHash } from 'node:crypto';
import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { hashHex } from '../../src/base/digest.js';
import { exitCodes } from '../../src/cli/terminal/exit-codes.js';
import { digestBlob } from '../../src/lib/blake3/hasher.js';
import { type Endpoint, fetchFrom, runAt } from './endpoint.js';

/** What one write stores. */
export interface Content {
  /** Unique, and numeric, so that every interface accepts it as a name. */
  readonly name: string;
  readonly bytes: Uint8Array;
}

export interface PublicInterface {
  readonly name: string;
  /** A cache may evict what was stored here. */
  readonly isEvictable?: boolean;
  /** The item is content-addressed, so storing the same bytes through any interface resurrects it. */
  readonly isByContent?: boolean;
  /** Needs `--gateway`. */
  readonly gateway?: string;
  /** Returns the path or the argument by which the item is read. `scratch` is a directory for local files. */
  write(server: Endpoint, content: Content, scratch: string): Promise<string>;
  /** Returns undefined if the server reports that there is no such item. */
  read(server: Endpoint, handle: string): Promise<Uint8Array | undefined>;
  /**
   * `refused`: the item is still referenced. `released`: it may stay readable. Undefined if deletion is unsupported.
   */
  remove?(server: Endpoint, handle: string): Promise<'deleted' | 'refused' | 'released'>;
}

export const blake3Of = (bytes: Uint8Array) => hashHex(digestBlob(bytes).hash);
const sha256Of = (bytes: Uint8Array) => createHash('sha256').update(bytes).digest('hex');

async function request(server: Endpoint, path: string, init: RequestInit, expected: readonly number[] = []) {
  const response = await fetchFrom(server, path, { signal: AbortSignal.timeout(30_000), ...init });
  const body = Buffer.from(await response.arrayBuffer());
  if (response.ok || expected.includes(response.status)) return { status: response.status, body };
  throw new Error(`${init.method ?? 'GET'} ${server.url}${path}: ${response.status} ${body}`);
}

async function get(server: Endpoint, path: string): Promise<Uint8Array | undefined> {
  const { status, body } = await request(server, path, {}, [404, 410]);
  return status >= 400 ? undefined : body;
}

async function put(server: Endpoint, path: string, body: Uint8Array): Promise<string> {
  await request(server, path, { method: 'PUT', body });
  return path;
}

async function remove(server: Endpoint, path: string): Promise<'deleted' | 'refused'> {
  return (await request(server, path, { method: 'DELETE' }, [404, 409])).status === 409 ? 'refused' : 'deleted';
}

async function post(server: Endpoint, path: string, init: RequestInit = {}): Promise<Record<string, string>> {
  return JSON.parse(String((await request(server, path, { method: 'POST', ...init })).body)).data;
}

/** Undefined for "not found". */
async function command(
  server: Endpoint,
  args: readonly string[],
  input?: Uint8Array,
  program?: string,
): Promise<Buffer | undefined> {
  const { code, bytes, stderr } = await runAt(server, args, { input, program, ownProcess: program !== undefined });
  if (code === exitCodes.ok) return bytes;
  if (code === exitCodes.notFound && input === undefined) return undefined;
  throw new Error(`cairn ${args.join(' ')}: ${code} ${stderr}`);
}

async function removeBy(server: Endpoint, args: readonly string[]): Promise<'deleted'> {
  await command(server, args);
  return 'deleted';
}

const nothing = new Uint8Array(0);
const byPath = { read: get, remove };

export const interfaces: readonly PublicInterface[] = [
  {
    ...byPath,
    name: 'blob',
    isEvictable: true,
    isByContent: true,
    write: (server, { bytes }) => put(server, `/blobs/${blake3Of(bytes)}`, bytes),
  },
  {
    ...byPath,
    name: 'blob over RPC',
    isEvictable: true,
    isByContent: true,
    async write(server, { bytes }) {
      await command(server, ['put', '-'], bytes);
      return `/blobs/${blake3Of(bytes)}`;
    },
  },
  {
    ...byPath,
    name: 'file',
    async write(server, { name, bytes }) {
      const body = new FormData();
      body.set('file', new Blob([bytes as Uint8Array<ArrayBuffer>]), name);
      return `/api/v1/files/${(await post(server, '/api/v1/files', { body })).file_id}`;
    },
  },
  {
    ...byPath,
    name: 'upload',
    async write(server, { name, bytes }) {
      const body = JSON.stringify({ file_name: name, file_size: bytes.length });
      const session = await post(server, '/api/v1/uploads', { body, headers: { 'content-type': 'application/json' } });
      const path = `/api/v1/uploads/${session.upload_id}`;
      const half = bytes.length >> 1;
      await put(server, `${path}?offset=0`, bytes.subarray(0, half));
      await put(server, `${path}?offset=${half}`, bytes.subarray(half));
      return `/api/v1/files/${(await post(server, `${path}/complete`)).file_id}`;
    },
  },
  {
    name: 'tree',
    async write(server, { name, bytes }, scratch) {
      const directory = join(scratch, `tree-${name}`);
      await mkdir(directory, { recursive: true });
      await writeFile(join(directory, 'content'), bytes);
      // Today's command refuses a server without the guards of a sync.
      await command(server, ['sync', directory, '--name', `t${name}`, '--no-cache'], nothing, server.program);
      return `t${name}`;
    },
    read: (server, name) => get(server, `/trees/@${name}/content`),
    remove: (server, name) => removeBy(server, ['trees', 'rm', name, '--yes']),
  },
  {
    name: 'pin',
    async write(server, { name, bytes }) {
      await put(server, `/blobs/${blake3Of(bytes)}`, bytes);
      await command(server, ['pin', 'add', `p${name}`, blake3Of(bytes)], nothing);
      return `p${name}`;
    },
    async read(server, name) {
      const hex = /blake3:(\w+)/.exec(String(await command(server, ['pin', 'ls', name])))?.[1];
      return hex === undefined ? undefined : get(server, `/blobs/${hex}`);
    },
    remove: (server, name) => removeBy(server, ['pin', 'rm', name]),
  },
  {
    name: 'numbered file',
    async write(server, { name, bytes }) {
      await command(server, ['block', 'write', name, '--at', '0'], bytes);
      return name;
    },
    read: (server, name) => command(server, ['block', 'read', name]),
    remove: (server, name) => removeBy(server, ['block', 'rm', name]),
  },
  {
    name: 'stream',
    write: (server, { name, bytes }) => put(server, `/streams/s${name}`, bytes),
    read: get,
    remove: (server, path) => removeBy(server, ['stream', 'rm', path.slice('/streams/'.length)]),
  },
  {
    ...byPath,
    name: 'cache key',
    isEvictable: true,
    gateway: 'http',
    write: (server, { name, bytes }) => put(server, `/cache/ci/k${name}`, bytes),
  },
  {
    name: 'SHA-256 alias',
    isEvictable: true,
    isByContent: true,
    gateway: 'http',
    read: get,
    write: (server, { bytes }) => put(server, `/cache/ci/cas/${sha256Of(bytes)}`, bytes),
  },
  {
    name: 'git-lfs object',
    gateway: 'lfs',
    read: get,
    write: (server, { name, bytes }) => put(server, `/lfs/team/r${name}/objects/${sha256Of(bytes)}`, bytes),
    async remove(server, path) {
      await remove(server, path);
      return 'released';
    },
  },
];
