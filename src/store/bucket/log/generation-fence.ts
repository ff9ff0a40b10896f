// Fencing: keeps metadata that is not the bucket's current one from deleting objects. A session has three states:
//   - unverified: it serves clients but deletes no object. Silent sessions in its metadata may have crashed, or may run
//     on the metadata that this one was copied from. It stores a probe, which makes such servers start a generation;
//   - current: it starts a generation at startup, soon after a write, after a probe, and before deleting objects;
//   - superseded: the bucket has a generation that the metadata does not know. It is read-only until a rebuild.
//     If a server has seen its database lose commits, the metadata is not a copy, and the session runs that rebuild.

import { throwIfCanceled } from '../../../base/async/interruptible.js';
import { sleep } from '../../../base/clock.js';
import { CairnError } from '../../../base/errors.js';
import { bucketLimits } from '../../../base/limits/bucket.js';
import type { KvStore } from '../../../meta/kv.js';
import type { StoreReport } from '../../cas/store-report.js';
import { differenceKey, encodeDifference, timedOutKey } from '../format/commit-log-rows.js';
import { type Comparison, findUnstored, Generations, type GenerationsDeps, isProbed } from '../format/generations.js';
import type { CommitLog } from './commit-log.js';
import type { Heartbeat } from './heartbeat.js';

/** How often a server polls the bucket for a probe object. */
export const bucketProbePollMilliseconds = 5000;

export interface GenerationFenceDeps extends GenerationsDeps {
  readonly kv: Pick<KvStore, 'get' | 'txn'>;
  readonly commitLog: Pick<CommitLog, 'sessions' | 'isLive' | 'difference'>;
  readonly heartbeat: Pick<Heartbeat, 'hears'>;
  readonly session: string;
  readonly report: StoreReport;
  /** How many commits this session has begun. */
  readonly commitsCount: () => number;
  /** Compares all objects with the metadata, and records the difference. */
  readonly compareObjects: () => Promise<unknown>;
  /** See `Rebuilder.recover`. */
  readonly recover: () => Promise<unknown>;
  /** The caller protects the bucket in another way. The session is then always current, and has no generations. */
  readonly isOff: boolean;
}

const supersededMessage =
  'this metadata is older than the bucket, or is a copy of the metadata that uses it, so the server is read-only: ' +
  'if the metadata was restored and no other deployment uses the bucket, run `cairn rebuild` with the flags of a server';

const recoveringMessage = 'the database has lost commits, and the servers are restoring the blob index; try again';

export class GenerationFence {
  readonly #generations: Generations;
  #isVerified: boolean;
  #isSuperseded = false;
  #isRecovering = false;
  /** The newest generation of the metadata at the last comparison. */
  #newest: string | undefined;
  /** `commitsCount` at this session's last periodic generation check; -1 before the first. */
  #commitsCount = -1;

  constructor(private readonly deps: GenerationFenceDeps) {
    this.#generations = new Generations(deps);
    this.#isVerified = deps.isOff;
  }

  get isSuperseded(): boolean {
    return this.#isSuperseded;
  }

  /** Whether the session is superseded, and needs no operator. */
  get isRecovering(): boolean {
    return this.#isRecovering;
  }

  /** For a current session whose database has lost commits: supersedes all sessions, until one has run a rebuild. */
  requestRecovery(): Promise<void> {
    return this.#generations.requestRecovery();
  }

  get isCurrent(): boolean {
    return this.#isVerified && !this.#isSuperseded;
  }

  /** Whether, as far as this session knows, the metadata lists every committed object in the bucket. */
  get isTrusted(): boolean {
    return this.isCurrent && this.deps.commitLog.difference.forgotten === 0;
  }

  /** To be called before the session serves anything. */
  async open(): Promise<void> {
    if (this.deps.isOff) return;
    await this.#compare();
    this.#isVerified = !this.#isSuperseded && this.#others().length === 0 && !(await this.#hasTimedOut());
  }

