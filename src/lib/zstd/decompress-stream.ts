// Decompresses an untrusted stream of zstd frames, with bounded memory, in steps that do not block the event loop.
//
// A short frame is buffered and decompressed in one call, which needs no window whatever its header asks for. Bazel and
// Cairn's clients send only short frames. A longer frame is decoded block by block, and its window is charged meanwhile.

import { concatBytes } from '../../base/bytes.js';
import { limits } from '../../base/limits.js';
import {
  blockBytesMax,
  decodeBlockHeader,
  decodeFrameHeader,
  type Frame,
  type FrameHeader,
  frameBytesMax,
  invalidZstd,
} from './frame-format.js';
import { type MemoryAccount, StreamInput } from './stream-input.js';
import { takeTurn } from './take-turn.js';
import { decompressFrame, zstdEngine } from './zstd.js';

export interface StreamOptions {
  /** The most content that the stream may have. */
  readonly bytesMax: number;
  /** Makes the error for more content than that. */
  tooLong(): Error;
  /** Charged with windows and buffered input. Everything is returned by the time that the stream ends. */
  readonly memory: MemoryAccount;
  /** Called before each read of the source, with whether a block or a short frame is incomplete. */
  readonly onRead?: (isInside: boolean) => void;
}

/**
 * Yields the content in pieces of at most 512 KiB, which the caller owns. Throws `invalid_argument` for data that is
 * damaged, is cut off inside a frame, needs a dictionary, or has a window above the limit. Rethrows the errors of the
 * source and of `memory`. Ending early does not wait for the next input.
 */
export async function* decompressStream(
  source: AsyncIterable<Uint8Array> | Iterable<Uint8Array>,
  { bytesMax, tooLong, memory, onRead }: StreamOptions,
): AsyncGenerator<Uint8Array> {
  const pieces = Symbol.asyncIterator in source ? source[Symbol.asyncIterator]() : source[Symbol.iterator]();
  const input = new StreamInput(pieces, memory, onRead);
  let allowedBytes = bytesMax;
  // Consumers are faster with a few large pieces than with the content of each small frame.
  let [batch, batchBytes] = [[] as Uint8Array[], 0];
  try {
    while (await input.has(1)) {
      for await (const part of nextFrame(input, allowedBytes, memory)) {
        if (part === undefined || part.length > allowedBytes) throw tooLong();
        allowedBytes -= part.length;
        batchBytes += Math.max(part.length, limits.zstdStepBytesMin);
        batch.push(part);
        if (batchBytes < limits.zstdFrameContentBytes && input.unread.length > 0) continue;
        yield* joined(batch);
        [batch, batchBytes] = [[], 0];
      }
    }
    yield* joined(batch);
  } finally {
    await input.close();
  }
}

function joined(parts: readonly Uint8Array[]): Uint8Array[] {
  const whole = concatBytes(parts);
  return whole.length === 0 ? [] : [whole];
}

/** Yields the content of the next frame, or undefined if it is a short frame with more than `allowedBytes`. */
async function* nextFrame(
  input: StreamInput,
  allowedBytes: number,
  memory: MemoryAccount,
): AsyncGenerator<Uint8Array | undefined> {
  const header = await input.peek(decodeFrameHeader);
  if (header.isSkippable) {
    await takeTurn(0);
    await input.skip(header.frameBytes);
    return;
  }
  const frame = await takeShortFrame(input, header, allowedBytes);
  if (frame === undefined) {
    yield* longFrame(input, header, memory);
    return;
  }
  await takeTurn(Math.min(frame.contentBytesMax, allowedBytes));
  const content = decompressFrame(frame, allowedBytes);
  yield content && new Uint8Array(content);
}

/** Consumes the frame if it is short. Otherwise it leaves the frame unread, and returns undefined. */
async function takeShortFrame(
  input: StreamInput,
  header: FrameHeader,
  allowedBytes: number,
): Promise<Frame | undefined> {
  let end = header.headerBytes;
  let contentBytesMax = 0;
  for (let count = 1, isLast = false; !isLast; count++) {
    const block = await input.peek(decodeBlockHeader, end);
    // Thousands of empty blocks fit into a short frame.
    if (count > 2) await takeTurn(0);
    end += block.blockBytes;
    contentBytesMax = Math.min(contentBytesMax + block.contentBytesMax, header.contentBytesMax);
    isLast = block.isLast;
    const shortBytes = limits.zstdFrameContentBytes;
    if (Math.min(contentBytesMax, allowedBytes) > shortBytes || end > frameBytesMax(shortBytes)) return undefined;
  }
  return { bytes: await input.take(end + header.trailerBytes), contentBytesMax };
}

async function* longFrame(input: StreamInput, header: FrameHeader, memory: MemoryAccount): AsyncGenerator<Uint8Array> {
  const heldBytes = header.windowBytes + limits.zstdDecoderBytes;
  memory.take(heldBytes);
  const decoder = zstdEngine.openDecoder();
  let contentBytes = 0;
  const decode = async (partBytes: number) => {
    const part = await input.take(partBytes);
    await takeTurn(blockBytesMax);
    const content = await decoder.decode(part).catch((error: unknown) => {
      throw invalidZstd('a frame is damaged', error);
    });
    contentBytes += content.length;
    return content;
  };
  try {
    await decode(header.headerBytes);
    for (let isLast = false; !isLast; ) {
      const block = await input.peek(decodeBlockHeader);
      yield await decode(block.blockBytes);
      isLast = block.isLast;
    }
    if (header.trailerBytes > 0) await decode(header.trailerBytes);
  } finally {
    decoder.close();
    memory.give(heldBytes);
  }
  // libzstd omits this check if the last block is empty.
  if (Number.isFinite(header.contentBytesMax) && contentBytes !== header.contentBytesMax) {
    throw invalidZstd('a frame does not have its declared size');
  }
}
