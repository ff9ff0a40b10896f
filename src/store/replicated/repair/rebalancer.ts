// What this node does by itself so that blobs come to where the placement wants them: it fills the groups that it joins or is behind in,
// clears those that it leaves, and compares the others now and then, which finds what was lost in silence. Nobody has to order it, so
// nothing is lost with whoever leads the cluster.

import { setMaxListeners } from 'node:events';
import { backoff } from '../../../base/async/backoff.js';
import { refuseWhenCanceled } from '../../../base/async/interruptible.js';
import { sleep } from '../../../base/clock.js';
import { errorCode } from '../../../base/errors.js';
import { limits } from '../../../base/limits.js';
import { textKey } from '../../../meta/keys.js';
import type { KvStore } from '../../../meta/kv.js';
import { encodeOutcome, type MoveOutcome, movedKey } from '../placement/move-reports.js';
import { lastBefore, partitionOf } from '../placement/placement.js';
import { backfillPartition, type MoveDeps } from './backfill.js';
import { leaveGroup } from './hand-off.js';

export interface RebalancerDeps extends MoveDeps {
  readonly kv: Pick<KvStore, 'txn'>;
  /** Whether the store may lack changes although no row marks it as stale. Each partition is then compared once, as soon as possible. */
  readonly needsComparison?: boolean;
  /** Called when this node has no blobs but of its own groups. */
  onInPlace(): Promise<void>;
  /** Told why a group could not be moved, and not again until one could be. All are tried again. */
  readonly onFailed: (error: unknown) => void;
}

interface Move {
  readonly group: number;
  /** A node joins a partition, catches up as a stale replica, or compares after a crash: all three are backfills. */
  readonly kind: 'join' | 'catch up' | 'compare' | 'leave';
}

/** What moves wait for after a failure: to try their own group again, or for this node to have room. */
type Obstacle = number | 'room';

export class Rebalancer {
  readonly #deps: RebalancerDeps;
  readonly #stopping = new AbortController();
  readonly #underWay = new Map<number, { readonly kind: Move['kind']; readonly ended: Promise<void> }>();
  /** How often moves have failed for the same reason since one last succeeded. */
  readonly #failures = new Map<Obstacle, number>();
  /** What is not tried again yet. */
  readonly #resting = new Set<Obstacle>();
  /** Groups that are not left before an upload to them has ended that began earlier, which may take hours. */
  readonly #written = new Set<number>();
  /** The revisions by which groups were moved. Until the map has come so far, they seem to be waiting for it. */
  readonly #done = new Map<number, number>();
  /** The partitions that were compared with all their replicas since the start, as `BITS/INDEX`: a split gives them other indexes. */
  readonly #compared = new Set<string>();
  #isInTrouble = false;
  #stopFollowing = () => {};
  #checks: Promise<unknown> | undefined;

  constructor(deps: RebalancerDeps) {
    this.#deps = deps;
    // Everything under way listens to this signal.
    setMaxListeners(0, this.#stopping.signal);
  }

  start(): void {
    this.#stopFollowing = this.#deps.map.onChange(() => this.#look());
    this.#checks = Promise.all([this.#checkRegularly(), this.#reportStrays()]);
    this.#look();
  }

  /** Whether `needsComparison` has left nothing to do. */
  get isCompared(): boolean {
    return this.#deps.map.placement.groups.every((_, group) => !this.#awaitsComparison(group));
  }

  #awaitsComparison(group: number): boolean {
    const { map, needsComparison = false } = this.#deps;
    if (!needsComparison) return false;
    const { bits, groups } = map.placement;
    const { replicas } = groups[group]!;
    return replicas.length > 1 && replicas.includes(map.self) && !this.#compared.has(`${bits}/${group}`);
  }

