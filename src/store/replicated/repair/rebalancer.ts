// The rebalancer makes this node's data match the placement. It backfills the partitions that the node is joining or is
// stale in, and hands off those that it is leaving. It also runs anti-entropy: a periodic comparison with the other
// replicas, which finds silent losses. It is driven by the placement alone, so it does not depend on the coordinator.

import { backoff } from '../../../base/async/backoff.js';
import { throwIfCanceled } from '../../../base/async/interruptible.js';
import { errorCode } from '../../../base/errors.js';
import { taskLimits } from '../../../base/limits/task.js';
import type { Task } from '../../../base/tasks/task.js';
import type { TaskRunner } from '../../../base/tasks/task-runner.js';
import { textKey } from '../../../meta/keys.js';
import type { KvStore } from '../../../meta/kv.js';
import { isUnreachable } from '../peers/node-stores.js';
import { encodeOutcome, type MoveOutcome, movedKey } from '../placement/move-reports.js';
import { lastBefore, partitionOf } from '../placement/placement.js';
import { backfillPartition, type MoveDeps } from './backfill.js';
import { handOffPartition } from './hand-off.js';

/** Concurrent backfills and hand-offs per node; backoff after one fails; backoff of all while the disk is full. */
const partitionMovesConcurrencyMax = 8;
const moveRetryMilliseconds = { first: 500, most: 5000 } as const;
const freeSpaceRetryMilliseconds = { first: 2000, most: 30_000 } as const;
/** How long a node counts as full after a backfill found no space. Longer than that backoff. */
const outOfSpaceMilliseconds = 40_000;
/** A move often waits for a node that restarts or lacks the latest placement. It counts as failed after this many retries. */
const quietRetriesCount = 4;
/** Anti-entropy: the period in which a node compares all its partitions, and the longest pause between two. */
const antiEntropyMilliseconds = 7 * 24 * 3600 * 1000;
export const antiEntropyPauseMillisecondsMax = 3600 * 1000;
/** Interval of the scan for stray blobs: those that a node stored before it joined and that belong on other nodes. */
export const strayScanMilliseconds = 60_000;

export interface RebalancerDeps extends MoveDeps {
  readonly kv: Pick<KvStore, 'txn'>;
  /** Whether the store may lack changes without being marked stale. Each partition is then compared once. */
  readonly needsComparison?: boolean;
  /** Called when this node has blobs only of partitions in which it is a replica. */
  onInPlace(): Promise<void>;
  readonly tasks: TaskRunner;
}

interface Move {
  readonly partition: number;
  /** A node joins a partition, catches up as a stale replica, or compares after a crash: all three are backfills. */
  readonly kind: 'join' | 'catch up' | 'compare' | 'leave';
}

/** What backs off after a failure: one partition, or all backfills if this node is out of space. */
type Obstacle = number | 'no space';

export class Rebalancer {
  /** Runs while any move is in flight. Moves are concurrent, and back off separately. */
  readonly #moves: Task;
  readonly #antiEntropy: Task;
  readonly #strayScan: Task;
  readonly #inFlight = new Map<number, { readonly kind: Move['kind']; readonly ended: Promise<void> }>();
  readonly #failures = new Map<Obstacle, number>();
  readonly #backedOff = new Set<Obstacle>();
  /** Partitions whose hand-off waits for an upload in flight, which may take hours. */
  readonly #written = new Set<number>();
  /** The revision at which each partition's last move ended. Until the map reaches it, the move seems still due. */
  readonly #done = new Map<number, number>();
  /** The partitions compared with all their replicas since startup, as `BITS/INDEX`, because a split renumbers them. */
  readonly #compared = new Set<string>();
  readonly #startRevision: number;
  #needsComparison: boolean;
  #stopFollowing = () => {};
  #antiEntropyTurn = 0;
  #outOfSpaceAt = Number.NEGATIVE_INFINITY;

