// Keeps a store within its size limit: decides when to evict and how much, and admits or refuses writes.
//
// Above the high watermark, the evictor deletes blobs that have been unused for a lease period, down to the low
// watermark, or further for a large blob that waits. Only if a write would still be refused does it delete blobs that
// were used more recently: those without a lease, or any under the policy that breaks leases.
//
// In a cluster each node watches its own space. It evicts a blob from all replicas, unless another replica has seen a
// more recent use.

import type { BlobHash } from '../../base/digest.js';
import { CairnError } from '../../base/errors.js';
import { limits } from '../../base/limits.js';
import { formatBytes } from '../../base/quantities.js';
import type { Quota } from '../../base/quota.js';
import type { Random } from '../../base/random.js';
import type { Task } from '../../base/tasks/task.js';
import type { TaskRunner } from '../../base/tasks/task-runner.js';
import { CacheSurvey } from './cache-survey.js';
import type { Collected } from './collector.js';
import { EvictionCounts } from './eviction-counts.js';
import { EvictionScan, type EvictionStores } from './eviction-scan.js';
import type { Leases } from './leases.js';
import { Reservations } from './reservations.js';

/**
 * Fractions of the size limit. Writes stop at `fullMark`, because compaction needs the rest to copy records. Eviction of
 * recently used blobs stops at `reliefMark`.
 */
const [fullMark, reliefMark, highWatermark, lowWatermark] = [0.94, 0.9, 0.85, 0.75];

/** The bytes that a cache of this size accepts, and so the size of its largest blob. */
export function capacityOf(bytesMax: number): number {
  return Math.floor(fullMark * bytesMax);
}

export interface EvictorDeps {
  readonly leases: Leases;
  readonly bytesMax: number;
  readonly random: Random;
  readonly onEvicted: (evicted: Collected) => void;
  readonly tasks: TaskRunner;
}

/** Why eviction cannot free enough space. */
export type Obstacle =
  | { readonly cause: 'failure'; readonly error: Error }
  /** Names reference this many bytes. */
  | { readonly cause: 'names'; readonly bytes: number }
  /** This many bytes may be git-lfs objects of 0.2.0. */
  | { readonly cause: 'unclassified'; readonly bytes: number }
  /** Enough leases expire in this many seconds, unless they are renewed. */
  | { readonly cause: 'leases'; readonly seconds: number }
  /** Other servers use the oldest blobs, or writes in flight have reserved the space. */
  | { readonly cause: 'use' };

export interface CacheTrouble {
  /** `crowded`: writes still fit. `overfull`: a store with a soft limit is above it. */
  readonly state: 'crowded' | 'refusing' | 'overfull';
  readonly obstacle: Obstacle;
}

export class Evictor implements Quota {
  readonly bytesMax: number;
  readonly counts = new EvictionCounts();
  #started: (EvictionStores & { readonly scan: EvictionScan }) | undefined;
  /** Cached, because it is expensive to compute. */
  #deadBytes = 0;
  readonly #reservations: Reservations;
  /** No background round starts before this lease time, because the last round could not reach the low watermark. */
  #pausedUntil = 0;
  /** The last round could not make space for this many bytes, so no larger write starts a round before `until`. */
  #shortage: { readonly bytes: number; readonly until: number } | undefined;
  /** Taken at the end of the last round that fell short. */
  #survey: CacheSurvey | undefined;
  #failure: Error | undefined;
  /** The last refused blob, and the lease time until which it counts for the cache's health. */
  #refused: { readonly bytes: number; readonly until: number } | undefined;
  /** The lease times until which the cache reports that it has evicted a recently used blob, and a leased one. */
  readonly #reportedUntil = { recent: 0, leased: 0 };
  readonly #rounds: Task;
  /** A task of its own, because leases must also expire during a long round. */
  readonly #ticks: Task;

