// Valid requests for every HTTP route, RPC and LMOF message, which refer to objects that exist on the server. The route
// fuzzer mutates them.

import { createHash } from 'node:crypto';
import { gzipSync } from 'node:zlib';
import { type DescMethod, ScalarType, toBinary, toJsonString } from '@bufbuild/protobuf';
import { encodeHeader } from '../../src/api/lmof/header.js';
import { type Action, messageTypes } from '../../src/api/lmof/message-types.js';
import { hashHex } from '../../src/base/digest.js';
import { envelopeOf } from '../../src/base/network/envelope.js';
import { encodeNode } from '../../src/format/tree/tree-node.js';
import * as lmof from '../../src/gen/cairn/lmof/v2/lmof_pb.js';
import { digestBlob } from '../../src/lib/blake3/hasher.js';
import { file, leaf } from '../support/content/trees.js';
import { formHeaders, formOf } from '../support/protocols/multipart.js';
import type { SeededRandom } from '../support/simulation/random.js';
import { mutateBytes } from './fuzzing.js';
import { type KnownValues, randomMessage } from './random-message.js';

export const blob = Buffer.from('the bytes of a blob');
export const treeNode = encodeNode(leaf(file('a/b.txt', blob.toString())));
const blobHash = digestBlob(blob).hash;
const treeHash = digestBlob(treeNode).hash;
const [hex, treeHex] = [hashHex(blobHash), hashHex(treeHash)];
const sha256 = createHash('sha256').update(blob).digest('hex');

/** Ids that the server has assigned. */
export interface Fixtures {
  readonly fileId: string;
  readonly manifest: string;
  readonly uploadId: string;
}

export interface Request {
  readonly method: string;
  readonly path: string;
  readonly headers: Readonly<Record<string, string>>;
  readonly body: Uint8Array;
  /** The response may never end. */
  readonly isEndless?: boolean;
}

type Body = Uint8Array | Record<string, unknown>;
type Sample = readonly [line: string, body?: Body | undefined, headers?: Record<string, string>];

