// Simulates bit rot.

import type { Disk } from './machine.js';

/** Flips a bit in the blob's last byte, wherever the blob is stored. */
export function damage(disk: Disk, bytes: Uint8Array, isSkipped = (_path: string) => false): void {
  for (const path of disk.fs.paths()) {
    if (isSkipped(path)) continue;
    if (!path.startsWith('/data/log/') && !path.startsWith('/data/large/')) continue;
    disk.fs.damage(path, (stored) => {
      const at = Buffer.from(stored.buffer, stored.byteOffset, stored.length).indexOf(bytes);
      if (at >= 0) stored[at + bytes.length - 1]! ^= 1;
    });
  }
}
