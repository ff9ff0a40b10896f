// The client for numbered files: versioned files that consist of blocks.

import { type Client, createClient, type Transport } from '@connectrpc/connect';
import { CairnError } from '../../base/errors.js';
import { protocolLimits } from '../../base/limits/protocol.js';
import { type KeepRule, toKeepFields } from '../../base/names/keep-rule.js';
import { crc32 } from '../../base/node/crc32.js';
import {
  BlockService,
  type ListNumberedFilesResponse,
  type BlockVersion as Message,
} from '../../gen/cairn/v1/block_service_pb.js';
import { StorageService } from '../../gen/hugo/v1/storage/storage_pb.js';
import { refuseOtherOptions, sequenceArgument } from '../arguments.js';
import { type BytesInput, bytesArgument } from '../content-argument.js';
import { checkClauseNames } from '../prune-rule.js';
import { called, streamed } from '../transport/called.js';
import type { CallOptions } from '../transport/read-options.js';
import { requireCurrentServer } from './require-current-server.js';

/** A file's number, from 1 to 2⁶⁴ − 1. */
type FileNumber = number | bigint;

export interface NumberedBlock {
  /** Zero-based. */
  readonly index: number;
  /** Empty for a hole. */
  readonly bytes: Uint8Array;
}

/** One version of a numbered file. */
export interface BlockVersion {
  /** Starts at 1. */
  readonly version: number;
  /** In Unix milliseconds. */
  readonly storedAt: number;
  /** The index that the next appended block gets. */
  readonly end: number;
  /** Excludes holes. */
  readonly blockCount: number;
  readonly bytes: number;
}

export interface WriteBlockOptions extends CallOptions {
  /** The block's index. By default the block is appended. Skipped indexes become holes. */
  readonly index?: number | undefined;
}

export interface ReadBlocksOptions extends CallOptions {
  /** The index of the first block to read. */
  readonly first?: number | undefined;
  /** The index of the last block to read, inclusive. */
  readonly last?: number | undefined;
  /** Defaults to the latest. */
  readonly version?: number | undefined;
}

export interface PruneVersionsOptions extends CallOptions {
  /** Removes nothing, and yields what would be removed. */
  readonly dryRun?: boolean | undefined;
}

export class BlockClient {
  readonly #blocks: Client<typeof StorageService>;
  readonly #versions: Client<typeof BlockService>;

  /** The caller closes the connection. */
  constructor(private readonly transport: Transport) {
    this.#blocks = createClient(StorageService, transport);
    this.#versions = createClient(BlockService, transport);
  }

