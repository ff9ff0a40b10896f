// Secret content of every kind that has a name, and the search for its digests in responses.

import { hash } from 'node:crypto';
import { create, toBinary } from '@bufbuild/protobuf';
import { parseHash } from '../../../src/base/digest.js';
import { encodeNode } from '../../../src/format/tree/tree-node.js';
import {
  ActionCache,
  ActionResultSchema,
} from '../../../src/gen/build/bazel/remote/execution/v2/remote_execution_pb.js';
import { CacheService } from '../../../src/gen/cairn/v1/cache_service_pb.js';
import { RetentionService } from '../../../src/gen/cairn/v1/retention_service_pb.js';
import { TreeService } from '../../../src/gen/cairn/v1/tree_service_pb.js';
import { digestBlob } from '../../../src/lib/blake3/hasher.js';
import { file, leaf } from '../content/trees.js';
import {
  actionDigest,
  aMultipartUpload,
  cachePath,
  created,
  type NamedOperation,
  nxPath,
  turboPath,
} from './named-operations.js';
import type { TeamCaller } from './teams.js';

const secret = Buffer.from('the offer of another sender');
const email = 'sender@example.com';
const treeNodes = ['a.txt', 'b.txt'].map((path) => encodeNode(leaf(file(path, `${secret}`))));
const trees = treeNodes.map((node) => digestBlob(node).hash);
const actionResult = create(ActionResultSchema, {
  stdoutDigest: { hash: hash('sha256', secret), sizeBytes: BigInt(secret.length) },
});

/** Resolves to an id, if the kind has one. */
type Store = (root: TeamCaller, name: string, versionCount: number) => Promise<unknown>;

const storeFile: Store = async (root, name, versionCount) => {
  const put = () => created(root.http(`PUT /files/${name}`, secret), 'file_id');
  if (versionCount > 1) await put();
  return put();
};

/** The session has all its bytes, and is not completed. */
const storeUpload: Store = async (root, name) => {
  const { headers } = await root.http('POST /api/v1/tus', '', {
    'tus-resumable': '1.0.0',
    'upload-length': `${secret.length}`,
    'upload-metadata': `filename ${btoa(name)},email ${btoa(email)}`,
  });
  return created(
    root.http(`PUT /api/v1/uploads/${`${headers.location}`.split('/').at(-1)}?offset=0`, secret),
    'upload_id',
  );
};

const storeTree: Store = async (root, name, versionCount) => {
  for (const tree of trees.slice(0, versionCount))
    await root.rpc(TreeService).setNamedTree({ name, tree, host: email });
};

const storeAt =
  (path: (name: string) => string): Store =>
  (root, name) =>
    created(root.http(`PUT ${path(name)}`, secret));

/** The first pattern that matches an operation's rule selects the kind of data. */
const kinds: readonly (readonly [RegExp, Store])[] = [
  [/upload_id|GET .*uploads|UploadFilePart|(Get|Complete|Abort)FileUpload/, storeUpload],
  [/S3 (UploadPart|Complete|Abort)/, (root, name) => aMultipartUpload(root, name, secret)],
  [/tree|snapshot/i, storeTree],
  [/folder/i, (root, name, count) => storeFile(root, `${name}/a.txt`, count)],
  [/Pin/, (root, name) => root.rpc(RetentionService).addPin({ name, hash: trees[0]! })],
  [/streams|StreamService/, storeAt((name) => `/streams/${name}`)],
  [
    /ActionCache|\/ac\//,
    (root, instanceName) => root.rpc(ActionCache).updateActionResult({ instanceName, actionDigest, actionResult }),
  ],
  [
    /CacheService/,
    (root, name) =>
      root.rpc(CacheService).saveEntry({ key: `${name}/key`, tree: trees[0]!, treeSizeBytes: treeNodes[0]!.length }),
  ],
  [/\/nx\//, storeAt(nxPath)],
  [/\/cache\//, storeAt(cachePath)],
  [/artifacts|TierService|CacheKey|Namespaces|metrics/, storeAt(turboPath)],
  [/\/lfs\//, storeAt((name) => `/lfs/${name}/objects/${hash('sha256', secret)}`)],
  [/./, storeFile],
];

/** Stores the secret where the operation will meet it. Resolves to the id that the operation takes. */
export async function storeSecret(
  root: TeamCaller,
  operation: NamedOperation,
  name: string,
  versionCount: number,
): Promise<string> {
  const [, store] = kinds.find(([pattern]) => pattern.test(operation.rule))!;
  const takesOtherId = /stored|CopyFile|CopyObject|WatchEvents|MessageStream|unlock/.test(operation.rule);
  const otherId = takesOtherId ? await operation.create(root, name) : undefined;
  const id = await store(root, name, versionCount);
  return otherId ?? String(id);
}

/** Stores the secret's blobs. The result tells whether a response has the secret, a digest of it, or its sender's metadata. */
export async function prepareSecrets(root: TeamCaller): Promise<(response: Buffer) => boolean> {
  await created(root.http(`PUT /cas/${hash('sha256', secret)}`, secret));
  for (const node of treeNodes) await root.client.put(node);
  const manifest = parseHash(JSON.parse(`${(await root.http('PUT /files/secret', secret)).headers.etag}`));
  const digests = [secret, ...treeNodes, toBinary(ActionResultSchema, actionResult)].flatMap((bytes) => [
    digestBlob(bytes).hash,
    hash('sha256', bytes, 'buffer'),
  ]);
  const forms = [secret, Buffer.from(email), manifest, ...digests].flatMap((bytes) => formsOf(Buffer.from(bytes)));
  return (response) => forms.some((form) => response.includes(form));
}

/** The start of the bytes: raw, in hex, and in base64 at each of its three alignments. */
function formsOf(bytes: Buffer): (Buffer | string)[] {
  const shifted = [0, 1, 2].map((start) => bytes.subarray(start, start + 12));
  return [
    shifted[0]!,
    bytes.toString('hex', 0, 8),
    ...shifted.flatMap((each) => [each.toString('base64'), each.toString('base64url')]),
  ];
}
