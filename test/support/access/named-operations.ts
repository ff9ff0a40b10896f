// Every operation on a name, by the RPC, route or LMOF message that carries it. An admin first creates what the operation
// needs under a name; the operation then resolves to whether the caller got through.

import { createHash } from 'node:crypto';
import { connect } from 'node:net';
import { Readable } from 'node:stream';
import { type Client, Code, ConnectError } from '@connectrpc/connect';
import type { DataOperation } from '../../../src/api/auth/grants.js';
import type { Action } from '../../../src/api/lmof/message-types.js';
import { hashHex } from '../../../src/base/digest.js';
import { errorCode } from '../../../src/base/errors.js';
import { encodeNode } from '../../../src/format/tree/tree-node.js';
import { ActionCache } from '../../../src/gen/build/bazel/remote/execution/v2/remote_execution_pb.js';
import { AccessService } from '../../../src/gen/cairn/v1/access_service_pb.js';
import { CacheService } from '../../../src/gen/cairn/v1/cache_service_pb.js';
import { DeltaService } from '../../../src/gen/cairn/v1/delta_service_pb.js';
import { EventKind, EventService } from '../../../src/gen/cairn/v1/event_service_pb.js';
import { FileService } from '../../../src/gen/cairn/v1/file_service_pb.js';
import { RetentionService } from '../../../src/gen/cairn/v1/retention_service_pb.js';
import { StreamService } from '../../../src/gen/cairn/v1/stream_service_pb.js';
import { TierService } from '../../../src/gen/cairn/v1/tier_service_pb.js';
import { TreeService } from '../../../src/gen/cairn/v1/tree_service_pb.js';
import { digestBlob } from '../../../src/lib/blake3/hasher.js';
import { encodeCacheKey, recordKeyOf } from '../../../src/names/cache-key/cache-key.js';
import { file, leaf } from '../content/trees.js';
import { LmofClient } from '../protocols/lmof-client.js';
import { formHeaders, formOf } from '../protocols/multipart.js';
import type { S3Response } from '../protocols/s3-client.js';
import type { S3Writer } from '../protocols/s3-writer.js';
import { s3Ok } from './s3-refusal.js';
import type { RawResponse, TeamCaller } from './teams.js';

export const content = 'the content';
export const treeNode = encodeNode(leaf(file('a.txt', content)));
const blob = digestBlob(Buffer.from(content));
const tree = digestBlob(treeNode).hash;
const oid = createHash('sha256').update(content).digest('hex');
export const actionDigest = { hash: oid, sizeBytes: 1n };
export const tus = { 'tus-resumable': '1.0.0' };
export const lfs = { 'content-type': 'application/vnd.git-lfs+json' };
const encoded = encodeURIComponent;

type Create = (root: TeamCaller, name: string) => Promise<string>;
type Attempt = (caller: TeamCaller, name: string, id: string) => Promise<boolean>;

export interface NamedOperation {
  readonly rule: string;
  readonly operation: DataOperation;
  /** Resolves to the id of what it has created. */
  readonly create: Create;
  readonly attempt: Attempt;
}

/** Throws for a status that is neither a success nor a refusal. What the caller may not see can also be missing. */
function passed({ status, text }: RawResponse, mayHide = false): boolean {
  if (status < 400 || status === 401 || status === 403 || (mayHide && status === 404)) return status < 400;
  throw new Error(`${status}: ${text}`);
}

/** For RPCs. Resolves to the call's own result if that is a boolean. */
async function allowed(call: Promise<unknown>, mayHide = false): Promise<boolean> {
  try {
    return (await call) !== false;
  } catch (error) {
    const refusals = [Code.PermissionDenied, Code.Unauthenticated, ...(mayHide ? [Code.NotFound] : [])];
    if (error instanceof ConnectError && refusals.includes(error.code)) return false;
    throw error;
  }
}

export async function* messages<T>(...all: T[]): AsyncGenerator<T> {
  yield* all;
}

export async function textOf(responses: Promise<unknown> | AsyncIterable<unknown>): Promise<string> {
  const all: unknown[] = [];
  for await (const response of responses instanceof Promise ? [responses] : responses) all.push(response);
  return JSON.stringify(all, (_, value) => (typeof value === 'bigint' ? `${value}` : value));
}

const mentions = (responses: Promise<unknown> | AsyncIterable<unknown>, text: string) =>
  allowed(textOf(responses).then((all) => all.includes(text)));

