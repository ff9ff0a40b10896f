// Starts a Raft node in its own thread, and gives the main thread proxies for the metadata and the group's members.

import type { Logger } from 'pino';
import type { Listeners } from '../../base/async/listeners.js';
import type { KvStore } from '../../meta/kv.js';
import type { Members } from '../../meta/raft/members.js';
import type { PeerTls } from '../../meta/raft/peer-links.js';
import type { RaftNodeDeps } from '../../meta/raft/raft-node.js';
import { startThread } from './channel.js';
import { kvProxy } from './kv-proxy.js';
import type { RaftFailure, RaftHostServices, RaftServices, RaftWorkerData } from './raft-worker.js';

export interface RaftThread {
  readonly kv: KvStore;
  readonly members: Members;
  /** See `RaftNode`. */
  isInOtherGroup(name: string): Promise<boolean>;
  readonly unreachedPeers: RaftServices['node']['unreachedPeers'];
  readonly changedKeys: RaftServices['node']['changedKeys'];
}

export interface RaftThreadDeps {
  readonly data: RaftWorkerData;
  readonly logger: Pick<Logger, 'info' | 'warn' | 'fatal'>;
  /** Frees some disk space for writes that cannot wait. */
  readonly makeSpace?: (() => Promise<void>) | undefined;
  /** Called once, when the node stops accepting writes or its thread exits unexpectedly. */
  readonly onFailed: (failure?: RaftFailure) => void;
  /** Called once, when a file of the node's log or state is no longer at its path. */
  readonly onDisplaced?: ((path: string) => void) | undefined;
  readonly onWaiting?: RaftNodeDeps['onWaiting'];
  /** See `RaftNodeDeps`. */
  readonly onWrongDirectory?: ((message: string, advice: string) => void) | undefined;
  /** Delivers renewed peer certificates, also while the node waits for its group. */
  readonly renewals?: Pick<Listeners<[PeerTls]>, 'add'> | undefined;
  /** The thread's entry point. Defaults to `raft-worker.js`. */
  readonly script?: URL | undefined;
}

/** Resolves when the node has joined its group. */
export async function startRaftThread(deps: RaftThreadDeps): Promise<RaftThread> {
  const { data, logger, makeSpace, onFailed, onWaiting, script = new URL('raft-worker.js', import.meta.url) } = deps;
  const { thread: worker, channel } = startThread<RaftHostServices, RaftServices>(script, data);
  let hasFailed = false;
  const fail = (failure?: RaftFailure) => {
    if (!hasFailed) onFailed(failure);
    hasFailed = true;
  };
  channel.expose('host', {
    log: (level, fields, message) => logger[level](fields, message),
    makeSpace: async () => makeSpace?.(),
    waiting: (peers, fault) => onWaiting?.(peers, fault),
    displaced: (path) => deps.onDisplaced?.(path),
    wrongDirectory: (message, advice) => deps.onWrongDirectory?.(message, advice),
    failed(failure) {
      logger.fatal(failure, "this node's metadata has failed: see `cairn status`");
      fail(failure);
    },
  });
  const node = channel.proxy('node');
  deps.renewals?.add((tls) => channel.notifier('node').renew(tls));
  let closing: Promise<void> | undefined;
  const exited = new Promise<void>((resolve) => {
    worker.once('exit', () => {
      if (closing === undefined) fail();
      resolve();
    });
  });
  worker.on('error', (err) => logger.fatal({ err }, 'the Raft thread has failed'));
  const close = () => {
    closing ??= node
      .close()
      .catch(() => {})
      .then(() => worker.terminate())
      .then(() => exited);
    return closing;
  };
  try {
    await node.open();
  } catch (error) {
    await close();
    throw error;
  }
  return {
    kv: { ...kvProxy(channel.proxy('kv')), close },
    members: channel.proxy('members'),
    isInOtherGroup: node.isInOtherGroup,
    unreachedPeers: node.unreachedPeers,
    changedKeys: node.changedKeys,
  };
}
