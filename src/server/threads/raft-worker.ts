// The entry point of the Raft thread, which owns the Raft log, the state machine, the peer listener and the timers.
// Client load on the other threads cannot delay its heartbeats.

import { once } from 'node:events';
import { workerData } from 'node:worker_threads';
import { Listeners } from '../../base/async/listeners.js';
import { systemClock } from '../../base/clock.js';
import { CairnError } from '../../base/errors.js';
import { FileWatch } from '../../base/monitoring/file-watch.js';
import { systemRandom } from '../../base/random.js';
import { privateFileSystem } from '../../lib/log/node-file-system.js';
import { type Members, membersOf } from '../../meta/raft/members.js';
import type { OwnFault } from '../../meta/raft/own-fault.js';
import type { PeerTls } from '../../meta/raft/peer-links.js';
import { RaftKv } from '../../meta/raft/raft-kv.js';
import { RaftNode, type RaftNodeOptions } from '../../meta/raft/raft-node.js';
import { Channel, type PlainError } from './channel.js';
import { type KvService, kvService } from './kv-proxy.js';

export interface RaftWorkerData {
  readonly directory: string;
  /** The directory of the node's single-server metadata, if it has any. */
  readonly metadata: string | undefined;
  readonly options: RaftNodeOptions;
}

/** The code is `conflict` if the logs of two members have diverged. Other codes are failures of this node's disk. */
export type RaftFailure = Pick<PlainError, 'code' | 'message'>;

/** What this thread exposes. `kv` and `members` exist once `open` has resolved. */
export interface RaftServices {
  readonly node: {
    open(): Promise<void>;
    renew(tls: PeerTls): void;
    isInOtherGroup(name: string): Promise<boolean>;
    unreachedPeers: RaftNode['unreachedPeers'];
    changedKeys: RaftKv['changedKeys'];
    close(): Promise<void>;
  };
  readonly kv: KvService;
  readonly members: Members;
}

/** What the main thread exposes. */
export interface RaftHostServices {
  readonly host: {
    log(level: 'info' | 'warn', fields: object, message: string): void;
    makeSpace(): Promise<void>;
    waiting(peers: readonly string[], fault?: OwnFault): void;
    displaced(path: string): void;
    wrongDirectory(message: string, advice: string): void;
    failed(failure: RaftFailure): void;
  };
}

const { directory, metadata, options } = workerData as RaftWorkerData;
const renewals = new Listeners<[PeerTls]>();
const stop = new AbortController();
let node: RaftNode | undefined;
let kv: RaftKv | undefined;
let hasFailed = false;
let startFailure: CairnError | undefined;
let awaited: readonly string[] = [];
let ownFault: OwnFault | undefined;
const removal = Promise.withResolvers<OwnFault>();

const channel = new Channel<RaftServices, RaftHostServices>(workerData.port);
const host = channel.notifier('host');
const watch = new FileWatch(systemClock);
watch.found.add((path) => host.displaced(path));

channel.expose('node', {
  /** Resolves when the node has joined its group and can serve reads. */
  async open() {
    node = await RaftNode.open(
      {
        options,
        directory,
        metadata,
        renewals,
        watch,
        fs: privateFileSystem,
        clock: systemClock,
        random: systemRandom,
        logger: {
          info: (fields, message) => log('info', fields, message),
          warn: (fields, message) => log('warn', fields, message),
        },
        makeSpace: channel.proxy('host').makeSpace,
        onWaiting(peers, fault) {
          awaited = peers;
          ownFault = fault;
          if (fault?.kind === 'removed') removal.resolve(fault);
          host.waiting(peers, fault);
        },
        onWrongDirectory(message, advice) {
          startFailure = new CairnError('failed_precondition', `${message}: ${advice}`);
          host.wrongDirectory(message, advice);
        },
        onFailed({ code, message }) {
          hasFailed = true;
          host.failed({ code, message });
        },
      },
      stop.signal,
    );
    kv = new RaftKv(node);
    const removed = await Promise.race([untilReadable(node), removal.promise]);
    if (removed) throw new CairnError('failed_precondition', `${removed.message}: ${removed.advice}`);
    channel.expose('kv', kvService(kv));
    channel.expose('members', membersOf(node));
  },
  renew: (tls) => renewals.emit(tls),
  isInOtherGroup: (name) => node!.isInOtherGroup(name),
  unreachedPeers: (...query) => node!.unreachedPeers(...query),
  changedKeys: (after) => kv!.changedKeys(after),
  async close() {
    stop.abort();
    await kv?.close();
  },
});

/** When all nodes start together, they must elect a leader first. */
async function untilReadable(node: RaftNode): Promise<void> {
  while (!stop.signal.aborted) {
    try {
      // A failed node refuses reads immediately, so retries would keep this thread from responding to its peers.
      await (hasFailed ? once(stop.signal, 'abort') : node.requests.readable());
      return;
    } catch (err) {
      if (startFailure !== undefined) throw startFailure;
      if (stop.signal.aborted) return;
      const cause = ownFault?.message ?? `no response from: ${awaited.join(', ') || 'none'}`;
      log('warn', { err }, `waiting for a leader of the group; ${cause}`);
    }
  }
}

function log(level: 'info' | 'warn', { err, ...fields }: { readonly err?: unknown }, message: string): void {
  // Structured cloning drops the properties of an error, so its text is sent instead.
  host.log(level, { ...fields, ...(err !== undefined && { reason: String(err) }) }, message);
}