  /** Writes a block as a new version, creating the file if necessary. Returns the block's index. */
  async write(
    ino: FileNumber,
    block: BytesInput,
    { index, signal, ...others }: WriteBlockOptions = {},
  ): Promise<number> {
    refuseOtherOptions(others);
    const bytes = bytesArgument(block, 'bytes');
    const request = { ino: BigInt(ino), blockData: bytes, crc32: crc32(bytes) };
    const at = index === undefined ? {} : { blockIdx: BigInt(index) };
    return Number((await called(this.#blocks.write({ ...request, ...at }, signal && { signal }), signal)).blockIdx);
  }

  /** Appends blocks in order as one new version. Returns their indexes. */
  async append(
    ino: FileNumber,
    blocks: Iterable<BytesInput> | AsyncIterable<BytesInput>,
    { signal, ...others }: CallOptions = {},
  ): Promise<number[]> {
    refuseOtherOptions(others);
    const checked = sequenceArgument(blocks, 'blocks');
    async function* requests() {
      yield { mode: { case: 'header' as const, value: { ino: BigInt(ino) } } };
      for await (const block of checked)
        yield { mode: { case: 'block' as const, value: bytesArgument(block, 'a block') } };
    }
    return (await called(this.#blocks.streamWrite(requests(), signal && { signal }), signal)).blockIdx.map(Number);
  }

  /** Reads CRC-checked blocks in order, including holes. Throws `not_found` for an unknown file or version. */
  async *read(
    ino: FileNumber,
    { first, last, version, signal }: ReadBlocksOptions = {},
  ): AsyncGenerator<NumberedBlock> {
    const request = {
      ino: BigInt(ino),
      ...(first !== undefined && { startBlockIdx: { val: BigInt(first) } }),
      ...(last !== undefined && { endBlockIdx: { val: BigInt(last) } }),
      ...(version !== undefined && { historyVersion: BigInt(version) }),
    };
    for await (const { block } of streamed((options) => this.#blocks.streamRead(request, options), signal)) {
      const { index, data } = block!;
      if (crc32(data) !== block!.crc32) throw new CairnError('corrupt', `block ${index} was corrupted in transit`);
      yield { index: Number(index), bytes: data };
    }
  }

  /** Returns the latest version. Throws `not_found` if the file does not exist. */
  async stat(ino: FileNumber, { signal }: CallOptions = {}): Promise<BlockVersion> {
    return decode((await called(this.#versions.stat({ ino: BigInt(ino) }, signal && { signal }), signal)).version!);
  }

  /** Lists the versions, newest first. */
  versions(ino: FileNumber, { signal }: CallOptions = {}): AsyncGenerator<BlockVersion> {
    const request = { ino: BigInt(ino), pageSize: protocolLimits.shortPageCountMax };
    return paged((pageToken) =>
      called(this.#versions.listVersions({ ...request, pageToken }, signal && { signal }), signal),
    );
  }

  /** Lists all numbered files in order, each with its latest version. */
  async *list({ signal }: CallOptions = {}): AsyncGenerator<BlockVersion & { readonly ino: bigint }> {
    for (let afterIno: bigint | undefined = 0n; afterIno !== undefined;) {
      const request: { afterIno: bigint; pageSize: number } = { afterIno, pageSize: protocolLimits.shortPageCountMax };
      const page: ListNumberedFilesResponse = await called(
        this.#versions.listNumberedFiles(request, signal && { signal }),
        signal,
      );
      for (const { ino, version } of page.files) yield { ino, ...decode(version!) };
      afterIno = page.files.at(-1)?.ino;
    }
  }

  /** Deletes the file and all its versions. Throws `not_found` if it does not exist. */
  async remove(ino: FileNumber, { signal, ...others }: CallOptions = {}): Promise<void> {
    refuseOtherOptions(others);
    await called(this.#versions.deleteNumberedFile({ ino: BigInt(ino) }, signal && { signal }), signal);
  }

  /** Creates a version without the blocks at index `end` and above. */
  async truncate(ino: FileNumber, end: number, { signal, ...others }: CallOptions = {}): Promise<BlockVersion> {
    refuseOtherOptions(others);
    const request = { ino: BigInt(ino), end: BigInt(end) };
    return decode((await called(this.#versions.truncate(request, signal && { signal }), signal)).version!);
  }

  /**
   * Removes the versions that the retention rule does not keep, and yields them newest first. The latest version is
   * always kept. Versions are removed a page at a time, so leaving the loop stops the pruning.
   */
  prune(
    ino: FileNumber,
    rule: KeepRule,
    { dryRun = false, signal, ...others }: PruneVersionsOptions = {},
  ): AsyncGenerator<BlockVersion> {
    checkClauseNames(rule);
    refuseOtherOptions(others);
    const request = { ino: BigInt(ino), dryRun, ...toKeepFields(rule) };
    return paged(async (pageToken) => {
      if (rule.withinSeconds) await requireCurrentServer(this.transport, signal);
      return called(this.#versions.pruneVersions({ ...request, pageToken }, signal && { signal }), signal);
    });
  }
}

interface Page {
  readonly versions: readonly Message[];
  readonly nextPageToken: string;
}

async function* paged(fetchPage: (pageToken: string) => Promise<Page>): AsyncGenerator<BlockVersion> {
  let pageToken = '';
  do {
    const { versions, nextPageToken } = await fetchPage(pageToken);
    yield* versions.map(decode);
    pageToken = nextPageToken;
  } while (pageToken !== '');
}

function decode({ version, storedAtMs, end, blockCount, blockBytes }: Message): BlockVersion {
  return {
    version: Number(version),
    storedAt: Number(storedAtMs),
    end: Number(end),
    blockCount: Number(blockCount),
    bytes: Number(blockBytes),
  };
}
