// For every write method of the permission table, a way to send bytes through it. A method that takes no bytes itself
// names some that the caller has just stored. Each write rejects if the server refuses it.

import { hash } from 'node:crypto';
import { Readable } from 'node:stream';
import { formatHash, hashHex, toHash } from '../../../src/base/digest.js';
import { encodeLeaf } from '../../../src/format/chunk/manifest-node.js';
import { buildTree } from '../../../src/format/tree/build-tree.js';
import {
  ActionCache,
  ContentAddressableStorage,
} from '../../../src/gen/build/bazel/remote/execution/v2/remote_execution_pb.js';
import { BlobService } from '../../../src/gen/cairn/v1/blob_service_pb.js';
import { CacheService } from '../../../src/gen/cairn/v1/cache_service_pb.js';
import { DeltaService } from '../../../src/gen/cairn/v1/delta_service_pb.js';
import { FileService } from '../../../src/gen/cairn/v1/file_service_pb.js';
import { RetentionService } from '../../../src/gen/cairn/v1/retention_service_pb.js';
import { StreamRecord_Type, StreamService } from '../../../src/gen/cairn/v1/stream_service_pb.js';
import { TierService } from '../../../src/gen/cairn/v1/tier_service_pb.js';
import { TreeService } from '../../../src/gen/cairn/v1/tree_service_pb.js';
import { ByteStream } from '../../../src/gen/google/bytestream/bytestream_pb.js';
import { Transport } from '../../../src/gen/zako/v1/transport/transport_pb.js';
import { digestBlob } from '../../../src/lib/blake3/hasher.js';
import { encodeCacheKey, recordKeyOf } from '../../../src/names/cache-key/cache-key.js';
import { formHeaders, formOf } from '../protocols/multipart.js';
import { created, lmof, messages, textOf } from './named-operations.js';
import type { TeamCaller } from './teams.js';

type Write = (caller: TeamCaller, name: string, bytes: Uint8Array) => Promise<unknown>;

export interface Flood {
  /** Routes, and RPCs without their package. */
  readonly rules: readonly string[];
  readonly write: Write;
  /** Whether the bytes come in a batch, whose size has a small limit of its own. */
  readonly isBatch: boolean;
}

export const remoteDigest = (bytes: Uint8Array) => ({ hash: hash('sha256', bytes), sizeBytes: BigInt(bytes.length) });
const ownDigest = (bytes: Uint8Array) => ({ blake3: digestBlob(bytes).hash, sizeBytes: BigInt(bytes.length) });
const tus = { 'tus-resumable': '1.0.0' };

function piecesOf(bytes: Uint8Array, size = 2 ** 18): Uint8Array[] {
  return Array.from({ length: Math.ceil(bytes.length / size) }, (_, at) => bytes.subarray(at * size, (at + 1) * size));
}

const recordsOf = (bytes: Uint8Array) => piecesOf(bytes).map((data) => ({ type: StreamRecord_Type.DATA, data }));

async function store(caller: TeamCaller, bytes: Uint8Array) {
  await created(caller.http('POST /blobs', bytes));
  return digestBlob(bytes);
}

function upload(caller: TeamCaller, bytes: Uint8Array, options: object = {}) {
  const first = { ...options, payload: { case: 'metadata', value: { digest: ownDigest(bytes) } } };
  const chunks = piecesOf(bytes).map((value) => ({ payload: { case: 'chunk', value } }));
  return caller.rpc(Transport).upload(messages<object>(first, ...chunks));
}

async function storeTree(caller: TeamCaller, bytes: Uint8Array) {
  const item = {
    kind: 'file',
    path: 'a',
    digest: await store(caller, bytes),
    executable: false,
    readonly: false,
  } as const;
  return (await buildTree([item], async (_, node) => void (await store(caller, node)))).digest.hash;
}

/** Stores a manifest of one chunk, which states this size. */
export async function storeManifest(caller: TeamCaller, bytes: Uint8Array, size = bytes.length) {
  const digest = { ...(await store(caller, bytes)), size };
  return (await store(caller, encodeLeaf([{ digest, sha256: toHash(hash('sha256', bytes, 'buffer')) }]))).hash;
}

