// GET and HEAD under /trees: a tree's files, its directory listings, and its archives. Responses
// addressed by digest are immutable. Those addressed by name must be revalidated, since the name can move.
//
// Browsers render these files on the API's origin, so every response carries a Content-Security-Policy that forbids
// scripts, form submissions and loads from other servers.

import { boundedMap } from '../../../base/bounded-map.js';
import { type BlobHash, type Digest, hashHex, hashKey, parseHash, toDigest, toHash } from '../../../base/digest.js';
import { CairnError, rethrowAsLost } from '../../../base/errors.js';
import { limits } from '../../../base/limits.js';
import { resolvePath } from '../../../format/tree/resolve-path.js';
import { TreeReader } from '../../../format/tree/tree-reader.js';
import { hashBytes } from '../../../lib/blake3/hasher.js';
import type { TreeNames } from '../../../names/tree/tree-names.js';
import { parseTreeReference } from '../../../names/tree/tree-reference.js';
import { authorizeName } from '../../auth/principal.js';
import { callNodes } from '../../trees/tree-nodes.js';
import { selectedPaths } from '../archive-selection.js';
import { respondToCondition } from '../content-response.js';
import { contentTypeOf } from '../content-type.js';
import type { Exchange } from '../exchange.js';
import { generatedResponse } from '../generated-response.js';
import { htmlIndex } from '../html-index.js';
import { passivePage } from '../passive-page.js';
import { immutableHeaders, type ReadBlobDeps, serveBlob } from '../read-blob.js';
import { type HttpResponse, jsonResponse, type ResponseHeaders } from '../response.js';
import { archiveBytes } from '../tar-archive.js';
import { decodePart } from '../v1/api-route.js';
import { dispositionOf } from '../v1/download-file.js';
import { archiveItems, archiveVersion, refuseMissingFiles, selectItems } from './tree-archive.js';
import { indexEntries, isRclone, wantsHtml } from './tree-index.js';
import { listDirectory } from './tree-listing.js';
import { parseTreePath } from './tree-path.js';

export interface ServeTreeDeps extends ReadBlobDeps {
  /** Undefined on a server without a metadata store. */
  readonly treeNames?: Pick<TreeNames, 'find'> | undefined;
}

interface ServedTree {
  readonly root: BlobHash;
  /** The URL segment that names the tree. */
  readonly segment: string;
  /** Names the tree in its index, and in its archive's file name. */
  readonly title: string;
  /** The name that references the root, if the request used one. */
  readonly name: string | undefined;
  readonly headers: ResponseHeaders;
}

/** The signed link through which a tree is served. */
interface TreeLink {
  readonly token: string;
  readonly name?: string;
}

/** `segment` is a digest, or `@` and a name, still percent-encoded, also its slashes. */
async function findTree(
  { treeNames }: ServeTreeDeps,
  exchange: Exchange,
  segment: string,
  link: TreeLink | undefined,
): Promise<ServedTree> {
  if (!/^(@|%40)/.test(segment) || treeNames === undefined) {
    const root = parseHash(segment);
    const name = link?.name;
    return { root, segment: link?.token ?? hashHex(root), name, title: name ?? hashHex(root), headers: passivePage };
  }
  const text = decodePart(segment).slice(1);
  authorizeName(exchange.principal, 'read', parseTreeReference(text).name);
  const { tree } = await treeNames.find(text);
  const headers = { ...passivePage, 'cache-control': exchange.account === '' ? 'no-cache' : 'private, no-cache' };
  return { root: tree, segment: `@${encodeURIComponent(text)}`, name: text, title: text, headers };
}

/** The files that range requests have resolved, by root and URL path. A tree is immutable, so no entry becomes stale. */
const resolvedFiles = boundedMap<string, Digest>(limits.resolvedPathsCountMax);

