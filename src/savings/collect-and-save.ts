// `cairn gc` across all nodes: collects garbage, erases deleted blobs if asked to, and then finishes compression and chunk sharing.

import { CairnError, errorCode, withMessage } from '../base/errors.js';
import type { Collected, CollectOptions, Collector } from '../store/gc/collector.js';
import type { NodeSavings, SavingStep, SavingsBackend, StepOptions, StepResult } from './savings-backend.js';
import { savedBytes } from './space-saver.js';

const eraseRoundsCountMax = 4;

export interface CollectAndSaveDeps {
  readonly collector: Pick<Collector, 'collectAll' | 'accept' | 'countGarbage'>;
  readonly self: NodeSavings;
  readonly backend: Pick<SavingsBackend, 'replicas' | 'freesSpaceLater'>;
  hasClaims(): boolean;
}

export interface CollectAndSaveOptions extends CollectOptions, StepOptions {
  readonly saveSpace?: boolean | undefined;
  readonly erase?: boolean | undefined;
}

export interface CollectedAndSaved extends Collected {
  readonly space?: SpaceReport;
  readonly erased?: true;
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
  if (erase) await eraseDeleted(deps, options);
  const done = { ...collected, ...(erase && { erased: true as const }) };
  if (!saveSpace) return done;
  const shared = await steps.run('share');
  const after = await steps.run('compress');
  if (steps.failure !== undefined) {
    throw new CairnError('failed_precondition', `the garbage was collected, but saving space failed: ${steps.failure}`);
  }
  const sum = (of: (result: StepResult, node: NodeSavings) => number) =>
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

/**
 * Erases what was deleted or unreferenced before the call, as far as possible. Fails with `failed_precondition` if a node
 * may have some of it left. Each check comes before the work that relies on it, since an obstacle may end at any time.
 */
async function eraseDeleted(deps: CollectAndSaveDeps, { signal }: StepOptions): Promise<void> {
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

/** Runs each step on all nodes concurrently. */
class Steps {
  readonly obstacles = new Set<string>();
  /** The first unexpected error. A node that is unreachable or full is only an obstacle. */
  failure: string | undefined;
  readonly #others;

  constructor(
    private readonly deps: CollectAndSaveDeps,
    private readonly options: StepOptions,
  ) {
    const others = deps.backend.replicas()?.others ?? [];
    this.#others = others.filter(({ isOnline }) => isOnline);
    for (const { nodeId, isOnline } of others) if (!isOnline) this.obstacles.add(`${nodeId} is offline`);
  }

  /** Unless `isVital`, a node's failure is only recorded, because collecting garbage does not depend on it. */
  async run(step: SavingStep, isVital = false): Promise<Map<NodeSavings, StepResult>> {
    const results = new Map<NodeSavings, StepResult>();
    const erases = step === 'finish-deletes' || step === 'erase';
    const runOn = async (node: NodeSavings, label: string) => {
      try {
        const result = await node.runStep(step, this.options);
        results.set(node, result);
        if (result.obstacle !== undefined) this.obstacles.add((erases ? label : '') + result.obstacle);
      } catch (error) {
        // An older release rejects a step that it does not know.
        if (erases && ['unimplemented', 'invalid_argument'].includes(errorCode(error))) {
          this.obstacles.add(`${label}its release cannot erase`);
          return;
        }
        // A node of an older release has nothing to convert, and the other nodes report it.
        if (errorCode(error) === 'unimplemented') return;
        if (isVital || this.options.signal?.aborted) throw error;
        const message = label + (error as Error).message;
        if (errorCode(error) === 'internal') this.failure ??= message;
        else this.obstacles.add(message);
      }
    };
    await Promise.all([runOn(this.deps.self, ''), ...this.#others.map((node) => runOn(node, `${node.nodeId}: `))]);
    return results;
  }
}
