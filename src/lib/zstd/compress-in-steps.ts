// Compression for transfers. The output is a series of short frames, so that no step blocks the event loop for long, and
// the receiver needs no window. A small sample of each frame's content decides whether compressing it is worth the time.

import { Semaphore } from '../../base/async/semaphore.js';
import { concatBytes } from '../../base/bytes.js';
import { callLimits } from '../../base/limits/call.js';
import { transferLimits } from '../../base/limits/transfer.js';
import { compressedFlag, envelopeHeadBytes, envelopeOf } from '../../base/network/envelope.js';
import { takeTurn } from './take-turn.js';
import { compress, compressInto, rawFrame } from './zstd.js';

/** Long inputs are compressed one after the other, so that the first can be sent while the others wait. */
const longInputs = new Semaphore(1);
/** The level for transfers. Level 1 is a third faster, and leaves about 7 % more bytes. */
const zstdTransferLevel = 3;
/** Content is compressed only if a sample of this many runs, of this length each, shrinks to this share. */
const zstdSampleRunsCount = 16;
const zstdSampleRunBytes = 512;
const zstdSampleFractionMax = 7 / 8;
const sample = new Uint8Array(zstdSampleRunsCount * zstdSampleRunBytes);

/** Returns frames, or undefined if they would not be smaller. `bytes` must not change meanwhile. */
export function compressIfSmaller(bytes: Uint8Array): Promise<Uint8Array | undefined> {
  return bytes.length > transferLimits.zstdFrameContentBytes ? longInputs.run(() => inSteps(bytes)) : inSteps(bytes);
}

/** Returns frames for any bytes: raw ones if the bytes do not shrink. */
export async function framesOf(bytes: Uint8Array): Promise<Uint8Array> {
  return (await compressIfSmaller(bytes)) ?? concatBytes(piecesOf(bytes).map((piece) => rawFrame(piece)));
}

/** Like `framesOf`, for the content of one frame. Writes to `target`, which must have at least `frameBytesMax` bytes. */
export async function frameInto(target: Uint8Array, bytes: Uint8Array): Promise<Uint8Array> {
  const isWorthIt = looksCompressible(bytes);
  await takeTurn(isWorthIt ? bytes.length : sample.length);
  const frame = isWorthIt ? compressInto(target, bytes, zstdTransferLevel) : bytes;
  return frame.length < bytes.length ? frame : rawFrame(bytes, target);
}

/** Compresses the message in a gRPC or Connect envelope. Returns the same envelope if that would not be smaller. */
export async function zstdEnvelope(envelope: Uint8Array): Promise<Uint8Array> {
  if (envelope[0] !== 0 || envelope.length < callLimits.responseCompressBytesMin) return envelope;
  const frames = await compressIfSmaller(envelope.subarray(envelopeHeadBytes));
  return frames === undefined ? envelope : envelopeOf(frames, compressedFlag);
}

async function inSteps(bytes: Uint8Array): Promise<Uint8Array | undefined> {
  const pieces = piecesOf(bytes);
  const frames: (Uint8Array | undefined)[] = [];
  for (const piece of pieces) {
    const isWorthIt = looksCompressible(piece);
    await takeTurn(isWorthIt ? piece.length : sample.length);
    frames.push(isWorthIt ? compress(piece, zstdTransferLevel) : undefined);
  }
  if (frames.every((frame) => frame === undefined)) return undefined;
  const whole = concatBytes(frames.map((frame, index) => frame ?? rawFrame(pieces[index]!)));
  return whole.length < bytes.length ? whole : undefined;
}

/** Splits the bytes into the fewest pieces of equal size that each fit one frame. There is always at least one. */
function piecesOf(bytes: Uint8Array): Uint8Array[] {
  const count = Math.max(1, Math.ceil(bytes.length / transferLimits.zstdFrameContentBytes));
  const size = Math.ceil(bytes.length / count);
  return Array.from({ length: count }, (_, index) => bytes.subarray(index * size, (index + 1) * size));
}

/** Compresses evenly spaced runs of the piece. A short piece always passes, since trying it costs little more. */
function looksCompressible(piece: Uint8Array): boolean {
  if (piece.length <= 2 * sample.length) return true;
  for (let index = 0; index < zstdSampleRunsCount; index++) {
    const start = Math.floor((index * piece.length) / zstdSampleRunsCount);
    sample.set(piece.subarray(start, start + zstdSampleRunBytes), index * zstdSampleRunBytes);
  }
  return compress(sample, 1).length <= sample.length * zstdSampleFractionMax;
}
