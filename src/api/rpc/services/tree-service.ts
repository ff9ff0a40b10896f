// cairn.v1.TreeService: lists, compares and checks stored directory trees. Pages resume after a path, so every page
// costs the same. The methods for named trees are in named-tree-calls.ts.

import type { MessageInitShape } from '@bufbuild/protobuf';
import type { HandlerContext, ServiceImpl } from '@connectrpc/connect';
import { type Digest, digestKey, hashesEqual, hashHex, toHash } from '../../../base/digest.js';
import { callLimits } from '../../../base/limits/call.js';
import { diffTrees } from '../../../format/tree/diff-trees.js';
import { checkPath, type TreeItem } from '../../../format/tree/tree-item.js';
import { TreeReader } from '../../../format/tree/tree-reader.js';
import {
  type CheckTreeRequest,
  type DiffTreesRequest,
  type ListTreeRequest,
  type StatTreeRequest,
  TreeService,
} from '../../../gen/cairn/v1/tree_service_pb.js';
import type { VirtualFsItemSchema } from '../../../gen/zako/v1/fs/fs_pb.js';
import { authorizeBlobs } from '../../auth/public-blobs.js';
import { missingTreeBlobs } from '../../trees/missing-tree-blobs.js';
import { callNodes } from '../../trees/tree-nodes.js';
import { respondsInJson } from '../blobs/batch-call.js';
import { toDigestMessage } from '../blobs/digest-message.js';
import { principalOf, protectionOf } from '../call/call-state.js';
import { pageCount } from '../call/page-count.js';
import { decodePageToken, encodePageToken } from '../call/page-token.js';
import { namedTreeCalls, type TreeServiceDeps } from './named-tree-calls.js';

/** Missing blobs that CheckTree lists. */
export const treeMissingCountMax = 1000;

export function treeService(deps: TreeServiceDeps): ServiceImpl<typeof TreeService> {
  const mayRead = async (context: HandlerContext, ...trees: Uint8Array[]) =>
    authorizeBlobs(deps, principalOf(context), trees, 'tree');
  return {
    statTree: (request, context) => mayRead(context, request.tree).then(() => statTree(deps, request, context.signal)),
    listTree: (request, context) => mayRead(context, request.tree).then(() => listTree(deps, request, context)),
    diffTrees: (request, context) =>
      mayRead(context, request.oldTree, request.newTree).then(() => listChanges(deps, request, context)),
    checkTree: (request, context) => checkTree(deps, request, context),
    ...namedTreeCalls(deps),
  };
}

async function statTree({ store }: TreeServiceDeps, { tree }: StatTreeRequest, signal: AbortSignal) {
  const { itemCount, fileBytes } = await TreeReader.open(callNodes(store, signal), toHash(tree));
  return { itemCount: BigInt(itemCount), fileBytes: BigInt(fileBytes) };
}

async function listTree({ store }: TreeServiceDeps, request: ListTreeRequest, context: HandlerContext) {
  const { path } = request;
  const root = toHash(request.tree);
  if (path !== '') checkPath(path);
  const list = listName('ListTree', hashHex(root), path);
  const count = pageCount(request.pageSize);
  const after = positionOf(list, request.pageToken);
  const reader = await TreeReader.open(callNodes(store, context.signal), root);
  const json = respondsInJson(context);
  const page = await takePage(reader.items({ path, after }), count, (item) => itemMessageBytes(item, json));
  return {
    items: page.entries.map(toItemMessage),
    nextPageToken: nextToken(list, page, ({ path: last }) => last),
    totalCount: BigInt(reader.itemCount),
  };
}