/** Each path is that of a route, with `{name}` where the route has a parameter. */
export function httpSamples({ fileId, manifest }: Fixtures): readonly Sample[] {
  const lfs = { 'content-type': 'application/vnd.git-lfs+json' };
  const tus = { 'tus-resumable': '1.0.0' };
  const form = formOf({ name: 'fuzz/form', content: blob });
  const save = Buffer.from(`path=/blobs/${hex}&token=none&name=a`);
  const blobRoutes = ['/lfs/{repository...}/objects/{oid}', '/cache/{namespace}/{key...}', '/v1/cache/{hash}'];
  return [
    ...[
      '/',
      '/ui/{name}',
      '/docs/{name}',
      '/healthz',
      '/readyz',
      '/livez',
      '/metrics',
      '/api/v1/health',
      '/api/v1/openapi.json',
    ],
    ...[
      '/docs/{section}/{name}',
      '/metrics/history?minutes=60',
      '/blobs/{hash}',
      '/trees/{tree}.tar',
      '/trees/{tree}?depth=2',
      '/trees/{tree}/{path...}',
      '/streams/{key...}?from=0',
    ],
    ...['/v8/artifacts/status', '/api/v1/cluster/status', '/api/v1/raft/status', '/api/v1/nodes?status=online'],
    ...[
      '/api/v1/recovery/{task_id}',
      '/api/v1/rebalance/status',
      '/api/v1/tasks',
      '/api/v1/folders?prefix=fuzz/&after=fuzz/a',
    ],
    ...[
      '/api/v1/files?page=1&page_size=5&prefix=f',
      '/api/v1/files/{file_id}?version=1',
      '/api/v1/files/{file_id}/info',
      '/api/v1/deleted-files?prefix=fuzz/&page_size=1',
    ],
    ...['/api/v1/files/{file_id}/chunks?page=1', '/api/v1/files/{file_id}/versions', '/api/v1/uploads'],
    ...['/files/{name...}?version=1', '/api/v1/folders/archive?prefix=fuzz/&only=form'],
    ...['/trees/{tree}.tar?path=a&only=b.txt', '/api/v1/files/{file_id}/digest?keep_alive_after=1'],
    ...['/api/v1/uploads/{upload_id}', '/api/v1/uploads/{upload_id}/chunks'],
  ]
    .map((path): Sample => [`GET ${path}`])
    .concat(
      ['/ac', '/cas', '/{instance...}/ac', '/{instance...}/cas'].flatMap((path): Sample[] => [
        [`PUT ${path}/{hash}`, blob],
        [`GET ${path}/{hash}`],
      ]),
      [...blobRoutes, '/nx/{namespace...}/v1/cache/{hash}', '/v8/artifacts/{hash}?slug=web'].flatMap(
        (path): Sample[] => [
          [`PUT ${path}`, blob, { 'x-artifact-tag': 'tag', 'x-artifact-duration': '5' }],
          [`GET ${path}`],
          [`DELETE ${path}`],
        ],
      ),
      [
        ['GET /blobs/{hash}', undefined, { accept: 'application/vnd.cairn.slice', range: 'bytes=1-5' }],
        ['GET /blobs/{hash}', undefined, { range: 'bytes=1-2,5-', 'if-range': `"${hex}"` }],
        ['PUT /blobs/{hash}', blob],
        ['POST /blobs', blob],
        ['GET /status'],
        ['GET /links/{token}.tar'],
        ['GET /links/{token}/{path...}'],
        ['PUT /links/{token}', blob],
        ['DELETE /blobs/{hash}?force=true'],
        ['POST /save', save, { 'content-type': 'application/x-www-form-urlencoded' }],
        ['POST /streams/{key...}', blob, { 'content-type': 'video/webm' }],
        ['DELETE /streams/{key...}'],
        ['POST /lfs/{repository...}/objects/batch', { operation: 'upload', objects: [{ oid: sha256, size: 19 }] }, lfs],
        ['POST /lfs/{repository...}/locks/verify', { cursor: '0'.repeat(32), limit: 5 }, lfs],
        ['POST /lfs/{repository...}/locks', { path: 'a.psd' }, lfs],
        ['GET /lfs/{repository...}/locks?path=a.psd&limit=5'],
        ['POST /lfs/{repository...}/locks/{id}/unlock', { force: true }, lfs],
        ['PROPFIND /cache/{namespace}/{key...}', undefined, { depth: '0' }],
        ['MKCOL /cache/{namespace}/{key...}'],
        ['POST /v8/artifacts/events', {}],
        ['POST /v8/artifacts?slug=web', { hashes: [hex] }],
        ['POST /api/v1/files?if_exists=version', form, formHeaders],
        ['POST /api/v1/files', gzipSync(form), { ...formHeaders, 'content-encoding': 'gzip' }],
        ['DELETE /files/{name...}', undefined, { 'if-match': `"${hex}"` }],
        ['PUT /files/{name...}?if_exists=version', blob, { 'idempotency-key': 'key' }],
        ['POST /api/v1/files/batch', form, formHeaders],
        ['POST /api/v1/files/batch/download', { file_ids: [fileId, fileId] }],
        ['POST /api/v1/files/stored', { file_name: 'fuzz/stored', manifest, content_type: 'text/plain' }],
        ['POST /api/v1/files/{file_id}/versions/{version}/restore'],
        ['POST /api/v1/files/{file_id}/versions/prune', { keep_last: 2, dry_run: false }],
        ['POST /api/v1/deleted-files/restore', { file_name: 'fuzz/deleted', version: 1 }],
        ['DELETE /api/v1/deleted-files?file_name=fuzz/deleted'],
        ['POST /api/v1/files/{file_id}/rename', { file_name: 'fuzz/renamed' }],
        ['POST /api/v1/files/batch/digests', { files: [{ file_id: fileId, version: 1 }] }],
        ['POST /api/v1/folders/open', { tree: treeHex, prefix: 'opened/', overwrite: true }],
        ['POST /api/v1/folders/snapshot', { prefix: 'opened/', tree_name: 'snapshot' }],
        ['POST /api/v1/folders/move', { from: 'opened/', to: 'moved/' }],
        ['GET /trees/{tree}/', undefined, { accept: 'text/html' }],
        ['DELETE /api/v1/files/{file_id}'],
        ['POST /api/v1/uploads', { file_name: 'fuzz/upload', file_size: 19, chunk_size: 1024, content_type: 'a/b' }],
        ['POST /api/v1/uploads/check', { file_name: 'fuzz/upload', file_size: 19 }],
        ['PUT /api/v1/uploads/{upload_id}?offset=0', blob],
        ['POST /api/v1/uploads/{upload_id}/complete'],
        ['DELETE /api/v1/uploads/{upload_id}'],
        [
          'POST /api/v1/tus',
          undefined,
          { ...tus, 'upload-length': '19', 'upload-metadata': 'filename YQ==,filetype YS9i' },
        ],
        ['HEAD /api/v1/tus/{upload_id}', undefined, tus],
        [
          'PATCH /api/v1/tus/{upload_id}',
          blob,
          { ...tus, 'upload-offset': '0', 'content-type': 'application/offset+octet-stream' },
        ],
        ['DELETE /api/v1/tus/{upload_id}', undefined, tus],
        ['POST /api/v1/nodes/{node_id}/maintenance'],
        ['POST /api/v1/recovery/start', { chunk_ids: [`${fileId}_0`], priority: 'high' }],
        ['POST /api/v1/rebalance/start', { strategy: 'balance_by_capacity', max_migration_rate: 1000 }],
      ],
    );
}

