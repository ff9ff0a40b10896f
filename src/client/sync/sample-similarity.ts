// Estimates how much of one large local file another has. It reads at most 2 % of each, and hashes nothing.
//
// It reads a few windows of the earlier file, and searches each for short probes of the new one. The probes are a
// window apart, so one of them is inside the window however far the content has shifted, within their reach. They lie
// around the window's distance from the start of the file, and around its distance from the end.

import { throwIfCanceled } from '../../base/async/interruptible.js';
import { protocolLimits } from '../../base/limits/protocol.js';
import { type LocalBase, openLocalBase } from '../../base/node/local-base.js';
import { kib, mib } from '../../base/units.js';

const windowsCount = 8;
/** A window has one byte of the file in this many, within its limit. */
const windowRatio = 512;
const windowBytesMax = 2 * mib;
/** The probes reach one byte of the file in this many to each side, within the limit of their number. */
const reachRatio = 128;
const probesPerSideCountMax = 256;
const probeBytes = kib;
/** The start of a probe, which is searched for. Above 250 bytes, `Buffer.indexOf` can take quadratic time. */
const needleBytes = 128;
/** Empty space repeats a value whose size divides this. */
const fillBytes = 16;

/** Returns the share of the windows that match, or 0 if a file cannot be opened. Throws if a read fails, or `canceled`. */
export async function sampleSimilarity(path: string, earlierPath: string, signal: AbortSignal): Promise<number> {
  const file = await openLocalBase(path, protocolLimits.editedBlobBytesMin);
  const earlier = file && (await openLocalBase(earlierPath, file.size));
  try {
    if (file === undefined || earlier === undefined) return 0;
    let matchesCount = 0;
    for (let index = 0; index < windowsCount; index++) {
      throwIfCanceled(signal);
      if (await hasWindow(file, earlier, Math.floor((earlier.size * (index + 0.5)) / windowsCount))) matchesCount++;
    }
    return matchesCount / windowsCount;
  } finally {
    await Promise.all([file?.close(), earlier?.close()]);
  }
}

async function hasWindow(file: LocalBase, earlier: LocalBase, start: number): Promise<boolean> {
  const strideBytes = Math.min(Math.ceil(earlier.size / windowRatio), windowBytesMax);
  const window = bufferOf(await earlier.read(start, strideBytes + probeBytes));
  const probeAt = async (at: number) => bufferOf(await file.read(at, probeBytes));
  const isAt = (probe: Buffer, at: number) =>
    at >= 0 && probe.length === probeBytes && probe.equals(window.subarray(at, at + probeBytes));
  if (isAt(await probeAt(start), 0)) return true;
  const reachBytes = strideBytes * Math.min(Math.ceil(earlier.size / reachRatio / strideBytes), probesPerSideCountMax);
  for (const center of new Set([start, start + file.size - earlier.size])) {
    for (let at = center - reachBytes; at <= center + reachBytes; at += strideBytes) {
      if (at < 0) continue;
      const probe = await probeAt(at);
      const needle = probe.subarray(0, needleBytes);
      // Unrelated files have empty space too, so that counts only at the same offset.
      const isEmpty = needle.subarray(fillBytes).equals(needle.subarray(0, -fillBytes));
      if (!isEmpty && isAt(probe, window.indexOf(needle))) return true;
    }
  }
  return false;
}

function bufferOf({ buffer, byteOffset, length }: Uint8Array): Buffer {
  return Buffer.from(buffer, byteOffset, length);
}