  /** Verifies the session, then responds to probes until the signal aborts. Never rejects. */
  async run(): Promise<void> {
    const { clock, signal, report, isOff } = this.deps;
    while (!isOff && !signal.aborted) {
      await this.#step().catch((err: unknown) => {
        if (!signal.aborted) report('warn', "checking the bucket's generation failed", { err });
      });
      await sleep(
        clock,
        this.isCurrent ? bucketProbePollMilliseconds : bucketLimits.bucketHeartbeatMilliseconds,
        signal,
      );
    }
  }

  async #step(): Promise<void> {
    if (this.#isSuperseded) await this.#compare();
    if (this.#isRecovering) await this.deps.recover();
    if (!this.#isSuperseded && !this.#isVerified) await this.#verify();
    if (!this.isCurrent) return;
    // Without a later generation, a last commit that restored metadata has lost would look unacknowledged.
    const commitsCount = this.deps.commitsCount();
    const hasWritten = commitsCount !== this.#commitsCount;
    if (!hasWritten && this.#newest !== undefined && (await this.#generations.isQuiet(this.#newest))) return;
    const found = await this.#compare();
    if (this.#isSuperseded) return;
    const isDue = hasWritten || isProbed(found) || found.recorded.length === 0;
    const name = findUnstored(found) ?? (isDue ? await this.#generations.record(found) : undefined);
    if (name !== undefined) await this.#generations.store(name);
    this.#newest = name ?? this.#newest;
    this.#commitsCount = commitsCount;
  }

  async #verify(): Promise<void> {
    const before = await this.#compare();
    if (this.#isSuperseded) return;
    const wasSilent = await this.#awaitResponses(before, () => this.#isSuperseded);
    await this.#compare();
    if (this.#isSuperseded) return;
    // A snapshot that is newer than the last generation shows only in the names of the objects that were written after it.
    if (wasSilent) await this.deps.compareObjects();
    this.#isVerified = true;
  }

  /** Probes, and waits until servers on other metadata would have responded. Returns false if there can be none. */
  async #awaitResponses(before: Comparison, hasResponse: () => boolean, canceled?: AbortSignal): Promise<boolean> {
    const { commitLog, heartbeat, clock, signal } = this.deps;
    const others = this.#others();
    const isInDoubt = async () => before.foreign.length > 0 || (await this.#hasTimedOut());
    if (others.length === 0 && !(await isInDoubt())) return false;
    await this.#generations.probe(before);
    const probedAt = clock.monotonic();
    let comparedAt = probedAt;
    const waitWhile = async (isWaiting: () => boolean) => {
      while (isWaiting() && !hasResponse()) {
        await sleep(clock, bucketLimits.bucketHeartbeatMilliseconds / 8, signal);
        throwIfCanceled(canceled);
        if (signal.aborted) throw new CairnError('unavailable', "this node's session has ended; try again");
        if (clock.monotonic() - comparedAt < bucketLimits.bucketHeartbeatMilliseconds) continue;
        await this.#compare();
        comparedAt = clock.monotonic();
      }
    };
    await waitWhile(() => others.some((other) => commitLog.isLive(other) && !heartbeat.hears(other)));
    if (!(await isInDoubt())) return false;
    await waitWhile(() => clock.monotonic() - probedAt < bucketLimits.bucketProbeResponseMilliseconds);
    return true;
  }

  #others(): string[] {
    const { commitLog, session } = this.deps;
    return commitLog.sessions.filter((other) => other !== session);
  }

  async #hasTimedOut(): Promise<boolean> {
    return (await this.deps.kv.get(timedOutKey)) !== undefined;
  }

  async #compare(): Promise<Comparison> {
    const { kv, commitLog, report } = this.deps;
    const found = await this.#generations.compare();
    const { recorded, foreign, isUnchanged } = found;
    // A session that was superseded before the request runs on a copy. And only an operator gives up on lost objects.
    const mayRecover = (this.#isRecovering || !this.#isSuperseded) && commitLog.difference.missing === 0;
    this.#isRecovering = mayRecover && this.#generations.isRecoveryRequested(found);
    if (foreign.length > 0 && !this.#isSuperseded) report('warn', this.#refusal, { generations: foreign });
    this.#isSuperseded = foreign.length > 0;
    this.#newest = recorded.at(-1);
    if (this.#isSuperseded && commitLog.difference.forgotten === 0) {
      // Record the foreign generations as objects that the metadata has forgotten. Every server watches that count, so
      // even a release that knows no generations reports that the metadata is outdated.
      const value = encodeDifference({ ...commitLog.difference, forgotten: foreign.length });
      await kv.txn({ compares: [isUnchanged], success: [{ kind: 'put', key: differenceKey, value }] });
    }
    return found;
  }

  /** Fails with `unavailable` if the session is superseded. */
  refuseSuperseded(): void {
    if (this.#isSuperseded) throw new CairnError('unavailable', this.#refusal);
  }

  get #refusal(): string {
    return this.#isRecovering ? recoveringMessage : supersededMessage;
  }

  /** Like `refuseSuperseded`, but an unverified session first looks for a generation that has only just begun. */
  async refuseSupersededNow(): Promise<void> {
    if (!this.#isVerified && !this.#isSuperseded) await this.#compare();
    this.refuseSuperseded();
  }

  /** Resolves when the session is current. Fails with `unavailable` if it is superseded, or stays unverified for too long. */
  async untilCurrent(): Promise<void> {
    const { clock, signal } = this.deps;
    const end = clock.monotonic() + bucketLimits.bucketPendingDeleteTimeoutMilliseconds;
    while (!this.isCurrent) {
      this.refuseSuperseded();
      if (signal.aborted || clock.monotonic() >= end) {
        throw new CairnError('unavailable', 'this node has not yet verified that its metadata is current; try again');
      }
      await sleep(clock, bucketLimits.bucketHeartbeatMilliseconds / 8, signal);
    }
  }

  /** Whether the caller may delete the objects it has already chosen. If so, older metadata is now fenced off. */
  async confirmDeletion(): Promise<boolean> {
    if (!this.isTrusted || this.deps.isOff) return this.isTrusted;
    let name: string | undefined;
    // Each writing session starts generations at the same interval as the caller's, and may win the race every time.
    for (let attempts = 0; name === undefined && attempts <= this.deps.commitLog.sessions.length; attempts++) {
      const found = await this.#compare();
      if (this.#isSuperseded) return false;
      name = findUnstored(found) ?? (await this.#generations.record(found));
    }
    if (name === undefined) return false;
    // A full bucket refuses the write until something is deleted; `run` stores the generation later.
    await this.#generations.store(name).catch(() => {});
    // Of two deployments that begin a generation at the same time, at least one sees the other's.
    await this.#compare();
    return this.isTrusted;
  }

  /** For a rebuild. Fails with `failed_precondition` if servers with other metadata are using the bucket. */
  async refuseOtherDeployment(signal: AbortSignal | undefined): Promise<void> {
    if (this.deps.isOff) return;
    const before = await this.#compare();
    await this.#awaitResponses(before, () => false, signal);
    if ((await this.#compare()).foreign.every((name) => before.foreign.includes(name))) return;
    throw new CairnError(
      'failed_precondition',
      'servers with other metadata are using this bucket, and a rebuild would delete objects that they need: ' +
        'stop them first, or give this deployment its own copy of the bucket',
    );
  }

  /** At the end of a rebuild: makes this metadata the current one, and supersedes all others. */
  async takeOver(): Promise<void> {
    if (this.deps.isOff) return;
    const mustNotice = this.#isSuperseded && this.#others().length > 0;
    let name: string | undefined;
    while (name === undefined) name = await this.#generations.record(await this.#generations.compare());
    await this.#generations.store(name);
    await this.#compare();
    this.#isVerified = true;
    // The running servers accept writes again by the time the rebuild ends.
    if (mustNotice) await sleep(this.deps.clock, 2 * bucketLimits.bucketHeartbeatMilliseconds, this.deps.signal);
  }
}