export function httpRequest(random: SeededRandom, fixtures: Fixtures, [line, body, headers]: Sample): Request {
  const values: Record<string, string> = {
    hash: hex,
    tree: treeHex,
    oid: sha256,
    path: 'a/b.txt',
    name: 'README.md',
    version: '1',
    file_id: fixtures.fileId,
    upload_id: fixtures.uploadId,
    key: random.pick(['key', `cas/${sha256}`, `ac/${sha256}`]),
  };
  const [method, route] = line.split(' ') as [string, string];
  const isJson = body !== undefined && !(body instanceof Uint8Array);
  return {
    method,
    path: route.replace(/\{(\w+)\.*\}/g, (_, name: string) => values[name] ?? 'fuzz'),
    headers: { ...(isJson && { 'content-type': 'application/json' }), ...headers },
    body: isJson ? Buffer.from(JSON.stringify(withOddValue(random, body))) : (body ?? new Uint8Array(0)),
    isEndless: route.startsWith('/streams'),
  };
}

const oddValues = [
  null,
  true,
  -1,
  0,
  0.5,
  2 ** 53,
  1e308,
  '',
  'x'.repeat(5000),
  'a\r\nb',
  '\0',
  '\ud800',
  '😀',
  [],
  {},
  [[]],
];

function withOddValue(random: SeededRandom, object: Record<string, unknown>): Record<string, unknown> {
  if (random.chance(0.5)) return object;
  return { ...object, [random.pick([...Object.keys(object), '__proto__', 'other'])]: random.pick(oddValues) };
}

/** Excludes the names of the fuzzer's accounts and of the node, because a valid request could lock the fuzzer out. */
function knownValues({ fileId }: Fixtures, method: Pick<DescMethod, 'name'>): KnownValues {
  const digestPath = `blobs/${sha256}/${blob.length}`;
  const texts: Record<string, string> = {
    file_id: fileId,
    file_ids: fileId,
    path: 'a',
    name: 'fuzz',
    key: 'key',
    file_name: 'fuzz/file',
    page_token: '',
    resource_name: method.name === 'Read' ? digestPath : `uploads/1/${digestPath}`,
  };
  Object.assign(texts, { stream_key: 'fuzz', username: 'fuzz', password: 'a password', content_type: 'a/b' });
  return ({ name, message, scalar }) => {
    if (name === 'ino' || name === 'block_idx') return 1n;
    if (name === 'digest_function') return 0;
    if (name === 'average_bytes') return 16_384;
    if (name === 'base_start') return 0n;
    if (message?.typeName === 'zako.v1.digest.Digest') return { sizeBytes: BigInt(blob.length), blake3: blobHash };
    if (message?.name === 'Digest') return { sizeBytes: BigInt(blob.length), hash: sha256 };
    if (scalar === ScalarType.STRING) return texts[name];
    if (scalar !== ScalarType.BYTES) return undefined;
    if (name.endsWith('tree')) return treeHash;
    return /^(hash|after|keys|blob$)/.test(name) ? blobHash : blob;
  };
}

