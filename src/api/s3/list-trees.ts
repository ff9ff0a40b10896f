// Lists the bucket `trees`. A prefix that names a version lists that version. A shorter one lists the latest version of each tree.
//
// A page that ends within a tree appends `//@VERSION.HASH` to its marker, and the next page continues in that version. No key
// contains two slashes in a row.

import { type Digest, hashHex } from '../../base/digest.js';
import { assert, CairnError, errorCode } from '../../base/errors.js';
import { type DelimitedRequest, folderOf, listDelimited } from '../../base/names/delimited-listing.js';
import { isWithin } from '../../base/names/namespace.js';
import type { TreeOmissions } from '../../base/names/tree-omissions.js';
import { type ResolvedPath, resolvePath } from '../../format/tree/resolve-path.js';
import { comparePaths, type TreeItem } from '../../format/tree/tree-item.js';
import { TreeReader } from '../../format/tree/tree-reader.js';
import type { FoundTree } from '../../names/tree/tree-name-rows.js';
import type { TreeNames } from '../../names/tree/tree-names.js';
import { namedTreeNameBytesMax, parseTreeReference } from '../../names/tree/tree-reference.js';
import { authorizeName } from '../auth/principal.js';
import type { ContentRequest } from '../http/open-content.js';
import type { ReadBlobDeps } from '../http/read-blob.js';
import { refusePartial, refuseSkipped } from '../http/refuse-skipped.js';
import { callNodes } from '../trees/tree-nodes.js';
import { afterWithin, type ObjectPage, objectTag, readableNamespaces, type S3Object } from './bucket.js';
import { S3Error } from './s3-error.js';
import { findVersion, latest, splitKey, type TreeKey } from './tree-keys.js';

export interface TreesBucketDeps extends ReadBlobDeps {
  /** A worker cannot list, and forwards the listings. */
  readonly treeNames: Pick<TreeNames, 'find'> & Partial<Pick<TreeNames, 'list'>>;
}

const pinPattern = /\/\/@(([1-9]\d{0,14})\.[0-9a-f]{16})$/;

/** A version's number can return after a restore, or if the counter of its deleted name was forgotten. */
const pinOf = ({ version, tree }: FoundTree) => `${version}.${hashHex(tree).slice(0, 16)}`;

export async function listTrees(
  deps: TreesBucketDeps,
  request: ContentRequest,
  { after: marker, ...page }: DelimitedRequest,
): Promise<ObjectPage> {
  const [suffix = '', pin, pinnedVersion] = pinPattern.exec(marker) ?? [];
  const after = afterWithin({ after: marker.slice(0, marker.length - suffix.length), ...page });
  const listing = new TreeListing(deps, request, page);
  if (after === undefined) return { entries: [], more: false };
  const resumed = splitKey(after);
  if (resumed !== undefined && pinnedVersion !== undefined) {
    authorizeName(request.principal, 'read', resumed.name);
    const { name, version } = resumed;
    // By its number, the version would lack the time at which the name got it.
    const reference = version === latest ? name : `${name}@${version}`;
    const current = isReference(reference) ? await deps.treeNames.find(reference).catch(unlessMissing) : undefined;
    const tree =
      current && pinOf(current) === pin ? current : await findVersion(deps.treeNames, { name, version: pinnedVersion });
    if (pinOf(tree) !== pin) throw new S3Error('VersionGone', 'the listed version of the tree was removed');
    listing.versions.set(tree.name, tree);
  }
  const { entries, more } = await listDelimited(listing, { after, ...page });
  if (entries.length === 0 && marker === '' && page.limit > 0) await listing.refuseMissingVersion();
  const last = entries.at(-1);
  const lastKey = last && splitKey('file' in last ? last.file.key : last.folder);
  const lastTree = lastKey?.path ? listing.versions.get(lastKey.name) : undefined;
  return { entries, more, markerSuffix: lastTree && `//@${pinOf(lastTree)}` };
}

/** The keys of one request. */
class TreeListing {
  /** The version in which this request lists each tree, by name. */
  readonly versions = new Map<string, FoundTree>();
  readonly #readers = new Map<FoundTree, TreeReader>();
  /** Undefined if the prefix ends within a name. */
  readonly #named: TreeKey | undefined;
  readonly #within: string[] | undefined;

