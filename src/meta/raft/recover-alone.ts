// Disaster recovery after the loss of a quorum: one surviving node becomes a single-member group. It gets a new group
// id, so that no node of the old group can take part. Every entry in its log is applied, whether or not it was known to
// be committed. Entries that only the lost nodes had are lost.

import { join } from 'node:path';
import type { Clock } from '../../base/clock.js';
import { CairnError } from '../../base/errors.js';
import type { Random } from '../../base/random.js';
import type { FileSystem } from '../../lib/log/file-system.js';
import { votersOnly } from '../../lib/raft/configuration.js';
import { noNode } from '../../lib/raft/node-id.js';
import type { Txn } from '../kv.js';
import { encodeCommand } from './command-codec.js';
import { firstVersion, type Group, type Member, newestVersion, refuseNewer } from './group.js';
import { KvStateMachine } from './kv-state-machine.js';
import { readNodeFile } from './node-file.js';
import { RaftLogStore } from './raft-log-store.js';
import { SnapshotStore } from './snapshot-store.js';

export interface RecoverDeps {
  /** The directory of the node, which must not be running. */
  readonly directory: string;
  readonly fs: FileSystem;
  readonly clock: Clock;
  readonly random: Random;
  /** Returns the metadata changes to make for a lost member. They must be idempotent. */
  readonly txnFor?: (lost: Member) => Txn;
}

export interface Recovered {
  readonly self: Member;
  /** The members that are no longer in the group. */
  readonly lost: readonly Member[];
  /** Index of the last entry. */
  readonly index: number;
}

/** The end of a stopped node's log. The node with the highest term, and then the highest index, has the newest metadata. */
export async function lastEntryOf(deps: RecoverDeps): Promise<{ term: number; index: number }> {
  const { directory, fs, clock, random } = deps;
  const { store, stored } = await RaftLogStore.open({ fs, directory: join(directory, 'log'), random, clock });
  await store.close();
  if (stored === undefined) throw new CairnError('corrupt', 'the node has lost its log');
  const { term, index } = stored.entries.at(-1) ?? stored.base;
  return { term, index };
}

/** Throws `not_found` if the directory holds no node of a group. May be called again after a failure. */
export async function recoverAlone(deps: RecoverDeps): Promise<Recovered> {
  const { directory, fs, clock, random, txnFor } = deps;
  const identity = await readNodeFile(fs, directory);
  if (identity?.hasBegun !== true)
    throw new CairnError('not_found', `${directory} does not hold a member of a Raft group`);
  const snapshots = await SnapshotStore.open(fs, join(directory, 'snapshots'));
  const { store, stored } = await RaftLogStore.open({ fs, directory: join(directory, 'log'), random, clock });
  try {
    if (stored === undefined) throw new CairnError('corrupt', 'the node has lost its log');
    const machine = await KvStateMachine.open(
      {
        fs,
        directory: join(directory, 'state'),
        snapshots,
        clock,
        onReplaced: () => {},
        onGroup: () => {},
        refuse: (group) => refuseNewer(group, identity.name, newestVersion),
      },
      () => Promise.reject(new CairnError('corrupt', 'the node has lost its state')),
    );
    try {
      await machine.applyAll(stored.entries);
      const { members } = machine.group;
      const self = members.find(({ id }) => id === identity.id);
      if (self === undefined)
        throw new CairnError('failed_precondition', `${identity.name} is not a member of its group`);
      const lost = members.filter(({ id }) => id !== identity.id);
      const commands =
        txnFor === undefined ? [] : lost.map((member) => encodeCommand({ kind: 'txn', txn: txnFor(member) }));
      const last = machine.group;
      await machine.applyAll(
        commands.map((data, at) => ({
          index: last.index + 1 + at,
          term: last.term,
          kind: 'command',
          version: firstVersion,
          data,
        })),
      );
      const group: Group = {
        ...machine.group,
        configuration: votersOnly([identity.id]),
        members: [self],
        groupId: Buffer.from(random.bytes(8)).toString('hex'),
      };
      await machine.rewriteGroup(group);
      const { index, term } = group;
      const hardState = { term: Math.max(term, stored.hardState.term), vote: noNode, commit: index };
      await store.begin({ hardState, base: { index, term }, entries: [] });
      return { self, lost, index };
    } finally {
      await machine.close();
    }
  } finally {
    await store.close();
  }
}
