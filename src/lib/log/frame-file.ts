// A file of frames, for data that is too large to assemble in one buffer. Each frame is its length (4), a CRC-32 of all
// payloads up to and including its own (4), and its payload. The reader must know how many frames to expect.

import { CairnError } from '../../base/errors.js';
import { crc32 } from '../../base/node/crc32.js';
import type { FileSystem } from './file-system.js';
import { replaceFile } from './replace-file.js';

/** Returns the next saved frame, which is aligned and valid until the next call. Throws if it is damaged or missing. */
export type NextFrame = () => Promise<Uint8Array>;

const headerBytes = 8;
const writeBytesMin = 64 * 1024;

/** Replaces the file atomically and durably. Calls for the same path must not overlap. */
export function writeFrames(fs: FileSystem, path: string, frames: Iterable<Uint8Array>): Promise<void> {
  return replaceFile(fs, path, async (file) => {
    let [position, checksum] = [0, 0];
    let pending: Uint8Array[] = [];
    let pendingBytes = 0;
    for (const frame of frames) {
      checksum = crc32(frame, checksum);
      const header = Buffer.alloc(headerBytes);
      header.writeUInt32LE(frame.length, 0);
      header.writeUInt32LE(checksum, 4);
      pending.push(header, frame);
      pendingBytes += headerBytes + frame.length;
      if (pendingBytes < writeBytesMin) continue;
      await file.write(pending, position);
      [position, pending, pendingBytes] = [position + pendingBytes, [], 0];
    }
    if (pendingBytes > 0) await file.write(pending, position);
  });
}

/** Returns the result of `decode`; undefined if there is no such file. */
export async function readFrames<T>(
  fs: FileSystem,
  path: string,
  decode: (next: NextFrame) => Promise<T>,
): Promise<T | undefined> {
  const file = await fs.open(path, 'read');
  if (file === undefined) return undefined;
  try {
    const size = await file.size();
    let [position, checksum] = [0, 0];
    let buffer = Buffer.alloc(0);
    const read = async (length: number) => {
      if (position + length > size) throw new CairnError('corrupt', `${path} is truncated`);
      if (buffer.length < length) buffer = Buffer.alloc(length);
      const bytes = buffer.subarray(0, length);
      position += await file.read(bytes, position);
      return bytes;
    };
    return await decode(async () => {
      const header = await read(headerBytes);
      const expected = header.readUInt32LE(4);
      const frame = await read(header.readUInt32LE(0));
      checksum = crc32(frame, checksum);
      if (frame.length === 0 || checksum !== expected) throw new CairnError('corrupt', `${path} is damaged`);
      return frame;
    });
  } finally {
    await file.close();
  }
}
