// The framing of Zstandard (RFC 8878, section 3.1): frame headers, block headers, and frames of raw blocks. Reading the
// framing here lets Cairn check sizes and windows before libzstd allocates anything.

import { assert, CairnError } from '../../base/errors.js';

const frameMagic = 0xfd2fb528;
/** The lowest four bits are free. */
const skippableMagic = 0x184d2a50;
const blockHeaderBytes = 3;
const checksumBytes = 4;
/** Log2 of the largest zstd window: the size that the specification asks every decoder to support. */
const zstdWindowLogMax = 23;
/** The most that one block holds, before and after compression. */
export const blockBytesMax = 128 * 1024;

const rawBlock = 0;
const repeatedByteBlock = 1;
const compressedBlock = 2;

interface SkippableHeader {
  readonly isSkippable: true;
  readonly frameBytes: number;
}

export interface FrameHeader {
  readonly isSkippable: false;
  readonly headerBytes: number;
  /** The declared size of the content, or infinity. */
  readonly contentBytesMax: number;
  /** How much of the earlier content a decoder must keep. */
  readonly windowBytes: number;
  /** The size of the checksum that follows the last block, or zero. */
  readonly trailerBytes: number;
}

interface BlockHeader {
  /** The size of the block, including its header. */
  readonly blockBytes: number;
  readonly contentBytesMax: number;
  readonly isLast: boolean;
}

/** A complete frame. */
export interface Frame {
  readonly bytes: Uint8Array;
  /** An upper bound on the size of its content, from its headers. */
  readonly contentBytesMax: number;
}

export function invalidZstd(reason: string, cause?: unknown): CairnError {
  return new CairnError('invalid_argument', `the data is not valid zstd: ${reason}`, { cause });
}

/** Returns undefined if `bytes` ends inside the header. Throws for a dictionary, and for a window above the limit. */
export function decodeFrameHeader(bytes: Uint8Array, offset: number): FrameHeader | SkippableHeader | undefined {
  const available = bytes.length - offset;
  if (available < 5) return undefined;
  const magic = littleEndian(bytes, offset, 4);
  if (magic - (magic % 16) === skippableMagic) {
    return available < 8 ? undefined : { isSkippable: true, frameBytes: 8 + littleEndian(bytes, offset + 4, 4) };
  }
  if (magic !== frameMagic) throw invalidZstd('a frame does not start with the magic number');
  const descriptor = bytes[offset + 4]!;
  const isSingleSegment = (descriptor & 0x20) !== 0;
  const dictionaryOffset = isSingleSegment ? 5 : 6;
  const dictionaryFieldBytes = (1 << (descriptor & 3)) >> 1;
  const sizeOffset = dictionaryOffset + dictionaryFieldBytes;
  const sizeFieldBytes = descriptor >> 6 === 0 ? Number(isSingleSegment) : 1 << (descriptor >> 6);
  const headerBytes = sizeOffset + sizeFieldBytes;
  if (available < headerBytes) return undefined;
  if (littleEndian(bytes, offset + dictionaryOffset, dictionaryFieldBytes) !== 0) {
    throw invalidZstd('a frame needs a dictionary');
  }
  const declaredBytes = littleEndian(bytes, offset + sizeOffset, sizeFieldBytes) + (sizeFieldBytes === 2 ? 256 : 0);
  const contentBytesMax = sizeFieldBytes === 0 ? Number.POSITIVE_INFINITY : declaredBytes;
  const windowBytes = isSingleSegment ? declaredBytes : decodeWindow(bytes[offset + 5]!);
  const windowBytesMax = 2 ** zstdWindowLogMax;
  if (windowBytes > windowBytesMax) {
    throw new CairnError(
      'invalid_argument',
      `a zstd frame has a window of ${windowBytes} bytes, and the limit is ${windowBytesMax}: ` +
        'compress at level 19 or below, without --long',
    );
  }
  return {
    isSkippable: false,
    headerBytes,
    contentBytesMax,
    windowBytes,
    trailerBytes: descriptor & 4 ? checksumBytes : 0,
  };
}

