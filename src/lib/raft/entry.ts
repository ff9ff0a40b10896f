// Log entries and persistent state. Indexes and terms start at 1; 0 means "before the first".

import type { Configuration } from './configuration.js';
import type { NodeId } from './node-id.js';

/** `noop` opens a term, `command` is for the state machine, `config` and `version` change the group's state. */
export type EntryKind = 'noop' | 'command' | 'config' | 'version';

export interface Entry {
  readonly index: number;
  readonly term: number;
  readonly kind: EntryKind;
  /** The cluster version needed to understand the data. A leader does not append the entry before that version. */
  readonly version: number;
  readonly data: Uint8Array;
}

/** The state that a node must persist. It is written atomically with the entries of the same batch. */
export interface HardState {
  readonly term: number;
  /** The node that this node voted for in this term, or `noNode`. */
  readonly vote: NodeId;
  /**
   * The known commit index. Every batch includes it, but it triggers a write by itself only after a configuration
   * change: a node whose log holds a configuration change must remember that the previous one was committed.
   */
  readonly commit: number;
}

/** The group's state after the entry at `index`. It is stored with the applied state and in a snapshot's header. */
export interface GroupState {
  readonly index: number;
  readonly term: number;
  readonly configuration: Configuration;
  readonly clusterVersion: number;
}

/** Approximate overhead per entry, in memory and on the wire. */
const entryOverheadBytes = 32;

export function entryBytes(entry: Entry): number {
  return entry.data.length + entryOverheadBytes;
}
