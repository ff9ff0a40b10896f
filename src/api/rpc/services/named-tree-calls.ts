// The methods of cairn.v1.TreeService for named trees.

import type { Message } from '@bufbuild/protobuf';
import type { HandlerContext, ServiceImpl } from '@connectrpc/connect';
import { toHash } from '../../../base/digest.js';
import { CairnError } from '../../../base/errors.js';
import { gcLimits } from '../../../base/limits/gc.js';
import { fromKeepFields } from '../../../base/names/keep-rule.js';
import { copyOmissions, omissionsProperty } from '../../../base/names/tree-omissions.js';
import { writerProperty } from '../../../base/names/writer.js';
import { TreeReader } from '../../../format/tree/tree-reader.js';
import type {
  EditNamedTreeRequest,
  ListNamedTreesRequest,
  ListTreeVersionsRequest,
  NamedTree as NamedTreeMessage,
  PruneNamedTreeRequest,
  SetNamedTreeRequest,
  TreeService,
} from '../../../gen/cairn/v1/tree_service_pb.js';
import type { NamedTree } from '../../../names/tree/tree-name-rows.js';
import type { TreeNames } from '../../../names/tree/tree-names.js';
import { allows, type DataOperation, namespacesOf } from '../../auth/grants.js';
import { authorizeName } from '../../auth/principal.js';
import type { PublicBlobDeps } from '../../auth/public-blobs.js';
import { editorOf, visibleEdit, visibleVersion } from '../../auth/tree-access.js';
import { visibleWriter, writerOf } from '../../auth/writers.js';
import { type EditTreeDeps, editTree } from '../../trees/edit-tree.js';
import { refuseExcluded } from '../../trees/refuse-excluded.js';
import { refuseIncomplete, type TreeCheckDeps } from '../../trees/refuse-incomplete.js';
import { refuseLoss } from '../../trees/refuse-loss.js';
import { callNodes } from '../../trees/tree-nodes.js';
import { principalOf } from '../call/call-state.js';
import { expiringField } from '../call/expiring-field.js';
import { shortPageCount } from '../call/page-count.js';
import { decodePageToken, encodePageToken } from '../call/page-token.js';

export interface TreeServiceDeps extends TreeCheckDeps, PublicBlobDeps {
  /** Undefined on a server without metadata. */
  readonly treeNames?: TreeNames | undefined;
  readonly holdNewBlobs?: EditTreeDeps['beginHold'] | undefined;
}

type NamedTreeMethod =
  | 'setNamedTree'
  | 'editNamedTree'
  | 'checkTreeQuota'
  | 'getNamedTree'
  | 'listNamedTrees'
  | 'listTreeVersions'
  | 'deleteNamedTree'
  | 'pruneNamedTree';

export function namedTreeCalls(deps: TreeServiceDeps): Pick<ServiceImpl<typeof TreeService>, NamedTreeMethod> {
  const names = (): TreeNames => {
    if (deps.treeNames === undefined) throw new CairnError('unimplemented', 'this server does not support named trees');
    return deps.treeNames;
  };
  /** `reference` may have a version after its name. */
  const namesFor = (context: HandlerContext, operation: DataOperation, reference: string): TreeNames => {
    authorizeName(principalOf(context), operation, reference.split('@', 1)[0]!);
    return names();
  };
  return {
    async setNamedTree(request, context) {
      const named = await setNamedTree(deps, namesFor(context, 'write', request.name), request, context);
      return {
        tree: encode(context, visibleEdit(principalOf(context), named, '')),
        ...expiringField(request.isRestored ? await names().expiring(request.name) : undefined),
      };
    },
    editNamedTree: (request, context) =>
      editNamedTree(deps, namesFor(context, 'write', request.name), request, context),
    async checkTreeQuota({ name, fileBytes }, context) {
      const bytes = fileBytes === undefined ? undefined : Number(fileBytes);
      return { hasQuota: await namesFor(context, 'write', name).checkQuota(name, bytes) };
    },
    getNamedTree: async ({ name }, context) => ({
      tree: message(context, await namesFor(context, 'read', name).find(name)),
    }),
    listNamedTrees: (request, context) => listNamedTrees(names(), request, context),
    listTreeVersions: (request, context) => listTreeVersions(namesFor(context, 'read', request.name), request, context),
    async deleteNamedTree({ name }, context) {
      await namesFor(context, 'delete', name).remove(name);
      return {};
    },
    pruneNamedTree: (request, context) => pruneNamedTree(namesFor(context, 'delete', request.name), request, context),
  };
}

async function setNamedTree(
  deps: TreeServiceDeps,
  names: TreeNames,
  request: SetNamedTreeRequest,
  context: HandlerContext,
) {
  const { signal } = context;
  const writer = writerOf(principalOf(context));
  const { name, host, expectedVersion, isRestored, message } = request;
  const omissions = request.omissions && copyOmissions(request.omissions);
  const tree = toHash(request.tree);
  const { itemCount, fileBytes } = await TreeReader.open(callNodes(deps.store, signal), tree);
  const expected = expectedVersion === undefined ? undefined : Number(expectedVersion);
  const mayRead = allows(principalOf(context), 'read', name);
  const next = { tree, path: '', patterns: omissions?.patterns ?? [], mayRead };
  // A tree that comes from no host is a rollback or a copy.
  const isGuarded = host !== '' && !isRestored;
  const effect = isRestored ? 'replacement' : isGuarded ? undefined : 'rollback';
  const { named } = await names.edit(
    { name, host, omissions, writer, message, isRestored, effect, expectedVersion: expected, addsEqual: false },
    async (latest) => {
      if (isGuarded) {
        await refuseLoss(callNodes(deps.store, signal), name, latest, next, { expectedVersion: expected });
        await refuseExcluded(deps.store, latest, next, signal);
      }
      const checkBlobs = () => refuseIncomplete(deps, tree, signal);
      return { version: { tree, itemCount, fileBytes, omissions }, checkBlobs };
    },
  );
  return named;
}