function decodeWindow(descriptor: number): number {
  return 2 ** (7 + (descriptor >> 3)) * (8 + (descriptor & 7));
}

/** Returns undefined if `bytes` ends inside the header. */
export function decodeBlockHeader(bytes: Uint8Array, offset: number): BlockHeader | undefined {
  if (bytes.length - offset < blockHeaderBytes) return undefined;
  const header = littleEndian(bytes, offset, blockHeaderBytes);
  const type = (header >> 1) & 3;
  const size = header >> 3;
  if (type > compressedBlock || size > blockBytesMax) throw invalidZstd('a block has an invalid header');
  return {
    blockBytes: blockHeaderBytes + (type === repeatedByteBlock ? 1 : size),
    contentBytesMax: type === compressedBlock ? blockBytesMax : size,
    isLast: (header & 1) === 1,
  };
}

/** Splits complete frames, leaving out the skippable ones. Throws if the last frame is cut off. */
export function* splitFrames(frames: Uint8Array): Generator<Frame> {
  for (let start = 0; start < frames.length;) {
    const header = decodeFrameHeader(frames, start);
    if (header === undefined) throw cutOff();
    const { end, contentBytesMax } = header.isSkippable
      ? { end: start + header.frameBytes, contentBytesMax: 0 }
      : measureFrame(frames, start, header);
    if (end > frames.length) throw cutOff();
    if (!header.isSkippable) yield { bytes: frames.subarray(start, end), contentBytesMax };
    start = end;
  }
}

function measureFrame(bytes: Uint8Array, start: number, header: FrameHeader) {
  let end = start + header.headerBytes;
  let contentBytesMax = 0;
  for (let isLast = false; !isLast;) {
    const block = decodeBlockHeader(bytes, end);
    if (block === undefined) throw cutOff();
    end += block.blockBytes;
    contentBytesMax += block.contentBytesMax;
    isLast = block.isLast;
  }
  return { end: end + header.trailerBytes, contentBytesMax: Math.min(contentBytesMax, header.contentBytesMax) };
}

export function cutOff(): CairnError {
  return invalidZstd('it ends inside a frame');
}

/**
 * Wraps the bytes in a frame of raw blocks, which declares its size. Adds 10 bytes, and 3 for every 128 KiB. Writes it to
 * the start of `target`, if that is given.
 */
export function rawFrame(bytes: Uint8Array, target?: Uint8Array): Uint8Array {
  const headerBytes = 10;
  const blockCount = Math.max(1, Math.ceil(bytes.length / blockBytesMax));
  const length = headerBytes + blockCount * blockHeaderBytes + bytes.length;
  assert(target === undefined || target.length >= length, 'the target is large enough for the frame');
  const frame = target ? Buffer.from(target.buffer, target.byteOffset, length) : Buffer.allocUnsafeSlow(length);
  frame.writeUInt32LE(frameMagic, 0);
  // A content size of four bytes, and a window of one block.
  frame[4] = 0x80;
  frame[5] = 0x38;
  frame.writeUInt32LE(bytes.length, 6);
  for (let index = 0, offset = headerBytes; index < blockCount; index++) {
    const block = bytes.subarray(index * blockBytesMax, (index + 1) * blockBytesMax);
    const header = (block.length << 3) | (rawBlock << 1) | Number(index === blockCount - 1);
    offset = frame.writeUIntLE(header, offset, blockHeaderBytes);
    frame.set(block, offset);
    offset += block.length;
  }
  return new Uint8Array(frame.buffer, frame.byteOffset, length);
}

/** The size of the largest frame that libzstd makes of `sizeBytes`: its `ZSTD_COMPRESSBOUND`, rounded up. */
export function frameBytesMax(sizeBytes: number): number {
  return sizeBytes + Math.ceil(sizeBytes / 256) + 64;
}

function littleEndian(bytes: Uint8Array, offset: number, size: number): number {
  let value = 0;
  for (let index = size - 1; index >= 0; index--) value = value * 256 + bytes[offset + index]!;
  return value;
}
