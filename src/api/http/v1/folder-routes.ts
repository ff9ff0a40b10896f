// Routes for all files below a folder: download, move, and the conversions to and from a tree.

import { Type } from '@sinclair/typebox';
import { type BlobHash, formatHash, isHashText, parseHash } from '../../../base/digest.js';
import { CairnError, errorCode, errorReason } from '../../../base/errors.js';
import type { ExpiringVersions } from '../../../base/names/keep-rule.js';
import { addExpiring } from '../../../base/names/version-history.js';
import { count as countOf } from '../../../base/text/quantities.js';
import { parseTreeReference } from '../../../names/tree/tree-reference.js';
import { authorize, authorizeName, type Principal } from '../../auth/principal.js';
import { editorOf, visibleEdit } from '../../auth/tree-access.js';
import { writerOf } from '../../auth/writers.js';
import { publicMessage } from '../../common/error-map.js';
import type { ConversionDeps } from '../../trees/conversion-deps.js';
import { openTree } from '../../trees/open-tree.js';
import { snapshotFolder } from '../../trees/snapshot-folder.js';
import { selectedPaths } from '../archive-selection.js';
import { refusePartial } from '../refuse-skipped.js';
import { type ApiRoute, apiRoute } from './api-route.js';
import { digest, expiring, expiringData } from './file-shapes.js';
import { folderArchive } from './folder-archive.js';
import { keepAliveQuery } from './keep-alive.js';
import { count, version } from './schemas.js';

/** Concurrent conversions between a folder and a tree. */
const folderConversionsCountMax = 8;

const folder = Type.String({ description: 'A prefix of file names that ends in "/", or empty for the top folder' });

export function folderRoutes(deps: ConversionDeps): ApiRoute[] {
  const { files } = deps;
  return [
    apiRoute({
      method: 'GET',
      path: '/api/v1/folders/archive',
      need: 'read:name',
      summary: 'Download a folder, or only some of its files, as a tar archive',
      query: Type.Object({ prefix: Type.Optional(folder), only: Type.Optional(Type.Array(Type.String())) }),
      gives: 'application/x-tar',
      handle: ({ exchange, query: { prefix = '', only } }) =>
        folderArchive(files, exchange, { prefix, only: selectedPaths(only) }),
    }),
    apiRoute({
      method: 'POST',
      path: '/api/v1/folders/move',
      need: 'delete:name',
      refusedInMaintenance: true,
      summary: 'Move all files of a folder to another, with their ids and versions; never replaces a file',
      query: Type.Object(keepAliveQuery),
      body: Type.Object({ from: folder, to: folder }),
      data: Type.Object({ count, expiring }),
      async handle({ exchange, body: { from, to } }) {
        const { principal, signal } = exchange;
        exchange.subjectName = from;
        exchange.newName = to;
        authorizeName(principal, 'read', from);
        authorizeName(principal, 'delete', from);
        authorizeName(principal, 'write', to);
        // A namespace below the folder may be write-once.
        const check = (name: string) => authorizeName(principal, 'delete', name);
        let moved = 0;
        let versions: ExpiringVersions | undefined;
        const onMoved = (more: number, theirs: ExpiringVersions | undefined) => {
          moved += more;
          versions = addExpiring(versions, theirs);
        };
        try {
          await files.mover.moveFolder({ from, to, check, signal, onMoved });
        } catch (error) {
          throw partialFailure(error, 'moving', moved);
        }
        return { count: moved, ...expiringData(versions) };
      },
    }),
    ...conversionRoutes(deps),
  ];
}

