// Decompresses an untrusted stream of zstd frames, with bounded memory, in steps that do not block the event loop.
//
// A short frame is buffered and decompressed in one call, which needs no window whatever its header asks for. Bazel and
// Cairn's clients send only short frames. A longer frame is decoded block by block, and its window is charged meanwhile.

import { transferLimits } from '../../base/limits/transfer.js';
import { returnBuffer, takeBuffer } from '../../base/node/buffers.js';
import { kib } from '../../base/units.js';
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
import { decompressFrame } from './zstd.js';
import { FrameDecoder } from './zstd-engine.js';

/** Memory of a streaming decoder in addition to its window: its tables, and buffers for four blocks. */
const zstdDecoderBytes = 640 * kib;

export interface StreamOptions {
  /** The most content that the stream may have. */
  readonly bytesMax: number;
  /** Makes the error for more content than that. */
  tooLong(): Error;
  /** Charged with windows and buffered input. Everything is returned by the time that the stream ends. */
  readonly memory: MemoryAccount;
  /** Called before each read of the source, with whether a block or a short frame is incomplete. */
  readonly onRead?: (isInside: boolean) => void;
  /** Set if the caller has finished with a piece when it requests the next. Otherwise it gets copies, which it owns. */
  readonly recycles?: boolean | undefined;
}

/**
 * Yields the content in pieces of at most 512 KiB. Throws `invalid_argument` for data that is
 * damaged, is cut off inside a frame, needs a dictionary, or has a window above the limit. Rethrows the errors of the
 * source and of `memory`. Ending early does not wait for the next input.
 */
export async function* decompressStream(
  source: AsyncIterable<Uint8Array> | Iterable<Uint8Array>,
  { bytesMax, tooLong, memory, onRead, recycles }: StreamOptions,
): AsyncGenerator<Uint8Array> {
  const pieces = Symbol.asyncIterator in source ? source[Symbol.asyncIterator]() : source[Symbol.iterator]();
  const input = new StreamInput(pieces, memory, onRead);
  const output = new Output(bytesMax, tooLong);
  try {
    while (await input.has(1)) {
      for await (const _ of decodeFrame(input, output, memory)) {
        // Consumers are faster with a few large pieces than with the content of each small frame.
        if (output.workBytes < transferLimits.zstdFrameContentBytes && input.unread.length > 0) continue;
        yield* output.flush(recycles);
      }
    }
    yield* output.flush(recycles);
  } finally {
    output.release();
    await input.close();
  }
}

/** The content that has been decoded and not yet yielded. It has memory only while there is some. */
class Output {
  /** The length of the content, with a minimum for each part. */
  workBytes = 0;
  #buffer: Uint8Array | undefined;
  #length = 0;

  constructor(
    /** How much more content the stream may have. */
    public allowedBytes: number,
    private readonly tooLong: () => Error,
  ) {}

  /** `decode` writes up to `bytesMax` to its target. It returns their number, or undefined if there are more. */
  add(bytesMax: number, decode: (target: Uint8Array) => number | undefined): number {
    const end = this.#length + bytesMax;
    if (this.#buffer === undefined || this.#buffer.length < end) {
      const grown = takeBuffer(Math.max(end, Math.min(2 * this.#length, transferLimits.zstdFrameContentBytes)));
      if (this.#buffer !== undefined) {
        grown.set(this.#buffer.subarray(0, this.#length));
        returnBuffer(this.#buffer);
      }
      this.#buffer = grown;
    }
    const length = decode(this.#buffer.subarray(this.#length, end));
    if (length === undefined || length > this.allowedBytes) throw this.tooLong();
    this.allowedBytes -= length;
    this.#length += length;
    this.workBytes += Math.max(length, transferLimits.zstdStepBytesMin);
    return length;
  }

  *flush(recycles: boolean | undefined): Generator<Uint8Array> {
    const content = this.#buffer?.subarray(0, this.#length);
    if (content?.length) yield recycles ? content : content.slice();
    this.release();
  }

  release(): void {
    if (this.#buffer !== undefined) returnBuffer(this.#buffer);
    this.#buffer = undefined;
    this.#length = 0;
    this.workBytes = 0;
  }
}

/** Decodes the next frame. Yields whenever it has added to the output. */
async function* decodeFrame(input: StreamInput, output: Output, memory: MemoryAccount): AsyncGenerator<void> {
  const header = await input.peek(decodeFrameHeader);
  if (header.isSkippable) {
    await takeTurn(0);
    await input.skip(header.frameBytes);
    return;
  }
  const frame = await takeShortFrame(input, header, output.allowedBytes);
  if (frame === undefined) {
    yield* decodeLongFrame(input, header, output, memory);
    return;
  }
  const bytesMax = Math.min(frame.contentBytesMax, output.allowedBytes);
  await takeTurn(bytesMax);
  output.add(bytesMax, (target) => decompressFrame(frame, target)?.length);
  yield;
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
    const shortBytes = transferLimits.zstdFrameContentBytes;
    if (Math.min(contentBytesMax, allowedBytes) > shortBytes || end > frameBytesMax(shortBytes)) return undefined;
  }
  return { bytes: await input.take(end + header.trailerBytes), contentBytesMax };
}

async function* decodeLongFrame(
  input: StreamInput,
  header: FrameHeader,
  output: Output,
  memory: MemoryAccount,
): AsyncGenerator<void> {
  const heldBytes = header.windowBytes + zstdDecoderBytes;
  memory.take(heldBytes);
  const decoder = new FrameDecoder();
  let contentBytes = 0;
  const decode = async (partBytes: number) => {
    const part = await input.take(partBytes);
    await takeTurn(blockBytesMax);
    contentBytes += output.add(blockBytesMax, (target) => {
      try {
        return decoder.decode(part, target);
      } catch (error) {
        throw invalidZstd('a frame is damaged', error);
      }
    });
  };
  try {
    await decode(header.headerBytes);
    for (let isLast = false; !isLast;) {
      const block = await input.peek(decodeBlockHeader);
      await decode(block.blockBytes);
      yield;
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