  constructor(
    private readonly deps: TreesBucketDeps,
    private readonly request: ContentRequest,
    private readonly page: Omit<DelimitedRequest, 'after'>,
  ) {
    this.#named = splitKey(page.prefix);
    if (this.#named === undefined) this.#within = readableNamespaces(request.principal, page.prefix);
    else authorizeName(request.principal, 'read', this.#named.name);
  }

  nameOf({ key }: S3Object): string {
    return key;
  }

  async read(after: string, count: number): Promise<{ items: S3Object[]; more: boolean }> {
    const { prefix } = this.page;
    const items: S3Object[] = [];
    for await (const [tree, version] of this.#named ? this.#namedTree(this.#named) : this.#allTrees(after, count)) {
      const { storedAt, namedAt } = tree;
      const folder = `${tree.name}@${version}/`;
      const isResumed = after.startsWith(folder);
      if (!isResumed && comparePaths(folder, after) < 0) continue;
      if (folderOf(folder, this.page) !== undefined) {
        // The listing shows only this key's folder, so the tree is not read.
        if (!isResumed && items.push({ key: folder, size: 0, tag: objectTag(tree.tree), storedAt, namedAt }) === count)
          break;
        continue;
      }
      const from = isResumed ? after.slice(folder.length) : '';
      const files = filesIn(await this.#open(tree), tree.omissions, prefix.slice(folder.length), from);
      for await (const [path, { hash, size }] of files) {
        if (items.push({ key: folder + path, size, tag: objectTag(hash), storedAt, namedAt }) === count)
          return { items, more: true };
      }
    }
    return { items, more: items.length === count };
  }

  /** Throws `invalid_argument` if the prefix is within a tree, but lacks its version. A mirror would take it for an empty folder. */
  async refuseMissingVersion(): Promise<void> {
    if (this.#named !== undefined) return;
    for (const { index } of this.page.prefix.slice(0, namedTreeNameBytesMax + 1).matchAll(/\//g)) {
      const name = (await this.#findLatest(this.page.prefix.slice(0, index)))?.name;
      if (name !== undefined)
        throw new CairnError('invalid_argument', `${name} is a tree, so it needs a version, as in ${name}@${latest}/`);
    }
  }

  async #open(tree: FoundTree): Promise<TreeReader> {
    const known = this.#readers.get(tree);
    if (known !== undefined) return known;
    const nodes = callNodes(this.deps.store, this.request.signal);
    const reader = await TreeReader.open(nodes, tree.tree, `${tree.name}@${tree.version}`);
    // Earlier trees are not read again.
    this.#readers.clear();
    this.#readers.set(tree, reader);
    return reader;
  }

  /** A prefix may end within the version, or before its slash. */
  async *#namedTree({ name, version, path }: TreeKey): AsyncGenerator<[FoundTree, string]> {
    if (path === undefined && latest.startsWith(version)) {
      const tree = await this.#findLatest(name);
      if (tree !== undefined) return yield [tree, latest];
      if (version !== latest) return;
    } else if (path === undefined && !isReference(`${name}@${version}`)) return;
    yield [this.versions.get(name) ?? this.#keep(await findVersion(this.deps.treeNames, { name, version })), version];
  }

  /**
   * Yields the trees that may have keys after `after`, in the order of those keys. That differs from the order of their names: `a`
   * precedes `a-b`, but `a@latest/` follows `a-b@latest/`. So a name waits on a stack while later names extend it in that way.
   */
  async *#allTrees(after: string, count: number): AsyncGenerator<[FoundTree, string]> {
    const { treeNames } = this.deps;
    assert(treeNames.list !== undefined, 'the main thread serves listings');
    const { prefix } = this.page;
    const from = after === '' ? prefix : after;
    const begun = from.split('@', 1)[0]!.slice(0, namedTreeNameBytesMax);
    const ends = Array.from({ length: begun.length + 1 - prefix.length }, (_, at) => prefix.length + at);
    const passed = ends.filter((end) => (from[end] ?? '') <= '@').map((end) => from.slice(0, end));
    const found = await Promise.all(passed.map((name) => this.#findLatest(name)));
    const waiting = found.filter((tree) => tree !== undefined);
    for (let last = from, isMore = true; isMore;) {
      const listed = await treeNames.list({ after: last, limit: count, within: this.#within });
      const trees = listed.filter(({ name }) => name.startsWith(prefix));
      for (const tree of trees) {
        while (waiting.length > 0 && comparePaths(`${waiting.at(-1)!.name}@`, `${tree.name}@`) < 0)
          yield [waiting.pop()!, latest];
        waiting.push(this.#keep(tree));
        last = tree.name;
      }
      isMore = trees.length === count;
    }
    for (const tree of waiting.reverse()) yield [tree, latest];
  }

  async #findLatest(name: string): Promise<FoundTree | undefined> {
    if (!isWithin(this.#within, name) || !isReference(name)) return undefined;
    const tree = this.versions.get(name) ?? (await this.deps.treeNames.find(name).catch(unlessMissing));
    return tree && this.#keep(tree);
  }

  /** Returns the version that this request has seen first. */
  #keep(tree: FoundTree): FoundTree {
    if (!this.versions.has(tree.name)) this.versions.set(tree.name, tree);
    return this.versions.get(tree.name)!;
  }
}

function isReference(text: string): boolean {
  try {
    parseTreeReference(text);
    return true;
  } catch {
    return false;
  }
}

function unlessMissing(error: unknown): undefined {
  if (errorCode(error) !== 'not_found') throw error;
  return undefined;
}

/**
 * Yields the files whose paths have the prefix and follow `after`. A symbolic link to a file counts as that file. A link to a
 * directory could form a cycle, so it is followed only within the prefix. Throws a `Refusal` if the sync has skipped
 * such a file.
 */
async function* filesIn(
  reader: TreeReader,
  omissions: TreeOmissions | undefined,
  prefix: string,
  after: string,
): AsyncGenerator<[string, Digest]> {
  const resolve = (path: string): Promise<ResolvedPath | undefined> =>
    resolvePath(reader, path === '' ? [] : path.split('/'), (missing) => refuseSkipped(omissions, missing)).catch(
      unlessMissing,
    );
  const given = prefix.slice(0, prefix.lastIndexOf('/') + 1);
  const directory = /(^|\/)\.{0,2}\//.test(given) ? undefined : await resolve(given.slice(0, -1));
  if (directory?.kind !== 'directory') return;
  const real = directory.names.map((name) => `${name}/`).join('');
  const start = real + prefix.slice(given.length);
  refusePartial(omissions, [start]);
  async function* candidates(): AsyncGenerator<TreeItem> {
    const first = after === '' ? await reader.find(start) : undefined;
    if (first !== undefined) yield first;
    yield* reader.items({ after: after === '' ? start : real + after.slice(given.length) });
  }
  for await (const item of candidates()) {
    if (!item.path.startsWith(start)) return;
    const file = item.kind === 'symlink' ? await resolve(item.path) : item;
    if (file?.kind === 'file') yield [given + item.path.slice(real.length), file.digest];
  }
}