  async close(): Promise<void> {
    this.#stopping.abort();
    this.#stopFollowing();
    await this.#checks;
    await Promise.all([...this.#underWay.values()].map(({ ended }) => ended));
  }

  #look(): void {
    const { map } = this.#deps;
    if (this.#stopping.signal.aborted || !map.isCurrent) return;
    const isShown = (group: number) => (this.#done.get(group) ?? 0) <= map.revision;
    for (const move of this.#due()) {
      if (!this.#hasSlot(move)) continue;
      if (this.#underWay.has(move.group) || this.#resting.has(move.group) || !isShown(move.group)) continue;
      if (move.kind !== 'leave' && this.#resting.has('room')) continue;
      if (move.kind === 'leave' && this.#isWritten(move.group)) continue;
      const moving = this.#move(move).finally(() => {
        this.#underWay.delete(move.group);
        this.#look();
      });
      this.#underWay.set(move.group, { kind: move.kind, ended: moving });
    }
  }

  /** Joins may be throttled, so they have slots of their own, and a repair never waits for them. */
  #hasSlot({ kind }: Move): boolean {
    const rivals = [...this.#underWay.values()].filter((other) => (other.kind === 'join') === (kind === 'join'));
    return rivals.length < limits.partitionMovesConcurrencyMax;
  }

  /** If so, looks again when it is no longer. */
  #isWritten(group: number): boolean {
    const { own } = this.#deps;
    if (this.#written.has(group)) return true;
    if (!own.isWritten(group)) return false;
    this.#written.add(group);
    void own.writesSettled(group).then(() => {
      this.#written.delete(group);
      this.#look();
    });
    return true;
  }

  *#due(): Generator<Move> {
    const { map } = this.#deps;
    const { self } = map;
    for (const [group, { replicas, joining, leaving }] of map.placement.groups.entries()) {
      const isBehind = map.isBehind(self, group);
      if (
        isBehind
          ? replicas.includes(self) || joining.includes(self)
          : joining.includes(self) && !map.hasReported(self, group)
      ) {
        yield { group, kind: joining.includes(self) ? 'join' : 'catch up' };
      } else if (leaving.includes(self) && !map.hasReported(self, group)) {
        yield { group, kind: 'leave' };
      }
    }
    for (const [group, { replicas }] of map.placement.groups.entries()) {
      if (this.#awaitsComparison(group) && replicas.every((nodeId) => map.isUp(nodeId)))
        yield { group, kind: 'compare' };
    }
  }

  /** Never rejects. */
  async #move({ group, kind }: Move): Promise<void> {
    try {
      this.#done.set(group, await (kind === 'leave' ? this.#leave(group) : this.#fill(group)));
      this.#failures.delete(group);
      if (kind !== 'leave') this.#failures.delete('room');
      this.#isInTrouble = false;
    } catch (error) {
      if (this.#stopping.signal.aborted) return;
      if (!this.#isInTrouble) this.#deps.onFailed(error);
      this.#isInTrouble = true;
      this.#rest(errorCode(error) === 'no_space' ? 'room' : group);
    }
  }

  #rest(obstacle: Obstacle): void {
    // Others that were under way have met the same one.
    if (this.#resting.has(obstacle)) return;
    const { clock, random } = this.#deps;
    const failures = this.#failures.get(obstacle) ?? 0;
    this.#failures.set(obstacle, failures + 1);
    this.#resting.add(obstacle);
    const range = obstacle === 'room' ? limits.freeSpaceRetryMilliseconds : limits.moveRetryMilliseconds;
    clock.after(backoff(failures, range, random), () => {
      this.#resting.delete(obstacle);
      this.#look();
    });
  }

  /** Until the node has missed nothing while it filled the group. Returns the revision that says so. */
  async #fill(group: number): Promise<number> {
    const { map } = this.#deps;
    const { signal } = this.#stopping;
    for (;;) {
      const { bits, groups } = map.placement;
      const areAllUp = groups[group]!.replicas.every((nodeId) => map.isUp(nodeId));
      const revision = await whole(backfillPartition(this.#deps, group, signal));
      if (areAllUp) this.#compared.add(`${bits}/${group}`);
      if (revision !== undefined) return revision;
      refuseWhenCanceled(signal);
    }
  }

  async #leave(group: number): Promise<number> {
    await whole(leaveGroup(this.#deps, group, this.#stopping.signal));
    return this.#report(group, 'left');
  }

  async #report(group: number, outcome: MoveOutcome): Promise<number> {
    const key = textKey(movedKey({ nodeId: this.#deps.map.self, group }));
    return (await this.#deps.kv.txn({ success: [{ kind: 'put', key, value: encodeOutcome(outcome) }] })).revision;
  }

  /** Compares one group after the other, so that each has its turn in `antiEntropyMilliseconds`. */
  async #checkRegularly(): Promise<void> {
    const { map, clock, onFailed } = this.#deps;
    const { signal } = this.#stopping;
    for (let turn = 1; ; turn++) {
      const pause = limits.antiEntropyMilliseconds / map.placement.groups.length;
      await sleep(clock, Math.min(pause, limits.antiEntropyPauseMillisecondsMax), signal);
      if (signal.aborted) return;
      const { groups } = map.placement;
      const group = turn % groups.length;
      try {
        const isFree = map.isCurrent && !this.#underWay.has(group);
        if (isFree && groups[group]!.replicas.includes(map.self)) await this.#fill(group);
      } catch (error) {
        if (!signal.aborted) onFailed(error);
      }
    }
  }

  /** Looks for blobs and notes of groups that do not name this node: at the start, and as long as there may be old ones. */
  async #reportStrays(): Promise<void> {
    const { clock, onFailed, hasOldBlobs } = this.#deps;
    const { signal } = this.#stopping;
    for (let isKnown = false; !signal.aborted && (!isKnown || hasOldBlobs()); ) {
      try {
        await this.#lookForStrays();
        isKnown = true;
      } catch (error) {
        if (!signal.aborted) onFailed(error);
      }
      await sleep(clock, limits.strayScanMilliseconds, signal);
    }
  }

  async #lookForStrays(): Promise<void> {
    const { map, onInPlace } = this.#deps;
    // Before there is a placement, no node has a place.
    if (map.placement.groups.every(({ replicas }) => replicas.length === 0)) return;
    let isInPlace = true;
    for (let group = 0; group < map.placement.groups.length; group++) {
      refuseWhenCanceled(this.#stopping.signal);
      const { replicas, joining, leaving } = map.placement.groups[group]!;
      const isMoving = [...joining, ...leaving].includes(map.self);
      const isStray = !isMoving && !replicas.includes(map.self) && (await this.#hasSome(group));
      if (isStray) await this.#report(group, 'stray');
      isInPlace &&= !isMoving && !isStray;
    }
    if (isInPlace) await onInPlace();
  }

  async #hasSome(group: number): Promise<boolean> {
    const { map, own, keyRecords } = this.#deps;
    const [first] = await own.list({ after: lastBefore(map.placement, group), limit: 1 });
    const isBlobThere = first !== undefined && partitionOf(map.placement, first.hash) === group;
    return isBlobThere || keyRecords.hasOwn(group, this.#stopping.signal);
  }
}

/** Takes all steps of a move. */
async function whole<T>(steps: AsyncGenerator<unknown, T>): Promise<T> {
  for (;;) {
    const step = await steps.next();
    if (step.done) return step.value;
  }
}
