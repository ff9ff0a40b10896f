// Every way to store given content under a name: by the server's routes, the TypeScript library and the command. A writer's
// kind and conditions decide which rules the access matrix holds it to.

import { hash } from 'node:crypto';
import { mkdir, mkdtemp, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { create, toBinary } from '@bufbuild/protobuf';
import { ConnectError } from '@connectrpc/connect';
import { codeToString } from '@connectrpc/connect/protocol-connect';
import { httpStatus } from '../../../src/api/common/error-map.js';
import { hashHex, toHash } from '../../../src/base/digest.js';
import { CairnError, type ErrorCode, errorCodeHeader } from '../../../src/base/errors.js';
import { protocolLimits } from '../../../src/base/limits/protocol.js';
import * as browser from '../../../src/client/browser.js';
import type { FileClient } from '../../../src/client/files/file-client.js';
import { encodeNode } from '../../../src/format/tree/tree-node.js';
import {
  ActionCache,
  ActionResultSchema,
} from '../../../src/gen/build/bazel/remote/execution/v2/remote_execution_pb.js';
import { CacheService } from '../../../src/gen/cairn/v1/cache_service_pb.js';
import { DeltaService } from '../../../src/gen/cairn/v1/delta_service_pb.js';
import { FileService } from '../../../src/gen/cairn/v1/file_service_pb.js';
import { RetentionService } from '../../../src/gen/cairn/v1/retention_service_pb.js';
import { StreamService } from '../../../src/gen/cairn/v1/stream_service_pb.js';
import { TierService } from '../../../src/gen/cairn/v1/tier_service_pb.js';
import { TreeService } from '../../../src/gen/cairn/v1/tree_service_pb.js';
import { digestBlob } from '../../../src/lib/blake3/hasher.js';
import { encodeCacheKey, recordKeyOf } from '../../../src/names/cache-key/cache-key.js';
import { file, leaf } from '../content/trees.js';
import { runCairn } from '../processes/cairn-process.js';
import { formHeaders, formOf } from '../protocols/multipart.js';
import type { S3Request } from '../protocols/s3-client.js';
import { fieldOf } from '../protocols/s3-writer.js';
import {
  actionDigest,
  cachePath,
  created,
  lfs,
  lmof,
  messages,
  nxPath,
  textOf,
  turboKey,
  turboPath,
  tus,
} from './named-operations.js';
import { s3Ok, s3Tag } from './s3-refusal.js';
import type { RawResponse, TeamCaller } from './teams.js';

/** `new` requires that the name has no content, and `unchanged` that it still has its first. `none matches` is `new` as a header. */
export type Condition = 'new' | 'unchanged' | 'none matches';

export interface Write {
  readonly caller: TeamCaller;
  /** Stores what the write copies or moves, in the namespace `source`. */
  readonly root: TeamCaller;
  readonly name: string;
  /** ASCII. The writes to one name differ in length. */
  readonly content: string;
  readonly condition?: Condition | undefined;
  /** The name's first content, for the condition `unchanged`. */
  readonly first?: string | undefined;
  /** The earlier versions of the source. */
  readonly earlier?: readonly string[] | undefined;
  /** For local files. */
  readonly directory: string;
}

export interface Kind {
  /** As docs/reference/differences.md calls it. */
  readonly label: 'files' | 'trees' | 'pins' | 'streams' | 'cache keys' | 'git-lfs objects' | 'git-lfs locks';
  /** For each content, whether the name has it, in any version. */
  has(root: TeamCaller, name: string, contents: readonly string[]): Promise<boolean[]>;
}

export interface NameWriter {
  /** The route, RPC, method or command, as docs/reference/differences.md calls it. */
  readonly label: string;
  /** The other routes, RPCs or methods that it uses for this write. */
  readonly steps: readonly string[];
  readonly kind: Kind;
  readonly conditions: readonly Condition[];
  /** A size at which the write takes the path that this writer stands for. */
  readonly size: number;
  write(write: Write): Promise<unknown>;
}

/** The refusal of a route whose error is neither a `CairnError` nor a `ConnectError`. */
class Refusal extends Error {}

/** An error as docs/reference/differences.md words it. */
export function describeRefusal(error: unknown): string {
  if (error instanceof Refusal) return error.message;
  if (error instanceof CairnError) return `\`${error.code}\``;
  if (error instanceof ConnectError) return `\`${error.metadata.get(errorCodeHeader) ?? codeToString(error.code)}\``;
  throw error;
}

export async function ok(sending: Promise<RawResponse>): Promise<RawResponse> {
  const response = await sending;
  const { status, headers, text } = response;
  if (status < 300) return response;
  const code = headers[errorCodeHeader] as ErrorCode | undefined;
  if (code === undefined) throw new Refusal(`status ${status}`, { cause: text });
  throw new Refusal(`\`${code}\`${status === httpStatus(code) ? '' : ` with status ${status}`}`, { cause: text });
}

/** For the responses that have only an error number. */
function refuseNumbered(text: string): void {
  const [, name] = /"error":"([A-Z_]+)"/.exec(text) ?? [];
  if (name !== undefined) throw new Refusal(`\`${name}\``, { cause: text });
}

export const fileIn = (name: string) => `${name}/a.txt`;
const digestOf = (content: string) => digestBlob(Buffer.from(content));
const treeNodeOf = (content: string) => encodeNode(leaf(file('a.txt', content)));
const lfsObjectPath = (name: string, content: string) => `/lfs/${name}/objects/${hash('sha256', content)}`;
const asQuery = (message: object) => new URLSearchParams({ encoding: 'json', message: JSON.stringify(message) });
const lockedPath = (content: string) => content.slice(0, 20);

/** A kind whose `read` has the mark of each content that the name has. */
function kindOf(
  label: Kind['label'],
  read: (root: TeamCaller, name: string, contents: readonly string[]) => Promise<unknown>,
  markOf = (content: string) => content,
): Kind {
  const ifFound = (error: unknown) => (describeRefusal(error) === '`not_found`' ? '' : Promise.reject(error));
  return {
    label,
    async has(root, name, contents) {
      const text = `${await read(root, name, contents).catch(ifFound)}`;
      return contents.map((content) => text.includes(markOf(content)));
    },
  };
}

const files = kindOf(
  'files',
  (root, name) => root.get(`/cairn.v1.FileService/ListFileVersions?${asQuery({ name: fileIn(name) })}`),
  ({ length }) => `"size":"${length}"`,
);
const trees = kindOf(
  'trees',
  (root, name) => textOf(root.rpc(TreeService).listTreeVersions({ name })),
  ({ length }) => `"fileBytes":"${length}"`,
);
const pins = kindOf(
  'pins',
  async (root, name) =>
    (await root.rpc(RetentionService).listPins({ name })).pins.map((pin) => hashHex(toHash(pin.hash))),
  (content) => hashHex(digestOf(content).hash),
);
const streams = kindOf('streams', async (root, name) => {
  const client = await root.client.streams();
  const { size } = await client.status(name);
  let text = '';
  // A live stream has no end.
  for await (const { bytes } of size > 0 ? client.follow(name, { from: 0 }) : []) {
    text += Buffer.from(bytes);
    if (text.length >= size) break;
  }
  return text;
});
const keysAt = (path: (name: string) => string) => kindOf('cache keys', (root, name) => root.get(path(name)));
const turboKeys = keysAt(turboPath);
const results = keysAt((name) => `/${name}/ac/${actionDigest.hash}`);
const entries = kindOf(
  'cache keys',
  async (root, name) => {
    const { tree } = await root.rpc(CacheService).findEntry({ key: `${name}/key` });
    return tree.length > 0 && textOf((await root.client.tree(toHash(tree))).items());
  },
  ({ length }) => `"size":${length}`,
);
const lfsObjects = kindOf('git-lfs objects', (root, name, contents) =>
  Promise.all(contents.map((content) => root.get(lfsObjectPath(name, content)))),
);
const locks = kindOf('git-lfs locks', (root, name) => root.get(`/lfs/${name}/locks`), lockedPath);

const small = 2000;
/** Above what a server buffers, and above what a client sends in one request. */
const [streamed, large] = [300_000, protocolLimits.smallFileBytesMax + 1000];
const both = ['new', 'unchanged'] as const;

function writer(
  [label, ...steps]: readonly [string, ...string[]],
  kind: Kind,
  conditions: readonly Condition[],
  write: NameWriter['write'],
  size = small,
): NameWriter {
  return { label, steps, kind, conditions, size, write };
}

const inTwoSizes = (each: NameWriter, size = streamed) => [each, { ...each, size }];

let sourceCount = 0;

/** Stores the content as the only file of a new folder. */
async function sourceOf({ root, content, earlier = [] }: Write) {
  const folder = `source/${++sourceCount}`;
  for (const each of earlier) await ok(root.http(`PUT /files/${fileIn(folder)}`, each));
  const { text, headers } = await ok(root.http(`PUT /files/${fileIn(folder)}`, content));
  const [id, manifest]: string[] = [JSON.parse(text).data.file_id, JSON.parse(`${headers.etag}`)];
  return { folder: `${folder}/`, name: fileIn(folder), id: id!, manifest: manifest! };
}

const manifestOf = async (write: Write) => (await sourceOf(write)).manifest;

async function storeTree({ root, content }: Write) {
  await root.client.put(content);
  return (await root.client.put(treeNodeOf(content))).digest;
}

/** Equal content has equal tags, so this needs no look at a name that another write may be changing. */
async function tagOf(write: Write): Promise<string | undefined> {
  return write.condition === 'unchanged' ? manifestOf({ ...write, content: write.first! }) : undefined;
}

async function conditionHeaders(write: Write): Promise<Record<string, string>> {
  if (write.condition === 'none matches') return { 'if-none-match': '*' };
  const tag = await tagOf(write);
  return tag === undefined ? {} : { 'if-match': `"${tag}"` };
}

const ifExists = ({ condition }: Write) => (condition === 'new' ? 'fail' : 'version');
const conditionFields = async (write: Write) => ({
  failIfExists: write.condition === 'new',
  ifMatch: await tagOf(write),
});
const conditionOptions = async (write: Write) => ({ ifExists: ifExists(write), ifMatch: await tagOf(write) }) as const;
const expectedVersion = ({ condition }: Write) => condition && (condition === 'unchanged' ? 1 : 0);
const sessionOf = (write: Write) => ({
  file_name: fileIn(write.name),
  file_size: write.content.length,
  if_exists: ifExists(write),
});
const formFor = ({ name, content }: Write) => formOf({ name: fileIn(name), content });

async function linkFor({ caller, name, condition }: Write): Promise<string> {
  const target = { uploadFile: fileIn(name), bytesMax: 2 * large, overwrite: condition !== 'new' };
  return (await (await caller.client.access()).createLink(target)).url;
}

const put = (rule: string, path: (name: string) => string) =>
  inTwoSizes(
    writer([rule], keysAt(path), [], ({ caller, name, content }) => ok(caller.http(`PUT ${path(name)}`, content))),
  );

function tusWriter(creation: string, method: 'PATCH' | 'POST'): NameWriter {
  return writer([creation, `${method} /api/v1/tus/{upload_id}`], files, [], async ({ caller, name, content }) => {
    const terms = { 'upload-length': `${content.length}`, 'upload-metadata': `filename ${btoa(fileIn(name))}` };
    const { location } = (await ok(caller.http(creation, '', { ...tus, ...terms }))).headers;
    const part = { 'upload-offset': '0', 'content-type': 'application/offset+octet-stream' };
    const headers = { ...tus, ...part, 'x-http-method-override': 'PATCH' };
    await ok(caller.http(`${method} /api/v1/tus/${`${location}`.split('/').at(-1)}`, content, headers));
  });
}

/** S3 has only HTTP's way to require a new name. */
async function s3Conditions(write: Write): Promise<Record<string, string>> {
  const tag = await tagOf(write);
  return write.condition === 'new' ? { 'if-none-match': '*' } : { ...(tag && { 'if-match': s3Tag(tag) }) };
}

const s3SourceOf = async (write: Write) => `files/${(await sourceOf(write)).name}`;

async function putOnePart(write: Write, request: S3Request): Promise<void> {
  const [s3, key] = [write.caller.s3Writer, fileIn(write.name)];
  const uploadId = fieldOf(await s3Ok(s3.create(key)), 'UploadId')!;
  const part = await s3Ok(s3.part(key, uploadId, 1, request));
  const etag = fieldOf(part, 'ETag') ?? part.headers.etag!;
  await s3Ok(s3.complete(key, uploadId, [{ number: 1, etag }], await s3Conditions(write)));
}

const valueName = ({ name, condition }: Write) => ({ key: turboKey(name), mustBeNew: condition === 'new' });

export const routeWriters: readonly NameWriter[] = [
  // Files.
  ...inTwoSizes(
    writer(['PUT /files/{name...}'], files, both, async (write) => {
      const line = `PUT /files/${fileIn(write.name)}?if_exists=${ifExists(write)}`;
      await ok(write.caller.http(line, write.content, await conditionHeaders(write)));
    }),
  ),
  writer(['POST /api/v1/files'], files, both, async (write) => {
    const headers = { ...formHeaders, ...(await conditionHeaders(write)) };
    await ok(write.caller.http(`POST /api/v1/files?if_exists=${ifExists(write)}`, formFor(write), headers));
  }),
  writer(['POST /api/v1/files/batch'], files, ['new'], async (write) => {
    const line = `POST /api/v1/files/batch?if_exists=${ifExists(write)}`;
    refuseNumbered((await ok(write.caller.http(line, formFor(write), formHeaders))).text);
  }),
  writer(['POST /api/v1/files/stored'], files, both, async (write) => {
    const body = { file_name: fileIn(write.name), manifest: await manifestOf(write), if_exists: ifExists(write) };
    await ok(write.caller.http('POST /api/v1/files/stored', body, await conditionHeaders(write)));
  }),
  writer(['POST /api/v1/files/{file_id}/rename'], files, ['new'], async (write) => {
    const { id } = await sourceOf(write);
    await ok(write.caller.http(`POST /api/v1/files/${id}/rename`, { file_name: fileIn(write.name) }));
  }),
  writer(['POST /api/v1/folders/move'], files, ['new'], async (write) => {
    const body = { from: (await sourceOf(write)).folder, to: `${write.name}/` };
    await ok(write.caller.http('POST /api/v1/folders/move', body));
  }),
  writer(['POST /api/v1/folders/open'], files, ['new'], async (write) => {
    const tree = hashHex((await storeTree(write)).hash);
    const body = { tree, prefix: `${write.name}/`, overwrite: write.condition !== 'new' };
    await ok(write.caller.http('POST /api/v1/folders/open', body));
  }),
  writer(
    ['POST /api/v1/uploads', 'PUT /api/v1/uploads/{upload_id}', 'POST /api/v1/uploads/{upload_id}/complete'],
    files,
    both,
    async (write) => {
      const { caller, content } = write;
      const id = await created(ok(caller.http('POST /api/v1/uploads', sessionOf(write))), 'upload_id');
      await ok(caller.http(`PUT /api/v1/uploads/${id}?offset=0`, content));
      await ok(caller.http(`POST /api/v1/uploads/${id}/complete`, undefined, await conditionHeaders(write)));
    },
  ),
  tusWriter('POST /api/v1/tus', 'PATCH'),
  tusWriter('POST /api/v1/tus/', 'POST'),
  writer(['PUT /links/upload/{token}'], files, ['new'], async (write) =>
    ok(write.caller.http(`PUT ${new URL(await linkFor(write)).pathname}`, write.content)),
  ),
  writer(
    [
      'POST /links/upload/{token}/session',
      'PUT /links/upload/{token}/session',
      'POST /links/upload/{token}/session/complete',
    ],
    files,
    ['new'],
    async (write) => {
      const { caller, content } = write;
      const path = `${new URL(await linkFor(write)).pathname}/session`;
      const terms = { file_size: content.length, concurrent: true };
      const id = await created(ok(caller.http(`POST ${path}`, terms)), 'upload_id');
      await ok(caller.http(`PUT ${path}?upload_id=${id}&offset=0`, content));
      await ok(caller.http(`POST ${path}/complete?upload_id=${id}`));
    },
  ),
  ...inTwoSizes(
    writer(['WriteFile'], files, both, async (write) => {
      const request = { name: fileIn(write.name), data: Buffer.from(write.content) };
      await write.caller.rpc(FileService).writeFile({ ...request, ...(await conditionFields(write)) });
    }),
  ),
  writer(['CopyFile'], files, both, async (write) => {
    const request = { name: (await sourceOf(write)).name, newName: fileIn(write.name) };
    await write.caller.rpc(FileService).copyFile({ ...request, ...(await conditionFields(write)) });
  }),
  writer(['RenameFile'], files, ['new'], async (write) =>
    write.caller.rpc(FileService).renameFile({ name: (await sourceOf(write)).name, newName: fileIn(write.name) }),
  ),
  writer(['CreateFileUpload', 'UploadFilePart', 'CompleteFileUpload'], files, both, async (write) => {
    const [service, data] = [write.caller.rpc(FileService), Buffer.from(write.content)];
    const { failIfExists, ifMatch } = await conditionFields(write);
    const terms = { name: fileIn(write.name), size: BigInt(data.length), failIfExists };
    const { uploadId } = (await service.createFileUpload(terms)).upload!;
    await service.uploadFilePart({ uploadId, data });
    await service.completeFileUpload({ uploadId, ifMatch });
  }),
  writer(['Assemble'], files, ['new'], async ({ caller, root, name, content, condition }) => {
    const base = (await root.client.put(content)).digest;
    const header = {
      digest: { blake3: base.hash, sizeBytes: BigInt(base.size) },
      base: { kind: { case: 'blob', value: base.hash } },
      file: { name: fileIn(name), failIfExists: condition === 'new' },
    } as const;
    const steps = [{ baseStart: 0n, length: BigInt(base.size) }];
    await textOf(caller.rpc(DeltaService).assemble(messages<object>({ header }, { steps })));
  }),
  writer(['LMOF UPLOAD'], files, ['new'], async (write) => {
    const data = { file_name: fileIn(write.name), file_content: btoa(write.content), if_exists: ifExists(write) };
    const response = await lmof(write.caller, 'UPLOAD', data).catch((error: Error) => error.message);
    refuseNumbered(response ?? '"error":"PERMISSION_DENIED"');
  }),
  ...inTwoSizes(
    writer(['S3 PutObject'], files, both, async (write) =>
      s3Ok(write.caller.s3Writer.put(fileIn(write.name), write.content, await s3Conditions(write))),
    ),
  ),
  writer(['S3 CopyObject'], files, both, async (write) =>
    s3Ok(write.caller.s3Writer.copy(fileIn(write.name), await s3SourceOf(write), await s3Conditions(write))),
  ),
  writer(['S3 UploadPart', 'S3 CreateMultipartUpload', 'S3 CompleteMultipartUpload'], files, both, (write) =>
    putOnePart(write, { body: write.content }),
  ),
  writer(['S3 UploadPartCopy'], files, [], async (write) =>
    putOnePart(write, { headers: { 'x-amz-copy-source': await s3SourceOf(write) } }),
  ),
  // Trees and pins.
  writer(['SetNamedTree'], trees, both, async (write) => {
    const [tree, version] = [(await storeTree(write)).hash, expectedVersion(write)];
    const condition = version === undefined ? {} : { expectedVersion: BigInt(version) };
    await write.caller.rpc(TreeService).setNamedTree({ name: write.name, tree, ...condition });
  }),
  writer(['EditNamedTree'], trees, both, async (write) => {
    const [sourceTree, version] = [(await storeTree(write)).hash, expectedVersion(write)];
    const condition = version === undefined ? {} : { expectedVersion: BigInt(version) };
    await write.caller.rpc(TreeService).editNamedTree({ name: write.name, path: 'folder', sourceTree, ...condition });
  }),
  writer(['POST /api/v1/folders/snapshot'], trees, both, async (write) => {
    const body = {
      prefix: (await sourceOf(write)).folder,
      tree_name: write.name,
      expected_version: expectedVersion(write),
    };
    await ok(write.caller.http('POST /api/v1/folders/snapshot', body));
  }),
  writer(['AddPin'], pins, [], async ({ caller, root, name, content }) =>
    caller.rpc(RetentionService).addPin({ name, hash: (await root.client.put(content)).digest.hash }),
  ),
  // Streams.
  ...['PUT', 'POST'].map((method) =>
    writer([`${method} /streams/{key...}`], streams, [], ({ caller, name, content }) =>
      ok(caller.http(`${method} /streams/${name}`, content)),
    ),
  ),
  writer(['Publish'], streams, [], ({ caller, name, content }) => {
    const request = { streamKey: name, records: [{ data: Buffer.from(content) }] };
    return textOf(caller.rpc(StreamService).publish(messages(request)));
  }),
  writer(['AppendRecords'], streams, both, ({ caller, name, content, condition, first = '' }) => {
    const request = { streamKey: name, records: [{ data: Buffer.from(content) }] };
    return caller
      .rpc(StreamService)
      .appendRecords({ ...request, ...(condition && { atOffset: BigInt(first.length) }) });
  }),
  // Cache keys.
  writer(['UpdateActionResult'], results, [], ({ caller, name, content }) => {
    const actionResult = { stdoutRaw: Buffer.from(content) };
    return caller.rpc(ActionCache).updateActionResult({ instanceName: name, actionDigest, actionResult });
  }),
  writer(['PUT /{instance...}/ac/{hash}'], results, [], ({ caller, name, content }) => {
    const result = toBinary(ActionResultSchema, create(ActionResultSchema, { stdoutRaw: Buffer.from(content) }));
    return ok(caller.http(`PUT /${name}/ac/${actionDigest.hash}`, result));
  }),
  ...put('PUT /cache/{namespace}/{key...}', cachePath),
  ...put('PUT /v8/artifacts/{hash}', turboPath),
  ...put('PUT /nx/{namespace...}/v1/cache/{hash}', nxPath).map((each) => ({ ...each, conditions: ['new'] as const })),
  writer(['WriteKeys'], turboKeys, [], async ({ caller, root, name, content }) => {
    const { digest: blob } = await root.client.put(content);
    const value = encodeCacheKey({ ...turboKey(name), blob, details: {}, writtenAt: Date.now() });
    await caller.rpc(TierService).writeKeys({ records: [{ key: recordKeyOf(turboKey(name)), value }] });
  }),
  writer(['WriteValues'], turboKeys, ['new'], (write) =>
    write.caller
      .rpc(TierService)
      .writeValues({ values: [{ name: valueName(write), content: Buffer.from(write.content) }] }),
  ),
  writer(
    ['UploadValue'],
    turboKeys,
    ['new'],
    (write) => {
      const requests = messages<object>({ name: valueName(write) }, { data: Buffer.from(write.content), isLast: true });
      return write.caller.rpc(TierService).uploadValue(requests);
    },
    streamed,
  ),
  writer(['SaveEntry'], entries, [], async (write) => {
    const { hash: tree, size } = await storeTree(write);
    await write.caller.rpc(CacheService).saveEntry({ key: `${write.name}/key`, tree, treeSizeBytes: size });
  }),
  // git-lfs.
  writer(['PUT /lfs/{repository...}/objects/{oid}'], lfsObjects, [], ({ caller, name, content }) =>
    ok(caller.http(`PUT ${lfsObjectPath(name, content)}`, content)),
  ),
  writer(['POST /lfs/{repository...}/locks'], locks, [], ({ caller, name, content }) =>
    ok(caller.http(`POST /lfs/${name}/locks`, { path: lockedPath(content) }, lfs)),
  ),
];

/** Resolves to a new directory whose only file, `a.txt`, has the content. */
async function localCopy({ directory, content }: Write): Promise<string> {
  const path = join(await mkdtemp(join(directory, 'local-')), 'files');
  await mkdir(path);
  await writeFile(fileIn(path), content);
  return path;
}

function withFiles(
  methods: readonly [string, ...string[]],
  conditions: readonly Condition[],
  write: (client: FileClient, name: string, write: Write) => Promise<unknown>,
  size = small,
): NameWriter {
  const run = async (each: Write) => write(await each.caller.client.files(), fileIn(each.name), each);
  return writer(methods, files, conditions, run, size);
}

async function inBrowser(caller: TeamCaller, use: (client: browser.CairnClient) => Promise<unknown>): Promise<void> {
  const client = browser.connect(caller.url, { token: caller.token, retryCount: 0 });
  await use(client).finally(() => client.close());
}

/** Throws the command's error. */
export async function command({ caller, directory }: Pick<Write, 'caller' | 'directory'>, ...args: string[]) {
  const env = { CAIRN_TOKEN: caller.token!, XDG_CACHE_HOME: join(directory, 'cache') };
  const { code, stdout, stderr } = await runCairn([...args, '--json'], { server: caller.url, env });
  const [, error] = /"code":"(\w+)"/.exec(stdout + stderr) ?? [];
  if (code !== 0) throw error ? new CairnError(error as ErrorCode, stdout + stderr) : new Error(stderr);
  return stdout;
}

const failFlag = ({ condition }: Write) => (condition === 'new' ? ['--fail-if-exists'] : []);

export const clientWriters: readonly NameWriter[] = [
  ...inTwoSizes(
    withFiles(['files.upload'], both, async (client, name, write) =>
      client.upload(name, write.content, await conditionOptions(write)),
    ),
    large,
  ),
  // The server has this content already, so a caller that may read blobs sends a delta.
  withFiles(
    ['files.uploadFile'],
    ['new'],
    async (client, name, write) => {
      await sourceOf(write);
      await client.uploadFile(name, fileIn(await localCopy(write)), { ifExists: ifExists(write) });
    },
    large,
  ),
  withFiles(['files.uploadResumable'], both, async (client, name, write) => {
    const { content } = write;
    await client.uploadResumable(name, content.length, (at) => content.slice(at), await conditionOptions(write));
  }),
  withFiles(['files.uploadStream'], both, async (client, name, write) => {
    async function* pieces() {
      await write.caller.beforeBody?.();
      yield write.content;
    }
    await client.uploadStream(name, write.content.length, pieces(), await conditionOptions(write));
  }),
  withFiles(['files.createUploadSession', 'files.resume'], both, async (client, name, write) => {
    const options = await conditionOptions(write);
    const session = await client.createUploadSession(name, write.content.length, { ifExists: options.ifExists });
    await write.caller.beforeBody?.();
    await client.resume(session, write.content, options);
  }),
  withFiles(['files.uploadBatch'], ['new'], async (client, name, write) => {
    const [result] = await client.uploadBatch([{ name, content: write.content }], { ifExists: ifExists(write) });
    if (result!.error) throw result!.error;
  }),
  withFiles(['files.addStored'], both, async (client, name, write) =>
    client.addStored(name, await manifestOf(write), await conditionOptions(write)),
  ),
  withFiles(['files.copy'], both, async (client, name, write) =>
    client.copy((await sourceOf(write)).id, name, await conditionOptions(write)),
  ),
  withFiles(['files.rename'], ['new'], async (client, name, write) => client.rename((await sourceOf(write)).id, name)),
  withFiles(['files.moveFolder'], ['new'], async (client, _, write) =>
    client.moveFolder((await sourceOf(write)).folder, `${write.name}/`),
  ),
  withFiles(['files.openTree'], ['new'], async (client, _, write) =>
    client.openTree(hashHex((await storeTree(write)).hash), `${write.name}/`, { overwrite: write.condition !== 'new' }),
  ),
  ...inTwoSizes(
    writer(['uploadToLink'], files, ['new'], async (write) =>
      browser.uploadToLink(await linkFor(write), write.content),
    ),
    large,
  ),
  writer(['storeFiles'], files, [], ({ caller, name, content }) =>
    inBrowser(caller, async (blobs) =>
      browser.storeFiles({ blobs, files: await blobs.files() }, [{ name: fileIn(name), content: new Blob([content]) }]),
    ),
  ),
  writer(['files.snapshot'], trees, both, async (write) =>
    (await write.caller.client.files()).snapshot((await sourceOf(write)).folder, write.name, {
      expectedVersion: expectedVersion(write),
    }),
  ),
  writer(['namedTrees.replace'], trees, both, async (write) =>
    (await write.caller.client.namedTrees()).replace(write.name, 'folder', await storeTree(write), {
      expectedVersion: expectedVersion(write),
    }),
  ),
  writer(['namedTrees.set'], trees, both, async (write) =>
    (await write.caller.client.namedTrees()).set(write.name, await storeTree(write), {
      expectedVersion: expectedVersion(write),
    }),
  ),
  ...inTwoSizes(
    writer(['client.sync'], trees, both, async (write) => {
      const options = { name: write.name, expectedVersion: expectedVersion(write), cache: false };
      await write.caller.client.sync(await localCopy(write), options);
    }),
  ),
  writer(['client.saveCache'], entries, [], async (write) =>
    write.caller.client.saveCache(`${write.name}/key`, ['a.txt'], { cwd: await localCopy(write) }),
  ),
  writer(['retention.pin'], pins, [], async ({ caller, root, name, content }) =>
    (await caller.client.retention()).pin(name, (await root.client.put(content)).digest),
  ),
  writer(['streams.publish'], streams, [], async ({ caller, name, content }) =>
    (await caller.client.streams()).publish(name, [Buffer.from(content)]),
  ),
  writer(['streams.append'], streams, both, async ({ caller, name, content, condition, first = '' }) =>
    (await caller.client.streams()).append(name, [Buffer.from(content)], { at: condition && first.length }),
  ),
  // The other commands that write a name only call one of the methods above.
  writer(['cairn file put'], files, ['new'], async (write) =>
    command(write, 'file', 'put', fileIn(await localCopy(write)), '--name', fileIn(write.name), ...failFlag(write)),
  ),
  writer(['cairn file put -r'], files, ['new'], async (write) =>
    command(write, 'file', 'put', '-r', await localCopy(write), '--name', write.name, ...failFlag(write)),
  ),
  writer(['cairn sync'], trees, [], async (write) =>
    command(write, 'sync', await localCopy(write), '--name', write.name),
  ),
];

/** A change of the existing file `fileIn(name)`, which has two versions. With a tag, it requires that one to be the latest. */
export interface FileChange {
  readonly label: string;
  /** Whether it adds a version with the content of the first. */
  readonly restores: boolean;
  change(caller: TeamCaller, name: string, id: string, tag: string): Promise<unknown>;
}

const change = (label: string, run: FileChange['change'], restores = /restore|Copy/.test(label)): FileChange => ({
  label,
  restores,
  change: run,
});
const ifMatch = (tag: string) => ({ 'if-match': `"${tag}"` });

export const fileChanges: readonly FileChange[] = [
  change('DELETE /files/{name...}', (caller, name, _, tag) =>
    ok(caller.http(`DELETE /files/${name}`, undefined, ifMatch(tag))),
  ),
  change('DELETE /api/v1/files/{file_id}', (caller, _, id, tag) =>
    ok(caller.http(`DELETE /api/v1/files/${id}`, undefined, ifMatch(tag))),
  ),
  change('POST /api/v1/files/{file_id}/rename', (caller, name, id, tag) =>
    ok(caller.http(`POST /api/v1/files/${id}/rename`, { file_name: `${name}.new` }, ifMatch(tag))),
  ),
  change('POST /api/v1/files/{file_id}/versions/{version}/restore', (caller, _, id, tag) =>
    ok(caller.http(`POST /api/v1/files/${id}/versions/1/restore`, undefined, ifMatch(tag))),
  ),
  change('DeleteFile', (caller, name, _, tag) => caller.rpc(FileService).deleteFile({ name, ifMatch: tag })),
  change('RenameFile', (caller, name, _, tag) =>
    caller.rpc(FileService).renameFile({ name, newName: `${name}.new`, ifMatch: tag }),
  ),
  change('CopyFile', (caller, name, _, tag) =>
    caller.rpc(FileService).copyFile({ name, version: 1n, newName: name, ifMatch: tag }),
  ),
  change('S3 DeleteObject', (caller, name, _, tag) => s3Ok(caller.s3Writer.delete(name, { 'if-match': s3Tag(tag) }))),
  change('S3 DeleteObjects', (caller, name, _, tag) =>
    s3Ok(caller.s3Writer.deleteMany([{ xml: `<Key>${name}</Key><ETag>${s3Tag(tag)}</ETag>` }])),
  ),
  change('S3 CopyObject', (caller, name, _, tag) =>
    s3Ok(caller.s3Writer.copy(name, `files/${name}?versionId=1`, { 'if-match': s3Tag(tag) })),
  ),
  change('files.delete', async (caller, _, id, tag) => (await caller.client.files()).delete(id, { ifMatch: tag })),
  change('files.rename', async (caller, name, id, tag) =>
    (await caller.client.files()).rename(id, `${name}.new`, { ifMatch: tag }),
  ),
  change('files.restore', async (caller, _, id, tag) => (await caller.client.files()).restore(id, 1, { ifMatch: tag })),
];

/** The routes, RPCs and methods that need the right to write, and store no content under a name. */
export const storeNothing = [
  ...['CheckEntry', 'CheckTreeQuota', 'POST /api/v1/uploads/check', 'files.checkQuota', 'namedTrees.checkQuota'],
  ...['POST /lfs/{repository...}/locks/verify', 'POST /lfs/{repository...}/objects/batch'],
  ...['AbortFileUpload', 'DELETE /api/v1/tus/{upload_id}', 'DELETE /api/v1/uploads/{upload_id}'],
  ...['DELETE /links/upload/{token}/session', 'files.abortUploadSession', 'S3 AbortMultipartUpload'],
  // It brings back what the name has had. test/e2e/deleted-files.integration.test.ts has its quota, rights and conditions.
  'POST /api/v1/deleted-files/restore',
  ...['S3 ListMultipartUploads', 'S3 ListParts'],
  ...['CreateLink', 'access.createLink', 'StopStream', 'streams.stop', 'namedTrees.removePath'],
];