export async function lmof(caller: TeamCaller, action: Action, data: object): Promise<string | undefined> {
  const client = new LmofClient(connect(Number(new URL(caller.url).port), '127.0.0.1'));
  if (caller.token) {
    client.sendJson('AUTH', 1n, { token: caller.token });
    await client.receiveJson();
  }
  if (caller.beforeBody === undefined) client.sendJson(action, 2n, data);
  else if (!(await client.sendJsonLate(action, 2n, data, caller.beforeBody))) return undefined;
  const { type, text } = await client.receiveJson();
  client.stream.destroy();
  caller.probe?.onResponse(Buffer.from(text));
  if (type === `${action}_RESPONSE` && !/"code":[1-9]/.test(text)) return text;
  if (/lacks the|only an admin|requires credentials|not found|does not exist/i.test(text)) return undefined;
  throw new Error(text);
}

export async function created(response: Promise<RawResponse>, field?: string): Promise<string> {
  const { status, text } = await response;
  if (status >= 300) throw new Error(`${status}: ${text}`);
  return field === undefined ? '' : new RegExp(`"${field}":"([^"]*)"`).exec(text)![1]!;
}

const form = (name: string) => formOf({ name, content: Buffer.from(content) });
export const nothing: Create = async () => '';
export const aFile: Create = (root, name) =>
  created(root.http('POST /api/v1/files', form(name), formHeaders), 'file_id');
export const aFolder: Create = (root, name) => aFile(root, `${name}/a.txt`);
const aManifest: Create = async (root) =>
  created(root.http(`GET /api/v1/files/${await aFile(root, 'other')}/info`), 'manifest');
const session = (name: string, size: number) => ({ file_name: name, file_size: size });
export const anUpload: Create = (root, name) =>
  created(root.http('POST /api/v1/uploads', session(name, content.length)), 'upload_id');
const anEmptyUpload: Create = (root, name) => created(root.http('POST /api/v1/uploads', session(name, 0)), 'upload_id');
export const aTree: Create = (root, name) =>
  root
    .rpc(TreeService)
    .setNamedTree({ name, tree })
    .then(() => '');
const anEntry: Create = (root, name) =>
  root
    .rpc(CacheService)
    .saveEntry({ key: `${name}/key`, tree, treeSizeBytes: treeNode.length })
    .then(() => '');
export const aPin: Create = (root, name) =>
  root
    .rpc(RetentionService)
    .addPin({ name, hash: blob.hash })
    .then(() => '');
export const aStream: Create = (root, name) => created(root.http(`PUT /streams/${encoded(name)}`, content));
const aResult: Create = (root, name) =>
  root
    .rpc(ActionCache)
    .updateActionResult({ instanceName: name, actionDigest, actionResult: { stdoutRaw: Uint8Array.of(1) } })
    .then(() => '');
export const aValue =
  (path: (name: string) => string): Create =>
  (root, name) =>
    created(root.http(`PUT ${path(name)}`, content));
const aLock: Create = (root, name) => created(root.http(`POST /lfs/${name}/locks`, { path: 'a' }, lfs), 'id');
/** Resolves to the position before the event of a new file. */
export const anEvent: Create = async (root, name) => {
  const stopping = new AbortController();
  const watch = root.rpc(EventService).watchEvents({}, stopping)[Symbol.asyncIterator]();
  const { afterEventId } = (await watch.next()).value;
  stopping.abort();
  const fileId = await aFile(root, name);
  await root.http(`DELETE /api/v1/files/${fileId}`);
  // Every caller can see this one, and so knows that it has had all events before it.
  await aFile(root, `open/end of ${fileId}`);
  return `${afterEventId} ${fileId}`;
};

/** Whether the events of both the creation and the deletion arrive. Throws if only one does. */
export async function seesEvents(
  id: string,
  open: (afterEventId: string, signal: AbortSignal) => AsyncIterable<unknown>,
) {
  const [afterEventId, fileId] = id.split(' ') as [string, string];
  const stopping = new AbortController();
  let count = 0;
  try {
    for await (const response of open(afterEventId, stopping.signal)) {
      const text = await textOf(Promise.resolve(response));
      if (text.includes(`end of ${fileId}`)) break;
      if (text.includes(fileId)) count++;
    }
  } finally {
    stopping.abort();
  }
  if (count === 1) throw new Error('only one of two events arrived');
  return count > 0;
}

export const cachePath = (name: string) => `/cache/${name}/key`;
export const turboPath = (name: string) => `/v8/artifacts/key?slug=${encoded(name)}`;
export const nxPath = (name: string) => `/nx/${name}/v1/cache/key`;
const lfsPath = (name: string) => `/lfs/${name}/objects/${oid}`;
export const turboKey = (name: string) => ({ namespace: `turbo/${name}`, key: 'key' });