  constructor(private readonly deps: EvictorDeps) {
    this.bytesMax = deps.bytesMax;
    this.#reservations = new Reservations((fullMark - lowWatermark) * deps.bytesMax);
    this.#rounds = deps.tasks.add({
      name: 'eviction',
      isDue: () => this.#isRoundDue,
      hasFailureCondition: true,
      run: () => this.#runRound(),
    });
    this.#ticks = deps.tasks.add({
      name: 'lease-clock',
      intervalMilliseconds: limits.evictionCheckMilliseconds,
      run: () => {
        deps.leases.advanceClock();
        if (this.#isRoundDue) void this.#rounds.join();
      },
    });
  }

  /** Until this is called, stored blobs do not count against the limit and are not evicted. */
  start(stores: EvictionStores): void {
    const { leases, random } = this.deps;
    this.#started = { ...stores, scan: new EvictionScan({ ...stores, leases, random, counts: this.counts }) };
    this.#ticks.start();
    this.#rounds.start();
    if (this.#isRoundDue) void this.#rounds.join();
  }

  get #isRoundDue(): boolean {
    return this.isCrowded && this.deps.leases.now >= this.#pausedUntil;
  }

  async close(): Promise<void> {
    await Promise.all([this.#ticks.close(), this.#rounds.close()]);
  }

  want(hash: BlobHash): void {
    this.deps.leases.grant([hash]);
  }

  isWanted(hash: BlobHash): boolean {
    return this.#started?.scan.retains(hash) ?? true;
  }

  get isCrowded(): boolean {
    if (this.#started === undefined) return false;
    this.#deadBytes = this.#started.store.deadBytes();
    return this.#storedBytes + this.#reservations.wantedBytes > highWatermark * this.bytesMax;
  }

  /** The stored size of the leased blobs. An estimate in a large cache. */
  async leasedBytes(): Promise<number> {
    if (this.#started === undefined) return 0;
    const survey = await CacheSurvey.take({ ...this.deps, ...this.#started, findEvictable: async (blobs) => blobs });
    return Math.round(survey.leasedBytes(this.deps.leases.now));
  }

  /** Undefined while eviction keeps up, however full the cache is. */
  get trouble(): CacheTrouble | undefined {
    const { isCrowded } = this;
    const refused = this.#refused !== undefined && this.deps.leases.now < this.#refused.until ? this.#refused.bytes : 0;
    const obstacle = this.#obstacleTo(refused);
    if (this.#fits(refused)) {
      return isCrowded && obstacle.cause === 'failure' ? { state: 'crowded', obstacle } : undefined;
    }
    // Without a refusal or a round that fell short, the next round will free the space.
    if (refused === 0 && this.#shortage === undefined) return undefined;
    return { state: this.#started?.store.hasSoftLimit ? 'overfull' : 'refusing', obstacle };
  }

  /** Set for a while after the eviction of a blob that was leased, or else used within the last lease period. */
  get earlyEviction(): 'leased' | 'recent' | undefined {
    return (['leased', 'recent'] as const).find((kind) => this.deps.leases.now < this.#reportedUntil[kind]);
  }

  /** Forgets why the cache was full. Call this when more blobs have become evictable. */
  async forgetObstacle(): Promise<void> {
    await this.#rounds.settled();
    [this.#shortage, this.#refused, this.#survey, this.#pausedUntil] = [undefined, undefined, undefined, 0];
  }

  hasSpace(bytes: number): boolean {
    return this.#fits(this.#reservations.wantedBytes + bytes);
  }

  async takeAfterEviction(bytes: number): Promise<void> {
    if (this.hasSpace(bytes) || !this.#mayEvictionHelp(bytes)) return this.take(bytes);
    const write = this.#reservations.enqueue(bytes);
    do {
      await this.#rounds.join();
      if (write.isAdmitted) return this.#forgetRefusal(bytes);
    } while (write.failedTries < limits.evictionTriesCountMax && this.#mayEvictionHelp(bytes));
    this.#reservations.dequeue(write);
    this.take(bytes);
  }

  #mayEvictionHelp(bytes: number): boolean {
    if (bytes > this.#capacityBytes || this.#started === undefined || this.#rounds.isClosed) return false;
    const shortage = this.#shortage;
    return shortage === undefined || bytes < shortage.bytes || this.deps.leases.now >= shortage.until;
  }

  take(bytes: number): void {
    if (bytes > this.#capacityBytes) {
      const message = `a blob of ${bytes} bytes exceeds the size of this cache, which accepts at most ${this.#capacityBytes} bytes`;
      throw new CairnError('too_large', message);
    }
    if (!this.#fits(bytes)) throw this.#refuse(bytes);
    this.#forgetRefusal(bytes);
    this.#reservations.take(bytes);
  }

  settle(bytes: number): void {
    this.#reservations.settle(bytes);
  }

  #forgetRefusal(acceptedBytes: number): void {
    if (this.#refused !== undefined && acceptedBytes >= this.#refused.bytes) this.#refused = undefined;
  }

  get #capacityBytes(): number {
    return capacityOf(this.bytesMax);
  }

  get #storedBytes(): number {
    return this.#started === undefined ? 0 : this.#started.store.liveBytes + this.#deadBytes;
  }

  /** Unlike `hasSpace`, ignores the waiting writes. */
  #fits(bytes: number): boolean {
    return this.#storedBytes + this.#reservations.reservedBytes + bytes <= this.#capacityBytes;
  }

  #refuse(bytes: number): CairnError {
    const obstacle = this.#obstacleTo(bytes);
    const seconds = Math.min(limits.refusalReportedSecondsMax, secondsUntilRetry(obstacle));
    this.#refused = { bytes, until: this.deps.leases.now + seconds };
    this.counts.refusedWrites++;
    if (obstacle.cause === 'failure') {
      const { error } = obstacle;
      // Other failures may quote a path or a peer's URL, which clients must not see.
      const isRefusal = error instanceof CairnError && error.code === 'failed_precondition';
      const cause = isRefusal ? (error.publicMessage ?? error.message) : 'see `cairn status`';
      const publicMessage = `the cache is full, and eviction is failing: ${cause}`;
      return new CairnError('no_space', describeObstacle(obstacle), { publicMessage });
    }
    const advice = this.#started?.obstacle?.();
    return new CairnError('no_space', describeObstacle(obstacle) + (advice === undefined ? '' : `; ${advice}`));
  }

  #obstacleTo(bytes: number): Obstacle {
    const survey = this.#survey;
    if (this.#failure !== undefined) return { cause: 'failure', error: this.#failure };
    if (survey === undefined) return { cause: 'use' };
    if (survey.referencedBytes + bytes > this.#capacityBytes) return { cause: 'names', bytes: survey.referencedBytes };
    if (survey.referencedBytes + survey.unclassifiedBytes + bytes > this.#capacityBytes) {
      return { cause: 'unclassified', bytes: survey.unclassifiedBytes };
    }
    if (this.deps.leases.breaksLeases) return { cause: 'use' };
    const seconds = survey.expiryThatFrees(this.#storedBytes + bytes - this.#capacityBytes) - this.deps.leases.now;
    return seconds > 0 ? { cause: 'leases', seconds } : { cause: 'use' };
  }

  async #runRound(): Promise<void> {
    const { leases, onEvicted } = this.deps;
    const { blobs, bytes, recentBlobs, leasedBlobs } = this.counts;
    try {
      await this.#evict(this.#started!);
      this.#failure = undefined;
    } catch (error) {
      this.#failure = error as Error;
      this.#shortage = { bytes: 0, until: leases.now + 1 };
      this.#rounds.fail(error);
    }
    const until = leases.now + limits.earlyEvictionReportedSeconds;
    if (this.counts.recentBlobs > recentBlobs) this.#reportedUntil.recent = until;
    if (this.counts.leasedBlobs > leasedBlobs) this.#reportedUntil.leased = until;
    if (this.counts.blobs > blobs) onEvicted({ blobs: this.counts.blobs - blobs, bytes: this.counts.bytes - bytes });
  }

  async #evict({ store, scan }: EvictionStores & { scan: EvictionScan }): Promise<void> {
    const { leases } = this.deps;
    const reservations = this.#reservations;
    // A write that joins later may come too late for this round, so its failure proves no shortage.
    const served = [...reservations.waiting].map((write) => write.bytes);
    if (served.length === 0 && store.liveBytes <= lowWatermark * this.bytesMax) return this.#compact(store);
    await this.#freeSpace(scan);

    const pauseSeconds = Math.min(limits.evictionPauseSeconds, leases.seconds);
    const isAboveLow = store.liveBytes > lowWatermark * this.bytesMax;
    if (isAboveLow) this.#pausedUntil = leases.now + pauseSeconds;
    const bytes = [0, ...served].sort((a, b) => a - b).find((size) => !this.#fits(size));
    const isOnlyReserved = bytes !== undefined && this.#fits(bytes - reservations.reservedBytes);
    const hasAdvanced = reservations.admit((size) => this.#fits(size));
    if (bytes !== undefined || isAboveLow) this.#survey = await scan.survey();
    [this.#failure, this.#shortage] = [undefined, undefined];
    if (bytes === undefined) return;
    const obstacle = this.#obstacleTo(bytes);
    // Other writes have the space, and the next round may free more.
    if (obstacle.cause === 'use' && (isOnlyReserved || hasAdvanced)) return;
    this.#shortage = { bytes, until: leases.now + Math.min(pauseSeconds, secondsUntilRetry(obstacle)) };
  }

  /** Evicts unused blobs, and then more recent ones while the waiting writes do not fit. */
  async #freeSpace(scan: EvictionScan): Promise<void> {
    const { leases } = this.deps;
    await scan.begin();
    const survey = await scan.survey();
    const leasedBytes = leases.breaksLeases ? 0 : survey.leasedBytes(leases.now);
    this.#reservations.setAttainable(
      this.#capacityBytes - survey.referencedBytes - survey.unclassifiedBytes - leasedBytes,
    );
    await this.#evictDownTo(lowWatermark, leases.now);
    if (this.hasSpace(0)) return;
    // Leases from before a restart with a shorter lease period end later than new ones.
    const rankMax = () => Math.max(leases.latestExpiry, leases.breaksLeases ? survey.rankMax : 0);
    await this.#evictDownTo(reliefMark, rankMax());
    if (this.hasSpace(0) || !leases.breaksLeases) return;
    // The blobs in flight become evictable when they are stored.
    await this.#rounds.waitFor(this.#reservations.untilSettled());
    await this.#evictDownTo(reliefMark, rankMax());
  }

  /** Evicts down to a fraction of the limit, and further if the waiting writes need that. */
  async #evictDownTo(mark: number, rankMax: number): Promise<void> {
    const { store, scan } = this.#started!;
    /** The dead bytes that compaction has left. */
    let leftBytes = 0;
    const excessBytes = () => {
      // The scan calls this for every page.
      this.#rounds.progress();
      const { wantedBytes, reservedBytes } = this.#reservations;
      const fitting = this.#capacityBytes - wantedBytes - reservedBytes - leftBytes;
      return this.#rounds.isClosed ? 0 : store.liveBytes - Math.min(mark * this.bytesMax, fitting);
    };
    for (let tries = 0; tries < limits.evictionTriesCountMax; tries++) {
      await scan.evict({ excessBytes, rankMax });
      const isExhausted = excessBytes() > 0;
      await this.#compact(store);
      if (isExhausted || this.hasSpace(0)) return;
      leftBytes = this.#deadBytes;
    }
  }

  async #compact(store: EvictionStores['store']): Promise<void> {
    await this.#rounds.waitFor(store.compact());
    this.#deadBytes = store.deadBytes();
  }
}

/** Infinite if only an operator can remove the obstacle. */
function secondsUntilRetry(obstacle: Obstacle): number {
  if (obstacle.cause === 'leases') return obstacle.seconds;
  return obstacle.cause === 'use' ? 1 : Number.POSITIVE_INFINITY;
}

export function describeObstacle(obstacle: Obstacle): string {
  switch (obstacle.cause) {
    case 'failure':
      return `the cache is full, and eviction is failing: ${obstacle.error.message}`;
    case 'names':
      return `the cache is full: ${formatBytes(Math.round(obstacle.bytes))} cannot be evicted, because files, trees or other names reference them`;
    case 'unclassified':
      return `the cache is full: ${formatBytes(Math.round(obstacle.bytes))} are unclassified blobs of Cairn 0.2.0`;
    case 'leases':
      return `the cache is full of leased blobs: try again in ${obstacle.seconds} s`;
    case 'use':
      return 'the cache is full, and its oldest blobs are in use: try again in 1 s';
  }
}
