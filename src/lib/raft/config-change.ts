// Configuration changes. A simple change adds or removes one voter. A change of several voters uses joint consensus,
// entered by one entry and left by another. A change is validated when proposed and takes effect when applied; the
// leader allows only one at a time.

import { CairnError } from '../../base/errors.js';
import type { Configuration } from './configuration.js';
import { isJoint } from './configuration.js';
import type { NodeId } from './node-id.js';

/** `update` leaves the configuration unchanged. It carries host data about a member, such as a new address. */
export type MemberChangeType = 'voter' | 'learner' | 'remove' | 'update';

export interface MemberChange {
  readonly type: MemberChangeType;
  readonly id: NodeId;
}

/** An empty list leaves the joint configuration. */
export interface ConfigChange {
  readonly changes: readonly MemberChange[];
  /** Opaque data for the host. */
  readonly context: string;
}

export type ConfigRefusal = 'already_joint' | 'not_joint' | 'no_voters' | 'needs_joint' | 'no_voters_before';

export type ChangedConfiguration =
  | { readonly configuration: Configuration; readonly refused?: undefined }
  | { readonly configuration?: undefined; readonly refused: ConfigRefusal };

/** Returns the configuration after applying the change; joint if the change requires it. */
export function applyConfigChange(configuration: Configuration, change: ConfigChange): ChangedConfiguration {
  if (change.changes.length === 0) return leaveJoint(configuration);
  const simple = simpleChange(configuration, change.changes);
  return simple.refused === 'needs_joint' ? enterJoint(configuration, change.changes) : simple;
}

/** Changes at most one voter. */
export function simpleChange(configuration: Configuration, changes: readonly MemberChange[]): ChangedConfiguration {
  if (isJoint(configuration)) return { refused: 'already_joint' };
  const draft = draftOf(configuration);
  change(draft, changes);
  if (draft.voters.size === 0) return { refused: 'no_voters' };
  const before = new Set(configuration.voters);
  const came = [...draft.voters].filter((id) => !before.has(id)).length;
  const went = [...before].filter((id) => !draft.voters.has(id)).length;
  return came + went > 1 ? { refused: 'needs_joint' } : { configuration: configurationOf(draft) };
}

/** Enters joint consensus, in which the old voters vote alongside the new ones. Allows any change. */
export function enterJoint(configuration: Configuration, changes: readonly MemberChange[]): ChangedConfiguration {
  if (isJoint(configuration)) return { refused: 'already_joint' };
  if (configuration.voters.length === 0) return { refused: 'no_voters_before' };
  const draft = draftOf({ ...configuration, outgoing: configuration.voters });
  change(draft, changes);
  return draft.voters.size === 0 ? { refused: 'no_voters' } : { configuration: configurationOf(draft) };
}

export function leaveJoint(configuration: Configuration): ChangedConfiguration {
  if (!isJoint(configuration)) return { refused: 'not_joint' };
  const { learners, learnersNext } = configuration;
  return {
    configuration: {
      ...configuration,
      outgoing: [],
      learners: sorted([...learners, ...learnersNext]),
      learnersNext: [],
    },
  };
}

interface Draft {
  readonly voters: Set<NodeId>;
  readonly outgoing: ReadonlySet<NodeId>;
  readonly learners: Set<NodeId>;
  readonly learnersNext: Set<NodeId>;
}

function draftOf({ voters, outgoing, learners, learnersNext }: Configuration): Draft {
  return {
    voters: new Set(voters),
    outgoing: new Set(outgoing),
    learners: new Set(learners),
    learnersNext: new Set(learnersNext),
  };
}

function configurationOf({ voters, outgoing, learners, learnersNext }: Draft): Configuration {
  return {
    voters: sorted(voters),
    outgoing: sorted(outgoing),
    learners: sorted(learners),
    learnersNext: sorted(learnersNext),
  };
}

function sorted(ids: Iterable<NodeId>): NodeId[] {
  return [...ids].sort((a, b) => a - b);
}

function change(draft: Draft, changes: readonly MemberChange[]): void {
  for (const { type, id } of changes) {
    if (id === 0 || type === 'update') continue;
    draft.voters.delete(id);
    draft.learners.delete(id);
    draft.learnersNext.delete(id);
    if (type === 'voter') draft.voters.add(id);
    // A node that still votes in `outgoing` becomes a learner only at the end of the change.
    else if (type === 'learner') (draft.outgoing.has(id) ? draft.learnersNext : draft.learners).add(id);
  }
}

/** Encodes as JSON, because such entries are rare and should be readable in a dump. */
export function encodeConfigChange({ changes, context }: ConfigChange): Uint8Array {
  return new TextEncoder().encode(JSON.stringify({ changes: changes.map(({ type, id }) => [type, id]), context }));
}

/** Throws `corrupt` for anything that `encodeConfigChange` did not make. */
export function decodeConfigChange(data: Uint8Array): ConfigChange {
  try {
    const decoded = JSON.parse(new TextDecoder('utf-8', { fatal: true }).decode(data)) as {
      changes: [MemberChangeType, NodeId][];
      context: string;
    };
    const changes = decoded.changes.map(([type, id]) => {
      if (!['voter', 'learner', 'remove', 'update'].includes(type)) throw new Error(`unknown change ${type}`);
      if (!Number.isSafeInteger(id) || id < 0) throw new Error(`bad node id ${id}`);
      return { type, id };
    });
    if (typeof decoded.context !== 'string') throw new Error('bad context');
    return { changes, context: decoded.context };
  } catch (cause) {
    throw new CairnError('corrupt', 'invalid configuration change', { cause });
  }
}
