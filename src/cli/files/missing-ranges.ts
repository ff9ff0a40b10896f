// Finds what an interrupted download has left to fetch. With any number of jobs, each part of `downloadPartBytes` is
// written from its start, and unwritten bytes read as zeros. A part has thus arrived up to its last nonzero byte, and no
// record of progress is needed. The result is only a guess: the caller must verify the finished file.

import type { FileHandle } from 'node:fs/promises';
import { throwIfCanceled } from '../../base/async/interruptible.js';
import { commandLimits } from '../../base/limits/command.js';
import { memoryLimits } from '../../base/limits/memory.js';
import type { ByteRange } from '../../base/range.js';

/** Returns sorted ranges within `size`, the size of the finished file. Adjacent ones are merged. */
export async function missingRanges(file: FileHandle, size: number, signal: AbortSignal): Promise<ByteRange[]> {
  const { size: fileBytes } = await file.stat();
  const missing: ByteRange[] = [];
  for (let start = 0; start < size; start += commandLimits.downloadPartBytes) {
    throwIfCanceled(signal);
    const end = Math.min(start + commandLimits.downloadPartBytes, size);
    const written = await endOfNonzero(file, { start, end: Math.min(end, fileBytes) });
    if (written < end) missing.push({ start: missing.at(-1)?.end === written ? missing.pop()!.start : written, end });
  }
  return missing;
}

/** The offset after the range's last nonzero byte, or the range's start if it has none. */
async function endOfNonzero(file: FileHandle, { start, end }: ByteRange): Promise<number> {
  for (let to = end; to > start; to -= memoryLimits.firstReadBytes) {
    const from = Math.max(start, to - memoryLimits.firstReadBytes);
    const bytes = Buffer.alloc(to - from);
    await file.read(bytes, 0, bytes.length, from);
    if (!bytes.equals(Buffer.alloc(bytes.length))) return from + bytes.findLastIndex((byte) => byte !== 0) + 1;
  }
  return start;
}
