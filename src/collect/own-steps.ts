// Runs the steps of `cairn gc` on this node's store.

import type { Savings } from '../savings/savings.js';
import type { SavingsBackend } from '../savings/savings-backend.js';
import type { Pause } from '../store/cas/encoding/encodable-store.js';
import type { NodeSteps } from './steps.js';

export interface OwnStepsDeps {
  readonly savings: Pick<Savings, 'runStep' | 'whileHurried' | 'tracker'>;
  readonly backend: Pick<SavingsBackend, 'store' | 'mayHaveMissedDeletes'>;
  /** Removes the staged bytes of ended uploads. Returns the number of staging files that requests still hold. */
  sweepUploads(): Promise<number>;
}

export function ownSteps(deps: OwnStepsDeps): NodeSteps {
  const { savings, backend } = deps;
  return {
    async runStep(step, options) {
      const run = async (work: (deps: OwnStepsDeps, pause: Pause) => Promise<string[]>) => {
        const obstacles = await savings.whileHurried(options.signal, (pause) => work(deps, pause));
        return { ...backend.store.space, keptPathBytes: 0, obstacle: obstacles.join('; ') || undefined };
      };
      if (step === 'sweep-uploads') return run(sweepUploads);
      if (step === 'finish-deletes') return run(finishDeletes);
      if (step === 'erase') return run(erase);
      return savings.runStep(step, options);
    },
  };
}

/** An upload that ends on one node leaves its staged bytes on every other node that has received a part. */
async function sweepUploads(deps: OwnStepsDeps): Promise<string[]> {
  const heldCount = await deps.sweepUploads();
  return heldCount === 0 ? [] : [`requests still hold the staged bytes of ended uploads (${heldCount})`];
}

/** Returns why the chunks of a deleted blob may still count as referenced, or the blob itself may still be here. */
async function finishDeletes({ savings: { tracker }, backend }: OwnStepsDeps): Promise<string[]> {
  const missed = missedDeletes(backend);
  await tracker.releasePending();
  return (await tracker.hasPending()) ? [...missed, 'a deleted blob is still being read'] : missed;
}

async function erase({ backend }: OwnStepsDeps, pause: Pause): Promise<string[]> {
  const { store } = backend;
  if (store.erase === undefined) return ['the blobs are in a bucket: use `cairn rebuild --purge`'];
  // The mark of a missed delete may end during the rewrite, or only then reach this node.
  const before = missedDeletes(backend);
  return [...new Set([...before, ...(await store.erase(pause)), ...missedDeletes(backend)])];
}

function missedDeletes(backend: OwnStepsDeps['backend']): string[] {
  return backend.mayHaveMissedDeletes?.() ? ['its replicas are stale or being moved'] : [];
}
