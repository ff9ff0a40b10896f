// What the log is made of. Indexes and terms are whole numbers that begin at 1; 0 stands for "before the first".

import type { Configuration } from './configuration.js';
import type { NodeId } from './node-id.js';

/**
 * `noop` opens a leader's term, `command` is the state machine's, `config` changes who belongs to the group, `version`
 * raises the cluster version.
 */
export type EntryKind = 'noop' | 'command' | 'config' | 'version';

export interface Entry {
  readonly index: number;
  readonly term: number;
  readonly kind: EntryKind;
  /** The cluster version from which on nodes understand this entry's data. No leader appends the entry before that version. */
  readonly version: number;
  readonly data: Uint8Array;
}

/** What a node must not forget. It is written in one atomic batch with the entries that are due at the same time. */
export interface HardState {
  readonly term: number;
  /** The node that got this node's vote in this term, or `nobody`. */
  readonly vote: NodeId;
  /**
   * Entries up to here were known to be committed. A new commit index alone causes no
   * write, except after a change of members, but every batch contains it: a node whose
   * log holds a change of members must remember that the change before it was committed.
   */
  readonly commit: number;
}

/** The group's state after the entry at `index`. It is kept with the applied state, and heads a snapshot. */
export interface GroupState {
  readonly index: number;
  readonly term: number;
  readonly configuration: Configuration;
  readonly clusterVersion: number;
}

/** What an entry takes beside its data, in memory and on the wire, roughly. */
const entryOverheadBytes = 32;

export function entryBytes(entry: Entry): number {
  return entry.data.length + entryOverheadBytes;
}