function conversionRoutes(deps: ConversionDeps): ApiRoute[] {
  let runningCount = 0;
  async function convert<T>(work: () => Promise<T>): Promise<T> {
    if (runningCount === folderConversionsCountMax) {
      throw new CairnError(
        'overloaded',
        `${runningCount} folders and trees are being converted already: try again later`,
      );
    }
    runningCount++;
    return work().finally(() => runningCount--);
  }
  return [
    apiRoute({
      method: 'POST',
      path: '/api/v1/folders/snapshot',
      need: 'write:name',
      refusedInMaintenance: true,
      summary: 'Store a folder as the next version of a named tree',
      query: Type.Object(keepAliveQuery),
      body: Type.Object({
        prefix: folder,
        tree_name: Type.String(),
        path: Type.Optional(
          Type.String({
            minLength: 1,
            description: 'Replace only this folder of the latest version, and keep the rest',
          }),
        ),
        expected_version: Type.Optional(
          Type.Integer({ minimum: 0, description: 'Fail unless this is the latest version; 0 requires a new name' }),
        ),
        replace: Type.Optional(
          Type.Boolean({
            description: 'Allow the version to drop the edits of others, and to empty or halve what it replaces',
          }),
        ),
        message: Type.Optional(Type.String({ description: 'Why the version exists' })),
      }),
      data: Type.Object(
        {
          name: Type.String(),
          version,
          tree: digest,
          count,
          size: count,
          message: Type.Optional(Type.String()),
          removed: count,
          removed_paths: Type.Array(Type.String(), {
            description: 'The first 1,000 entries that the new version lacks',
          }),
        },
        {
          description:
            'A caller that may not read the tree gets no removals, and with `path` only its name and version',
        },
      ),
      async handle({ exchange: { principal, signal }, body }) {
        const { prefix, tree_name: name, path = '', expected_version: expectedVersion, replace, message } = body;
        authorizeName(principal, 'read', prefix);
        authorizeName(principal, 'write', name);
        const edit = { name, path, expectedVersion, replace, message, signal, ...editorOf(principal, name) };
        const { named, removed, removedPaths } = await convert(() => snapshotFolder(deps, { prefix, ...edit }));
        const stored = visibleEdit(principal, named, path);
        return {
          name,
          version: stored.version,
          tree: formatHash(stored.tree),
          count: stored.itemCount,
          size: stored.fileBytes,
          ...(stored.message && { message: stored.message }),
          removed,
          removed_paths: [...removedPaths],
        };
      },
    }),
    apiRoute({
      method: 'POST',
      path: '/api/v1/folders/open',
      need: 'write:name',
      refusedInMaintenance: true,
      summary: 'Create the files of a tree, given by name or digest, in a folder',
      query: Type.Object(keepAliveQuery),
      body: Type.Object({
        tree: Type.String(),
        prefix: folder,
        overwrite: Type.Optional(Type.Boolean({ default: false })),
      }),
      data: Type.Object({ count, unchanged: count, skipped: count, skipped_paths: Type.Array(Type.String()) }),
      async handle({ exchange: { principal, signal }, body: { tree: reference, prefix, overwrite = false } }) {
        authorizeName(principal, 'write', prefix);
        const tree = await findTree(deps, principal, reference);
        const treeName = isHashText(reference) ? undefined : reference;
        const writer = writerOf(principal);
        let written = 0;
        try {
          const { skippedPaths, ...counts } = await convert(() =>
            openTree(deps, { tree, treeName, prefix, overwrite, writer, signal, onWritten: () => written++ }),
          );
          return { ...counts, unchanged: counts.count - written, skipped_paths: skippedPaths };
        } catch (error) {
          throw partialFailure(error, 'writing', written);
        }
      },
    }),
  ];
}

async function findTree({ treeNames }: ConversionDeps, principal: Principal, reference: string): Promise<BlobHash> {
  authorize(principal, 'read:blob');
  if (isHashText(reference)) return parseHash(reference);
  authorizeName(principal, 'read', parseTreeReference(reference).name);
  const { tree, omissions } = await treeNames.find(reference);
  refusePartial(omissions, ['']);
  return tree;
}

/** Adds to an error how far the work had come. */
function partialFailure(cause: unknown, activity: string, doneCount: number): unknown {
  if (doneCount === 0) return cause;
  const message = `stopped after ${activity} ${countOf(doneCount, 'file', 'files')} (repeat it for the rest): ${publicMessage(cause)}`;
  return new CairnError(errorCode(cause), message, { cause, reason: errorReason(cause), publicMessage: message });
}