export type Row = readonly [rule: string, operation: DataOperation, create: Create, attempt: Attempt];

/** A request to the route, with its placeholders filled in. `{name}` in a body stands for the name. */
function route(
  rule: string,
  operation: DataOperation,
  create: Create,
  body?: string | object,
  headers = {},
  query = '',
): Row {
  const attempt: Attempt = async (caller, name, id) => {
    const values: Record<string, string> = {
      '{repository...}': name,
      '{namespace...}': name,
      '{namespace}/{key...}': `${name}/key`,
      '{key...}': encoded(name),
      '{name...}': encoded(name),
      '{tree}': `@${encoded(name)}`,
      '{path...}': 'a.txt',
      '{hash}': 'key',
      '{oid}': oid,
      '{version}': '1',
    };
    const path = rule.replace(/\{namespace\}\/\{key\.\.\.\}|\{.*?\}/g, (placeholder) => values[placeholder] ?? id);
    const filled = (text: string) => text.replaceAll('{name}', name).replace('{id}', id);
    const sent = typeof body === 'object' ? JSON.parse(filled(JSON.stringify(body))) : body;
    const response = await caller.http(path + query.replace('{name}', encoded(name)), sent, headers);
    return passed(response, /\{(file|upload)_id\}/.test(rule));
  };
  return [rule, operation, create, attempt];
}

/** A request whose response lists the name, or leaves it out. */
function listing(rule: string, create: Create, query: (name: string) => string): Row {
  const attempt: Attempt = async (caller, name) => {
    const response = await caller.http(rule + query(name));
    return passed(response) && response.text.includes(`${name}"`);
  };
  return [rule, 'read', create, attempt];
}

/** Pages through a listing RPC. */
async function listsName(
  list: (page: { pageSize: number; pageToken: string }) => Promise<{ nextPageToken: string }>,
  name: string,
) {
  for (let pageToken = ''; ;) {
    const page = await list({ pageSize: 7, pageToken });
    if ((await textOf(Promise.resolve(page))).includes(`"${name}"`)) return true;
    pageToken = page.nextPageToken;
    if (pageToken === '') return false;
  }
}

function fileRpc(
  method: string,
  operation: DataOperation,
  create: Create,
  call: (files: Client<typeof FileService>, name: string, id: string) => Promise<unknown>,
): Row {
  const mayHide = create === anUpload || create === anEmptyUpload;
  const attempt: Attempt = (caller, name, id) => allowed(call(caller.rpc(FileService), name, id), mayHide);
  return [`${FileService.typeName}/${method}`, operation, create, attempt];
}

const tusCreation = (rule: string): Row => [
  rule,
  'write',
  nothing,
  async (caller, name) =>
    passed(await caller.http(rule, '', { ...tus, 'upload-length': '5', 'upload-metadata': `filename ${btoa(name)}` })),
];
const tusPart = { ...tus, 'upload-offset': '0', 'content-type': 'application/offset+octet-stream' };
const subscription = (afterEventId: string) =>
  ({ payload: { case: 'subscribe', value: { afterEventId, kinds: Array.of(EventKind.FILE) } } }) as const;

function s3Rows(bucket: string, create: Create, keyOf: (name: string) => string): Row[] {
  const read =
    (method: string, query = {}): Attempt =>
    async (caller, name) =>
      passed(await caller.s3(`${bucket}/${keyOf(name)}`, { method, query }));
  const list =
    (query: Record<string, string>): Attempt =>
    async (caller, name) => {
      const response = await caller.s3(bucket, { query: { prefix: name, ...query } });
      return passed(response) && response.text.includes(`<Key>${keyOf(name)}</Key>`);
    };
  return [
    [`S3 GetObject in ${bucket}`, 'read', create, read('GET')],
    [`S3 HeadObject in ${bucket}`, 'read', create, read('HEAD')],
    [`S3 ListObjects in ${bucket}`, 'read', create, list({})],
    [`S3 ListObjectsV2 in ${bucket}`, 'read', create, list({ 'list-type': '2' })],
    [`S3 ListObjectVersions in ${bucket}`, 'read', create, list({ versions: '' })],
    [`S3 GetObjectTagging in ${bucket}`, 'read', create, read('GET', { tagging: '' })],
  ];
}

/** Resolves to the upload's id and the ETag of its only part. */
export async function aMultipartUpload({ s3Writer }: TeamCaller, name: string, body: string | Buffer = content) {
  const uploadId = await s3Writer.begin(name);
  return `${uploadId} ${(await s3Writer.add(name, uploadId, 1, { body })).etag}`;
}

