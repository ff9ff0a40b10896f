// Trees that have names on a server. Only a tree whose blobs are all there can be given a name.

import { type Client, createClient, type Transport } from '@connectrpc/connect';
import { type BlobHash, toHash } from '../../base/digest.js';
import type { KeepRule } from '../../base/keep-rule.js';
import { limits } from '../../base/limits.js';
import { type NamedTree as Message, TreeService } from '../../gen/cairn/v1/tree_service_pb.js';
import { type HashInput, hashArgument, stringArgument } from '../arguments.js';
import { called } from '../transport/called.js';

/** One version of a named tree. */
export interface NamedTree {
  readonly name: string;
  /** From 1. */
  readonly version: number;
  readonly tree: BlobHash;
  /** Milliseconds of Unix time. */
  readonly storedAt: number;
  /** The machine that the tree came from; empty if that was not said. */
  readonly host: string;
  /** Files, links and empty directories. */
  readonly itemCount: number;
  readonly fileBytes: number;
}

interface CallOptions {
  readonly signal?: AbortSignal | undefined;
}

export interface NameOptions extends CallOptions {
  /** The machine that the tree comes from, for people to read. */
  readonly host?: string | undefined;
  /** The version that the newest must have; 0 if the name must not exist. Otherwise the call fails with `failed_precondition`. */
  readonly expectedVersion?: number | undefined;
}

export interface PruneOptions extends CallOptions {
  /** Removes nothing, and yields what would be removed. */
  readonly dryRun?: boolean | undefined;
}

export class NamedTreeClient {
  readonly #service: Client<typeof TreeService>;

  /** The caller closes the connection. */
  constructor(transport: Transport) {
    this.#service = createClient(TreeService, transport);
  }

  /**
   * Gives a tree the name, as its next version; there is no new version if the newest is
   * this tree already. Throws `failed_precondition` if a blob of the tree is missing.
   */
  async set(
    name: string,
    root: HashInput,
    { host = '', expectedVersion, signal }: NameOptions = {},
  ): Promise<NamedTree> {
    stringArgument(name, 'name');
    const tree = hashArgument(root, 'tree');
    const expected = expectedVersion === undefined ? {} : { expectedVersion: BigInt(expectedVersion) };
    const answer = await called(
      this.#service.setNamedTree({ name, tree, host, ...expected }, withSignal(signal)),
      signal,
    );
    return decode(answer.tree!);
  }

  /** Finds `docs`, `docs@3`, or `docs@2026-01-05`: the newest at the end of that day, UTC. `not_found` if there is none. */
  async find(name: string, { signal }: CallOptions = {}): Promise<NamedTree> {
    return decode((await called(this.#service.getNamedTree({ name }, withSignal(signal)), signal)).tree!);
  }

  /** The newest version of each name, in order of names. */
  list({ signal }: CallOptions = {}): AsyncGenerator<NamedTree> {
    return paged((page) => called(this.#service.listNamedTrees(page, withSignal(signal)), signal));
  }

  /** The newest first. Throws `not_found` if there is no such name. */
  versions(name: string, { signal }: CallOptions = {}): AsyncGenerator<NamedTree> {
    return paged((page) => called(this.#service.listTreeVersions({ ...page, name }, withSignal(signal)), signal));
  }

  /** Deletes `docs` with all its versions, or `docs@3` alone. Throws `not_found` if there is no such tree. */
  async delete(name: string, { signal }: CallOptions = {}): Promise<void> {
    await called(this.#service.deleteNamedTree({ name }, withSignal(signal)), signal);
  }

  /**
   * Removes the versions that the rule does not keep, and yields them, the newest first. The newest version of all
   * stays. Those that come after a caller breaks off stay as well. Throws `invalid_argument` for a rule that keeps nothing.
   */
  prune(
    name: string,
    { last = 0, daily = 0, weekly = 0, monthly = 0 }: KeepRule,
    { dryRun = false, signal }: PruneOptions = {},
  ): AsyncGenerator<NamedTree> {
    const rules = { keepLast: BigInt(last), keepDaily: BigInt(daily), keepWeekly: BigInt(weekly) };
    const request = { name, ...rules, keepMonthly: BigInt(monthly), dryRun };
    return paged(({ pageToken }) =>
      called(this.#service.pruneNamedTree({ ...request, pageToken }, withSignal(signal)), signal),
    );
  }
}

interface Answer {
  readonly trees: readonly Message[];
  readonly nextPageToken: string;
}

async function* paged(
  ask: (page: { readonly pageSize: number; readonly pageToken: string }) => Promise<Answer>,
): AsyncGenerator<NamedTree> {
  let pageToken = '';
  do {
    const { trees, nextPageToken } = await ask({ pageSize: limits.shortPageCountMax, pageToken });
    yield* trees.map(decode);
    pageToken = nextPageToken;
  } while (pageToken !== '');
}

function decode({ name, version, tree, storedAtMs, host, itemCount, fileBytes }: Message): NamedTree {
  return {
    ...{ name, host },
    version: Number(version),
    tree: toHash(tree),
    storedAt: Number(storedAtMs),
    itemCount: Number(itemCount),
    fileBytes: Number(fileBytes),
  };
}

function withSignal(signal: AbortSignal | undefined): { readonly signal?: AbortSignal } {
  return signal === undefined ? {} : { signal };
}
