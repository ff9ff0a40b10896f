// `cairn gc --erase`: removes deleted content from the data directories of all nodes, or says why some may be left.

import { CairnError } from '../base/errors.js';
import type { StepOptions } from '../savings/savings-backend.js';
import type { Collector } from '../store/gc/collector.js';
import { Steps, type StepsDeps } from './steps.js';

const eraseRoundsCountMax = 4;

export interface EraseDeps extends StepsDeps {
  readonly collector: Pick<Collector, 'collectAll' | 'countGarbage'>;
}

/**
 * Erases what was deleted or unreferenced before the call, as far as possible. Fails with `failed_precondition` if a node
 * may have some of it left. Each check comes before the work that relies on it, since an obstacle may end at any time.
 */
export async function eraseDeleted(deps: EraseDeps, { signal }: StepOptions): Promise<void> {
  const steps = new Steps(deps, { signal });
  // The chunks of a deleted blob become garbage only when its claim is gone, so each collection may call for another.
  for (let rounds = 1; ; rounds++) {
    await steps.run('check-claims');
    await steps.run('finish-deletes');
    if ((await deps.collector.collectAll({ signal })).blobs === 0) break;
    if (rounds < eraseRoundsCountMax) continue;
    steps.obstacles.add('each collection has found more garbage');
    break;
  }
  const heldCount = await deps.collector.countGarbage(signal);
  if (heldCount > 0) {
    steps.obstacles.add(`a backup, a transfer or a lease still holds unreferenced blobs (${heldCount})`);
  }
  await steps.run('erase');
  const causes = [...steps.obstacles, ...(steps.failure === undefined ? [] : [steps.failure])];
  if (causes.length > 0) {
    throw new CairnError('failed_precondition', `deleted content may still be on a disk: ${causes.join('; ')}`);
  }
}