export const storeFile = (caller: TeamCaller, name: string, content: Uint8Array) =>
  created(caller.http('POST /api/v1/files', formOf({ name, content }), formHeaders), 'file_id');

/** Resolves to the ID of a session that has received the bytes. */
export async function beginUpload(caller: TeamCaller, name: string, bytes: Uint8Array, size = bytes.length) {
  const id = await created(caller.http('POST /api/v1/uploads', { file_name: name, file_size: size }), 'upload_id');
  await created(caller.http(`PUT /api/v1/uploads/${id}?offset=0`, bytes));
  return id;
}

async function assemble(caller: TeamCaller, bytes: Uint8Array, file?: { name: string }) {
  const base = { kind: { case: 'blob', value: (await store(caller, bytes.subarray(0, 9))).hash } };
  const steps = piecesOf(bytes).map((data) => ({ steps: [{ length: BigInt(data.length) }], data }));
  return textOf(
    caller.rpc(DeltaService).assemble(messages<object>({ header: { digest: ownDigest(bytes), base, file } }, ...steps)),
  );
}

const flood = (rules: string | readonly string[], write: Write): Flood => ({
  rules: [rules].flat(),
  write,
  isBatch: false,
});
const batch = (rule: string, write: Write): Flood => ({ rules: [rule], write, isBatch: true });
const route = (rule: string, path: (name: string, bytes: Uint8Array) => string) =>
  flood(rule, (caller, name, bytes) => created(caller.http(`${rule.split(' ')[0]} ${path(name, bytes)}`, bytes)));

const unfinishedTus = (creation: string, method: string) =>
  flood([creation, `${method} /api/v1/tus/{upload_id}`], async (caller, name, bytes) => {
    const headers = { ...tus, 'upload-length': `${bytes.length + 1}`, 'upload-metadata': `filename ${btoa(name)}` };
    const response = caller.http(creation, '', headers);
    await created(response);
    const id = /u_\w+/.exec(`${(await response).headers.location}`);
    const part = { ...tus, 'upload-offset': '0', 'content-type': 'application/offset+octet-stream' };
    await created(caller.http(`${method} /api/v1/tus/${id}`, bytes, { ...part, 'x-http-method-override': 'PATCH' }));
  });

