// The bucket `trees`. An object is a file of a named tree, and has the time at which the name got that version. The time that a tree
// records for a file need not change with its content.

import { type BlobHash, hashKey } from '../../base/digest.js';
import { CairnError, errorCode, rethrowAsLost } from '../../base/errors.js';
import { heldReadBytesMin } from '../../base/held-content.js';
import { boundedMap } from '../../base/memory/bounded-map.js';
import type { FoundTree } from '../../names/tree/tree-name-rows.js';
import { authorizeName } from '../auth/principal.js';
import { contentTypeOf } from '../http/content-type.js';
import type { ContentRequest } from '../http/open-content.js';
import { openBlobRange } from '../http/read-blob.js';
import { findEntry } from '../http/trees/serve-tree.js';
import { parseTreePath } from '../http/trees/tree-path.js';
import {
  type Bucket,
  isTimeFinal,
  noSuchKey,
  type ObjectContent,
  type OpenObject,
  objectContent,
  objectTag,
} from './bucket.js';
import { listTrees, type TreesBucketDeps } from './list-trees.js';
import { encodeKey } from './signature.js';
import { findVersion, splitKey } from './tree-keys.js';

/** Files per thread whose headers are remembered. */
const describedFilesCountMax = 4096;

interface DescribedFile {
  readonly hash: BlobHash;
  readonly content: ObjectContent;
}

/** By root, time and path, which determine the headers. So no entry becomes stale. */
const describedFiles = boundedMap<string, DescribedFile>(describedFilesCountMax);

export function treesBucket(deps: TreesBucketDeps): Bucket {
  return {
    open: (request, key) => openTreeFile(deps, request, key),
    list: (request, page) => listTrees(deps, request, page),
  };
}

async function openTreeFile(deps: TreesBucketDeps, request: ContentRequest, key: string): Promise<OpenObject> {
  const parts = splitKey(key);
  if (parts?.path === undefined)
    throw noSuchKey(key, ': a key has the form NAME@VERSION/PATH, as in docs@latest/a.txt, and a folder ends with /');
  if ((request.query.get('versionId') ?? 'null') !== 'null')
    throw new CairnError('invalid_argument', 'the version of a tree belongs in the key, as in docs@3/a.txt');
  authorizeName(request.principal, 'read', parts.name);
  const tree = await findVersion(deps.treeNames, parts);
  const id = `${hashKey(tree.tree)}${tree.storedAt}/${tree.namedAt}/${parts.path}`;
  const now = request.clock.now();
  const file = describedFiles.get(id) ?? (await describeFile(deps, request, tree, parts.path, now));
  if (file === undefined) throw noSuchKey(key);
  if (isTimeFinal(tree, now)) describedFiles.set(id, file);
  const { hash, content } = file;
  const view = { size: content.size, contentType: content.contentType, headers: {} };
  const { source } = await openBlobRange(deps.store, request, hash, view).catch((error: unknown) =>
    rethrowAsLost(error, JSON.stringify(key)),
  );
  // Only the general handler takes a hold.
  return { content, source, blob: hash, bodyBytesMax: heldReadBytesMin - 1 };
}

/** Undefined if the tree has no such file, unless its sync has skipped it. A tree that lacks a node fails with `corrupt`. */
async function describeFile(
  deps: TreesBucketDeps,
  request: ContentRequest,
  { tree: root, name, version, storedAt, namedAt, omissions }: FoundTree,
  path: string,
  now: number,
): Promise<DescribedFile | undefined> {
  try {
    const encoded = `/${encodeKey(path)}`;
    const found = await findEntry(
      deps,
      request,
      { root, name: `${name}@${version}`, omissions },
      parseTreePath(encoded),
      encoded,
    );
    if (!('file' in found)) return undefined;
    const { hash, size } = found.file;
    return {
      hash,
      content: objectContent({ storedAt, namedAt, size, tag: objectTag(hash) }, now, contentTypeOf(path)),
    };
  } catch (error) {
    if (errorCode(error) !== 'not_found') throw error;
    return undefined;
  }
}
