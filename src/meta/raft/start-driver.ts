// Runs a node's Raft driver on the real clock, with the timeouts and limits of a server.

import type { Clock } from '../../base/clock.js';
import { CairnError } from '../../base/errors.js';
import { metadataLimits } from '../../base/limits/metadata.js';
import type { Random } from '../../base/random.js';
import { mib } from '../../base/units.js';
import type { Message } from '../../lib/raft/message.js';
import type { NodeId } from '../../lib/raft/node-id.js';
import { RaftDriver } from '../../lib/raft/raft-driver.js';
import { raftLimits } from '../../lib/raft/raft-options.js';
import { recoverRaft, type StoredLog } from '../../lib/raft/recovery.js';
import type { KvOutcome } from '../apply-entries.js';
import type { Group } from './group.js';
import type { KvStateMachine } from './kv-state-machine.js';
import type { RaftLogStore } from './raft-log-store.js';
import type { SnapshotFile } from './snapshot-file.js';

/** Pending proposals and reads per node. */
const raftRequestsMax = 16_384;
/** Tick length, minimum election timeout, and heartbeat interval. */
export const raftTickMilliseconds = 50;
export const raftElectionTicks = 20;
const raftHeartbeatTicks = 2;
/** Interval at which a read resends its ReadIndex request. */
const raftReadRetryTicks = 10;
/** Bytes of applied entries retained after log compaction, and the maximum while followers are fetching snapshots. */
const raftLogKeptBytes = 16 * mib;
const raftLogPinnedBytesMax = 256 * mib;

export type NodeDriver = RaftDriver<KvOutcome, SnapshotFile>;

export interface StartDriverDeps {
  readonly id: NodeId;
  readonly versionMax: number;
  readonly log: RaftLogStore;
  readonly machine: KvStateMachine;
  readonly clock: Clock;
  readonly random: Random;
  /** Stops the ticks. */
  readonly signal: AbortSignal;
  send(message: Message): void;
  fetchSnapshot(from: NodeId, index: number): Promise<SnapshotFile>;
  discardSnapshot(file: SnapshotFile): void;
  afterTick(driver: NodeDriver): void;
  onFailed(error: CairnError): void;
}

/** `stored` is what the log contained when it was opened. */
export function startDriver(deps: StartDriverDeps, stored: StoredLog): NodeDriver {
  const { id, versionMax, machine, random } = deps;
  const driver: NodeDriver = new RaftDriver<KvOutcome, SnapshotFile>(
    {
      options: {
        id,
        electionTicks: raftElectionTicks,
        heartbeatTicks: raftHeartbeatTicks,
        versionMax,
        random: (end) => Math.floor((Buffer.from(random.bytes(6)).readUIntBE(0, 6) / 2 ** 48) * end),
        limits: raftLimits,
      },
      driver: {
        requestTicks: metadataLimits.raftRequestTicks,
        readRetryTicks: raftReadRetryTicks,
        logKeptBytes: raftLogKeptBytes,
        logPinnedBytesMax: raftLogPinnedBytesMax,
        requestsMax: raftRequestsMax,
      },
      storage: deps.log,
      transport: {
        send: deps.send,
        fetchSnapshot: (offer, done) => {
          deps.fetchSnapshot(offer.from, offer.snapshot.index).then(
            (fetched) => done(undefined, fetched),
            (error: unknown) =>
              done(error instanceof CairnError ? error : new CairnError('unavailable', String(error))),
          );
        },
        discardSnapshot: deps.discardSnapshot,
      },
      stateMachine: machine,
      soon: (callback) => void setImmediate(callback),
      onFailed: (failure) =>
        deps.onFailed(failure.code === 'conflict' ? divergence(failure, driver, machine.group) : failure),
    },
    recoverRaft(stored, machine.group),
  );
  startTicks(driver, deps);
  return driver;
}

function startTicks(driver: NodeDriver, { clock, signal, afterTick }: StartDriverDeps): void {
  let next = clock.monotonic() + raftTickMilliseconds;
  const tick = () => {
    if (signal.aborted) return;
    driver.tick();
    afterTick(driver);
    // Compensate for a slightly late timer, but skip missed ticks: a local pause is not silence from the peers.
    next = Math.max(next + raftTickMilliseconds, clock.monotonic());
    clock.after(next - clock.monotonic(), tick);
  };
  clock.after(raftTickMilliseconds, tick);
}

function divergence({ subject }: CairnError, driver: NodeDriver, group: Group): CairnError {
  const other = group.members.find(({ id }) => String(id) === subject?.id)?.name ?? 'another member';
  const what =
    driver.status().role === 'leader'
      ? `${other} has acknowledged changes that this node lacks`
      : `the leader ${other} lacks acknowledged changes that this node has`;
  return new CairnError(
    'conflict',
    `the metadata has diverged, probably because old data directories were restored: ${what}`,
  );
}