async function editNamedTree(
  { holdNewBlobs: beginHold = () => () => {}, ...deps }: TreeServiceDeps,
  treeNames: TreeNames,
  request: EditNamedTreeRequest,
  context: HandlerContext,
) {
  const principal = principalOf(context);
  const { name, path, sourceTree, sourcePath, remove, host, message, expectedVersion, maxRemoved } = request;
  if (remove && (sourceTree.length > 0 || sourcePath !== '' || request.omissions !== undefined)) {
    throw new CairnError('invalid_argument', 'remove is not allowed with a source or omissions');
  }
  const edit = {
    name,
    path,
    host,
    message,
    source: remove ? undefined : { tree: toHash(sourceTree), path: sourcePath },
    omissions: request.omissions && copyOmissions(request.omissions),
    expectedVersion: expectedVersion === undefined ? undefined : Number(expectedVersion),
    replace: request.replace,
    baseVersion: Number(request.baseVersion),
    expectedDigest: request.expectedDigest.length === 0 ? undefined : toHash(request.expectedDigest),
    signal: context.signal,
    ...editorOf(principal, name, maxRemoved === undefined ? undefined : Number(maxRemoved)),
  };
  const { named, removed, removedPaths, ...outcome } = await editTree({ ...deps, treeNames, beginHold }, edit);
  const tree = encode(context, visibleEdit(principal, named, path));
  return { tree, ...outcome, removedCount: BigInt(removed), removedPaths: [...removedPaths] };
}

async function listNamedTrees(
  names: TreeNames,
  { pageSize, pageToken }: ListNamedTreesRequest,
  context: HandlerContext,
) {
  const within = namespacesOf(principalOf(context), 'read');
  const list = 'cairn.v1.TreeService/ListNamedTrees';
  const after = pageToken === '' ? undefined : Buffer.from(decodePageToken(list, pageToken)).toString();
  const limit = shortPageCount(pageSize);
  // Fetch one extra entry to detect whether another page follows.
  const [found, total] = await Promise.all([names.list({ after, limit: limit + 1, within }), names.count({ within })]);
  return page(context, list, found, limit, total, ({ name }) => name);
}

async function listTreeVersions(
  names: TreeNames,
  { name, pageSize, pageToken }: ListTreeVersionsRequest,
  context: HandlerContext,
) {
  const list = `cairn.v1.TreeService/ListTreeVersions/${name}`;
  const before = versionOf(list, pageToken);
  const limit = shortPageCount(pageSize);
  const [found, total] = await Promise.all([
    names.versions(name, { before, limit: limit + 1 }),
    names.countVersions(name),
  ]);
  return page(context, list, found, limit, total, ({ version }) => `${version}`);
}

async function pruneNamedTree(names: TreeNames, request: PruneNamedTreeRequest, context: HandlerContext) {
  const { name, dryRun } = request;
  const list = `cairn.v1.TreeService/PruneNamedTree/${name}`;
  const before = versionOf(list, request.pageToken);
  const pruned = await names.prune(name, fromKeepFields(request), { before, isDryRun: dryRun });
  const isAll = pruned.length < gcLimits.prunedPerTxnCountMax;
  return {
    trees: pruned.map((each) => message(context, each)),
    nextPageToken: isAll ? '' : encodePageToken(list, Buffer.from(`${pruned.at(-1)!.version}`)),
  };
}

/** The last version of the previous page. */
function versionOf(list: string, pageToken: string): number | undefined {
  return pageToken === '' ? undefined : Number(Buffer.from(decodePageToken(list, pageToken)).toString());
}

function page(
  context: HandlerContext,
  list: string,
  found: readonly NamedTree[],
  limit: number,
  total: number,
  positionOf: (last: NamedTree) => string,
) {
  const trees = found.slice(0, limit);
  const last = trees.at(-1);
  return {
    trees: trees.map((each) => message(context, each)),
    nextPageToken:
      last !== undefined && found.length > limit ? encodePageToken(list, Buffer.from(positionOf(last))) : '',
    totalCount: BigInt(total),
  };
}

function message(context: HandlerContext, named: NamedTree) {
  return encode(context, visibleVersion(principalOf(context), named));
}

function encode(context: HandlerContext, visible: NamedTree) {
  const { name, version, tree, storedAt, host, itemCount, fileBytes, omissions, message = '' } = visible;
  return {
    name,
    tree,
    host,
    message,
    version: BigInt(version),
    storedAtMs: BigInt(storedAt),
    lastEdit: BigInt(visible.lastEdit ?? 0),
    itemCount: BigInt(itemCount),
    fileBytes: BigInt(fileBytes),
    omissions: omissionsProperty(omissions).omissions,
    writer: writerProperty(visibleWriter(principalOf(context), visible)).writer,
  } satisfies Record<Exclude<keyof NamedTreeMessage, keyof Message>, unknown>;
}