async function listChanges({ store }: TreeServiceDeps, request: DiffTreesRequest, context: HandlerContext) {
  const [before, after] = [toHash(request.oldTree), toHash(request.newTree)];
  const list = listName('DiffTrees', hashHex(before), hashHex(after));
  const count = pageCount(request.pageSize);
  const from = positionOf(list, request.pageToken);
  const json = respondsInJson(context);
  const bytesOf = (item: TreeItem | undefined) => (item === undefined ? 0 : itemMessageBytes(item, json));
  const nodes = callNodes(store, context.signal);
  // The diff of a tree with itself is empty, but the tree must exist.
  if (hashesEqual(before, after)) await TreeReader.open(nodes, before);
  const changes = diffTrees(nodes, before, after, from);
  const page = await takePage(changes, count, (change) => bytesOf(change.before) + bytesOf(change.after));
  return {
    changes: page.entries.map((change) => ({
      ...(change.before && { oldItem: toItemMessage(change.before) }),
      ...(change.after && { newItem: toItemMessage(change.after) }),
    })),
    nextPageToken: nextToken(list, page, (last) => (last.before ?? last.after)!.path),
  };
}

async function checkTree(
  { store, completeTrees }: TreeServiceDeps,
  { tree, asParts }: CheckTreeRequest,
  context: HandlerContext,
) {
  const [{ signal }, protection] = [context, protectionOf(context)];
  const root = toHash(tree);
  const intent = asParts ? undefined : 'keep';
  const missing = new Map<string, Digest>();
  const verify = async () => {
    for await (const digest of missingTreeBlobs(store, root, { signal, intent, protection })) {
      missing.set(digestKey(digest), digest);
      if (missing.size === treeMissingCountMax) break;
    }
    return missing.size === 0;
  };
  const complete = await (completeTrees === undefined ? verify() : completeTrees.isComplete(root, verify, { intent }));
  return { complete, missing: [...missing.values()].map(toDigestMessage) };
}

interface Page<T> {
  readonly entries: readonly T[];
  readonly hasMore: boolean;
}

/** Reserved for the rest of a response: counts, and a page token with the longest path. */
const responseOverheadBytes = 8 * 1024;

/** Takes up to `count` entries that fit one response, but at least one if there is any. */
async function takePage<T>(entries: AsyncIterable<T>, count: number, bytesOf: (entry: T) => number): Promise<Page<T>> {
  const taken: T[] = [];
  let freeBytes = callLimits.responseBytesMax - responseOverheadBytes;
  for await (const entry of entries) {
    freeBytes -= bytesOf(entry);
    if (taken.length === count || (freeBytes < 0 && taken.length > 0)) return { entries: taken, hasMore: true };
    taken.push(entry);
  }
  return { entries: taken, hasMore: false };
}

/** A name unique to one listing, so that page tokens of other listings are refused. */
function listName(method: string, ...of: readonly string[]): string {
  return JSON.stringify([TreeService.typeName, method, ...of]);
}

/** The last path of the previous page. */
function positionOf(list: string, pageToken: string): string | undefined {
  return pageToken === '' ? undefined : Buffer.from(decodePageToken(list, pageToken)).toString();
}

function nextToken<T>(list: string, { entries, hasMore }: Page<T>, pathOf: (last: T) => string): string {
  const last = entries.at(-1);
  return hasMore && last !== undefined ? encodePageToken(list, Buffer.from(pathOf(last))) : '';
}

function toItemMessage(item: TreeItem): MessageInitShape<typeof VirtualFsItemSchema> {
  const relativePath = item.path;
  switch (item.kind) {
    case 'file':
      return {
        relativePath,
        item: { case: 'digest', value: toDigestMessage(item.digest) },
        isExecutable: item.executable,
        isReadonly: item.readonly,
        ...(item.modifiedAt !== undefined && { modifiedAtMs: BigInt(item.modifiedAt) }),
      };
    case 'symlink':
      return { relativePath, item: { case: 'symlinkTarget', value: item.target } };
    case 'directory':
      return { relativePath, item: { case: 'emptyDirectory', value: true } };
  }
}

/** The maximum overhead of an item besides its strings: tags, lengths, field names, digest, flags, time. */
const binaryItemBytes = 72;
const jsonItemBytes = 256;

/** An upper bound on the encoded size of an item. */
function itemMessageBytes(item: TreeItem, json: boolean): number {
  const texts = item.kind === 'symlink' ? [item.path, item.target] : [item.path];
  const bytes = json ? jsonItemBytes : binaryItemBytes;
  return texts.reduce((sum, text) => sum + Buffer.byteLength(json ? JSON.stringify(text) : text), bytes);
}
