// GET and HEAD under /trees: a tree's files, its directory listings, and its archives. Responses
// addressed by digest are immutable. Those addressed by name must be revalidated, since the name can move.
//
// Browsers render these files on the API's origin, so every response carries a Content-Security-Policy that forbids
// scripts, form submissions and loads from other servers.

import {
  type BlobHash,
  type Digest,
  hashHex,
  hashKey,
  hashLength,
  isHashText,
  parseHash,
  toDigest,
  toHash,
} from '../../../base/digest.js';
import { CairnError, errorReason, rethrowAsLost } from '../../../base/errors.js';
import { heldReadBytesMin } from '../../../base/held-content.js';
import { boundedMap } from '../../../base/memory/bounded-map.js';
import { nameTime } from '../../../base/names/name-time.js';
import type { TreeOmissions } from '../../../base/names/tree-omissions.js';
import { clampRange } from '../../../base/range.js';
import { evictedTree } from '../../../format/tree/evicted-tree.js';
import { resolvePath } from '../../../format/tree/resolve-path.js';
import { TreeReader } from '../../../format/tree/tree-reader.js';
import { hashBytes } from '../../../lib/blake3/hasher.js';
import type { TreeNames } from '../../../names/tree/tree-names.js';
import { parseTreeReference } from '../../../names/tree/tree-reference.js';
import { authorizeName } from '../../auth/principal.js';
import { authorizeBlobs, type PublicBlobDeps } from '../../auth/public-blobs.js';
import { callNodes } from '../../trees/tree-nodes.js';
import { selectedPaths } from '../archive-selection.js';
import { lastModified } from '../conditions.js';
import { respondToCondition } from '../content-response.js';
import { contentTypeOf } from '../content-type.js';
import type { Exchange } from '../exchange.js';
import { generatedResponse } from '../generated-response.js';
import { type HeldResponseDeps, heldBlobResponse, heldResponse, holdContent } from '../held-response.js';
import { htmlIndex } from '../html-index.js';
import { type ContentRequest, isWholeGet, type OpenContent } from '../open-content.js';
import { passivePage } from '../passive-page.js';
import {
  type BlobView,
  expectedRange,
  immutableHeaders,
  openBlobRange,
  type ReadBlobDeps,
  serveBlob,
} from '../read-blob.js';
import { refusePartial, refuseSkipped } from '../refuse-skipped.js';
import { type HttpResponse, jsonResponse, type ResponseHeaders } from '../response.js';
import { accepts } from '../router.js';
import { archiveBytes } from '../tar-archive.js';
import { decodePart } from '../v1/api-route.js';
import { dispositionOf } from '../v1/download-file.js';
import type { WriteBlobDeps } from '../write-blob.js';
import { archiveItems, archiveVersion, refuseMissingFiles, selectItems } from './tree-archive.js';
import { indexEntries, isRclone } from './tree-index.js';
import { listDirectory } from './tree-listing.js';
import { parseTreePath, type TreePath } from './tree-path.js';

/** Paths per thread whose files are remembered for range requests. */
const resolvedPathsCountMax = 4096;

export interface ServeTreeDeps
  extends ReadBlobDeps,
    HeldResponseDeps,
    PublicBlobDeps,
    Pick<WriteBlobDeps, 'keptUntil'> {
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
  /** Those of the named version. */
  readonly omissions: TreeOmissions | undefined;
  readonly headers: ResponseHeaders;
}

/** The signed link through which a tree is served. */
export interface TreeLink extends Pick<ServedTree, 'name' | 'omissions' | 'headers'> {
  readonly token: string;
}

const publicByName = { ...passivePage, 'cache-control': 'no-cache' };
const privateByName = { ...passivePage, 'cache-control': 'private, no-cache' };

