// The placement controller, which runs on the coordinator. It applies the nodes' move reports and steps the placement
// towards its target. Each change is one transaction, conditional on the coordinator's term and on the placement that
// it was computed from, so two concurrent coordinators do no harm.

import type { Task } from '../../../base/tasks/task.js';
import type { TaskRunner } from '../../../base/tasks/task-runner.js';
import { absent, prefixRange, textKey, unchanged } from '../../../meta/keys.js';
import type { Compare, KeyValue, KvStore, Operation } from '../../../meta/kv.js';
import { type MoveReport, movedKey } from './move-reports.js';
import { nextPlacement } from './next-placement.js';
import { encodePlacement, type Partition, type Placement, placementKey } from './placement.js';
import { firstPlacement, withFilled, withLeft } from './placement-events.js';
import type { PlacementTarget } from './placement-target.js';
import { mustBeCurrent } from './settle-partition.js';
import { type PartitionReplica, staleMarkKey, staleMarksPrefix, unclaimedMark } from './stale-marks.js';

/** Pause between placement updates, and the interval of the check whether one is due. */
const placementStepMilliseconds = 50;
const placementCheckMilliseconds = 1000;
/** Move reports applied per placement update, and partition moves started by one. */
const moveReportsPerChangeCountMax = 30;
export const joinsPerChangeCountMax = 24;

export interface PlacementState {
  readonly row: KeyValue | undefined;
  readonly placement: Placement;
  readonly reports: readonly MoveReport[];
  readonly target: PlacementTarget;
  /** Nodes that may have pre-existing blobs. */
  readonly holders: readonly string[];
}

export interface PlacementControllerDeps {
  readonly kv: Pick<KvStore, 'txn'>;
  /** Undefined if the input is incomplete, or this node is not the coordinator. */
  state(): Promise<PlacementState | undefined> | PlacementState | undefined;
  /** A condition that holds while this node is the coordinator. */
  compare(): Compare;
  /** Awaited before the first placement is written. Fails while some nodes would ignore a placement. */
  beginsPlacing(): Promise<void>;
  readonly tasks: TaskRunner;
}

export class PlacementController {
  readonly #task: Task;

  constructor(private readonly deps: PlacementControllerDeps) {
    let isChanged = false;
    this.#task = deps.tasks.add({
      name: 'placement',
      // After a change, the map takes a short time to reflect it.
      intervalMilliseconds: () => (isChanged ? placementStepMilliseconds : placementCheckMilliseconds),
      retryMilliseconds: placementCheckMilliseconds,
      run: async (task) => {
        isChanged = await this.#step();
        if (!isChanged) task.markEmpty();
      },
    });
  }

  /** Runs a step unless one is running. Call this after every change; further steps follow periodically. */
  reconcile(): void {
    void this.#task.join();
  }

  close(): Promise<void> {
    return this.#task.close();
  }

  /** Returns whether the placement was changed. */
  async #step(): Promise<boolean> {
    const { kv, state, compare } = this.deps;
    const now = await state();
    if (now === undefined) return false;
    const { row, target, holders } = now;
    if (row === undefined) await this.deps.beginsPlacing();
    // A node that was marked stale after its backfill has to repeat it. The other reports do not wait for that.
    const isDue = ({ nodeId, partition, outcome }: MoveReport) =>
      outcome !== 'filled' || !target.isStale(nodeId, partition);
    const reports = now.reports.filter(isDue).slice(0, moveReportsPerChangeCountMax);
    const reported = after(now, reports);
    const filled = reports.filter(({ outcome }) => outcome === 'filled');
    const wanted =
      row === undefined
        ? firstPlacement(target, holders)
        : nextPlacement(reported, target, new Set(filled.map(({ partition }) => partition)));
    const { placement, joins, losses, whole: current } = withFewMoves(reported, wanted);
    if (placement === now.placement && reports.length === 0) return false;
    const key = textKey(placementKey);
    const deletion = (name: string): Operation => ({ kind: 'delete', range: { start: textKey(name) } });
    const left = reports.filter(({ outcome }) => outcome === 'left');
    const operations = new Map<string, Operation>();
    for (const report of reports) operations.set(movedKey(report), deletion(movedKey(report)));
    for (const report of left) operations.set(staleMarkKey(report), deletion(staleMarkKey(report)));
    const missed = ({ nodeId, partition }: PartitionReplica) => {
      const name = staleMarkKey({ nodeId, partition });
      operations.set(name, { kind: 'put', key: textKey(name), value: unclaimedMark });
    };
    // A node outside the partition has not received its deletes.
    for (const report of reports) if (report.outcome === 'stray' && !isNamed(now.placement, report)) missed(report);
    for (const join of joins) {
      // Any data or report that the node has for this partition predates the join.
      operations.set(movedKey(join), deletion(movedKey(join)));
      missed(join);
    }
    // A former replica has nothing that the others lack, so no reader has to wait for it if it is lost.
    for (const loss of losses) missed(loss);
    for (const nodeId of leftOut(now.placement, placement)) {
      const prefix = `${staleMarksPrefix}${nodeId}/`;
      // A transaction must not change a row twice.
      for (const name of [...operations.keys()]) if (name.startsWith(prefix)) operations.delete(name);
      operations.set(prefix, { kind: 'delete', range: prefixRange(textKey(prefix)) });
    }
    const { succeeded } = await kv.txn({
      compares: [
        ...[compare(), unchanged(key, row)],
        ...[...filled, ...current].map((replica) => absent(textKey(staleMarkKey(replica)))),
      ],
      success: [
        ...(placement === now.placement ? [] : [{ kind: 'put', key, value: encodePlacement(placement) } as const]),
        ...operations.values(),
      ],
    });
    return succeeded;
  }
}

