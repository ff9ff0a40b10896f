// The calls of `BlobClient` that transfer no content: lookups, listings and deletes. `BlobClient` documents them.

import { type BlobHash, type Digest, formatHash } from '../base/digest.js';
import { CairnError } from '../base/errors.js';
import { protocolLimits } from '../base/limits/protocol.js';
import type { BlobStat } from '../base/store/blob-store.js';
import { arrayArgument, type HashInput, hashArgument, refuseOtherOptions } from './arguments.js';
import type { Services } from './services/services.js';
import type { BlobConnection } from './transport/blob-connection.js';
import { called } from './transport/called.js';
import { decodeStats, encodeStat } from './transport/message.js';
import type { CallOptions } from './transport/read-options.js';
import { decodeDigest, inRunsOf } from './transport/wire.js';

export interface DeleteOptions extends CallOptions {
  /** Also deletes referenced blobs. The files and trees that reference them become unreadable. */
  readonly force?: boolean | undefined;
  /** Deletes only collectable blobs, and skips standalone ones. */
  readonly partsOnly?: boolean | undefined;
}

export interface StatOptions extends CallOptions {
  /** Reports collectable blobs as absent. */
  readonly withoutParts?: boolean | undefined;
  /** Reports collectable blobs as present, and adds them to the caller's hold (`RetentionClient.holdParts`). */
  readonly asParts?: boolean | undefined;
  /** For calls between nodes: a client depends on the result, so blobs that are being deleted count as absent. */
  readonly reliedOn?: boolean | undefined;
  /** For calls between nodes: reports the chunks that the server has cut from blobs as absent. */
  readonly withoutChunks?: boolean | undefined;
  /** For calls between nodes: a cache records a use of the blobs, but grants no lease. */
  readonly asUse?: boolean | undefined;
  /** For a tier's calls: a cache grants leases only within the budget of read-only callers. */
  readonly asReader?: boolean | undefined;
  /** For calls between nodes: the caller will drop an upload of a present blob, so the server checks that its files exist. */
  readonly precedesWrite?: boolean | undefined;
  /** For nodes, tiers and backups: a server on a disk reads its copies, and reports only those that it has verified in time. */
  readonly verifies?: boolean | undefined;
}

export interface ListAfterOptions extends CallOptions {
  /** Starts the listing after this hash. */
  readonly after?: HashInput | undefined;
  /** The size of the first page, for callers that need only a few digests. Later pages have the maximum size. */
  readonly firstCount?: number | undefined;
  /** Lists only collectable blobs. */
  readonly partsOnly?: boolean | undefined;
}

export interface StoredStat extends BlobStat {
  /** The blob was verified at or after this time (Unix milliseconds). Undefined if it has not been scrubbed yet. */
  readonly checkedSince: number | undefined;
}

export interface LocatedStat extends StoredStat {
  /** The blob's file on the server. Set only if the blob has its own file and the caller is on the same machine. */
  readonly localPath: string | undefined;
}

export interface BlobUsage {
  readonly blobs: number;
  readonly bytes: number;
  readonly storedBytes?: number;
  /** What deleted blobs still take, until the server needs the space or `cairn gc` runs. Absent below 1 MiB. */
  readonly deadBytes?: number;
  /** The part of `deadBytes` that stays until damaged blobs are stored again or deleted. Absent below 1 MiB. */
  readonly stuckBytes?: number;
  /** The deleted and repacked objects that a bucket keeps for `--keep-deleted`. Absent if there are none. */
  readonly keptBytes?: number;
}

export class BlobInventory {
  constructor(
    private readonly connection: Pick<BlobConnection, 'call'>,
    private readonly service: () => Promise<Services['blobs']>,
  ) {}

  async digestOf(blob: HashInput, { signal }: CallOptions): Promise<Digest> {
    const hash = hashArgument(blob, 'hash');
    const [found] = await this.#statOnce([hash], false, { signal });
    if (found === undefined) throw new CairnError('not_found', `blob ${formatHash(hash)} not found`);
    return decodeDigest({ blake3: hash, sizeBytes: BigInt(found.size) });
  }

  async stat(
    hashes: readonly HashInput[],
    withLocalPath: boolean,
    options: StatOptions,
  ): Promise<(LocatedStat | undefined)[]> {
    const all: (LocatedStat | undefined)[] = [];
    for (const run of inRunsOf(arrayArgument(hashes, 'hashes', hashArgument), protocolLimits.batchItemsCountMax)) {
      all.push(...(await this.#statOnce(run, withLocalPath, options)));
    }
    return all;
  }

  async #statOnce(
    hashes: readonly BlobHash[],
    withLocalPath: boolean,
    options: StatOptions,
  ): Promise<(LocatedStat | undefined)[]> {
    const { signal } = options;
    const request = encodeStat(hashes, options, withLocalPath);
    const items = decodeStats(
      await called(this.connection.call('/cairn.v1.BlobService/Stat', request, signal), signal),
    );
    return hashes.map((_, i) => items[i]);
  }

  async *list({ signal, after: last, firstCount, partsOnly = false }: ListAfterOptions): AsyncGenerator<Digest> {
    const after = last === undefined ? undefined : hashArgument(last, 'after');
    const blobs = await this.service();
    let pageToken = '';
    let pageSize = Math.min(firstCount ?? protocolLimits.listPageCountMax, protocolLimits.listPageCountMax);
    do {
      const request = { pageSize, pageToken, partsOnly, ...(after && { after }) };
      const { digests, nextPageToken } = await called(blobs.list(request, signal && { signal }), signal);
      for (const digest of digests) yield decodeDigest(digest);
      pageToken = nextPageToken;
      pageSize = protocolLimits.listPageCountMax;
    } while (pageToken !== '');
  }

  async usage({ signal }: CallOptions): Promise<BlobUsage> {
    const blobs = await this.service();
    const { totalCount, totalBytes, storedBytes, deadBytes, stuckBytes, keptBytes } = await called(
      blobs.list({ pageSize: 1 }, signal && { signal }),
      signal,
    );
    return {
      blobs: Number(totalCount),
      bytes: Number(totalBytes ?? 0),
      ...(storedBytes !== undefined && { storedBytes: Number(storedBytes) }),
      ...(deadBytes !== undefined && { deadBytes: Number(deadBytes) }),
      ...(stuckBytes !== undefined && { stuckBytes: Number(stuckBytes) }),
      ...(keptBytes !== undefined && { keptBytes: Number(keptBytes) }),
    };
  }

  async delete(
    hashes: readonly HashInput[],
    { signal, force = false, partsOnly = false, ...others }: DeleteOptions,
  ): Promise<boolean[]> {
    refuseOtherOptions(others);
    const blobs = await this.service();
    const all: boolean[] = [];
    for (const run of inRunsOf(arrayArgument(hashes, 'hashes', hashArgument), protocolLimits.batchItemsCountMax)) {
      all.push(
        ...(await called(blobs.delete({ hashes: [...run], force, partsOnly }, signal && { signal }), signal)).deleted,
      );
    }
    return all;
  }

  async checkDelete(hashes: readonly HashInput[], { signal }: CallOptions): Promise<boolean[]> {
    const blobs = await this.service();
    const all: boolean[] = [];
    for (const run of inRunsOf(arrayArgument(hashes, 'hashes', hashArgument), protocolLimits.batchItemsCountMax)) {
      all.push(...(await called(blobs.checkDelete({ hashes: [...run] }, signal && { signal }), signal)).present);
    }
    return all;
  }
}
