// Connects a Raft core to asynchronous storage, transport and a state machine. The driver carries out what `ready`
// returns, and manages snapshots, compaction, proposals and reads. It is single-threaded and has no clock: the host
// calls `tick`. It keeps three orderings: a batch is durable before any message that depends on it is sent (the core
// ensures this), a snapshot is installed before the log refers to it, and entries are compacted only once their effects
// are durable.

import { CairnError } from '../../base/errors.js';
import type { ConfigChange } from './config-change.js';
import type { ProposalOutcome, RaftDriverDeps, ReadOutcomeKind } from './driver-deps.js';
import type { Message, SnapshotOffer } from './message.js';
import { type NodeId, noNode } from './node-id.js';
import { Proposals } from './proposals.js';
import { type ApplyBatch, type Proposed, RaftCore, type RaftStatus, type WriteBatch } from './raft-core.js';
import { Reads } from './reads.js';
import type { RecoveredRaft } from './recovery.js';

/** Each start picks its first read context as a random multiple of this below 2^51, so that contexts do not repeat. */
const contextStride = 2 ** 20;

export class RaftDriver<Result, Fetched> {
  readonly #core: RaftCore;
  readonly #proposals = new Proposals<Result>();
  readonly #reads: Reads;
  #tick = 0;
  #isStopped = false;
  /** Set if this node has stopped because a leader contradicts its log. */
  #evidence: Message | undefined;
  #isScheduled = false;
  #isMakingSnapshot = false;
  #isFetching = false;
  /** The fetched snapshot that waits to be installed. */
  #fetched: Fetched | undefined;
  /** The state machine is applying entries. */
  #isApplying = false;
  /** Queued writes. While the first one's snapshot is being installed, the others wait. */
  readonly #writes: WriteBatch[] = [];
  #isInstalling = false;

  constructor(
    private readonly deps: RaftDriverDeps<Result, Fetched>,
    recovered: RecoveredRaft,
  ) {
    const { options, driver, storage } = deps;
    this.#core = new RaftCore(options, recovered.start);
    this.#reads = new Reads(driver.readRetryTicks, options.random(2 ** 31) * contextStride);
    if (recovered.replacedBy !== undefined) {
      const { hardState } = recovered.start;
      storage.write({ sequence: 0, hardState, entries: [], snapshot: recovered.replacedBy }, (error) => {
        if (error !== undefined) this.#fail(error);
      });
    }
  }

  /** The host calls this at a fixed interval, which times elections and heartbeats. */
  tick(): void {
    if (this.#isStopped) return;
    this.#tick++;
    this.#core.tick(this.deps.stateMachine.isBlocked);
    this.#proposals.tick(this.#tick);
    this.#reads.tick(this.#tick);
    this.#advanceSoon();
  }

  /** Handles a message from another node. */
  receive(message: Message): void {
    if (this.#isStopped) {
      this.#sendEvidence(message);
      return;
    }
    if (this.#core.contradicts(message)) {
      this.#evidence = this.#core.evidenceAgainst(message);
      const subject = { kind: 'node', id: String(message.from) } as const;
      this.#fail(new CairnError('conflict', 'the leader lacks committed entries', { subject }));
      return;
    }
    if (message.type === 'snapshot' && this.#core.wantsSnapshot(message)) this.#fetch(message);
    else this.#core.step(message);
    this.#advanceSoon();
  }

  /** Responds to every heartbeat, since a response may be lost, and the leader may change. */
  #sendEvidence({ type, from, term }: Message): void {
    const evidence = this.#evidence;
    if (evidence === undefined || type !== 'heartbeat' || term < evidence.term) return;
    this.deps.transport.send({ ...evidence, to: from, term });
  }

  /** Proposes a command. `done` is called once, at the latest after `requestTicks`. */
  propose(data: Uint8Array, version: number, done: (outcome: ProposalOutcome<Result>) => void): void {
    this.#propose(() => this.#core.propose(data, version), done);
  }

  /**
   * Changes the membership. `done` is called when the change takes effect; a joint configuration is left automatically
   * soon after. `versionMax` is the newest entry version that all new members understand.
   */
  changeMembers(change: ConfigChange, versionMax: number, done: (outcome: ProposalOutcome<Result>) => void): void {
    this.#propose(() => this.#core.proposeConfigChange(change, versionMax), done);
  }

  raiseVersion(version: number, done: (outcome: ProposalOutcome<Result>) => void): void {
    this.#propose(() => this.#core.proposeVersion(version), done);
  }

  #propose(propose: () => Proposed, done: (outcome: ProposalOutcome<Result>) => void): void {
    const { requestsMax, requestTicks } = this.deps.driver;
    const leader = this.#core.leader;
    if (this.#isStopped) {
      done({ kind: 'refused', reason: 'stopped', leader });
    } else if (this.#proposals.size >= requestsMax) {
      done({ kind: 'refused', reason: 'overloaded', leader });
    } else {
      const proposed = propose();
      if (proposed.refused !== undefined) done({ kind: 'refused', reason: proposed.refused, leader });
      else this.#proposals.add(proposed.index, proposed.term, this.#tick + requestTicks, done);
      this.#advanceSoon();
    }
  }

  /** Calls back once the applied state includes everything acknowledged before this call. Works on any node. */
  read(done: (outcome: ReadOutcomeKind) => void): void {
    if (this.#isStopped) {
      done('stopped');
    } else if (this.#reads.size >= this.deps.driver.requestsMax) {
      done('overloaded');
    } else {
      this.#reads.add(this.#tick + this.deps.driver.requestTicks, done);
      this.#advanceSoon();
    }
  }