  constructor(private readonly deps: RebalancerDeps) {
    const { tasks, map, hasPreexistingBlobs } = deps;
    this.#startRevision = map.revision;
    this.#needsComparison = deps.needsComparison ?? false;
    this.#moves = tasks.add({
      name: 'rebalance',
      intervalMilliseconds: () => (this.#inFlight.size > 0 ? 0 : Number.POSITIVE_INFINITY),
      hasFailureCondition: true,
      backlog: () => [...this.#due()].length,
      run: () => this.#awaitMoves(),
    });
    this.#antiEntropy = tasks.add({
      name: 'anti-entropy',
      intervalMilliseconds: () =>
        Math.min(antiEntropyMilliseconds / map.placement.partitions.length, antiEntropyPauseMillisecondsMax),
      retryMilliseconds: taskLimits.taskSlowRetryMilliseconds,
      run: () => this.#compareNext(),
    });
    this.#strayScan = tasks.add({
      name: 'stray-scan',
      intervalMilliseconds: strayScanMilliseconds,
      isDue: () => this.#strayScan.isRetrying || hasPreexistingBlobs(),
      run: () => this.#scanForStrays(),
    });
  }

  start(): void {
    this.#stopFollowing = this.deps.map.onChange(() => this.#schedule());
    this.#moves.start();
    this.#antiEntropy.start();
    void this.#strayScan.runNow();
    this.#schedule();
  }

  /** Has the effect of `needsComparison`, from the start or the next change of the map on. */
  compareAgain(): void {
    this.#needsComparison = true;
    this.#compared.clear();
  }

  /** Whether the comparisons that `needsComparison` requires have finished. */
  get isCompared(): boolean {
    return this.deps.map.placement.partitions.every((_, partition) => !this.#awaitsComparison(partition));
  }

  get isOutOfSpace(): boolean {
    return this.deps.clock.monotonic() - this.#outOfSpaceAt < outOfSpaceMilliseconds;
  }

  #awaitsComparison(partition: number): boolean {
    const { map } = this.deps;
    if (!this.#needsComparison) return false;
    const { bits, partitions } = map.placement;
    const { replicas } = partitions[partition]!;
    return replicas.length > 1 && replicas.includes(map.self) && !this.#compared.has(`${bits}/${partition}`);
  }

  async close(): Promise<void> {
    this.#stopFollowing();
    await Promise.all([this.#moves.close(), this.#antiEntropy.close(), this.#strayScan.close(), this.#awaitMoves()]);
  }

  async #awaitMoves(): Promise<void> {
    await Promise.all([...this.#inFlight.values()].map(({ ended }) => ended));
  }

  #schedule(): void {
    const { map } = this.deps;
    if (this.#moves.isClosed || !map.isCurrent) return;
    const isShown = (partition: number) => (this.#done.get(partition) ?? 0) <= map.revision;
    for (const move of this.#due()) {
      if (!this.#hasSlot(move)) continue;
      if (this.#inFlight.has(move.partition) || this.#backedOff.has(move.partition) || !isShown(move.partition))
        continue;
      if (move.kind !== 'leave' && this.#backedOff.has('no space')) continue;
      if (move.kind === 'leave' && this.#isWritten(move.partition)) continue;
      const moving = this.#move(move).finally(() => {
        this.#inFlight.delete(move.partition);
        this.#schedule();
      });
      this.#inFlight.set(move.partition, { kind: move.kind, ended: moving });
      void this.#moves.join();
    }
  }

  /** Joins may be throttled, so they have their own slots, and a repair never waits for them. */
  #hasSlot({ kind }: Move): boolean {
    const rivals = [...this.#inFlight.values()].filter((other) => (other.kind === 'join') === (kind === 'join'));
    return rivals.length < partitionMovesConcurrencyMax;
  }

  /** Whether the partition has writes in flight. If so, schedules the moves again when they have ended. */
  #isWritten(partition: number): boolean {
    const { local } = this.deps;
    if (this.#written.has(partition)) return true;
    if (!local.isWritten(partition)) return false;
    this.#written.add(partition);
    void local.writesSettled(partition).then(() => {
      this.#written.delete(partition);
      this.#schedule();
    });
    return true;
  }

  *#due(): Generator<Move> {
    const { map } = this.deps;
    const { self } = map;
    for (const [partition, { replicas, joining, leaving }] of map.placement.partitions.entries()) {
      const isStale = map.isStale(self, partition);
      if (
        isStale
          ? replicas.includes(self) || joining.includes(self)
          : joining.includes(self) && !map.hasReported(self, partition)
      ) {
        yield { partition, kind: joining.includes(self) ? 'join' : 'catch up' };
      } else if (leaving.includes(self) && !map.hasReported(self, partition)) {
        yield { partition, kind: 'leave' };
      }
    }
    for (const [partition, { replicas }] of map.placement.partitions.entries()) {
      if (this.#awaitsComparison(partition) && replicas.every((nodeId) => map.isUp(nodeId)))
        yield { partition, kind: 'compare' };
    }
  }

  /** Never rejects. */
  async #move({ partition, kind }: Move): Promise<void> {
    try {
      this.#done.set(
        partition,
        await (kind === 'leave' ? this.#leave(partition) : this.#backfill(partition, this.#moves)),
      );
      this.#failures.delete(partition);
      if (kind !== 'leave') this.#failures.delete('no space');
    } catch (error) {
      if (this.#moves.isClosed) return;
      const isExpected = isUnreachable(error) && (this.#failures.get(partition) ?? 0) < quietRetriesCount;
      if (!isExpected) this.#moves.fail(error);
      // A hand-off lacks space on the other nodes.
      const isFull = errorCode(error) === 'no_space' && kind !== 'leave';
      if (isFull) this.#outOfSpaceAt = this.deps.clock.monotonic();
      this.#backOff(isFull ? 'no space' : partition);
    }
  }

  #backOff(obstacle: Obstacle): void {
    // Concurrent moves may fail on the same obstacle.
    if (this.#backedOff.has(obstacle)) return;
    const { clock, random } = this.deps;
    const failures = this.#failures.get(obstacle) ?? 0;
    this.#failures.set(obstacle, failures + 1);
    this.#backedOff.add(obstacle);
    const range = obstacle === 'no space' ? freeSpaceRetryMilliseconds : moveRetryMilliseconds;
    clock.after(backoff(failures, range, random), () => {
      this.#backedOff.delete(obstacle);
      this.#schedule();
    });
  }

  /** Repeats the backfill until no change was missed during it. Returns the revision at which it completed. */
  async #backfill(partition: number, task: Task): Promise<number> {
    const { map } = this.deps;
    const { signal } = task;
    for (;;) {
      const { bits, partitions } = map.placement;
      const areAllUp = partitions[partition]!.replicas.every((nodeId) => map.isUp(nodeId));
      const revision = await runToEnd(task, backfillPartition(this.#depsFor(task), partition, signal));
      if (areAllUp) this.#compared.add(`${bits}/${partition}`);
      if (revision !== undefined) return revision;
      throwIfCanceled(signal);
    }
  }

  async #leave(partition: number): Promise<number> {
    await runToEnd(this.#moves, handOffPartition(this.#depsFor(this.#moves), partition, this.#moves.signal));
    return this.#report(partition, 'left');
  }

  async #report(partition: number, outcome: MoveOutcome): Promise<number> {
    const key = textKey(movedKey({ nodeId: this.deps.map.self, partition }));
    return (await this.deps.kv.txn({ success: [{ kind: 'put', key, value: encodeOutcome(outcome) }] })).revision;
  }

  /** Anti-entropy: compares the partitions round-robin, each at least once per `antiEntropyMilliseconds`. */
  async #compareNext(): Promise<void> {
    const { map } = this.deps;
    const { partitions } = map.placement;
    const partition = ++this.#antiEntropyTurn % partitions.length;
    const isFree = map.isCurrent && !this.#inFlight.has(partition);
    if (isFree && partitions[partition]!.replicas.includes(map.self))
      await this.#backfill(partition, this.#antiEntropy);
  }

  /** A move may wait for hours, for the rate limit or for an upload. */
  #depsFor(task: Task): MoveDeps {
    const { deps } = this;
    // Only an unclean stop can hide a rollback. A change of address cannot, although it also causes a comparison.
    const isStoreTrusted = !deps.needsComparison || this.isCompared;
    return {
      ...deps,
      // A delete since the start may have overtaken a slow write to this process.
      trustsCopy: (revision) => isStoreTrusted && revision <= this.#startRevision,
      throttle: (...args) => task.waitFor(deps.throttle(...args)),
      writesSettled: (...args) => task.waitFor(deps.writesSettled(...args)),
    };
  }

  /** Reports data in partitions that do not name this node: at startup, and while it has pre-existing blobs. */
  async #scanForStrays(): Promise<void> {
    const { map, onInPlace } = this.deps;
    // There is no placement yet.
    if (map.placement.partitions.every(({ replicas }) => replicas.length === 0)) return;
    let isInPlace = true;
    for (let partition = 0; partition < map.placement.partitions.length; partition++) {
      throwIfCanceled(this.#strayScan.signal);
      const { replicas, joining, leaving } = map.placement.partitions[partition]!;
      const isMoving = [...joining, ...leaving].includes(map.self);
      const isStray = !isMoving && !replicas.includes(map.self) && (await this.#hasData(partition));
      if (isStray) await this.#report(partition, 'stray');
      isInPlace &&= !isMoving && !isStray;
    }
    if (isInPlace) await onInPlace();
  }

  async #hasData(partition: number): Promise<boolean> {
    const { map, local, keyRecords } = this.deps;
    const [first] = await local.list({ after: lastBefore(map.placement, partition), limit: 1 });
    const hasBlob = first !== undefined && partitionOf(map.placement, first.hash) === partition;
    return hasBlob || keyRecords.hasLocal(partition, this.#strayScan.signal);
  }
}

async function runToEnd<T>(task: Task, steps: AsyncGenerator<unknown, T>): Promise<T> {
  for (;;) {
    const step = await steps.next();
    task.progress();
    if (step.done) return step.value;
  }
}
