// Frees the disk of a cache for an upload that does not fit there, although it fits the size limit.

import { Semaphore } from '../../base/async/semaphore.js';
import { gcLimits } from '../../base/limits/gc.js';
import { storeLimits } from '../../base/limits/store.js';
import type { DiskSpace } from '../../base/node/disk-space.js';
import type { DiskReclaimer } from '../../base/store/quota.js';
import type { Evictor } from './evictor.js';

export function diskEviction(
  evictor: Pick<Evictor, 'diskCapacityBytes' | 'shrinkBy'>,
  diskSpace: () => Promise<DiskSpace>,
): DiskReclaimer {
  const turns = new Semaphore(1);
  return {
    // The health checks report why eviction fails.
    capacityBytes: () => evictor.diskCapacityBytes().catch(() => 0),
    makeFree: (bytes) =>
      turns.run(async () => {
        // An eviction may free nothing yet, as while a download has the file open.
        for (let tries = 0; tries < gcLimits.evictionTriesCountMax; tries++) {
          const { freeBytes } = await diskSpace();
          if (freeBytes >= bytes) return;
          await evictor.shrinkBy(bytes - freeBytes + storeLimits.admissionStepBytes);
        }
      }),
  };
}
