// hugo.v1.storage.StorageService: reads and writes the blocks of numbered files.

import type { MessageInitShape } from '@bufbuild/protobuf';
import type { HandlerContext, ServiceImpl } from '@connectrpc/connect';
import { concurrently } from '../../../base/async/concurrently.js';
import { throwIfCanceled } from '../../../base/async/interruptible.js';
import { concatBytes } from '../../../base/bytes.js';
import { formatHash } from '../../../base/digest.js';
import { CairnError, lostContent } from '../../../base/errors.js';
import { callLimits } from '../../../base/limits/call.js';
import { crc32 } from '../../../base/node/crc32.js';
import { blobPieces } from '../../../base/store/blob-pieces.js';
import type { BlobStore } from '../../../base/store/blob-store.js';
import type {
  BlockSchema,
  Read_Request,
  StorageService,
  StreamWrite_Request,
  WriteBlock_Request,
} from '../../../gen/hugo/v1/storage/storage_pb.js';
import type { BlockRef } from '../../../names/block/block-node.js';
import type { BlockVersion } from '../../../names/block/block-rows.js';
import type { BlockSlot, NumberedFiles } from '../../../names/block/numbered-files.js';

/** Blocks per StreamWrite call, so that their numbers fit in its response. */
const blocksPerStreamCountMax = 262_144;
/** Blocks of one StreamWrite call that are stored concurrently while more are received. */
const blocksConcurrencyMax = 8;

export interface StorageServiceDeps {
  readonly store: BlobStore;
  readonly numberedFiles: NumberedFiles;
}

type BlockMessage = MessageInitShape<typeof BlockSchema>;

/** The maximum overhead of a block message besides its data. */
const headBytes = 32;

export function storageService(deps: StorageServiceDeps): ServiceImpl<typeof StorageService> {
  return {
    read: async (request, { signal }) => ({ blocks: await readAll(deps, request, signal) }),
    async *streamRead(request, { signal }) {
      const { file, start, end } = await wanted(deps, request);
      for await (const place of deps.numberedFiles.slots(file, start, end)) {
        throwIfCanceled(signal);
        yield { block: await readBlock(deps.store, place) };
      }
    },
    write: async (request) => ({ blockIdx: BigInt(await write(deps, request)) }),
    streamWrite: async (requests, context) => ({ blockIdx: await writeStream(deps, requests, context) }),
  };
}

async function readAll(deps: StorageServiceDeps, request: Read_Request, signal: AbortSignal) {
  const { file, start, end } = await wanted(deps, request);
  const slots: BlockSlot[] = [];
  let bytes = 0;
  for await (const place of deps.numberedFiles.slots(file, start, end)) {
    slots.push(place);
    bytes += headBytes + (place.block?.bytes ?? 0);
    if (bytes > callLimits.responseBytesMax) {
      throw new CairnError('too_large', 'the blocks do not fit into one response; use StreamRead');
    }
  }
  return concurrently(slots, blocksConcurrencyMax, signal, (place) => readBlock(deps.store, place));
}

/** Resolves the requested version and the half-open range of block indexes. */
async function wanted(
  { numberedFiles }: StorageServiceDeps,
  { ino, startBlockIdx, endBlockIdx, historyVersion }: Read_Request,
): Promise<{ readonly file: BlockVersion; readonly start: number; readonly end: number }> {
  const file = await numberedFiles.find(ino, historyVersion === undefined ? undefined : Number(historyVersion));
  const start = startBlockIdx?.val ?? 0n;
  const last = endBlockIdx?.val;
  if (last !== undefined && start > last) {
    throw new CairnError('invalid_argument', `the first block, ${start}, is after the last, ${last}`);
  }
  return { file, start: Number(start), end: last === undefined ? file.end : Math.min(Number(last) + 1, file.end) };
}

async function readBlock(store: BlobStore, { index, block }: BlockSlot): Promise<BlockMessage> {
  if (block === undefined) return { index: BigInt(index) };
  const handle = await store.open(block.blob);
  if (handle === undefined) {
    throw lostContent(`block ${index} (${formatHash(block.blob)}) is missing`);
  }
  try {
    const data = concatBytes(await Array.fromAsync(blobPieces(handle)));
    return { data, len: data.length, index: BigInt(index), crc32: crc32(data) };
  } finally {
    await handle.close();
  }
}

function write(
  { numberedFiles }: StorageServiceDeps,
  { ino, blockIdx, blockData, crc32: expected }: WriteBlock_Request,
): Promise<number> {
  checkSize(blockData);
  if (expected !== 0 && crc32(blockData) !== expected) {
    throw new CairnError('invalid_argument', 'the block does not match the CRC-32 in the request');
  }
  return numberedFiles.write(ino, blockIdx === undefined ? undefined : Number(blockIdx), blockData);
}

async function writeStream(
  { numberedFiles }: StorageServiceDeps,
  requests: AsyncIterable<StreamWrite_Request>,
  { signal }: HandlerContext,
): Promise<bigint[]> {
  const messages = requests[Symbol.asyncIterator]();
  const first = await messages.next();
  const header = first.done ? undefined : first.value.mode;
  if (header?.case !== 'header') {
    throw new CairnError('failed_precondition', 'the first message must be the header, which names the file');
  }
  const { ino } = header.value;
  const added = numberedFiles.newBlocks(ino);
  const blocks: Promise<BlockRef>[] = [];
  try {
    for (let step = await messages.next(); !step.done; step = await messages.next()) {
      const { mode } = step.value;
      if (mode.case !== 'block') {
        throw new CairnError('failed_precondition', 'every message after the header must contain a block');
      }
      if (blocks.length === blocksPerStreamCountMax) {
        throw new CairnError('too_large', `one call appends at most ${blocksPerStreamCountMax} blocks`);
      }
      checkSize(mode.value);
      await blocks.at(-blocksConcurrencyMax);
      const stored = added.add(mode.value);
      // The error is thrown when the block is awaited.
      stored.catch(() => {});
      blocks.push(stored);
    }
    const stored = await Promise.all(blocks);
    if (signal.aborted) throw new CairnError('canceled', 'the call was canceled', { cause: signal.reason });
    if (stored.length === 0) return [];
    const start = await numberedFiles.append(ino, stored, added);
    return stored.map((_, at) => BigInt(start + at));
  } finally {
    await Promise.allSettled(blocks);
    added.release();
  }
}

function checkSize({ length }: Uint8Array): void {
  if (length <= callLimits.numberedBlockBytesMax) return;
  const message = `a block must not exceed ${callLimits.numberedBlockBytesMax} bytes, so that it fits into a response`;
  throw new CairnError('too_large', message);
}
