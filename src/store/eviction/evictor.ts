// Keeps a store within its size limit: decides when to evict and how much, and admits or refuses writes.
//
// Eviction runs ahead of the writers, and keeps a few percent of the limit free. A write waits only if it needs more than
// that, and is admitted as soon as it fits.
//
// In a cluster each node watches its own space. It evicts a blob from all replicas, unless another replica has seen a
// more recent use.

import { resultWithin } from '../../base/async/result-within.js';
import type { Clock } from '../../base/clock.js';
import { type BlobHash, emptyDigest } from '../../base/digest.js';
import { CairnError, errorCode } from '../../base/errors.js';
import { gcLimits } from '../../base/limits/gc.js';
import type { Random } from '../../base/random.js';
import type { Quota } from '../../base/store/quota.js';
import type { Task } from '../../base/tasks/task.js';
import type { TaskRunner } from '../../base/tasks/task-runner.js';
import type { Collected } from '../gc/collector.js';
import { CacheSpace, marks } from './cache-space.js';
import { CacheSurvey } from './cache-survey.js';
import { EvictionCounts } from './eviction-counts.js';
import { type Obstacle, refusalFor, secondsUntilRetry } from './eviction-obstacle.js';
import { type EvictionOutcome, EvictionScan, type EvictionStores } from './eviction-scan.js';
import type { Leases } from './leases.js';
import { Reservations, type WaitingWrite } from './reservations.js';
import { UnneededBlobs } from './unneeded-blobs.js';

/** How long a cache reports that it is full after it has refused a write. */
const refusalReportedSecondsMax = 300;
/** How long a cache reports that it has evicted a blob within one lease period of its last use. */
export const earlyEvictionReportedSeconds = 900;
/** In a large store, the pause after a pass that found too little to evict is at least this multiple of the pass. */
const evictionPauseFactor = 4;
/** How long a round waits for the check of unneeded blobs, which may take minutes in a large cache. */
const unneededWaitMillisecondsMax = 5000;
/** Names above this fraction of a cache are the cause of a refusal, even if uploads in flight fill the rest. */
const blamedNamesFraction = 0.5;

const largestOf = (writes: readonly WaitingWrite[]) => writes.reduce((most, { bytes }) => Math.max(most, bytes), 0);

/** The size of the largest blob that a cache of this size accepts. */
export function capacityOf(bytesMax: number): number {
  return Math.floor(marks.blob * bytesMax);
}

export interface EvictorDeps {
  readonly leases: Leases;
  readonly bytesMax: number;
  readonly random: Random;
  readonly clock: Pick<Clock, 'after'>;
  readonly onEvicted: (evicted: Collected) => void;
  readonly tasks: TaskRunner;
}

export interface CacheTrouble {
  /** `crowded`: writes still fit. `overfull`: a store with a soft limit is above it. */
  readonly state: 'crowded' | 'refusing' | 'overfull';
  readonly obstacle: Obstacle;
}

export class Evictor implements Quota {
  readonly bytesMax: number;
  readonly counts = new EvictionCounts();
  readonly unneeded: UnneededBlobs;
  #started: (EvictionStores & { readonly scan: EvictionScan }) | undefined;
  readonly #space: CacheSpace;
  #isExhausted = false;
  readonly #reservations: Reservations;
  /** No background round starts before this lease time, because the last one found little to evict. */
  #pausedUntil = 0;
  /** No round waits for a check of unneeded blobs before this lease time. */
  #nextCheckAt = 0;
  /** The last round could not make space for this many bytes, so no larger write starts a round before `until`. */
  #shortage: { readonly bytes: number; readonly until: number } | undefined;
  /** Taken at the end of the last round that fell short. */
  #survey: CacheSurvey | undefined;
  #failure: Error | undefined;
  #failingSince = 0;
  /** The last refused blob, and the lease time until which it counts for the cache's health. */
  #refused: { readonly bytes: number; readonly until: number } | undefined;
  /** What names took at the last refusal that they caused. Smaller writes may fit, so it outlasts `#refused`. */
  #blamedNames: { readonly bytes: number; readonly until: number } | undefined;
  /** The lease times until which the cache reports that it has evicted a recently used blob, and a leased one. */
  readonly #reportedUntil = { recent: 0, leased: 0 };
  readonly #rounds: Task;
  /** A task of its own, because leases must also expire during a long round. */
  readonly #ticks: Task;