  /** Returns false if this node does not lead or cannot hand over to `to`. `status` shows whether the transfer succeeded. */
  transferLeadership(to: NodeId): boolean {
    const isBegun = !this.#isStopped && this.#core.transferLeadership(to);
    this.#advanceSoon();
    return isBegun;
  }

  status(): RaftStatus {
    return this.#core.status();
  }

  /** `noNode` while no leader is known. */
  get leader(): NodeId {
    return this.#isStopped ? noNode : this.#core.leader;
  }

  /** Starts no more work. Disk operations in flight run to completion, and their results are ignored. */
  stop(): void {
    if (this.#isStopped) return;
    this.#isStopped = true;
    this.#proposals.stop();
    this.#reads.stop();
  }

  #fail(error: CairnError): void {
    if (this.#isStopped) return;
    this.stop();
    this.deps.onFailed(error);
  }

  #advanceSoon(): void {
    if (this.#isScheduled || this.#isStopped) return;
    this.#isScheduled = true;
    this.deps.soon(() => {
      this.#isScheduled = false;
      this.#advance();
    });
  }

  #advance(): void {
    while (!this.#isStopped) {
      this.#reads.sendRequest(this.#tick, (context) => this.#core.readIndex(context));
      const ready = this.#core.ready();
      if (ready === undefined) return;
      for (const { context, index } of ready.reads) this.#reads.handleResponse(this.#tick, context, index);
      if (ready.reads.length > 0) this.#reads.applied(this.#core.appliedIndex);
      if (ready.write !== undefined) this.#writes.push(ready.write);
      this.#startWrites();
      for (const message of ready.messages) this.deps.transport.send(message);
      if (ready.apply !== undefined) this.#apply(ready.apply);
      if (ready.snapshotWanted) this.#makeSnapshot();
    }
  }

  #startWrites(): void {
    while (this.#writes.length > 0 && !this.#isInstalling && !this.#isStopped) {
      const batch = this.#writes[0]!;
      if (batch.snapshot !== undefined) {
        // `install` must not run concurrently with `apply`.
        if (!this.#isApplying) this.#install(batch, batch.snapshot.index);
        return;
      }
      this.#writes.shift();
      this.#write(batch, () => {});
    }
  }

  #write(batch: WriteBatch, then: () => void): void {
    this.deps.storage.write(batch, (error) => {
      if (this.#isStopped) return;
      if (error !== undefined) {
        this.#fail(error);
        return;
      }
      this.#core.written(batch.sequence);
      then();
      this.#advanceSoon();
    });
  }

  #install(batch: WriteBatch, index: number): void {
    this.#isInstalling = true;
    const fetched = this.#fetched!;
    this.#fetched = undefined;
    this.deps.stateMachine.install(fetched, batch.snapshot!, (error) => {
      if (this.#isStopped) return;
      if (error !== undefined) {
        this.#fail(error);
        return;
      }
      this.#isInstalling = false;
      this.#writes.shift();
      this.#write(batch, () => {
        this.#proposals.skipped(index);
        this.#core.applied(index);
        this.#reads.applied(index);
      });
      this.#startWrites();
    });
  }

  #apply(batch: ApplyBatch): void {
    this.#isApplying = true;
    // The entries are committed, so their results are final whatever happens to this node. Configuration changes
    // complete later, since they take effect only when applied.
    const known = (results: readonly Result[]) => {
      if (!this.#isStopped) this.#proposals.known(batch.entries, results);
    };
    this.deps.stateMachine.apply(batch, known, (error, results) => {
      if (this.#isStopped) return;
      this.#isApplying = false;
      if (error !== undefined) {
        this.#fail(error);
        return;
      }
      const { index } = batch.after;
      this.#core.applied(index);
      this.#proposals.applied(batch.entries, results);
      this.#reads.applied(index);
      this.#compact();
      this.#startWrites();
      this.#advanceSoon();
    });
  }

  #compact(): void {
    const { logKeptBytes, logPinnedBytesMax } = this.deps.driver;
    if (this.#core.appliedBytes < 2 * logKeptBytes) return;
    const { durableIndex } = this.deps.stateMachine;
    const base = this.#core.compact(durableIndex, logKeptBytes, logPinnedBytesMax);
    if (base !== undefined) this.deps.storage.forget(base);
  }

  #makeSnapshot(): void {
    if (this.#isMakingSnapshot) return;
    this.#isMakingSnapshot = true;
    this.deps.stateMachine.makeSnapshot((error, group) => {
      this.#isMakingSnapshot = false;
      if (this.#isStopped || error !== undefined) return;
      this.#core.snapshotMade(group!);
      this.#advanceSoon();
    });
  }

  /** One fetch at a time. A leader whose offer is ignored will repeat it. */
  #fetch(offer: SnapshotOffer): void {
    if (this.#isFetching || this.#fetched !== undefined) return;
    this.#isFetching = true;
    this.deps.transport.fetchSnapshot(offer, (error, fetched) => {
      this.#isFetching = false;
      if (this.#isStopped || error !== undefined) return;
      if (this.#core.wantsSnapshot(offer)) this.#fetched = fetched!;
      else this.deps.transport.discardSnapshot(fetched!);
      this.#core.step(offer);
      this.#advanceSoon();
    });
  }
}