/** `segment` is a digest, or `@` and a name, still percent-encoded, also its slashes. */
async function findTree(
  { treeNames, arePublic }: ServeTreeDeps,
  { principal, account, clock }: ContentRequest,
  segment: string,
  link: TreeLink | undefined,
): Promise<ServedTree> {
  if (!/^(@|%40)/.test(segment) || treeNames === undefined) {
    if (treeNames !== undefined && !isHashText(segment)) {
      throw new CairnError(
        'invalid_argument',
        `${JSON.stringify(segment)} is not a digest: a tree's name follows an @, as in /trees/@${segment}/`,
      );
    }
    const root = parseHash(segment);
    if (link === undefined) await authorizeBlobs({ arePublic }, principal, [root], 'tree');
    const name = link?.name;
    const hex = segment.slice(-2 * hashLength).toLowerCase();
    const { omissions, headers = passivePage } = link ?? {};
    return { root, segment: link?.token ?? hex, name, omissions, title: name ?? hex, headers };
  }
  const text = decodePart(segment).slice(1);
  authorizeName(principal, 'read', parseTreeReference(text).name);
  const found = await treeNames.find(text);
  // The date is for mirroring programs. Conditions ignore it, since a restore or a wrong clock can move it back.
  const date = lastModified(nameTime(found), clock.now());
  const headers = { 'last-modified': date, ...(account === '' ? publicByName : privateByName) };
  const { tree: root, omissions } = found;
  return { root, segment: `@${encodeURIComponent(text)}`, name: text, omissions, title: text, headers };
}

/** The files that range requests have resolved, by root and URL path. A tree is immutable, so no entry becomes stale. */
const resolvedFiles = boundedMap<string, Digest>(resolvedPathsCountMax);

/** What a path leads to: a file, or the directory with these names. */
type FoundEntry = { readonly file: Digest } | { readonly reader: TreeReader; readonly directory: readonly string[] };

/** `path` is the text of the parsed path. Throws `not_found`, or the `Refusal` of `refuseSkipped`. */
export async function findEntry(
  { store }: Pick<ServeTreeDeps, 'store'>,
  request: ContentRequest,
  tree: Pick<ServedTree, 'root' | 'name' | 'omissions'>,
  { names, endsInSlash }: TreePath,
  path: string,
): Promise<FoundEntry> {
  const key = request.header('range') === undefined ? undefined : hashKey(tree.root) + path;
  const known = key === undefined ? undefined : resolvedFiles.get(key);
  // A name keeps its tree. Any other tree may have been deleted since.
  if (known !== undefined && (tree.name !== undefined || (await store.stat([tree.root]))[0] !== undefined)) {
    return { file: known };
  }
  const reader = await TreeReader.open(callNodes(store, request.signal), tree.root, tree.name);
  const entry = await resolvePath(reader, names, (missing) => refuseSkipped(tree.omissions, missing));
  if (entry === undefined || (entry.kind === 'file' && endsInSlash)) throw notInTree(names);
  if (entry.kind !== 'file') return { reader, directory: entry.names };
  // The hash is a view of its node, which the copy does not keep in memory.
  const file = toDigest(toHash(new Uint8Array(entry.digest.hash)), entry.digest.size);
  if (key !== undefined) resolvedFiles.set(key, file);
  return { file };
}

/** Opens a file for the GET fast path. Undefined for a directory, or a GET without a range. The arguments are those of `serveTree`. */
export async function openTreeRange(
  deps: ServeTreeDeps,
  request: ContentRequest,
  segment: string,
  path: string,
  link?: TreeLink,
): Promise<OpenContent | undefined> {
  if (isWholeGet(request)) return undefined;
  const tree = await findTree(deps, request, segment, link);
  const parsed = parseTreePath(path);
  const found = await findEntry(deps, request, tree, parsed, path);
  if (!('file' in found)) return undefined;
  // On a tier, opening a range that the handler must serve would fetch it twice.
  const { start, end } = clampRange(expectedRange(request), found.file.size);
  if (end - start >= heldReadBytesMin) return undefined;
  const view = viewOf(tree, found.file, parsed.names.at(-1)!);
  const { content, source } = await openBlobRange(deps.store, request, found.file.hash, view);
  // Only the handler takes a hold.
  return { content, source, bodyBytesMax: heldReadBytesMin - 1 };
}

