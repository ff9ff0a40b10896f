// The local file from which a delta download copies the chunks that it already has. It is only read, and its bytes are
// never trusted, so any file that cannot be used just means a full download.

import { constants, type FileHandle, open, stat } from 'node:fs/promises';
import { clientLimits } from '../limits/client.js';
import { protocolLimits } from '../limits/protocol.js';
import { transferLimits } from '../limits/transfer.js';

/** A path, or a file that the caller has opened and will close. */
export type LocalFile = string | Pick<FileHandle, 'read' | 'stat'>;

export interface LocalBase {
  readonly size: number;
  /** Returns a new buffer, which is shorter if the file has shrunk. */
  read(start: number, length: number): Promise<Uint8Array>;
  close(): Promise<void>;
}

/** Returns undefined unless the file is regular and readable, and both it and the download are large enough. */
export async function openLocalBase(file: LocalFile, downloadBytes: number): Promise<LocalBase | undefined> {
  if (downloadBytes <= clientLimits.batchedBlobBytesMax) return undefined;
  if (typeof file !== 'string') return baseOver(file, downloadBytes, async () => {});
  // Opening a device can have side effects, and opening a FIFO can block.
  if (!(await stat(file).catch(() => undefined))?.isFile()) return undefined;
  const opened = await open(file, constants.O_RDONLY | constants.O_NONBLOCK).catch(() => undefined);
  const base = opened && (await baseOver(opened, downloadBytes, () => opened.close()));
  if (base === undefined) await opened?.close();
  return base;
}

/** For a named file, a delta from a smaller base saves less than its requests cost. */
export async function isLargeBase(file: LocalFile): Promise<boolean> {
  const stats = await (typeof file === 'string' ? stat(file) : file.stat()).catch(() => undefined);
  return stats !== undefined && stats.size > protocolLimits.smallFileBytesMax;
}

async function baseOver(
  file: Exclude<LocalFile, string>,
  downloadBytes: number,
  close: () => Promise<void>,
): Promise<LocalBase | undefined> {
  const stats = await file.stat().catch(() => undefined);
  if (!stats?.isFile() || stats.size * transferLimits.deltaRatioMax < downloadBytes) return undefined;
  return {
    size: stats.size,
    async read(start, length) {
      const { buffer, bytesRead } = await file.read(Buffer.allocUnsafeSlow(length), 0, length, start);
      return buffer.subarray(0, bytesRead);
    },
    close,
  };
}
