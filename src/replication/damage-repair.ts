// Repairs the copies that this node's store knows to be damaged, whether a scrub, a read or the last start has found them: each is
// written again from a good replica. A copy that no replica can repair yet is tried again, less and less often.

import { backoff } from '../base/backoff.js';
import type { ListOptions } from '../base/blob-store.js';
import { type Clock, sleep } from '../base/clock.js';
import type { BlobHash, Digest } from '../base/digest.js';
import { limits } from '../base/limits.js';
import type { Random } from '../base/random.js';

export interface DamagedCopies {
  readonly damagedCount: number;
  /** In order of hash. */
  listDamaged(options: ListOptions): Promise<Digest[]>;
}

export interface DamageRepairParts {
  readonly store: DamagedCopies;
  readonly clock: Pick<Clock, 'after' | 'monotonic'>;
  readonly random: Random;
  /** Whether other nodes have replicas, and this one knows where. */
  canRepair(): boolean;
  repair(blob: BlobHash, signal: AbortSignal): Promise<unknown>;
  onFailed(error: unknown): void;
}

/** Runs until the signal is raised. Never rejects. */
export async function repairDamage(parts: DamageRepairParts, signal: AbortSignal): Promise<void> {
  const { store, clock, random } = parts;
  let left = { count: 0, failuresCount: 0, retryAt: 0 };
  while (!signal.aborted) {
    const { damagedCount } = store;
    const isDue = damagedCount > left.count || (damagedCount > 0 && clock.monotonic() >= left.retryAt);
    if (isDue && parts.canRepair()) {
      await repairAll(parts, signal).catch((error: unknown) => signal.aborted || parts.onFailed(error));
      const failuresCount = store.damagedCount === 0 ? 0 : left.failuresCount + 1;
      const retryAt = clock.monotonic() + backoff(left.failuresCount, limits.damageRetryMilliseconds, random);
      left = { count: store.damagedCount, failuresCount, retryAt };
    }
    left.count = Math.min(left.count, store.damagedCount);
    await sleep(clock, limits.damageCheckMilliseconds, signal);
  }
}

async function repairAll({ store, repair }: DamageRepairParts, signal: AbortSignal): Promise<void> {
  const limit = limits.comparedAtOnceCountMax;
  for (let after: BlobHash | undefined; ; ) {
    const damaged = await store.listDamaged({ after, limit });
    for (const { hash } of damaged) await repair(hash, signal);
    if (damaged.length < limit) return;
    after = damaged.at(-1)?.hash;
  }
}