/** The nodes that no partition names any more, such as lost nodes that have been replaced. */
function leftOut(before: Placement, changed: Placement): Iterable<string> {
  const namesIn = ({ replicas, joining, leaving }: Partition) => [...replicas, ...joining, ...leaving];
  const missing = new Set(
    before.partitions.flatMap((partition, i) => (partition === changed.partitions[i] ? [] : namesIn(partition))),
  );
  for (const partition of missing.size === 0 ? [] : changed.partitions) {
    for (const nodeId of namesIn(partition)) missing.delete(nodeId);
  }
  return missing;
}

function after({ placement }: PlacementState, reports: readonly MoveReport[]): Placement {
  let changed = placement;
  for (const { nodeId, partition, outcome } of reports) {
    if (outcome === 'left') changed = withLeft(changed, partition, nodeId);
    else if (outcome === 'stray') changed = withStray(changed, partition, nodeId);
    else changed = withFilled(changed, partition, nodeId);
  }
  return changed;
}

/** Adds a node with stray blobs to the partition as a leaving node, so that it hands them off. */
function withStray(placement: Placement, index: number, nodeId: string): Placement {
  const partition = placement.partitions[index];
  if (partition === undefined || isNamed(placement, { nodeId, partition: index })) return placement;
  return {
    ...placement,
    partitions: placement.partitions.with(index, { ...partition, leaving: [...partition.leaving, nodeId] }),
  };
}

function isNamed({ partitions }: Placement, { nodeId, partition }: PartitionReplica): boolean {
  const { replicas = [], joining = [], leaving = [] } = partitions[partition] ?? {};
  return [...replicas, ...joining, ...leaving].includes(nodeId);
}

interface Moves {
  readonly placement: Placement;
  readonly joins: readonly PartitionReplica[];
  /** Replicas that were replaced, and are now leaving. */
  readonly losses: readonly PartitionReplica[];
  /** Replicas that must not be stale for the partition to shrink safely. */
  readonly whole: readonly PartitionReplica[];
}

/** Postpones the partitions whose changes do not fit into one transaction. Partitions change independently. */
function withFewMoves(before: Placement, wanted: Placement): Moves {
  const joins: PartitionReplica[] = [];
  const losses: PartitionReplica[] = [];
  const current: PartitionReplica[] = [];
  if (before.bits !== wanted.bits) return { placement: wanted, joins, losses, whole: current };
  let isChanged = false;
  const partitions = wanted.partitions.map((partition, index) => {
    const was = before.partitions[index]!;
    if (partition === was) return partition;
    const coming = partition.joining.filter((nodeId) => !was.joining.includes(nodeId));
    const replaced = partition.leaving.filter((nodeId) => was.replicas.includes(nodeId));
    const staying = mustBeCurrent(was.replicas.length, partition.replicas.length) ? partition.replicas : [];
    const movesCount = [joins, losses, current, coming, replaced, staying].reduce((sum, { length }) => sum + length, 0);
    if (movesCount > joinsPerChangeCountMax) return was;
    const inPartition = (nodeId: string): PartitionReplica => ({ nodeId, partition: index });
    joins.push(...coming.map(inPartition));
    losses.push(...replaced.map(inPartition));
    current.push(...staying.map(inPartition));
    isChanged = true;
    return partition;
  });
  return { placement: isChanged ? { ...wanted, partitions } : before, joins, losses, whole: current };
}
