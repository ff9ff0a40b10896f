// A node of a Raft group in a thread of its own, as the rest of the server uses it: the metadata, and the group's members.

import { Worker } from 'node:worker_threads';
import type { ErrorCode } from '../../base/errors.js';
import type { KvStore } from '../../meta/kv.js';
import type { Members } from '../../meta/raft/members.js';
import type { createLogger } from '../config/logger.js';
import { ThreadLink } from '../threads/channel.js';
import { linkedKv } from '../threads/kv-proxy.js';
import { linkedMembers } from '../threads/member-proxy.js';
import type { RaftWorkerData } from './raft-worker.js';

export interface RaftThread {
  readonly kv: KvStore;
  readonly members: Members;
}

/** `conflict` if the logs of two members have diverged. Other codes tell of this node's disk. */
interface RaftFailure {
  readonly code: ErrorCode;
  readonly message: string;
}

export interface RaftThreadDeps {
  readonly data: RaftWorkerData;
  readonly logger: Pick<ReturnType<typeof createLogger>, 'info' | 'warn' | 'fatal'>;
  /** Frees some space on the disk of the data directory, for writes that cannot wait. */
  readonly makeSpace?: (() => Promise<void>) | undefined;
  /** Called once, when the node takes no more writes, or its thread has ended without being asked to. */
  readonly onFailed: (failure?: RaftFailure) => void;
  /** As in `RaftNodeParts`. */
  readonly onWaiting?: ((peers: readonly string[]) => void) | undefined;
  /** The module that the thread runs; a node of a group unless it is given. */
  readonly script?: URL | undefined;
}

/** Resolves when the node takes part in its group. */
export async function startRaftThread({
  data,
  logger,
  makeSpace,
  onFailed,
  onWaiting,
  script,
}: RaftThreadDeps): Promise<RaftThread> {
  const worker = new Worker(script ?? new URL('raft-worker.js', import.meta.url), { workerData: data });
  let hasFailed = false;
  const fail = (failure?: RaftFailure) => {
    if (!hasFailed) onFailed(failure);
    hasFailed = true;
  };
  const link = new ThreadLink(worker, {
    log: ({ level, fields, message }: { level: 'info' | 'warn'; fields: object; message: string }) =>
      logger[level](fields, message),
    makeSpace: () => makeSpace?.(),
    waiting: (peers: readonly string[]) => onWaiting?.(peers),
    failed(failure: RaftFailure) {
      logger.fatal(failure, 'the metadata of this node has failed: `cairn status` says what helps');
      fail(failure);
    },
  });
  let closing: Promise<void> | undefined;
  const exited = new Promise<void>((resolve) => {
    worker.once('exit', () => {
      link.end();
      if (closing === undefined) fail();
      resolve();
    });
  });
  worker.on('error', (err) => logger.fatal({ err }, 'the thread of the metadata has failed'));
  const close = () => {
    closing ??= link
      .ask('close', undefined)
      .catch(() => {})
      .then(() => worker.terminate())
      .then(() => exited);
    return closing;
  };
  try {
    await link.ask('open', undefined);
  } catch (error) {
    await close();
    throw error;
  }
  return { kv: { ...linkedKv(link), close }, members: linkedMembers(link) };
}
