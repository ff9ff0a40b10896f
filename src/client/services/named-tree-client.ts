// The client for named trees. A tree can be named only if the server has all of its blobs.

import { type Client, createClient, type Transport } from '@connectrpc/connect';
import { type BlobHash, toHash } from '../../base/digest.js';
import { protocolLimits } from '../../base/limits/protocol.js';
import { type ExpiringVersions, type KeepRule, toKeepFields } from '../../base/names/keep-rule.js';
import { copyOmissions, omissionsProperty, type TreeOmissions } from '../../base/names/tree-omissions.js';
import { checkMessage } from '../../base/names/version-message.js';
import { type Writer, writerProperty } from '../../base/names/writer.js';
import type { RemovedEntries } from '../../format/tree/removed-entries.js';
import type { VersionGuards } from '../../format/tree/version-guards.js';
import { type NamedTree as Message, TreeService } from '../../gen/cairn/v1/tree_service_pb.js';
import {
  countArgument,
  type HashInput,
  hashArgument,
  refuseOtherOptions,
  stringArgument,
  wrongType,
} from '../arguments.js';
import { checkClauseNames } from '../prune-rule.js';
import { called } from '../transport/called.js';
import type { CallOptions } from '../transport/read-options.js';
import { requireCurrentServer } from './require-current-server.js';

/** One version of a named tree. */
export interface NamedTree {
  readonly name: string;
  /** Starts at 1. */
  readonly version: number;
  readonly tree: BlobHash;
  /** In Unix milliseconds. */
  readonly storedAt: number;
  /** The host that the tree came from, or empty if none was given. */
  readonly host: string;
  /** Absent if none was recorded. */
  readonly writer?: Writer;
  /** The number of files, symlinks and empty directories. */
  readonly itemCount: number;
  readonly fileBytes: number;
  /** What the sync left out. Absent if nothing is known to be left out. */
  readonly omissions?: TreeOmissions | undefined;
  /** Why the version exists. Absent if its writer gave no message. */
  readonly message?: string;
  /** The number of the name's last edit up to this version. A whole tree from a writer that has not seen it is refused. */
  readonly lastEdit?: number;
}

/** The tree that a name or a digest refers to. Only a name has omissions. */
export type ResolvedTree = Pick<NamedTree, 'tree' | 'omissions'> & Partial<Pick<NamedTree, 'name' | 'version'>>;

export interface NameOptions extends CallOptions {
  /** The host that the tree comes from. Informational only. */
  readonly host?: string | undefined;
  /** Compare-and-swap: throws `failed_precondition` unless this is the latest version. 0 requires a new name. */
  readonly expectedVersion?: number | undefined;
  /** What was left out of the tree, at most 16 KiB. */
  readonly omissions?: TreeOmissions | undefined;
  /** Why the version exists, in at most 4 KiB. */
  readonly message?: string | undefined;
  /** For a day, a namespace's keep rule spares the versions that this one displaces. The result has them in `expiring`. */
  readonly isRestored?: boolean | undefined;
}

export interface EditOptions extends Omit<NameOptions, 'isRestored'>, VersionGuards {
  /** The file or folder of the source tree that has the new content. By default it is all of that tree. */
  readonly sourcePath?: string | undefined;
  /** Throws `failed_precondition` if more entries would be removed. Needs the right to read the name. */
  readonly maxRemoved?: number | undefined;
}

/** A caller that may not read the name gets only its name, number and time, and no removals. */
export interface EditedTree extends NamedTree, RemovedEntries {
  /** False if the edit has left the latest version as it was. */
  readonly isAdded: boolean;
  /** The version has no room for all of the given omissions. */
  readonly hasDroppedOmissions: boolean;
}

export interface PruneOptions extends CallOptions {
  /** Removes nothing, and yields what would be removed. */
  readonly dryRun?: boolean | undefined;
}