/** `path` is the rest of the URL path after `segment`. */
export async function serveTree(
  deps: ServeTreeDeps,
  exchange: Exchange,
  segment: string,
  path: string,
  link?: TreeLink,
): Promise<HttpResponse> {
  const tree = await findTree(deps, exchange, segment, link);
  const { names, endsInSlash } = parseTreePath(path);
  const key = exchange.header('range') === undefined ? undefined : hashKey(tree.root) + path;
  const known = key === undefined ? undefined : resolvedFiles.get(key);
  // A name keeps its tree. Any other tree may have been deleted since.
  if (known !== undefined && (tree.name !== undefined || (await deps.store.stat([tree.root]))[0] !== undefined)) {
    return serveFile(deps, exchange, tree, known, names.at(-1)!);
  }
  const reader = await TreeReader.open(callNodes(deps.store, exchange.signal), tree.root, tree.name);
  const entry = await resolvePath(reader, names);
  if (entry === undefined) throw notInTree(names);
  if (entry.kind === 'file') {
    if (endsInSlash) throw notInTree(names);
    // The hash is a view of its node, which the copy does not keep in memory.
    if (key !== undefined)
      resolvedFiles.set(key, toDigest(toHash(new Uint8Array(entry.digest.hash)), entry.digest.size));
    return serveFile(deps, exchange, tree, entry.digest, names.at(-1)!);
  }
  if (!endsInSlash) {
    // Without the slash, a browser would resolve the page's relative links against the parent directory. The redirect
    // is relative, because a proxy may serve Cairn under a path prefix.
    const location = `./${names.length === 0 ? tree.segment : encodeURIComponent(names.at(-1)!)}/`;
    return { status: 308, headers: { ...tree.headers, location } };
  }
  const negotiated = { ...tree, headers: { ...tree.headers, vary: 'accept, user-agent, origin' } };
  const index = isRclone(exchange) ? undefined : await resolvePath(reader, [...entry.names, 'index.html']);
  if (index?.kind === 'file') return serveFile(deps, exchange, negotiated, index.digest, 'index.html');
  return serveListing(exchange, negotiated, reader, entry.names.join('/'), names.length);
}

/** `depth` counts the URL's segments below the root. After a symbolic link, `directory` may have more or fewer. */
async function serveListing(
  exchange: Exchange,
  tree: ServedTree,
  reader: TreeReader,
  directory: string,
  depth: number,
): Promise<HttpResponse> {
  const isHtml = wantsHtml(exchange);
  const tag = `"${isHtml ? `index-${indexVersion}` : `listing-${listingVersion}`}-${hashHex(tree.root)}"`;
  const headers = { ...immutableHeaders(exchange, tag), ...tree.headers };
  const unmodified = respondToCondition(exchange, tag, headers);
  if (unmodified !== undefined) return unmodified;
  if (!isHtml) return jsonResponse(200, await listDirectory(reader, directory), headers);
  return htmlIndex(exchange, headers, {
    rootName: tree.title,
    path: directory && `${directory}/`,
    archiveUrl: `${'../'.repeat(depth + 1)}${tree.segment}.tar?path=${encodeURIComponent(directory)}`,
    entries: () => indexEntries(reader, directory),
  });
}

/** Parts of the ETags. Increment one when its format changes. */
const indexVersion = 2;
const listingVersion = 1;

function serveFile(
  deps: ReadBlobDeps,
  exchange: Exchange,
  { headers }: ServedTree,
  { hash, size }: Digest,
  name: string,
): Promise<HttpResponse> {
  return serveBlob(deps, exchange, hash, {
    contentType: contentTypeOf(name),
    headers,
    size,
  }).catch((error) => rethrowAsLost(error, JSON.stringify(name)));
}

function notInTree(names: readonly string[]): CairnError {
  return new CairnError('not_found', `${JSON.stringify(names.join('/'))} not found in the tree`);
}

/** Checks that all blobs are present before sending, which is cheap. A later deletion aborts the response. */
export async function serveTreeArchive(
  deps: ServeTreeDeps,
  exchange: Exchange,
  segment: string,
  link?: TreeLink,
): Promise<HttpResponse> {
  const { store } = deps;
  const { signal } = exchange;
  const { root, name: treeName, title, headers: treeHeaders } = await findTree(deps, exchange, segment, link);
  const reader = await TreeReader.open(callNodes(store, signal), root, treeName);
  const only = selectedPaths(exchange.query.getAll('only'));
  const names = (exchange.query.get('path') ?? '').split('/').filter((name) => name !== '');
  const entry = names.includes('..') ? undefined : await resolvePath(reader, names);
  if (entry === undefined) throw notInTree(names);
  if (entry.kind === 'file')
    throw new CairnError('invalid_argument', 'path must be a directory: select a file with only');
  const directory = entry.names.join('/');
  const isWhole = directory === '' && only === undefined;
  const content = isWhole ? root : hashBytes(Buffer.from(JSON.stringify([hashHex(root), directory, only])));
  const tag = `"tar-${archiveVersion}-${hashHex(content)}"`;
  const headers = {
    ...immutableHeaders(exchange, tag),
    ...treeHeaders,
    'content-type': 'application/x-tar',
    'content-disposition': dispositionOf({ name: `${entry.names.at(-1) ?? title.replaceAll('/', '-')}.tar` }),
    'accept-ranges': 'none',
  };
  const unmodified = respondToCondition(exchange, tag, headers);
  if (unmodified !== undefined) return unmodified;
  const items = () => selectItems(reader, directory, only);
  await refuseMissingFiles(store, items());
  return generatedResponse(exchange, headers, {
    pieces: () => archiveItems(store, items(), signal, exchange.memory),
    measure: () => archiveBytes(items()),
  });
}
