// The metadata engine on Cairn's own Raft group. Any node serves any call. Reads use the local state after a ReadIndex
// round, which `stale` reads skip. Watches follow the local state, even across snapshot installs. A partitioned node
// sees no changes; a watch can ask to fail in that case.

import { CairnError } from '../../base/errors.js';
import type { KvCommand } from '../apply-entries.js';
import { checkKey, checkRange, checkRangeRead, checkRead, checkRevision, checkTxn, checkWatch } from '../check-txn.js';
import type {
  KeyRange,
  KeyValue,
  KvStatus,
  KvStore,
  RangeOptions,
  RangePage,
  ReadOptions,
  Txn,
  TxnResult,
  WatchBatch,
  WatchOptions,
} from '../kv.js';
import type { ChangedKeys } from '../kv-state.js';
import { watchState } from '../watch-state.js';
import { noLeader } from './proposal-outcome.js';
import type { RaftNode } from './raft-node.js';

export class RaftKv implements KvStore {
  readonly #node: RaftNode;
  readonly #closing = new AbortController();

  constructor(node: RaftNode) {
    this.#node = node;
  }

  async get(key: Uint8Array, options: ReadOptions = {}): Promise<KeyValue | undefined> {
    checkKey(key);
    checkRead(options);
    await this.#settle(options);
    return this.#node.state.get(key, options);
  }

  async range(range: KeyRange, options: RangeOptions = {}): Promise<RangePage> {
    checkRangeRead(range, options);
    await this.#settle(options);
    return this.#node.state.range(range, options);
  }

  async count(range: KeyRange, options: ReadOptions = {}): Promise<number> {
    checkRange(range);
    checkRead(options);
    await this.#settle(options);
    return this.#node.state.count(range, options);
  }

  async txn(txn: Txn): Promise<TxnResult> {
    checkTxn(txn);
    const result = await this.#propose({ kind: 'txn', txn });
    return result!;
  }

  async *watch(range: KeyRange, options: WatchOptions): AsyncGenerator<WatchBatch, never> {
    checkWatch(range, options);
    let { from } = options;
    const cutOff = new AbortController();
    const signal = AbortSignal.any([cutOff.signal, this.#closing.signal, ...(options.signal ? [options.signal] : [])]);
    const stopListening = options.endsWhenCutOff ? this.#node.onCutOff(() => cutOff.abort()) : () => {};
    try {
      for (;;) {
        this.#refuseWhenClosed();
        const { state } = this.#node;
        try {
          // Always track progress: a snapshot may replace the state and lack the history since a quiet range's last
          // change.
          const watching = { from, signal, tellsProgress: true };
          for await (const batch of watchState(state, range, watching)) {
            if (batch.events.length > 0 || options.tellsProgress) yield batch;
            from = batch.revision + 1;
          }
        } catch (error) {
          if (options.signal?.aborted) throw error;
          this.#refuseWhenClosed();
          if (cutOff.signal.aborted) throw noLeader();
          // A snapshot has replaced the state, which ended the watch of the old one. The watch continues on the new state.
          if (state === this.#node.state) throw error;
        }
      }
    } finally {
      stopListening();
    }
  }

  async compact(revision: number): Promise<void> {
    checkRevision(revision);
    await this.#propose({ kind: 'compact', revision });
    // Historical reads do not consult the leader, so this node must apply the compaction before the call returns.
    await this.#node.requests.readable();
  }

  /** A read barrier for callers that cache rows. See `ChangedKeys`. */
  async changedKeys(after: number): Promise<ChangedKeys> {
    await this.#settle({});
    return this.#node.state.changedKeys(after);
  }

  async status(): Promise<KvStatus> {
    this.#refuseWhenClosed();
    const { self, group, state } = this.#node;
    const members = new Map(group?.members.map((member) => [member.id, member]));
    const { role, term, leader, commit, applied } = this.#node.status();
    // If the leader is unreachable, the other members' progress is unknown.
    const progress = await this.#node.requests.progress().catch(() => []);
    return {
      engine: 'raft',
      nodeId: self.name,
      role: group?.configuration.learners.includes(self.id) ? 'learner' : role,
      term,
      leaderId: members.get(leader)?.name,
      commitIndex: commit,
      appliedIndex: applied,
      revision: state.revision,
      peers: progress.map(({ id, nextIndex, matchIndex }) => {
        const { name = `${id}`, address = '' } = members.get(id) ?? {};
        return { nodeId: name, address, nextIndex, matchIndex };
      }),
    };
  }

  async close(): Promise<void> {
    if (this.#closing.signal.aborted) return;
    this.#closing.abort();
    await this.#node.close();
  }

  async #settle({ stale, revision }: ReadOptions): Promise<void> {
    this.#refuseWhenClosed();
    // The state at a revision that this node has reached can no longer change.
    const isPast = revision !== undefined && revision <= this.#node.state.revision;
    if (stale || isPast) return;
    this.#refuseWhenIsolated();
    await this.#node.requests.readable();
  }

  async #propose(command: KvCommand): Promise<TxnResult | undefined> {
    this.#refuseWhenClosed();
    this.#refuseWhenIsolated();
    const outcome = await this.#node.requests.propose(command);
    if (outcome instanceof CairnError) throw outcome;
    return outcome;
  }

  /** The caller can then try another node immediately. Calls that are already waiting keep their deadline. */
  #refuseWhenIsolated(): void {
    if (this.#node.isIsolated) throw noLeader();
  }

  #refuseWhenClosed(): void {
    if (this.#closing.signal.aborted) throw new CairnError('unavailable', 'the metadata store is closed');
  }
}
