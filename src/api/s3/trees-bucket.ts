// The bucket `trees`. An object is a file of a named tree, and has the time at which that version was stored. The time that a tree
// records for a file need not change with its content.

import { CairnError, errorCode, rethrowAsLost } from '../../base/errors.js';
import { heldReadBytesMin } from '../../base/held-content.js';
import { authorizeName } from '../auth/principal.js';
import { contentTypeOf } from '../http/content-type.js';
import type { ContentRequest } from '../http/open-content.js';
import { openBlobRange } from '../http/read-blob.js';
import { findEntry } from '../http/trees/serve-tree.js';
import { parseTreePath } from '../http/trees/tree-path.js';
import { type Bucket, noSuchKey, type OpenObject, objectContent } from './bucket.js';
import { listTrees, type TreesBucketDeps } from './list-trees.js';
import { encodeKey } from './signature.js';
import { findVersion, splitKey } from './tree-keys.js';

export function treesBucket(deps: TreesBucketDeps): Bucket {
  return {
    open: (request, key) => openTreeFile(deps, request, key),
    list: (request, page) => listTrees(deps, request, page),
  };
}

async function openTreeFile(deps: TreesBucketDeps, request: ContentRequest, key: string): Promise<OpenObject> {
  const parts = splitKey(key);
  if (parts?.path === undefined)
    throw noSuchKey(key, ': a key has the form NAME@VERSION/PATH, as in docs@latest/a.txt');
  if ((request.query.get('versionId') ?? 'null') !== 'null')
    throw new CairnError('invalid_argument', 'the version of a tree belongs in the key, as in docs@3/a.txt');
  authorizeName(request.principal, 'read', parts.name);
  const { tree: root, version, storedAt } = await findVersion(deps.treeNames, parts);
  const path = `/${encodeKey(parts.path)}`;
  const lookUp = async () =>
    findEntry(deps, request, { root, name: `${parts.name}@${version}` }, parseTreePath(path), path);
  // A named tree that lacks a node fails with `corrupt`.
  const found = await lookUp().catch((error: unknown) => {
    if (errorCode(error) !== 'not_found') throw error;
  });
  if (found === undefined || !('file' in found)) throw noSuchKey(key);
  const { hash, size } = found.file;
  const content = objectContent({ key, hash, size, storedAt }, contentTypeOf(key));
  const { source } = await openBlobRange(deps.store, request, hash, { ...content, headers: {} }).catch(
    (error: unknown) => rethrowAsLost(error, JSON.stringify(key)),
  );
  // Only the general handler takes a hold.
  return { content, source, blob: hash, bodyBytesMax: heldReadBytesMin - 1 };
}