/** `path` is the rest of the URL path after `segment`. */
export async function serveTree(
  deps: ServeTreeDeps,
  exchange: Exchange,
  segment: string,
  path: string,
  link?: TreeLink,
): Promise<HttpResponse> {
  const tree = await findTree(deps, exchange, segment, link);
  const parsed = parseTreePath(path);
  const { names, endsInSlash } = parsed;
  const found = await findEntry(deps, exchange, tree, parsed, path);
  if ('file' in found) return serveFile(deps, exchange, tree, found.file, names.at(-1)!);
  const { reader, directory } = found;
  if (!endsInSlash) {
    // Without the slash, a browser would resolve the page's relative links against the parent directory. The redirect
    // is relative, because a proxy may serve Cairn under a path prefix.
    const location = `./${names.length === 0 ? tree.segment : encodeURIComponent(names.at(-1)!)}/`;
    return { status: 308, headers: { ...tree.headers, location } };
  }
  const negotiated = { ...tree, headers: { ...tree.headers, vary: 'accept, user-agent, origin' } };
  const index = isRclone(exchange) ? undefined : await resolvePath(reader, [...directory, 'index.html']);
  if (index?.kind === 'file') return serveFile(deps, exchange, negotiated, index.digest, 'index.html');
  return serveListing(exchange, negotiated, reader, directory.join('/'), names.length);
}

/** `depth` counts the URL's segments below the root. After a symbolic link, `directory` may have more or fewer. */
async function serveListing(
  exchange: Exchange,
  tree: ServedTree,
  reader: TreeReader,
  directory: string,
  depth: number,
): Promise<HttpResponse> {
  refusePartial(tree.omissions, [directory && `${directory}/`]);
  // Mirroring programs state no preference, and would report success after saving a JSON listing.
  const isHtml = !accepts(exchange.header('accept') ?? '', 'application/json');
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

async function serveFile(
  deps: ServeTreeDeps,
  exchange: Exchange,
  tree: ServedTree,
  file: Digest,
  name: string,
): Promise<HttpResponse> {
  const response = await serveBlob(deps, exchange, file.hash, viewOf(tree, file, name)).catch((error) =>
    rethrowAsLost(error, JSON.stringify(name)),
  );
  return file.size < heldReadBytesMin ? response : heldBlobResponse(deps, exchange, file.hash, response);
}

function viewOf({ headers }: ServedTree, { size }: Digest, name: string): BlobView {
  return { contentType: contentTypeOf(name), headers, size };
}

function notInTree(names: readonly string[]): CairnError {
  return new CairnError('not_found', `${JSON.stringify(names.join('/'))} not found in the tree`);
}

/** Holds the tree, and checks that all blobs are present before sending. A later explicit delete aborts the response. */
export async function serveTreeArchive(
  deps: ServeTreeDeps,
  exchange: Exchange,
  segment: string,
  link?: TreeLink,
): Promise<HttpResponse> {
  const { store } = deps;
  const { signal } = exchange;
  const {
    root,
    name: treeName,
    omissions,
    title,
    headers: treeHeaders,
  } = await findTree(deps, exchange, segment, link);
  const reader = await TreeReader.open(callNodes(store, signal), root, treeName);
  const only = selectedPaths(exchange.query.getAll('only'));
  const names = (exchange.query.get('path') ?? '').split('/').filter((name) => name !== '');
  const entry = names.includes('..')
    ? undefined
    : await resolvePath(reader, names, (missing) => refuseSkipped(omissions, missing));
  if (entry === undefined) throw notInTree(names);
  if (entry.kind === 'file')
    throw new CairnError('invalid_argument', 'path must be a directory: select a file with only');
  const directory = entry.names.join('/');
  const prefix = directory && `${directory}/`;
  refusePartial(omissions, only?.map((path) => `${prefix}${path}/`) ?? [prefix]);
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
  return heldResponse(await holdContent(deps, exchange, { kind: 'tree', hash: root }), async () => {
    await refuseMissingFiles(store, items()).catch((error: unknown) => {
      const isEvicted = treeName === undefined && deps.keptUntil !== undefined && errorReason(error) === 'content_lost';
      throw isEvicted ? evictedTree(root, error) : error;
    });
    return generatedResponse(exchange, headers, {
      pieces: () => archiveItems(store, items(), signal, exchange.memory),
      measure: () => archiveBytes(items()),
    });
  });
}
