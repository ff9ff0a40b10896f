// `cairn gc` across all nodes: collects garbage, erases deleted blobs if asked to, and then finishes compression and chunk sharing.

import { CairnError, errorCode, withMessage } from '../base/errors.js';
import type { SavingsBackend, StepOptions, StepResult } from '../savings/savings-backend.js';
import { savedBytes } from '../savings/space-saver.js';
import type { Collected, CollectOptions, Collector } from '../store/gc/collector.js';
import { type EraseDeps, type EraseOptions, eraseDeleted } from './erase-deleted.js';
import { type NodeSteps, Steps } from './steps.js';

export interface CollectAndSaveDeps extends EraseDeps {
  readonly collector: Pick<Collector, 'collectAll' | 'accept' | 'countGarbage'>;
  readonly backend: Pick<SavingsBackend, 'freesSpaceLater'>;
  hasClaims(): boolean;
}

export interface CollectAndSaveOptions extends CollectOptions, StepOptions, EraseOptions {
  readonly saveSpace?: boolean | undefined;
  readonly erase?: boolean | undefined;
}

export interface CollectedAndSaved extends Collected {
  readonly space?: SpaceReport;
  readonly erased?: true;
  /** See `Erased`. */
  readonly remains?: readonly string[];
}

/** Sums over the nodes that responded, so each replica counts. */
export interface SpaceReport extends Omit<StepResult, 'obstacle'> {
  readonly savedBytes: number;
  /** By how much `storedBytes` has fallen. Absent unless the disks have that space back. */
  readonly freedBytes?: number;
  /** Why work was left undone. */
  readonly obstacles: readonly string[];
  readonly nodeCount: number;
}

export async function collectAndSave(
  deps: CollectAndSaveDeps,
  options: CollectAndSaveOptions,
): Promise<CollectedAndSaved> {
  const { collector, hasClaims } = deps;
  const { trustMetadata, acceptLoss, saveSpace, erase, signal } = options;
  const steps = new Steps(deps, options);
  if (acceptLoss) {
    // The last chance for the claims to bring their blobs back. The next check releases the others.
    await deps.self.runStep('check-claims', options);
    await collector.accept({ acceptLoss });
  }
  // Restored metadata lacks claims. Every store must write its own again before any chunk counts as garbage.
  const initial = await steps.run('check-claims', trustMetadata);
  const hadClaims = hasClaims();
  const collected = await collector.collectAll({ ...options, acceptLoss: false }).catch((error: unknown) => {
    if (!acceptLoss || errorCode(error) !== 'failed_precondition') throw error;
    throw withMessage(error, `the loss is accepted, but collecting failed: ${(error as Error).message}`);
  });
  const before = await steps.run('release-claims');
  // The chunks of a collected blob become garbage only now. Their bytes were counted with the blob.
  if (hadClaims && collected.blobs > 0) await collector.collectAll({ signal });
  let done: CollectedAndSaved = collected;
  if (erase) {
    const { deleted, remains } = await eraseDeleted(deps, options);
    done = { blobs: collected.blobs + deleted.blobs, bytes: collected.bytes + deleted.bytes, erased: true, remains };
  }
  if (!saveSpace) return done;
  const shared = await steps.run('share');
  const after = await steps.run('compress');
  if (steps.failure !== undefined) {
    throw new CairnError('failed_precondition', `the garbage was collected, but saving space failed: ${steps.failure}`);
  }
  const sum = (of: (result: StepResult, node: NodeSteps) => number) =>
    [...after].reduce((total, [node, result]) => total + of(result, node), 0);
  const freedBytes = sum(({ storedBytes }, node) => (initial.get(node)?.storedBytes ?? storedBytes) - storedBytes);
  const isFreed = freedBytes >= 0 && steps.obstacles.size === 0 && !deps.backend.freesSpaceLater;
  const space: SpaceReport = {
    logicalBytes: sum(({ logicalBytes }) => logicalBytes),
    storedBytes: sum(({ storedBytes }) => storedBytes),
    savedBytes: Math.max(
      0,
      // Collected blobs count as stored until compaction, which is no saving.
      sum((result, node) => savedBytes(result) - Math.max(0, savedBytes(before.get(node) ?? result))),
    ),
    keptPathBytes: sum(({ keptPathBytes }, node) => Math.max(keptPathBytes, shared.get(node)?.keptPathBytes ?? 0)),
    obstacles: [...steps.obstacles],
    nodeCount: after.size,
    ...(isFreed && { freedBytes }),
  };
  return { ...done, space };
}