export class NamedTreeClient {
  readonly #service: Client<typeof TreeService>;

  /** The caller closes the connection. */
  constructor(private readonly transport: Transport) {
    this.#service = createClient(TreeService, transport);
  }

  /** Stores the tree as the next version, unless it already is the latest. `failed_precondition` if it lacks a blob. */
  async set(
    name: string,
    root: HashInput,
    { isRestored = false, ...options }: NameOptions = {},
  ): Promise<NamedTree & { readonly expiring?: ExpiringVersions }> {
    const { signal } = options;
    const request = { ...versionFields(name, options), tree: hashArgument(root, 'tree'), isRestored };
    if (options.expectedVersion !== undefined) await requireCurrentServer(this.transport, signal);
    const response = await called(this.#service.setNamedTree(request, withSignal(signal)), signal);
    const expiring = response.expiring && {
      count: Number(response.expiring.count),
      at: Number(response.expiring.atMs),
    };
    return { ...decode(response.tree!), ...(expiring && { expiring }) };
  }

  /**
   * Stores the next version as the latest one, with a stored tree in the place of `path`, or of everything if that is empty.
   * The omissions are relative to `path`. Concurrent edits of other paths all succeed. Throws `failed_precondition` with the
   * reason `unseen_changes` or `shrinks`, unless `replace` is set.
   */
  async replace(
    name: string,
    path: string,
    source: HashInput,
    { sourcePath = '', ...options }: EditOptions = {},
  ): Promise<EditedTree> {
    const sourceTree = hashArgument(source, 'source');
    if (!options.replace) await this.requireGuards(options);
    return this.#edit(name, path, { sourceTree, sourcePath }, options);
  }

  /** Throws `unimplemented` if the server would accept a version that drops unseen work. */
  requireGuards({ signal }: CallOptions = {}): Promise<void> {
    return requireCurrentServer(this.transport, signal);
  }

  /** Like `replace`, but removes the file or folder. An absent path is no error. */
  async removePath(
    name: string,
    path: string,
    options: Omit<EditOptions, 'sourcePath' | 'omissions'> = {},
  ): Promise<EditedTree> {
    return this.#edit(name, path, { remove: true }, options);
  }

  async #edit(
    name: string,
    path: string,
    change: object,
    { maxRemoved, replace = false, baseVersion = 0, expectedDigest, ...options }: Omit<EditOptions, 'sourcePath'>,
  ): Promise<EditedTree> {
    const { signal } = options;
    const limit = maxRemoved === undefined ? {} : { maxRemoved: BigInt(countArgument(maxRemoved, 'maxRemoved')) };
    if (typeof replace !== 'boolean') throw wrongType('replace', 'a boolean', replace);
    const guards = {
      replace,
      baseVersion: BigInt(countArgument(baseVersion, 'baseVersion')),
      ...(expectedDigest && { expectedDigest: hashArgument(expectedDigest, 'expectedDigest') }),
    };
    const request = {
      ...versionFields(name, options),
      path: stringArgument(path, 'path'),
      ...change,
      ...limit,
      ...guards,
    };
    if (expectedDigest !== undefined) await this.requireGuards(options);
    const response = await called(this.#service.editNamedTree(request, withSignal(signal)), signal);
    const { tree, isAdded, hasDroppedOmissions, removedCount, removedPaths } = response;
    return { ...decode(tree!), isAdded, hasDroppedOmissions, removed: Number(removedCount), removedPaths };
  }

  /**
   * Throws `no_space` if a new version would exceed a quota. Calls `measure`, for the total size of the tree's files,
   * only if the name has one.
   */
  async checkQuota(name: string, measure: () => Promise<number>, { signal }: CallOptions = {}): Promise<void> {
    const check = (size?: { fileBytes: bigint }) =>
      called(this.#service.checkTreeQuota({ name, ...size }, withSignal(signal)), signal);
    if ((await check()).hasQuota) await check({ fileBytes: BigInt(await measure()) });
  }

  /** Resolves `docs`, `docs@3`, or `docs@2026-01-05` (as of the end of that UTC day). Throws `not_found` otherwise. */
  async find(name: string, { signal }: CallOptions = {}): Promise<NamedTree> {
    return decode((await called(this.#service.getNamedTree({ name }, withSignal(signal)), signal)).tree!);
  }

  /** Lists the latest version of each tree, sorted by name. */
  list({ signal }: CallOptions = {}): AsyncGenerator<NamedTree> {
    return paged((page) => called(this.#service.listNamedTrees(page, withSignal(signal)), signal));
  }

  /** Lists a tree's versions, newest first. Throws `not_found` for an unknown name. */
  versions(name: string, { signal }: CallOptions = {}): AsyncGenerator<NamedTree> {
    return paged((page) => called(this.#service.listTreeVersions({ ...page, name }, withSignal(signal)), signal));
  }

  /** Deletes all versions (`docs`) or one version (`docs@3`). Throws `not_found` if there is no match. */
  async delete(name: string, { signal, ...others }: CallOptions = {}): Promise<void> {
    refuseOtherOptions(others);
    await called(this.#service.deleteNamedTree({ name }, withSignal(signal)), signal);
  }

  /**
   * Removes the versions that the rule does not keep, and yields them newest first; leaving the loop stops the pruning.
   * The latest and the newest complete version stay. Throws `invalid_argument` for a rule that keeps nothing.
   */
  prune(
    name: string,
    rule: KeepRule,
    { dryRun = false, signal, ...others }: PruneOptions = {},
  ): AsyncGenerator<NamedTree> {
    checkClauseNames(rule);
    refuseOtherOptions(others);
    const request = { name, dryRun, ...toKeepFields(rule) };
    return paged(async ({ pageToken }) => {
      if (rule.withinSeconds) await requireCurrentServer(this.transport, signal);
      return called(this.#service.pruneNamedTree({ ...request, pageToken }, withSignal(signal)), signal);
    });
  }
}

function versionFields(
  name: string,
  { host = '', expectedVersion, omissions, message = '', signal: _, ...others }: Omit<NameOptions, 'isRestored'>,
) {
  refuseOtherOptions(others);
  checkMessage(stringArgument(message, 'message'));
  const expected = expectedVersion === undefined ? {} : { expectedVersion: BigInt(expectedVersion) };
  const omitted = omissions === undefined ? {} : { omissions: copyOmissions(omissions) };
  return { name: stringArgument(name, 'name'), host, message, ...expected, ...omitted };
}

interface Page {
  readonly trees: readonly Message[];
  readonly nextPageToken: string;
}

async function* paged(
  fetchPage: (page: { readonly pageSize: number; readonly pageToken: string }) => Promise<Page>,
): AsyncGenerator<NamedTree> {
  let pageToken = '';
  do {
    const { trees, nextPageToken } = await fetchPage({ pageSize: protocolLimits.shortPageCountMax, pageToken });
    yield* trees.map(decode);
    pageToken = nextPageToken;
  } while (pageToken !== '');
}

function decode({
  name,
  version,
  tree,
  storedAtMs,
  host,
  itemCount,
  fileBytes,
  omissions,
  writer,
  message,
  lastEdit,
}: Message): NamedTree {
  return {
    name,
    host,
    version: Number(version),
    tree: toHash(tree),
    storedAt: Number(storedAtMs),
    itemCount: Number(itemCount),
    fileBytes: Number(fileBytes),
    ...omissionsProperty(omissions),
    ...writerProperty(writer),
    ...(message && { message }),
    ...(lastEdit > 0 && { lastEdit: Number(lastEdit) }),
  };
}

function withSignal(signal: AbortSignal | undefined): { readonly signal?: AbortSignal } {
  return signal === undefined ? {} : { signal };
}