  constructor(private readonly deps: EvictorDeps) {
    this.bytesMax = deps.bytesMax;
    this.unneeded = new UnneededBlobs(deps.leases);
    this.#space = new CacheSpace(deps.bytesMax);
    this.#reservations = new Reservations((marks.full - marks.low) * deps.bytesMax);
    this.#rounds = deps.tasks.add({
      name: 'eviction',
      isDue: () => this.#isRoundDue(this.#startMark),
      hasFailureCondition: true,
      run: async () => {
        while (await this.#runRound());
      },
    });
    this.#ticks = deps.tasks.add({
      name: 'lease-clock',
      intervalMilliseconds: gcLimits.evictionCheckMilliseconds,
      run: () => {
        deps.leases.advanceClock();
        this.#space.measureDisk().catch((error: unknown) => this.#ticks.warn(error));
        this.onSpaceFreed();
        if (this.isCrowded) this.#started?.unneededFinder?.start();
        this.#evictAbove(this.#startMark);
      },
    });
  }

  /** Until this is called, stored blobs do not count against the limit and are not evicted. */
  start(stores: EvictionStores): void {
    const { leases, random } = this.deps;
    const { counts, unneeded } = this;
    this.#started = { ...stores, scan: new EvictionScan({ ...stores, leases, random, counts, unneeded }) };
    this.#space.start(stores.store);
    this.#ticks.start();
    this.#rounds.start();
    this.#evictAbove(marks.high);
  }

  get #startMark(): number {
    return this.unneeded.hasAny(false) ? marks.unneeded : marks.high;
  }

  #evictAbove(mark: number): void {
    if (this.#isRoundDue(mark)) void this.#rounds.join();
  }

  #isRoundDue(mark: number): boolean {
    return this.#started !== undefined && this.#excessOver(mark) > 0 && this.deps.leases.now >= this.#pausedUntil;
  }

  #excessOver(mark: number): number {
    return this.#space.excessOver(mark, this.#reservations.reservedBytes + this.#reservations.wantedBytes);
  }

  async close(): Promise<void> {
    await Promise.all([this.#ticks.close(), this.#rounds.close()]);
  }

  want(hash: BlobHash): void {
    this.deps.leases.grantToWrite(hash);
  }

  isWanted(hash: BlobHash): boolean {
    return this.#started?.scan.retains(hash) ?? true;
  }

  get isCrowded(): boolean {
    return this.#excessOver(marks.crowded) + this.#space.reclaimableBytes > 0;
  }

  get isExhausted(): boolean {
    return this.#isExhausted;
  }

  onSpaceFreed(): void {
    this.#space.measure();
    this.#reservations.admit((bytes) => this.#fits(bytes));
  }

  /** The stored size of the leased blobs. An estimate in a large cache. */
  async leasedBytes(): Promise<number> {
    if (this.#started === undefined) return 0;
    const survey = await CacheSurvey.take(
      { ...this.deps, ...this.#started, findEvictable: async (blobs) => blobs },
      emptyDigest.hash,
      gcLimits.evictionSampleBlobsCount,
    );
    return Math.round(survey.leasedBytes(this.deps.leases.now));
  }

  /** Undefined while eviction keeps up, however full the cache is. */
  get trouble(): CacheTrouble | undefined {
    const refused = this.#refused !== undefined && this.deps.leases.now < this.#refused.until ? this.#refused.bytes : 0;
    const obstacle = this.#reportedObstacleTo(refused);
    if (this.#fits(refused)) {
      return this.#excessOver(marks.high) > 0 && obstacle.cause === 'failure'
        ? { state: 'crowded', obstacle }
        : undefined;
    }
    // Without a refusal or a round that fell short, the next round will free the space.
    if (refused === 0 && this.#shortage === undefined) return undefined;
    return { state: this.#started?.store.hasSoftLimit ? 'overfull' : 'refusing', obstacle };
  }

  /** The stored size of the named blobs, for a while after they have caused a refusal, unless the cache has shrunk since. */
  get blamedNamesBytes(): number | undefined {
    const { bytes = 0, until = 0 } = this.#blamedNames ?? {};
    // The size is an estimate.
    if (this.deps.leases.now >= until || this.#space.storedBytes < marks.low * bytes) this.#blamedNames = undefined;
    return this.#blamedNames?.bytes;
  }

  /** Set for a while after the eviction of a blob that was leased, or else used within the last lease period. */
  get earlyEviction(): 'leased' | 'recent' | undefined {
    return (['leased', 'recent'] as const).find((kind) => this.deps.leases.now < this.#reportedUntil[kind]);
  }

  /** Forgets why the cache was full. Call this when more blobs have become evictable. */
  async forgetObstacle(): Promise<void> {
    await this.#rounds.settled();
    [this.#shortage, this.#refused, this.#survey, this.#pausedUntil] = [undefined, undefined, undefined, 0];
    this.#blamedNames = undefined;
  }

  /** The largest blob that the disk can keep once all else is evicted that may be. Fails if eviction is unsafe. */
  async diskCapacityBytes(): Promise<number> {
    if (this.#started?.store.diskHeadroomBytes === undefined) return 0;
    const { scan, store } = this.#started;
    await scan.begin();
    const keptBytes =
      this.#space.capacityBytes - this.#attainableBytes(await this.#surveyFor(scan, Number.POSITIVE_INFINITY));
    // An evicted blob stops counting as stored before its file is gone, which in `memory` durability takes a flush.
    // Another round may begin during that flush, so the stored bytes are read first.
    await this.#rounds.settled();
    const { storedBytes } = this.#space;
    await store.compact();
    return capacityOf(storedBytes + (await store.diskHeadroomBytes!())) - keptBytes;
  }

  /** Evicts about this much, whatever the size limit, and compacts the log. Calls must not overlap. */
  shrinkBy(bytes: number): Promise<void> {
    return this.#space.shrinkBy(bytes, () => this.#rounds.runNow().then(() => this.#started?.store.compact()));
  }

  hasSpace(bytes: number): boolean {
    return this.#fits(this.#reservations.wantedBytes + bytes);
  }

  async takeAfterEviction(bytes: number): Promise<void> {
    if (this.hasSpace(bytes) || !this.#mayEvictionHelp(bytes)) return this.take(bytes);
    const write = this.#reservations.enqueue(bytes);
    do {
      await Promise.race([write.admission.promise, this.#rounds.join()]);
      if (write.isAdmitted) return this.#forgetRefusal(bytes);
    } while (write.failedTries < gcLimits.evictionTriesCountMax && this.#mayEvictionHelp(bytes));
    this.#reservations.dequeue(write);
    this.take(bytes);
  }

  #mayEvictionHelp(bytes: number): boolean {
    if (bytes > capacityOf(this.bytesMax) || this.#started === undefined || this.#rounds.isClosed) return false;
    const shortage = this.#shortage;
    return shortage === undefined || bytes < shortage.bytes || this.deps.leases.now >= shortage.until;
  }

  take(bytes: number): void {
    if (bytes > capacityOf(this.bytesMax)) {
      const message = `a blob of ${bytes} bytes exceeds the size of this cache, which accepts at most ${capacityOf(this.bytesMax)} bytes`;
      throw new CairnError('too_large', message, { limit: 'cache_size' });
    }
    if (!this.#fits(bytes)) throw this.#refuse(bytes);
    this.#forgetRefusal(bytes);
    this.#reservations.take(bytes);
    this.#evictAbove(marks.urgent);
  }

  settle(bytes: number): void {
    this.#reservations.settle(bytes);
  }

  #forgetRefusal(acceptedBytes: number): void {
    if (this.#refused !== undefined && acceptedBytes >= this.#refused.bytes) this.#refused = undefined;
  }

  /** Unlike `hasSpace`, ignores the waiting writes. */
  #fits(bytes: number): boolean {
    return this.#space.storedBytes + this.#reservations.reservedBytes + bytes <= this.#space.capacityBytes;
  }

  #refuse(bytes: number): CairnError {
    const obstacle = this.#reportedObstacleTo(bytes);
    const seconds = Math.min(refusalReportedSecondsMax, secondsUntilRetry(obstacle));
    this.#refused = { bytes, until: this.deps.leases.now + seconds };
    if (obstacle.cause === 'names' && this.#isMostlyNamed())
      this.#blamedNames = { bytes: obstacle.bytes, until: this.#refused.until };
    this.counts.refusedWrites++;
    return refusalFor(obstacle, this.#started?.obstacle?.());
  }

  #isMostlyNamed(survey = this.#survey): boolean {
    return (survey?.referencedBytes ?? 0) > blamedNamesFraction * this.#space.capacityBytes;
  }

  #reportedObstacleTo(bytes: number): Obstacle {
    const obstacle = this.#obstacleTo(bytes);
    return obstacle.cause === 'use' && this.#isMostlyNamed()
      ? { cause: 'names', bytes: this.#survey!.referencedBytes }
      : obstacle;
  }

  #obstacleTo(bytes: number): Obstacle {
    const survey = this.#survey;
    if (this.#failure !== undefined) return { cause: 'failure', error: this.#failure };
    if (survey === undefined) return { cause: 'use' };
    if (survey.referencedBytes + bytes > this.#space.capacityBytes)
      return { cause: 'names', bytes: survey.referencedBytes };
    const { reclaimableBytes } = this.#space;
    if (reclaimableBytes > 0 && this.#fits(bytes - reclaimableBytes)) return { cause: 'compaction' };
    if (this.deps.leases.breaksLeases) return { cause: 'use' };
    const seconds =
      survey.expiryThatFrees(this.#space.storedBytes + bytes - this.#space.capacityBytes) - this.deps.leases.now;
    return seconds > 0 ? { cause: 'leases', seconds } : { cause: 'use' };
  }

  /** Returns whether another round should follow immediately. */
  async #runRound(): Promise<boolean> {
    const { leases, onEvicted } = this.deps;
    const [{ blobs, bytes }, early] = [this.counts, { ...this.counts.early }];
    const continues = await this.#evict(this.#started!).catch((error: unknown) => this.#fail(error as Error));
    const until = leases.now + earlyEvictionReportedSeconds;
    for (const kind of ['recent', 'leased'] as const)
      if (this.counts.early[kind] > early[kind]) this.#reportedUntil[kind] = until;
    if (this.counts.blobs > blobs) onEvicted({ blobs: this.counts.blobs - blobs, bytes: this.counts.bytes - bytes });
    return continues;
  }

  async #fail(error: Error): Promise<false> {
    const { leases } = this.deps;
    if (this.#failure === undefined) this.#failingSince = leases.now;
    this.#failure = error;
    this.#rounds.fail(error);
    this.#pausedUntil = leases.now + 1;
    // The metadata may be electing a leader, so the writes keep waiting for a while.
    const mayPass =
      errorCode(error) === 'unavailable' && leases.now < this.#failingSince + gcLimits.evictionPauseSeconds;
    if (mayPass) await this.#rounds.rest(0, gcLimits.evictionCheckMilliseconds).catch(() => {});
    else this.#shortage = { bytes: 0, until: this.#pausedUntil };
    return false;
  }

  async #evict({ store, scan, unneededFinder }: EvictionStores & { scan: EvictionScan }): Promise<boolean> {
    const { leases } = this.deps;
    const reservations = this.#reservations;
    // A write that joins later may come too late for this round, so its failure proves no shortage.
    const served = [...reservations.waiting];
    const [evictedBefore, begunAt] = [this.counts.blobs, leases.now];
    await scan.begin();
    // The last measurement may have taken an upload that is stored by now for the file of another program.
    if (this.#space.isBoundByDisk) await this.#space.measureDisk();
    if (reservations.hasLargeWrite)
      reservations.setAttainable(this.#attainableBytes(await this.#surveyFor(scan, largestOf(served), false)));
    if (unneededFinder !== undefined && this.#excessOver(marks.high) > 0) await this.#awaitCheck(unneededFinder);
    const excessOver = (start: number, goal: number) => () => {
      this.#rounds.progress();
      this.onSpaceFreed();
      if (this.#rounds.isClosed) return 0;
      if (this.#space.reclaimableBytes > 0) void store.compact();
      return this.#excessOver(start) > 0 ? this.#excessOver(goal) : 0;
    };
    await scan.evictUnneeded(excessOver(marks.unneeded, marks.unneeded));
    const outcome = await scan.evict(excessOver(marks.high, marks.low));
    [this.#failure, this.#shortage] = [undefined, undefined];
    // A long search for a few blobs is worth repeating only for a write that waits.
    const pauseSeconds = Math.max(this.#pauseSeconds, scan.isSparse ? evictionPauseFactor * (leases.now - begunAt) : 0);
    const rests = outcome === 'exhausted' || (outcome === 'unfinished' && scan.isSparse && this.hasSpace(0));
    this.#pausedUntil = rests ? leases.now + pauseSeconds : 0;
    if (outcome === 'unfinished') return !rests;
    if (reservations.waiting.size > 0) await this.#awaitSpace(store, outcome);
    if (this.counts.blobs === evictedBefore) await this.#recordShortage(scan, served, pauseSeconds);
    return false;
  }

  /** A check runs without rests. So after a slow one, rounds neither wait for a check nor hurry it for a multiple of its duration. */
  async #awaitCheck(finder: { finish(): Promise<void> }): Promise<void> {
    const { leases, clock } = this.deps;
    const begunAt = leases.now;
    if (begunAt < this.#nextCheckAt) return;
    this.#nextCheckAt = Number.POSITIVE_INFINITY;
    const finished = finder.finish().finally(() => {
      const seconds = leases.now - begunAt;
      const isSlow = 1000 * seconds >= unneededWaitMillisecondsMax;
      this.#nextCheckAt = leases.now + (isSlow ? evictionPauseFactor * seconds : 0);
    });
    await this.#rounds.waitFor(resultWithin(clock, unneededWaitMillisecondsMax, finished));
  }

  get #pauseSeconds(): number {
    return Math.min(gcLimits.evictionPauseSeconds, this.deps.leases.seconds);
  }

  /** Looks beyond the sample before that could refuse a write of this size, or blame the names. */
  async #surveyFor(scan: EvictionScan, bytes: number, mayBlame = true): Promise<CacheSurvey> {
    const survey = await scan.survey();
    return survey.extend(() => {
      this.#rounds.progress();
      return (
        this.#rounds.isClosed || (bytes <= this.#attainableBytes(survey) && !(mayBlame && this.#isMostlyNamed(survey)))
      );
    });
  }

  /** The most that eviction could make space for. */
  #attainableBytes(survey: CacheSurvey): number {
    const { leases } = this.deps;
    const leasedBytes = leases.breaksLeases ? 0 : survey.leasedBytes(leases.now);
    return this.#space.capacityBytes - survey.referencedBytes - leasedBytes;
  }

  /** Waits for what else can free space: compaction, and the blobs in flight, which may be evictable once stored. */
  async #awaitSpace(store: EvictionStores['store'], outcome: EvictionOutcome): Promise<void> {
    this.#isExhausted = outcome === 'exhausted';
    const freed = Promise.all([store.compact(), this.#isExhausted && this.#reservations.untilSettled()]);
    const admitted = Promise.all([...this.#reservations.waiting].map(({ admission }) => admission.promise));
    await this.#rounds.waitFor(Promise.race([freed, admitted]));
    this.#isExhausted = false;
    this.onSpaceFreed();
  }

  /** Returns whether a value has reached its key in time. The next round can evict it. */
  async #awaitPassingValue(): Promise<boolean> {
    const passed = this.#started!.retaining.untilValuePassed().then(() => true);
    return (
      (await this.#rounds.waitFor(resultWithin(this.deps.clock, gcLimits.evictionCheckMilliseconds, passed))) === true
    );
  }

  /** After a round that has evicted nothing. */
  async #recordShortage(scan: EvictionScan, served: readonly WaitingWrite[], pauseSeconds: number): Promise<void> {
    const waiting = served.filter(({ isAdmitted }) => !isAdmitted);
    if (waiting.length === 0 && this.#fits(0)) return;
    this.#survey = await this.#surveyFor(scan, largestOf(waiting));
    const bytes = [0, ...waiting.map((write) => write.bytes)].sort((a, b) => a - b).find((size) => !this.#fits(size));
    if (bytes === undefined) return;
    const obstacle = this.#obstacleTo(bytes);
    if (obstacle.cause === 'use' && this.#survey.hasPassingValues && (await this.#awaitPassingValue())) return;
    const isPassing = obstacle.cause === 'use' || obstacle.cause === 'compaction';
    const isLastTry =
      !isPassing || waiting.some(({ failedTries }) => failedTries + 1 >= gcLimits.evictionTriesCountMax);
    const wantedBytes = Math.max(bytes, this.#excessOver(marks.low));
    if (waiting.length > 0 && isLastTry && (await this.#started!.freeSpared?.(wantedBytes))) {
      for (const write of waiting) write.failedTries = 0;
      return;
    }
    for (const write of served) {
      if (write.isAdmitted) break;
      write.failedTries++;
    }
    if (isPassing && waiting.some(({ failedTries }) => failedTries < gcLimits.evictionTriesCountMax)) return;
    this.#shortage = { bytes, until: this.deps.leases.now + Math.min(pauseSeconds, secondsUntilRetry(obstacle)) };
  }
}
