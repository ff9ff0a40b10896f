// The requests of a Raft node's clients and peers: commands, reads and changes of the group. Any node accepts them, and
// forwards those that need the leader.

import { CairnError } from '../../base/errors.js';
import { metadataLimits } from '../../base/limits/metadata.js';
import type { NodeId } from '../../lib/raft/node-id.js';
import type { KvCommand, KvOutcome } from '../apply-entries.js';
import { decodeOutcome, encodeCommand, encodeOutcome } from './command-codec.js';
import { ForwardedProposals, type ForwardedProposalsDeps } from './forwarded-proposals.js';
import { firstVersion, type Group } from './group.js';
import { changeMembersAsLeader, raiseVersionAsLeader } from './lead-changes.js';
import { LeaderCalls, type LeaderCallsDeps } from './leader-calls.js';
import { changeRequest, groupOfResponse, proposeAt } from './peer-calls.js';
import type { MemberRequest, PeerProgress, PeerRequests } from './peer-service.js';
import { noLeader, settled } from './proposal-outcome.js';
import { safeNumber } from './raft-messages.js';
import type { NodeDriver } from './start-driver.js';

export interface RaftRequestsDeps extends LeaderCallsDeps, Pick<ForwardedProposalsDeps, 'random' | 'send'> {
  id(): NodeId;
  group(): Group;
  caller(): { readonly groupId: string; readonly from: bigint };
  /** Undefined while the node starts. */
  driver(): NodeDriver | undefined;
}

function readsRows(command: KvCommand): boolean {
  return (
    command.kind === 'txn' && command.txn.success.concat(command.txn.failure ?? []).some(({ kind }) => kind === 'range')
  );
}

export class RaftRequests implements PeerRequests {
  readonly forwarded: ForwardedProposals;
  readonly leaderCalls: LeaderCalls;
  /** Once it is set, all reads and writes fail with this error. */
  refusal: CairnError | undefined;

  constructor(private readonly deps: RaftRequestsDeps) {
    this.forwarded = new ForwardedProposals({ ...deps, serve: (command) => this.proposeForPeer(command) });
    this.leaderCalls = new LeaderCalls(deps);
  }

  /** A failure is an outcome too, so that the peer can distinguish it from a broken connection. */
  async proposeForPeer(command: Uint8Array): Promise<Uint8Array> {
    const failed = (cause: unknown) =>
      cause instanceof CairnError ? cause : new CairnError('internal', 'the leader failed');
    return encodeOutcome(await this.#proposeHere(command).catch(failed));
  }

  #proposeHere(command: Uint8Array): Promise<KvOutcome> {
    const driver = this.deps.driver();
    // The followers of a leader that restarts quickly call it before it has started.
    if (driver === undefined) return Promise.reject(noLeader());
    return new Promise((resolve, reject) => driver.propose(command, firstVersion, settled(resolve, reject)));
  }

  /** Proposes a command through the leader. After `timeout` or `unavailable` it may have been or still be applied. */
  async propose(proposal: KvCommand): Promise<KvOutcome> {
    if (this.refusal !== undefined) throw this.refusal;
    const command = encodeCommand(proposal);
    return this.leaderCalls.call(
      () => this.#proposeHere(command),
      async (client, options, leader) => {
        // The rows that a transaction reads could delay the heartbeats on a stream, or exceed its limit.
        const streamed = readsRows(proposal) ? undefined : this.forwarded.propose(leader, command, options);
        return decodeOutcome(await (streamed ?? proposeAt(client, { ...this.deps.caller(), command }, options)));
      },
      (outcome) => outcome instanceof CairnError && outcome.code === 'unavailable',
    );
  }

  /** Resolves once the applied state includes every write that any node acknowledged before the call. */
  readable(): Promise<void> {
    if (this.refusal !== undefined) return Promise.reject(this.refusal);
    return new Promise((resolve, reject) => {
      this.deps.driver()!.read((outcome) => {
        if (outcome === 'ready') resolve();
        else if (outcome === 'overloaded')
          reject(new CairnError('overloaded', 'too many reads are waiting for the leader'));
        else reject(noLeader());
      });
    });
  }

  async changeMembers(changes: readonly MemberRequest[]): Promise<Group> {
    if (this.refusal !== undefined) throw this.refusal;
    return this.leaderCalls.call(
      async () => {
        await changeMembersAsLeader(this.deps.driver()!, this.deps.group(), changes);
        return this.deps.group();
      },
      async (client, options) =>
        groupOfResponse(await client.changeMembers(changeRequest(this.deps.group().groupId, changes), options)),
    );
  }

  /**
   * Permanently raises the cluster version, which locks out nodes that do not support it. Throws `failed_precondition`
   * naming such members, or `unavailable` naming those that have not reported their version.
   */
  async raiseVersion(version: number): Promise<void> {
    await this.leaderCalls.call(
      () => raiseVersionAsLeader(this.deps.driver()!, this.deps.group(), version),
      async (client, options) => void (await client.raiseVersion({ ...this.deps.caller(), version }, options)),
    );
  }

  progressHere(): readonly PeerProgress[] {
    const { role, peers, lastIndex, stableIndex } = this.deps.driver()!.status();
    if (role !== 'leader') throw noLeader();
    const others = peers.map(({ id, next, match }) => ({ id, nextIndex: next, matchIndex: match }));
    return [{ id: this.deps.id(), nextIndex: lastIndex + 1, matchIndex: stableIndex }, ...others];
  }

  /** The replication progress of the other members. Empty while there is no leader. */
  async progress(): Promise<readonly PeerProgress[]> {
    const { role, leader } = this.deps.driver()!.status();
    const all = role === 'leader' ? this.progressHere() : await this.#progressAt(leader);
    return all.filter(({ id }) => id !== this.deps.id());
  }

  async #progressAt(leader: NodeId): Promise<readonly PeerProgress[]> {
    const client = this.deps.clientOf(leader);
    if (client === undefined) return [];
    const options = { timeoutMs: metadataLimits.raftHelloMillisecondsMax };
    const { members } = await client.progress(this.deps.caller(), options);
    return members.map(({ id, nextIndex, matchIndex }) => ({
      id: safeNumber(id),
      nextIndex: safeNumber(nextIndex),
      matchIndex: safeNumber(matchIndex),
    }));
  }

  /** Returns false if this node does not lead or `to` has no vote. */
  transferLeadership(to: NodeId): boolean {
    return this.deps.driver()!.transferLeadership(to);
  }
}
