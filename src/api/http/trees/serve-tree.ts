// GET and HEAD below /trees: files of a tree, its directories, and the whole tree as an archive. A digest always stands for the
// same tree. A name may stand for another tree later, so caches must ask again about answers that were asked for by name.
//
// A browser may show any file of a tree, from the same origin as the API. So every answer carries a policy under which a page
// runs no scripts, sends no forms, and loads only from this server: people can look at the page, and it cannot act.

import { extname } from 'node:path/posix';
import { contentType } from 'mime-types';
import { type BlobHash, hashHex, parseHash } from '../../../base/digest.js';
import { CairnError } from '../../../base/errors.js';
import { findPlace } from '../../../format/tree/find-place.js';
import type { FileItem } from '../../../format/tree/tree-item.js';
import { TreeReader } from '../../../format/tree/tree-reader.js';
import type { TreeNames } from '../../../names/tree/tree-names.js';
import { missingTreeBlobs } from '../../trees/missing-tree-blobs.js';
import { callNodes } from '../../trees/tree-nodes.js';
import { respondToCondition } from '../content-response.js';
import type { Exchange } from '../exchange.js';
import { passivePage } from '../passive-page.js';
import { immutableHeaders, type ReadBlobDeps, serveBlob } from '../read-blob.js';
import { type HttpResponse, jsonResponse, piecesOf, type ResponseHeaders } from '../response.js';
import { dispositionOf } from '../v1/download-file.js';
import { archiveBytes, archiveItems, archiveVersion } from './tree-archive.js';
import { listDirectory } from './tree-listing.js';
import { parseName, parseTreePath } from './tree-path.js';

export interface ServeTreeDeps extends ReadBlobDeps {
  /** Undefined where there is no metadata. */
  readonly treeNames?: Pick<TreeNames, 'find'> | undefined;
}

interface ServedTree {
  readonly root: BlobHash;
  /** The segment that names the tree in URLs. */
  readonly segment: string;
  /** The name of the tree's archive, without its extension. */
  readonly title: string;
  /** Sent with every answer about the tree. */
  readonly headers: ResponseHeaders;
}

/** `segment` is a digest, or `@` and a name, as it stands in the URL. */
async function findTree({ treeNames }: ServeTreeDeps, exchange: Exchange, segment: string): Promise<ServedTree> {
  if (!/^(@|%40)/.test(segment) || treeNames === undefined) {
    const root = parseHash(segment);
    return { root, segment: hashHex(root), title: hashHex(root), headers: passivePage };
  }
  const text = parseName(segment).slice(1);
  const { tree } = await treeNames.find(text);
  const headers = { ...passivePage, 'cache-control': exchange.account === '' ? 'no-cache' : 'private, no-cache' };
  return { root: tree, segment: `@${encodeURIComponent(text)}`, title: text, headers };
}

/** `path` is what follows the segment of the tree in the URL. */
export async function serveTree(
  deps: ServeTreeDeps,
  exchange: Exchange,
  segment: string,
  path: string,
): Promise<HttpResponse> {
  const tree = await findTree(deps, exchange, segment);
  const { root } = tree;
  const { names, endsInSlash } = parseTreePath(path);
  const reader = await TreeReader.open(callNodes(deps.store, exchange.signal), root);
  const place = await findPlace(reader, names);
  if (place === undefined) throw nothingAt(names);
  if (place.kind === 'file') {
    if (endsInSlash) throw nothingAt(names);
    return serveFile(deps, exchange, tree, place, names.at(-1)!);
  }
  if (!endsInSlash) {
    // Without the slash, a browser would resolve relative links of the page against the directory above. The location is
    // relative, since a proxy may serve us below a path of its own.
    const location = `./${names.length === 0 ? tree.segment : encodeURIComponent(names.at(-1)!)}/`;
    return { status: 308, headers: { ...tree.headers, location } };
  }
  const index = await findPlace(reader, [...place.names, 'index.html']);
  if (index?.kind === 'file') return serveFile(deps, exchange, tree, index, 'index.html');
  const tag = `"listing-${listingVersion}-${hashHex(root)}"`;
  const headers = { ...immutableHeaders(exchange, tag), ...tree.headers };
  const unmodified = respondToCondition(exchange, tag, headers);
  return unmodified ?? jsonResponse(200, await listDirectory(reader, place.names.join('/')), headers);
}

/** Goes up when the form of listings changes. */
const listingVersion = 1;

function serveFile(
  deps: ReadBlobDeps,
  exchange: Exchange,
  { headers }: ServedTree,
  file: FileItem,
  name: string,
): Promise<HttpResponse> {
  return serveBlob(deps, exchange, file.digest.hash, {
    contentType: contentTypeOf(name),
    headers,
    size: file.digest.size,
  });
}

function contentTypeOf(name: string): string {
  const known = extname(name) === '' ? false : contentType(name);
  return known === false ? 'application/octet-stream' : known;
}

function nothingAt(names: readonly string[]): CairnError {
  return new CairnError('not_found', `the tree has no ${JSON.stringify(names.join('/'))}`);
}

/**
 * The archive begins only when all blobs of the tree are here: asking the store for each is cheap beside sending them. A blob
 * that is deleted later breaks the answer off.
 */
export async function serveTreeArchive(
  deps: ServeTreeDeps,
  exchange: Exchange,
  segment: string,
): Promise<HttpResponse> {
  const { store } = deps;
  const { signal } = exchange;
  const { root, title, headers: treeHeaders } = await findTree(deps, exchange, segment);
  const reader = await TreeReader.open(callNodes(store, signal), root);
  const tag = `"tar-${archiveVersion}-${hashHex(root)}"`;
  const headers = {
    ...immutableHeaders(exchange, tag),
    ...treeHeaders,
    'content-type': 'application/x-tar',
    'content-disposition': dispositionOf({ name: `${title}.tar` }),
    'accept-ranges': 'none',
  };
  const unmodified = respondToCondition(exchange, tag, headers);
  if (unmodified !== undefined) return unmodified;
  for await (const { hash } of missingTreeBlobs(store, root, { signal })) {
    throw new CairnError('not_found', `the tree is not complete: blob ${hashHex(hash)} is missing`);
  }
  // A client that does not know chunks needs the length, or an archive that was broken off would look whole to it. For other
  // clients the second walk through the tree is spared.
  const length = exchange.knowsChunks ? {} : { 'content-length': await archiveBytes(reader.items()) };
  const body = piecesOf(archiveItems(store, reader.items(), signal, exchange.memory));
  return { status: 200, headers: { ...headers, ...length }, body };
}
