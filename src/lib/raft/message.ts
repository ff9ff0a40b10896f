// Messages between nodes, as plain objects that the host encodes. They may be lost, duplicated, delayed or reordered.
// `term` is the sender's term, except in a pre-vote request and its grant, where it is the term that the candidate
// would start.

import { type Entry, entryBytes, type GroupState } from './entry.js';
import type { NodeId } from './node-id.js';

interface Envelope {
  readonly from: NodeId;
  readonly to: NodeId;
  readonly term: number;
}

/** RequestVote, or PreVote if `pre` is set. `transfer` marks an election that the leader itself requested. */
export interface VoteRequest extends Envelope {
  readonly type: 'vote';
  readonly pre: boolean;
  readonly transfer: boolean;
  readonly lastIndex: number;
  readonly lastTerm: number;
  /** The sender's commit index. A voter that lacks only this may be the only one that can be elected. */
  readonly commit: number;
  readonly commitTerm: number;
}

export interface VoteResponse extends Envelope {
  readonly type: 'vote-response';
  readonly pre: boolean;
  readonly granted: boolean;
  readonly commit: number;
  readonly commitTerm: number;
}

export interface AppendRequest extends Envelope {
  readonly type: 'append';
  readonly prevIndex: number;
  readonly prevTerm: number;
  readonly entries: readonly Entry[];
  readonly commit: number;
}

/**
 * If accepted, the follower's log is durable and matches the leader's up to `index`. If rejected, the follower lacks
 * the leader's entry at `index`, and the logs can match at most up to `hintIndex`, where its term is `hintTerm`. A
 * rejection at index 0 instead names an entry that the follower has committed, if any; see contradiction.ts.
 */
export interface AppendResponse extends Envelope {
  readonly type: 'append-response';
  readonly rejected: boolean;
  readonly index: number;
  readonly hintIndex: number;
  readonly hintTerm: number;
}

/** `round` identifies a ReadIndex round of leadership confirmation. The response echoes it. */
export interface Heartbeat extends Envelope {
  readonly type: 'heartbeat';
  readonly commit: number;
  readonly round: number;
}

export interface HeartbeatResponse extends Envelope {
  readonly type: 'heartbeat-response';
  readonly round: number;
  /** The newest entry version that the responding node understands. */
  readonly versionMax: number;
}

/** Offers a snapshot to a follower that needs compacted entries. Its host fetches it before stepping the offer. */
export interface SnapshotOffer extends Envelope {
  readonly type: 'snapshot';
  readonly snapshot: GroupState;
}

/** Leadership transfer: the receiver starts an election immediately. */
export interface TimeoutNow extends Envelope {
  readonly type: 'timeout-now';
}

/** A follower requests the index that it must have applied to serve a read that starts now. */
export interface ReadIndexRequest extends Envelope {
  readonly type: 'read-index';
  readonly context: number;
}

/** `index` is 0 if the request was refused; the follower retries. */
export interface ReadIndexResponse extends Envelope {
  readonly type: 'read-index-response';
  readonly context: number;
  readonly index: number;
}

export type Message =
  | VoteRequest
  | VoteResponse
  | AppendRequest
  | AppendResponse
  | Heartbeat
  | HeartbeatResponse
  | SnapshotOffer
  | TimeoutNow
  | ReadIndexRequest
  | ReadIndexResponse;

/** Approximate size of a message without its entries. */
const messageOverheadBytes = 64;

/** Estimates a message's size, for bounding queues. Never a large underestimate. */
export function messageBytes(message: Message): number {
  let bytes = messageOverheadBytes;
  if (message.type === 'append') for (const entry of message.entries) bytes += entryBytes(entry);
  if (message.type === 'snapshot') {
    const { voters, outgoing, learners, learnersNext } = message.snapshot.configuration;
    bytes += 8 * (voters.length + outgoing.length + learners.length + learnersNext.length);
  }
  return bytes;
}