const contentTypes = ['grpc', 'grpc+json', 'grpc-web+proto', 'grpc-web-text', 'connect+proto', 'connect+json'];

/** The messages may be damaged inside their envelopes and their compression. */
export function rpcRequest(random: SeededRandom, fixtures: Fixtures, method: DescMethod): Request {
  const chosen = random.chance(0.4) ? 'grpc' : random.pick(contentTypes);
  const isBare = method.methodKind === 'unary' && chosen.startsWith('connect');
  const isGzip = random.chance(0.2);
  const takesMany = method.methodKind === 'client_streaming' || method.methodKind === 'bidi_streaming';
  const messages = Array.from({ length: takesMany ? random.between(1, 3) : 1 }, () => {
    const message = randomMessage(random, method.input, knownValues(fixtures, method));
    const bytes = chosen.endsWith('json') ? asJson(method, message) : toBinary(method.input, message);
    const sent = random.chance(0.15) ? mutateBytes(random, bytes) : bytes;
    const compressed = isGzip ? gzipSync(sent) : sent;
    return isBare ? compressed : envelopeOf(compressed, Number(isGzip));
  });
  const body = Buffer.concat(messages);
  const encodingHeader = chosen.startsWith('grpc') ? 'grpc-encoding' : `${isBare ? '' : 'connect-'}content-encoding`;
  return {
    method: 'POST',
    path: `/${method.parent.typeName}/${method.name}`,
    headers: {
      'content-type': `application/${isBare ? chosen.replace('connect+', '') : chosen}`,
      ...(isGzip && { [encodingHeader]: 'gzip' }),
    },
    body: chosen === 'grpc-web-text' ? Buffer.from(body.toString('base64')) : body,
    isEndless: method.methodKind === 'server_streaming' || method.methodKind === 'bidi_streaming',
  };
}

function asJson({ input }: DescMethod, message: Parameters<typeof toJsonString>[1]): Uint8Array {
  try {
    return Buffer.from(toJsonString(input, message));
  } catch {
    // JSON cannot represent some values, such as times after the year 9999.
    return Buffer.from('{}');
  }
}

const lmofSchemas = {
  UPLOAD: lmof.UploadRequestSchema,
  DOWNLOAD: lmof.DownloadRequestSchema,
  DELETE: lmof.DeleteRequestSchema,
  LIST: lmof.ListRequestSchema,
  HEARTBEAT: lmof.HeartbeatRequestSchema,
  AUTH: lmof.AuthRequestSchema,
} satisfies Record<Action, unknown>;

export function lmofMessage(version: number, action: Action, body: Uint8Array): Buffer {
  const type = messageTypes[`${action}_REQUEST`];
  return Buffer.concat([encodeHeader({ version, type, length: BigInt(body.length), requestId: 1n }), body]);
}

/** A message of any type in either version. Its body may be mutated, but its header is valid. */
export function lmofRequest(random: SeededRandom, fixtures: Fixtures): Buffer {
  const action = random.pick(Object.keys(lmofSchemas) as Action[]);
  const damaged = (bytes: Uint8Array) => (random.chance(0.3) ? mutateBytes(random, bytes) : bytes);
  if (random.chance(0.5)) {
    const file = { file_id: fixtures.fileId, file_name: 'fuzz/file', file_content: blob.toString('base64') };
    const data = { ...file, content_type: 'a/b', offset: 1, length: 5, page: 1, page_size: 5, prefix: 'f', token: 'x' };
    return lmofMessage(1, action, damaged(Buffer.from(JSON.stringify({ data: withOddValue(random, data) }))));
  }
  const known = knownValues(fixtures, { name: action });
  const schema = lmofSchemas[action];
  const values: KnownValues = (field) => (field.name === 'file_size' ? BigInt(blob.length) : known(field));
  const message = envelopeOf(toBinary(schema, randomMessage(random, schema, values))).subarray(1);
  return lmofMessage(2, action, damaged(action === 'UPLOAD' ? Buffer.concat([message, blob]) : message));
}
