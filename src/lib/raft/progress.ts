// A leader's view of one follower's log, and flow control for it. The states are etcd's:
//
//   probe      the match index is unknown: one message at a time
//   replicate  appends are pipelined, up to a limit of messages and bytes
//   snapshot   the follower needs compacted entries: nothing is sent until it has a snapshot

import type { Configuration } from './configuration.js';
import { membersOf } from './configuration.js';
import type { NodeId } from './node-id.js';

export type ProgressState = 'probe' | 'replicate' | 'snapshot';

interface InflightLimits {
  readonly inflightMessagesMax: number;
  readonly inflightBytesMax: number;
}

export class Progress {
  state: ProgressState = 'probe';
  /** The follower's log is durable and matches up to this index. Always below `next`. */
  match = 0;
  /** The index of the next entry to send. */
  next: number;
  /** Index of the offered snapshot. Only used in state `snapshot`. */
  pendingSnapshot = 0;
  /** Ticks since the snapshot was offered. */
  snapshotTicks = 0;
  /** Ticks since the follower last responded, while a snapshot is offered to it. */
  silentTicks = 0;
  /** Whether the follower has responded since the last CheckQuorum. */
  recentlyActive = false;
  /** The latest ReadIndex round that the follower has acknowledged. */
  round = 0;
  /** The newest entry version that the follower understands; 0 until it has reported one. */
  versionMax = 0;
  /** Whether a probe is in flight. */
  probeSent = false;
  /** Last index and size of each in-flight append, in order. Only used in state `replicate`. */
  readonly #inflights: { readonly last: number; readonly bytes: number }[] = [];
  #inflightBytes = 0;

  constructor(next: number) {
    this.next = next;
  }

  becomeProbe(): void {
    this.#reset('probe');
  }

  becomeReplicate(): void {
    this.#reset('replicate');
  }

  becomeSnapshot(index: number): void {
    if (this.state !== 'snapshot') this.silentTicks = 0;
    this.#reset('snapshot');
    this.pendingSnapshot = index;
  }

  #reset(state: ProgressState): void {
    this.state = state;
    this.next = this.match + 1;
    this.pendingSnapshot = 0;
    this.snapshotTicks = 0;
    this.probeSent = false;
    this.#inflights.length = 0;
    this.#inflightBytes = 0;
  }

  /** Records any response from the follower. */
  heard(): void {
    this.recentlyActive = true;
    this.silentTicks = 0;
  }

  /** Whether flow control blocks further appends. */
  isPaused(limits: InflightLimits): boolean {
    if (this.state === 'probe') return this.probeSent;
    if (this.state === 'snapshot') return true;
    return this.#inflights.length >= limits.inflightMessagesMax || this.#inflightBytes >= limits.inflightBytesMax;
  }

  /** Records that entries up to `last` were sent. */
  sent(last: number, bytes: number): void {
    if (this.state === 'replicate') {
      this.next = last + 1;
      this.#inflights.push({ last, bytes });
      this.#inflightBytes += bytes;
    } else {
      this.probeSent = true;
    }
  }

  /** Records an acknowledgement up to `index`. Returns false if it is nothing new. */
  accepted(index: number): boolean {
    while (this.#inflights.length > 0 && this.#inflights[0]!.last <= index) {
      this.#inflightBytes -= this.#inflights.shift()!.bytes;
    }
    if (this.next <= index) this.next = index + 1;
    if (index <= this.match) return false;
    this.match = index;
    this.probeSent = false;
    return true;
  }

  /**
   * Checks whether a rejection at `index`, by a follower whose log matches at most up to `memberHint`, shows that it
   * has lost acknowledged entries. If so, restarts probing from `hint` and returns true.
   */
  lost(index: number, memberHint: number, hint: number): boolean {
    if (index < this.match || memberHint >= this.match) return false;
    this.match = 0;
    this.becomeProbe();
    this.next = hint + 1;
    return true;
  }

  /** Records a rejection at `index`, where the logs match at most up to `hint`. Returns false if it is stale. */
  rejected(index: number, hint: number): boolean {
    if (this.state === 'snapshot') return false;
    if (this.state === 'replicate') {
      if (index <= this.match) return false;
      this.becomeProbe();
      return true;
    }
    if (this.next - 1 !== index) return false;
    this.next = Math.max(Math.min(index, hint + 1), this.match + 1);
    this.probeSent = false;
    return true;
  }
}

/** Keeps progress for exactly the members of the configuration. New members are probed from the log's end. */
export function followConfiguration(
  progress: Map<NodeId, Progress>,
  configuration: Configuration,
  lastIndex: number,
): void {
  const members = membersOf(configuration);
  for (const id of progress.keys()) if (!members.includes(id)) progress.delete(id);
  for (const id of members) if (!progress.has(id)) progress.set(id, new Progress(Math.max(lastIndex, 1)));
}