export const floods: readonly Flood[] = [
  // Blobs.
  route('POST /blobs', () => '/blobs'),
  route('PUT /blobs/{hash}', (_, bytes) => `/blobs/${hashHex(digestBlob(bytes).hash)}`),
  flood('Transport/Upload', (caller, _, bytes) => upload(caller, bytes, { resumable: true })),
  flood('RetentionService/HoldParts', async (caller, _, bytes) => {
    const release = await (await caller.client.retention()).holdParts();
    await upload(caller, bytes, { asPart: true }).finally(release);
  }),
  flood('DeltaService/Promote', async (caller, _, bytes) => {
    await upload(caller, bytes, { asPart: true });
    await textOf(caller.rpc(DeltaService).promote({ digests: [ownDigest(bytes)] }));
  }),
  flood('DeltaService/Assemble', (caller, _, bytes) => assemble(caller, bytes)),
  batch('BlobService/BatchWrite', (caller, _, bytes) =>
    caller.rpc(BlobService).batchWrite({ items: piecesOf(bytes).map((data) => ({ digest: ownDigest(data), data })) }),
  ),
  flood('BlobService/UploadPart', async (caller, _, bytes) => {
    for (const data of piecesOf(bytes)) {
      const offset = BigInt(data.byteOffset - bytes.byteOffset);
      await caller.rpc(BlobService).uploadPart({ digest: ownDigest(bytes), offset, data });
    }
  }),

  // Files by RPC.
  flood(['FileService/WriteFile', 'FileService/CopyFile'], async (caller, name, data) => {
    await caller.rpc(FileService).writeFile({ name, data });
    await caller.rpc(FileService).copyFile({ name, newName: `${name}.copy` });
  }),
  flood(
    ['FileService/CreateFileUpload', 'FileService/UploadFilePart', 'FileService/CompleteFileUpload'],
    async (caller, name, data) => {
      const files = caller.rpc(FileService);
      const { uploadId } = (await files.createFileUpload({ name, size: BigInt(data.length) })).upload!;
      await files.uploadFilePart({ uploadId, data });
      await files.completeFileUpload({ uploadId });
    },
  ),

  // Build tools.
  flood('ByteStream/Write', (caller, name, data) => {
    const resourceName = `${name}/uploads/1/blobs/${hash('sha256', data)}/${data.length}`;
    const writes = piecesOf(data).map((piece) => ({
      resourceName,
      data: piece,
      writeOffset: BigInt(piece.byteOffset - data.byteOffset),
    }));
    return caller
      .rpc(ByteStream)
      .write(messages<object>(...writes, { writeOffset: BigInt(data.length), finishWrite: true }));
  }),
  batch('ContentAddressableStorage/BatchUpdateBlobs', (caller, _, data) =>
    caller.rpc(ContentAddressableStorage).batchUpdateBlobs({ requests: [{ digest: remoteDigest(data), data }] }),
  ),
  flood('ContentAddressableStorage/SpliceBlob', async (caller, name, bytes) => {
    // The first chunk is too short to be shared, so the server writes the blob.
    const chunks = [bytes.subarray(0, 9), ...piecesOf(bytes.subarray(9))];
    for (const chunk of chunks) await created(caller.http(`PUT /cache/${name}/cas/${hash('sha256', chunk)}`, chunk));
    await caller
      .rpc(ContentAddressableStorage)
      .spliceBlob({ blobDigest: remoteDigest(bytes), chunkDigests: chunks.map(remoteDigest) });
  }),
  batch('ActionCache/UpdateActionResult', (caller, instanceName, stdoutRaw) =>
    caller
      .rpc(ActionCache)
      .updateActionResult({ instanceName, actionDigest: remoteDigest(stdoutRaw), actionResult: { stdoutRaw } }),
  ),
  route('PUT /cache/{namespace}/{key...}', (name) => `/cache/${name}`),
  route('PUT /cache/{namespace}/{key...}', (name, bytes) => `/cache/${name}/cas/${hash('sha256', bytes)}`),
  route('PUT /{instance...}/ac/{hash}', (name, bytes) => `/${name}/ac/${hash('sha256', bytes)}`),
  flood(['PUT /cas/{hash}', 'PUT /{instance...}/cas/{hash}'], (caller, _name, bytes) =>
    created(caller.http(`PUT /cas/${hash('sha256', bytes)}`, bytes)),
  ),
  route('PUT /v8/artifacts/{hash}', (name) => `/v8/artifacts/key?slug=${name}`),
  route('PUT /nx/{namespace...}/v1/cache/{hash}', (name) => `/nx/${name}/v1/cache/key`),
  route('PUT /lfs/{repository...}/objects/{oid}', (name, bytes) => `/lfs/${name}/objects/${hash('sha256', bytes)}`),
  flood('TierService/WriteKeys', async (caller, name, bytes) => {
    const key = { namespace: `turbo/${name}`, key: 'key' };
    const value = encodeCacheKey({ ...key, blob: await store(caller, bytes), details: {}, writtenAt: 1 });
    await caller.rpc(TierService).writeKeys({ records: [{ key: recordKeyOf(key), value }] });
  }),
  flood('TierService/WriteValues', async (caller, name, content) => {
    await caller
      .rpc(TierService)
      .writeValues({ values: [{ name: { key: { namespace: `turbo/${name}`, key: 'key' } }, content }] });
  }),
  flood('TierService/UploadValue', async (caller, _, data) => {
    await caller
      .rpc(TierService)
      .uploadValue(Readable.from([{ name: { hash: hash('sha256', data, 'buffer') } }, { data, isLast: true }]));
  }),

  // Files.
  flood('POST /api/v1/files', storeFile),
  route('PUT /files/{name...}', (name) => `/files/${name}`),
  flood('POST /api/v1/files/batch', async (caller, name, content) => {
    const { text } = await caller.http('POST /api/v1/files/batch', formOf({ name, content }), formHeaders);
    if (!text.includes('"succeeded":1')) throw new Error(text);
  }),
  flood('POST /api/v1/files/stored', async (caller, name, bytes) =>
    created(
      caller.http('POST /api/v1/files/stored', {
        file_name: name,
        manifest: formatHash(await storeManifest(caller, bytes)),
      }),
    ),
  ),
  flood('DeltaService/Assemble', (caller, name, bytes) => assemble(caller, bytes, { name })),
  flood('LMOF UPLOAD', (caller, name, bytes) =>
    lmof(caller, 'UPLOAD', { file_name: name, file_content: Buffer.from(bytes).toString('base64') }),
  ),
  flood(['POST /api/v1/uploads', 'PUT /api/v1/uploads/{upload_id}'], beginUpload),
  flood('POST /api/v1/uploads/{upload_id}/complete', async (caller, name, bytes) =>
    created(caller.http(`POST /api/v1/uploads/${await beginUpload(caller, name, bytes)}/complete`)),
  ),
  flood('DELETE /api/v1/uploads/{upload_id}', async (caller, name, bytes) =>
    created(caller.http(`DELETE /api/v1/uploads/${await beginUpload(caller, name, bytes)}`)),
  ),
  unfinishedTus('POST /api/v1/tus', 'PATCH'),
  unfinishedTus('POST /api/v1/tus/', 'POST'),
  flood('POST /api/v1/files/{file_id}/versions/{version}/restore', async (caller, name, bytes) =>
    created(caller.http(`POST /api/v1/files/${await storeFile(caller, name, bytes)}/versions/1/restore`)),
  ),
  // Deleted files count against no quota, so each write ends with one.
  flood('POST /api/v1/deleted-files/restore', async (caller, name, bytes) => {
    for (const content of [bytes, 'second']) await created(caller.http(`PUT /files/${name}`, content));
    await created(caller.http(`DELETE /files/${name}`));
    await created(caller.http('POST /api/v1/deleted-files/restore', { file_name: name }));
    await created(caller.http(`DELETE /files/${name}`));
  }),

  // Trees, pins and streams.
  flood('POST /api/v1/folders/snapshot', async (caller, name, bytes) => {
    await storeFile(caller, `${name}/a`, bytes);
    await created(caller.http('POST /api/v1/folders/snapshot', { prefix: `${name}/`, tree_name: name }));
  }),
  flood('POST /api/v1/folders/open', async (caller, name, bytes) =>
    created(
      caller.http('POST /api/v1/folders/open', { tree: hashHex(await storeTree(caller, bytes)), prefix: `${name}/` }),
    ),
  ),
  flood('TreeService/SetNamedTree', async (caller, name, bytes) =>
    caller.rpc(TreeService).setNamedTree({ name, tree: await storeTree(caller, bytes) }),
  ),
  flood('TreeService/EditNamedTree', async (caller, name, bytes) =>
    caller.rpc(TreeService).editNamedTree({ name, path: 'folder', sourceTree: await storeTree(caller, bytes) }),
  ),
  flood('CacheService/SaveEntry', async (caller, name, bytes) => {
    const { hash: tree, size } = await caller.client.digestOf(await storeTree(caller, bytes));
    await caller.rpc(CacheService).saveEntry({ key: `${name}/key`, tree, treeSizeBytes: size });
  }),
  flood('RetentionService/AddPin', async (caller, name, bytes) =>
    caller.rpc(RetentionService).addPin({ name, hash: (await store(caller, bytes)).hash }),
  ),
  route('PUT /streams/{key...}', (name) => `/streams/${name}`),
  route('POST /streams/{key...}', (name) => `/streams/${name}`),
  flood('StreamService/Publish', (caller, streamKey, bytes) =>
    textOf(
      caller
        .rpc(StreamService)
        .publish(messages<object>({ streamKey }, ...recordsOf(bytes).map((record) => ({ records: [record] })))),
    ),
  ),
  flood(['StreamService/AppendRecords', 'StreamService/StopStream'], async (caller, streamKey, bytes) => {
    for (const record of recordsOf(bytes))
      await caller.rpc(StreamService).appendRecords({ streamKey, records: [record] });
    await caller.rpc(StreamService).stopStream({ streamKey });
  }),
];