export const aDeletedFile: Create = async (root, name) => {
  await aFile(root, name);
  await aFile(root, name);
  return created(root.http(`DELETE /files/${encoded(name)}`));
};

const aSource: Create = (root) => aFile(root, 'open/source');

function s3Write(
  call: string,
  operation: DataOperation,
  create: Create,
  send: (s3: S3Writer, name: string, uploadId: string, etag: string) => Promise<S3Response>,
): Row {
  const attempt: Attempt = (caller, name, id) =>
    s3Ok(send(caller.s3Writer, name, ...(id.split(' ') as [string, string]))).then(
      () => true,
      (error) => (['unauthenticated', 'permission_denied'].includes(errorCode(error)) ? false : Promise.reject(error)),
    );
  return [`S3 ${call}`, operation, create, attempt];
}

const rows: readonly Row[] = [
  // Files and uploads.
  [
    'POST /api/v1/files',
    'write',
    nothing,
    async (caller, name) => passed(await caller.http('POST /api/v1/files', form(name), formHeaders)),
  ],
  [
    'POST /api/v1/files/batch',
    'write',
    nothing,
    async (caller, name) =>
      (await caller.http('POST /api/v1/files/batch', form(name), formHeaders)).text.includes('"succeeded":1'),
  ],
  [
    'POST /api/v1/files/batch/download',
    'read',
    aFile,
    async (caller, _, id) =>
      (await caller.http('POST /api/v1/files/batch/download', { file_ids: [id] })).text.includes(content),
  ],
  route('POST /api/v1/files/stored', 'write', aManifest, { file_name: '{name}', manifest: '{id}' }),
  listing('GET /api/v1/files', aFile, (name) => `?prefix=${encoded(name)}`),
  listing('GET /api/v1/folders', aFile, (name) => `?prefix=${encoded(name)}`),
  ...['', '/info', '/chunks', '/versions', '/digest'].map((rest) =>
    route(`GET /api/v1/files/{file_id}${rest}`, 'read', aFile),
  ),
  route('POST /api/v1/files/{file_id}/versions/{version}/restore', 'write', aFile),
  route('POST /api/v1/files/{file_id}/versions/prune', 'delete', aFile, { keep_last: 1 }),
  route('DELETE /api/v1/files/{file_id}', 'delete', aFile),
  listing('GET /api/v1/deleted-files', aDeletedFile, (name) => `?prefix=${encoded(name)}`),
  listing('GET /api/v1/deleted-files', aDeletedFile, (name) => `?file_name=${encoded(name)}`),
  route('POST /api/v1/deleted-files/restore', 'write', aDeletedFile, { file_name: '{name}' }),
  route('DELETE /api/v1/deleted-files', 'delete', aDeletedFile, undefined, {}, '?file_name={name}'),
  route('GET /files/{name...}', 'read', aFile),
  route('PUT /files/{name...}', 'write', nothing, { any: 'content' }),
  route('PUT /files/{name...}', 'write', aFile, { any: 'content' }, { 'if-match': '*' }),
  route('DELETE /files/{name...}', 'delete', aFile),
  route('DELETE /files/{name...}', 'delete', aFile, undefined, { 'if-match': '*' }),
  route('POST /api/v1/files/{file_id}/rename', 'delete', aFile, { file_name: '{name}.new' }),
  [
    'POST /api/v1/files/batch/digests',
    'read',
    aFile,
    async (caller, _, id) =>
      (await caller.http('POST /api/v1/files/batch/digests', { files: [{ file_id: id }] })).text.includes('blake3:'),
  ],
  route('GET /api/v1/folders/archive', 'read', aFolder, undefined, {}, '?prefix={name}/'),
  route('POST /api/v1/folders/move', 'delete', aFolder, { from: '{name}/', to: '{name}.new/' }),
  route('POST /api/v1/folders/snapshot', 'write', aFolder, { prefix: '{name}/', tree_name: '{name}' }),
  route('POST /api/v1/folders/open', 'write', nothing, { tree: hashHex(tree), prefix: '{name}/' }),
  route('POST /api/v1/uploads', 'write', nothing, session('{name}', 5)),
  route('POST /api/v1/uploads/check', 'write', nothing, session('{name}', 5)),
  [
    'cairn.v1.AccessService/CreateLink',
    'write',
    nothing,
    (caller, name) =>
      allowed(
        caller.rpc(AccessService).createLink({ target: { case: 'uploadFile', value: { name } }, expiresIn: 60n }),
      ),
  ],
  listing('GET /api/v1/uploads', anUpload, () => '?page_size=100'),
  route('GET /api/v1/uploads/{upload_id}', 'read', anUpload),
  route('GET /api/v1/uploads/{upload_id}/chunks', 'read', anUpload),
  route('PUT /api/v1/uploads/{upload_id}', 'write', anUpload, content, {}, '?offset=0'),
  route('POST /api/v1/uploads/{upload_id}/complete', 'write', anEmptyUpload),
  route('DELETE /api/v1/uploads/{upload_id}', 'write', anUpload),
  fileRpc('GetFile', 'read', aFile, (files, name) => files.getFile({ name })),
  fileRpc('ListFolder', 'read', aFolder, (files, name) => mentions(files.listFolder({ folder: `${name}/` }), 'a.txt')),
  fileRpc('ListFileVersions', 'read', aFile, (files, name) => files.listFileVersions({ name })),
  fileRpc('ReadFile', 'read', aFile, (files, name) => textOf(files.readFile({ name }))),
  fileRpc('WriteFile', 'write', nothing, (files, name) => files.writeFile({ name })),
  fileRpc('CopyFile', 'write', aSource, (files, newName) => files.copyFile({ name: 'open/source', newName })),
  fileRpc('RenameFile', 'delete', aFile, (files, name) => files.renameFile({ name, newName: `${name}.new` })),
  fileRpc('DeleteFile', 'delete', aFile, (files, name) => files.deleteFile({ name })),
  fileRpc('CreateFileUpload', 'write', nothing, (files, name) => files.createFileUpload({ name })),
  fileRpc('UploadFilePart', 'write', anUpload, (files, _, uploadId) =>
    files.uploadFilePart({ uploadId, data: Buffer.from(content) }),
  ),
  fileRpc('GetFileUpload', 'read', anUpload, (files, _, uploadId) => files.getFileUpload({ uploadId })),
  fileRpc('CompleteFileUpload', 'write', anEmptyUpload, (files, _, uploadId) => files.completeFileUpload({ uploadId })),
  fileRpc('AbortFileUpload', 'write', anUpload, (files, _, uploadId) => files.abortFileUpload({ uploadId })),
  tusCreation('POST /api/v1/tus'),
  tusCreation('POST /api/v1/tus/'),
  [
    'GET /api/v1/tus/{upload_id}',
    'read',
    anUpload,
    async (caller, _, id) => passed(await caller.http(`HEAD /api/v1/tus/${id}`, undefined, tus), true),
  ],
  route('PATCH /api/v1/tus/{upload_id}', 'write', anUpload, content, tusPart),
  route('POST /api/v1/tus/{upload_id}', 'write', anUpload, content, { ...tusPart, 'x-http-method-override': 'PATCH' }),
  route('DELETE /api/v1/tus/{upload_id}', 'write', anUpload, undefined, tus),
  [
    'LMOF UPLOAD',
    'write',
    nothing,
    async (caller, name) => !!(await lmof(caller, 'UPLOAD', { file_name: name, file_content: btoa(content) })),
  ],
  ['LMOF DOWNLOAD', 'read', aFile, async (caller, _, id) => !!(await lmof(caller, 'DOWNLOAD', { file_id: id }))],
  ['LMOF DELETE', 'delete', aFile, async (caller, _, id) => !!(await lmof(caller, 'DELETE', { file_id: id }))],
  [
    'LMOF LIST',
    'read',
    aFile,
    async (caller, name, id) => !!(await lmof(caller, 'LIST', { prefix: name }))?.includes(id),
  ],
  [
    'cairn.v1.EventService/BatchGetFiles',
    'read',
    aFile,
    (caller, _, id) => mentions(caller.rpc(EventService).batchGetFiles({ fileIds: [id] }), id),
  ],
  [
    'cairn.v1.EventService/WatchEvents',
    'read',
    anEvent,
    (caller, _, id) =>
      allowed(
        seesEvents(id, (afterEventId, signal) => caller.rpc(EventService).watchEvents({ afterEventId }, { signal })),
      ),
  ],
  [
    'cairn.v1.EventService/MessageStream',
    'read',
    anEvent,
    (caller, _, id) =>
      allowed(
        seesEvents(id, (afterEventId, signal) => {
          async function* requests() {
            yield subscription(afterEventId);
            if (!signal.aborted) await new Promise((resolve) => signal.addEventListener('abort', resolve));
          }
          return caller.rpc(EventService).messageStream(requests(), { signal });
        }),
      ),
  ],
  [
    'cairn.v1.DeltaService/Assemble',
    'write',
    nothing,
    (caller, name) => {
      const header = {
        digest: { blake3: blob.hash, sizeBytes: BigInt(blob.size) },
        base: { kind: { case: 'blob', value: blob.hash } },
        file: { name },
      } as const;
      const steps = [{ baseStart: 0n, length: BigInt(blob.size) }];
      return allowed(textOf(caller.rpc(DeltaService).assemble(messages<object>({ header }, { steps }))));
    },
  ],
  [
    'cairn.v1.AccessService/CreateLink',
    'read',
    aFile,
    (caller, _, id) =>
      allowed(
        caller.rpc(AccessService).createLink({ target: { case: 'file', value: { name: id } }, expiresIn: 9n }),
        true,
      ),
  ],
  [
    'cairn.v1.RetentionService/MeasureNames',
    'read',
    aFile,
    (caller, name) => mentions(caller.rpc(RetentionService).measureNames({}), `"${name}"`),
  ],
  // Trees and pins.
  ...['.tar', '', '/{path...}'].map((rest) => route(`GET /trees/{tree}${rest}`, 'read', aTree)),
  ['cairn.v1.TreeService/SetNamedTree', 'write', nothing, (caller, name) => allowed(aTree(caller, name))],
  [
    'cairn.v1.TreeService/EditNamedTree',
    'write',
    aTree,
    (caller, name) => allowed(caller.rpc(TreeService).editNamedTree({ name, path: 'folder', sourceTree: tree })),
  ],
  [
    'cairn.v1.TreeService/CheckTreeQuota',
    'write',
    nothing,
    (caller, name) => allowed(caller.rpc(TreeService).checkTreeQuota({ name })),
  ],
  [
    'cairn.v1.TreeService/GetNamedTree',
    'read',
    aTree,
    (caller, name) => allowed(caller.rpc(TreeService).getNamedTree({ name: `${name}@1` })),
  ],
  [
    'cairn.v1.TreeService/ListNamedTrees',
    'read',
    aTree,
    (caller, name) => allowed(listsName(caller.rpc(TreeService).listNamedTrees, name)),
  ],
  [
    'cairn.v1.TreeService/ListTreeVersions',
    'read',
    aTree,
    (caller, name) => allowed(caller.rpc(TreeService).listTreeVersions({ name })),
  ],
  [
    'cairn.v1.TreeService/DeleteNamedTree',
    'delete',
    aTree,
    (caller, name) => allowed(caller.rpc(TreeService).deleteNamedTree({ name })),
  ],
  [
    'cairn.v1.TreeService/PruneNamedTree',
    'delete',
    aTree,
    (caller, name) => allowed(caller.rpc(TreeService).pruneNamedTree({ name, keepLast: 1n })),
  ],
  [
    'cairn.v1.AccessService/CreateLink',
    'read',
    aTree,
    (caller, name) =>
      allowed(caller.rpc(AccessService).createLink({ target: { case: 'treeName', value: name }, expiresIn: 9n })),
  ],
  [
    'cairn.v1.AccessService/CreateLink',
    'read',
    aTree,
    (caller, treeName) =>
      allowed(
        caller
          .rpc(AccessService)
          .createLink({ target: { case: 'treeFile', value: { treeName, path: 'a.txt' } }, expiresIn: 9n }),
      ),
  ],
  ['cairn.v1.RetentionService/AddPin', 'write', nothing, (caller, name) => allowed(aPin(caller, name))],
  [
    'cairn.v1.RetentionService/ListPins',
    'read',
    aPin,
    (caller, name) => allowed(listsName(caller.rpc(RetentionService).listPins, name)),
  ],
  [
    'cairn.v1.RetentionService/RemovePins',
    'delete',
    aPin,
    (caller, name) => allowed(caller.rpc(RetentionService).removePins({ name })),
  ],
  [
    'cairn.v1.RetentionService/ExplainBlob',
    'read',
    (root, name) => created(root.http('POST /api/v1/files', formOf({ name, content: Buffer.from(name) }), formHeaders)),
    (caller, name) =>
      mentions(caller.rpc(RetentionService).explainBlob({ hash: digestBlob(Buffer.from(name)).hash, all: true }), name),
  ],
  // Streams.
  route('GET /streams/{key...}', 'read', aStream),
  route('PUT /streams/{key...}', 'write', nothing, content),
  route('POST /streams/{key...}', 'write', nothing, content),
  [
    'cairn.v1.StreamService/Publish',
    'write',
    nothing,
    (caller, streamKey) => allowed(textOf(caller.rpc(StreamService).publish(messages({ streamKey })))),
  ],
  [
    'cairn.v1.StreamService/AppendRecords',
    'write',
    nothing,
    (caller, streamKey) => allowed(caller.rpc(StreamService).appendRecords({ streamKey })),
  ],
  [
    'cairn.v1.StreamService/Subscribe',
    'read',
    aStream,
    (caller, streamKey) => allowed(textOf(caller.rpc(StreamService).subscribe({ streamKey, fromOffset: 0n }))),
  ],
  [
    'cairn.v1.StreamService/GetStreamStatus',
    'read',
    aStream,
    (caller, streamKey) => allowed(caller.rpc(StreamService).getStreamStatus({ streamKey })),
  ],
  [
    'cairn.v1.StreamService/ListStreams',
    'read',
    aStream,
    (caller, name) => allowed(listsName(caller.rpc(StreamService).listStreams, name)),
  ],
  [
    'cairn.v1.StreamService/StopStream',
    'write',
    aStream,
    (caller, streamKey) => allowed(caller.rpc(StreamService).stopStream({ streamKey })),
  ],
  [
    'cairn.v1.StreamService/DeleteStream',
    'delete',
    aStream,
    (caller, streamKey) => allowed(caller.rpc(StreamService).deleteStream({ streamKey })),
  ],
  // Cache keys.
  [
    'build.bazel.remote.execution.v2.ActionCache/GetActionResult',
    'read',
    aResult,
    (caller, instanceName) => allowed(caller.rpc(ActionCache).getActionResult({ instanceName, actionDigest })),
  ],
  [
    'build.bazel.remote.execution.v2.ActionCache/UpdateActionResult',
    'write',
    nothing,
    (caller, name) => allowed(aResult(caller, name)),
  ],
  [
    'GET /{instance...}/ac/{hash}',
    'read',
    aResult,
    async (caller, name) => passed(await caller.http(`GET /${name}/ac/${oid}`)),
  ],
  [
    'PUT /{instance...}/ac/{hash}',
    'write',
    nothing,
    async (caller, name) => passed(await caller.http(`PUT /${name}/ac/${oid}`, content)),
  ],
  route('GET /cache/{namespace}/{key...}', 'read', aValue(cachePath)),
  route('PROPFIND /cache/{namespace}/{key...}', 'read', aValue(cachePath)),
  route('PUT /cache/{namespace}/{key...}', 'write', nothing, content),
  route('DELETE /cache/{namespace}/{key...}', 'delete', aValue(cachePath)),
  route('GET /v8/artifacts/{hash}', 'read', aValue(turboPath), undefined, {}, '?slug={name}'),
  route('PUT /v8/artifacts/{hash}', 'write', nothing, content, {}, '?teamId={name}'),
  route('POST /v8/artifacts', 'read', aValue(turboPath), { hashes: ['key'] }, {}, '?slug={name}'),
  route('GET /nx/{namespace...}/v1/cache/{hash}', 'read', aValue(nxPath)),
  route('PUT /nx/{namespace...}/v1/cache/{hash}', 'write', nothing, content),
  [
    'cairn.v1.RetentionService/DeleteCacheKey',
    'delete',
    aValue(turboPath),
    (caller, name) => allowed(caller.rpc(RetentionService).deleteCacheKey(turboKey(name))),
  ],
  [
    'cairn.v1.RetentionService/ExplainCacheKey',
    'read',
    aValue(turboPath),
    (caller, name) => allowed(caller.rpc(RetentionService).explainCacheKey(turboKey(name))),
  ],
  [
    'cairn.v1.RetentionService/MeasureNamespaces',
    'read',
    aValue(turboPath),
    (caller, name) => mentions(caller.rpc(RetentionService).measureNamespaces({}), `/${name}"`),
  ],
  listing(
    'GET /metrics',
    (root, name) => aValue(turboPath)(root, name).then(() => created(root.http(`GET ${turboPath(name)}`))),
    () => '',
  ),
  [
    'cairn.v1.TierService/ReadKeys',
    'read',
    aValue(turboPath),
    (caller, name) =>
      allowed(
        caller
          .rpc(TierService)
          .readKeys({ keys: [recordKeyOf(turboKey(name))] })
          .then(({ values }) => values[0]!.length > 0),
      ),
  ],
  [
    'cairn.v1.TierService/WriteKeys',
    'write',
    nothing,
    (caller, name) => {
      const value = encodeCacheKey({ ...turboKey(name), blob, details: {}, writtenAt: 1 });
      return allowed(caller.rpc(TierService).writeKeys({ records: [{ key: recordKeyOf(turboKey(name)), value }] }));
    },
  ],
  [
    'cairn.v1.TierService/ReadValue',
    'read',
    aValue(turboPath),
    async (caller, name) => {
      const results = Readable.from(caller.rpc(TierService).readValue({ keys: [turboKey(name)] })).toArray();
      return allowed(results.then(([result]) => result.record.length > 0));
    },
  ],
  [
    'cairn.v1.TierService/WriteValues',
    'write',
    nothing,
    (caller, name) => allowed(caller.rpc(TierService).writeValues({ values: [{ name: { key: turboKey(name) } }] })),
  ],
  [
    'cairn.v1.TierService/UploadValue',
    'write',
    nothing,
    (caller, name) =>
      allowed(
        caller.rpc(TierService).uploadValue(Readable.from([{ name: { key: turboKey(name) } }, { isLast: true }])),
      ),
  ],
  [
    'cairn.v1.CacheService/FindEntry',
    'read',
    anEntry,
    (caller, name) => mentions(caller.rpc(CacheService).findEntry({ prefixes: [`${name}/`] }), '/key'),
  ],
  [
    'cairn.v1.CacheService/CheckEntry',
    'write',
    nothing,
    (caller, name) => allowed(caller.rpc(CacheService).checkEntry({ key: `${name}/key` })),
  ],
  ['cairn.v1.CacheService/SaveEntry', 'write', nothing, (caller, name) => allowed(anEntry(caller, name))],
  // git-lfs.
  route('GET /lfs/{repository...}/objects/{oid}', 'read', aValue(lfsPath)),
  route('PUT /lfs/{repository...}/objects/{oid}', 'write', nothing, content),
  route('DELETE /lfs/{repository...}/objects/{oid}', 'delete', aValue(lfsPath)),
  route('POST /lfs/{repository...}/objects/batch', 'read', nothing, { operation: 'download', objects: [] }, lfs),
  route('POST /lfs/{repository...}/objects/batch', 'write', nothing, { operation: 'upload', objects: [] }, lfs),
  route('GET /lfs/{repository...}/locks', 'read', aLock),
  route('POST /lfs/{repository...}/locks', 'write', nothing, { path: 'a' }, lfs),
  route('POST /lfs/{repository...}/locks/verify', 'write', aLock, {}, lfs),
  route('POST /lfs/{repository...}/locks/{id}/unlock', 'delete', aLock, { force: true }, lfs),
  // S3.
  ...s3Rows('files', aFile, (name) => name),
  ...s3Rows('trees', aTree, (name) => `${name}@latest/a.txt`),
  s3Write('PutObject', 'write', nothing, (s3, name) => s3.put(name, content)),
  s3Write('PutObject', 'write', aFile, (s3, name) => s3.put(name, content, { 'if-match': '*' })),
  s3Write('CopyObject', 'write', aSource, (s3, name) => s3.copy(name, 'files/open/source')),
  s3Write('DeleteObject', 'delete', aFile, (s3, name) => s3.delete(name)),
  s3Write('DeleteObject', 'delete', aFile, (s3, name) => s3.get(name, { method: 'DELETE', query: { versionId: '1' } })),
  s3Write('DeleteObjects', 'delete', aFile, (s3, name) => s3.deleteMany([name])),
  s3Write('CreateMultipartUpload', 'write', nothing, (s3, name) => s3.create(name)),
  s3Write('UploadPart', 'write', aMultipartUpload, (s3, name, id) => s3.part(name, id, 2, { body: content })),
  s3Write(
    'UploadPartCopy',
    'write',
    (root, name) => aSource(root, name).then(() => aMultipartUpload(root, name)),
    (s3, name, id) => s3.part(name, id, 2, { headers: { 'x-amz-copy-source': 'files/open/source' } }),
  ),
  s3Write('CompleteMultipartUpload', 'write', aMultipartUpload, (s3, name, id, etag) =>
    s3.complete(name, id, [{ number: 1, etag }]),
  ),
  s3Write('ListParts', 'write', aMultipartUpload, (s3, name, uploadId) => s3.get(name, { query: { uploadId } })),
  s3Write('ListMultipartUploads', 'write', aMultipartUpload, (s3, prefix) =>
    s3.client.send('files', { query: { uploads: '', prefix } }),
  ),
  s3Write('AbortMultipartUpload', 'write', aMultipartUpload, (s3, name, id) => s3.abort(name, id)),
];

export const namedOperations: readonly NamedOperation[] = rows.map(([rule, operation, create, attempt]) => ({
  rule,
  operation,
  create,
  attempt,
}));

export const contentPath = `/blobs/${hashHex(blob.hash)}`;
