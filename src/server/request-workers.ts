// The main thread's pool of request workers. The main thread accepts connections, and passes each to the worker that
// has the fewest, round-robin among ties.
//
// If a worker dies, only its own connections are lost. The main thread releases what the worker held and starts a
// replacement. Meanwhile new connections go to the other workers, or wait if there is none. The main thread ends a worker that is
// stuck, and never waits for one that is silent.

import type { Socket } from 'node:net';
import { MessageChannel, type MessagePort, type Worker } from 'node:worker_threads';
import type { DiskState, ServingState } from '../api/common/serving-state.js';
import { type Snapshot, sumOfCounters } from '../api/metrics/metrics.js';
import { backoff } from '../base/async/backoff.js';
import { unlessCanceled } from '../base/async/interruptible.js';
import { resultWithin } from '../base/async/result-within.js';
import { type Clock, sleep } from '../base/clock.js';
import { CairnError } from '../base/errors.js';
import { connectionLimits } from '../base/limits/connection.js';
import { memoryLimits } from '../base/limits/memory.js';
import type { Logger } from '../base/monitoring/logger.js';
import type { WorkerConfig } from './compose/worker.js';
import type { ServerConfig } from './config/config.js';
import type { WorkerStart } from './request-worker.js';
import { fromPlainError, type Remote, startThread, toPlainError } from './threads/channel.js';
import { sendSocket } from './threads/socket-port.js';
import {
  type MainThreadChannel,
  type Sharing,
  shareWithWorker,
  type WorkerServices,
} from './threads/worker-services.js';
import { stuckWorkerSeconds, threadActivity, WorkerWatch } from './threads/worker-watch.js';

/** Consecutive failed worker starts after which a server without workers gives up, and their backoff. */
export const workerStartsCountMax = 5;
const workerStartPauseMilliseconds = { first: 100, most: 30_000 } as const;
/** How long a replacement waits for a stuck worker to end. A thread cannot end inside a system call. */
const workerEndMillisecondsMax = 5000;

export interface RequestWorkersDeps {
  readonly config: ServerConfig;
  readonly sharing: Sharing;
  readonly serving: Pick<ServingState, 'disk'>;
  readonly forwardingSockets: readonly string[];
  readonly logger: Logger;
  readonly clock: Clock;
  /** The threads' entry point. Defaults to `request-worker.js`. */
  readonly script?: URL | undefined;
  /** Called when no worker is left, and a replacement has repeatedly failed to start. */
  readonly onFailure: (error: Error) => void;
}

/** A thread cannot load the sources, and loads the bundle twice as fast as the modules in dist/. */
const requestWorkerScript = new URL(
  new URL('./request-worker.js', import.meta.url).href.replace(/\/(src|dist)\/server\/(?=[^/]+$)/, '/dist/bundle/'),
);

interface WorkerThread {
  readonly thread: Worker;
  readonly remote: Remote<WorkerServices['worker']>;
  /** Carries connections to the thread. */
  readonly sockets: MessagePort;
  /** Resolves with its `ownThreadPath` when the thread can accept connections, and rejects if it fails before that. */
  readonly ready: Promise<string | undefined>;
  /** Resolves with the cause when the thread has ended and all that it held is released. */
  readonly ended: Promise<Error>;
}

interface RunningWorker extends WorkerThread {
  readonly watch: WorkerWatch;
  /** Aborts when the pool has given the worker up. */
  readonly removed: AbortController;
  /** The metrics that the worker reported last. */
  snapshot: Snapshot;
}

export class RequestWorkers {
  /** Workers that have died since the start. */
  deathsCount = 0;
  /** In monotonic time. */
  lastDeathAt: number | undefined;
  /** Undefined at the index of a worker that is starting. */
  readonly #workers: (RunningWorker | undefined)[];
  /** The number of connections of each worker. The worker decrements it when one closes. */
  readonly #connectionCounts: Int32Array;
  /** Connections that arrived while no worker was running. The listeners bound their number. */
  readonly #waiting: { readonly socket: Socket; readonly address: number }[] = [];
  /** The counters of dead workers, so that the server's counters never decrease. */
  #retired: Promise<Snapshot> = Promise.resolve([]);
  #last = 0;
  #isStopping = false;
  /** The end of the drain's grace period, in monotonic time. */
  #drainDeadline = Number.POSITIVE_INFINITY;

  private constructor(private readonly deps: RequestWorkersDeps) {
    this.#workers = Array.from({ length: deps.config.workers }, () => undefined);
    this.#connectionCounts = new Int32Array(new SharedArrayBuffer(4 * deps.config.workers));
  }

  /** Resolves when all workers are ready for connections. */
  static async start(deps: RequestWorkersDeps): Promise<RequestWorkers> {
    const workers = new RequestWorkers(deps);
    const starts = await Promise.allSettled(workers.#workers.map((_, index) => workers.#start(index)));
    const failed = starts.find((start) => start.status === 'rejected');
    if (failed === undefined) return workers;
    await workers.drain(0);
    throw failed.reason;
  }

  async #start(index: number): Promise<void> {
    const { serving } = this.deps;
    const { disk } = serving;
    const started = this.#spawn(index, disk);
    try {
      const threadPath = await started.ready;
      if (started.thread.threadId === -1) throw await started.ended;
      this.#add(index, started, threadPath);
      // `setDisk` skips a worker that is starting. This call fails only if the worker has died.
      if (serving.disk !== disk) started.remote.setDisk(serving.disk).catch(() => {});
    } catch (error) {
      await started.thread.terminate();
      throw error;
    }
  }

  #spawn(index: number, disk: DiskState): WorkerThread {
    const { config, sharing, forwardingSockets, logger, script = requestWorkerScript } = this.deps;
    const shared = shareWithWorker(sharing);
    const { port1: sockets, port2: received } = new MessageChannel();
    const workerData: WorkerStart = {
      index,
      forwardingSockets,
      sockets: received,
      disk,
      config: workerConfig(config),
      held: this.#connectionCounts,
      shared: shared.deps,
      shares: shared.shares,
      allPaths: sharing.allPaths,
      numbers: sharing.numbers,
    };
    // V8 counts two semi-spaces, and a third for large objects.
    const resourceLimits = { maxYoungGenerationSizeMb: 3 * memoryLimits.semiSpaceMebibytes };
    const options = { resourceLimits, name: `request worker ${index + 1}`, transferList: [received] };
    const { thread, channel }: { thread: Worker; channel: MainThreadChannel } = startThread(
      script,
      workerData,
      options,
    );
    shared.serve(channel);
    const start = Promise.withResolvers<string | undefined>();
    channel.expose('startup', { ready: start.resolve, failed: (error) => start.reject(fromPlainError(error)) });
    let thrown: unknown;
    thread.on('error', (error) => {
      thrown = error;
    });
    const ended = new Promise<number>((resolve) => thread.once('exit', resolve)).then(async (exitCode) => {
      const cause = thrown ?? new Error(`a worker ended with exit code ${exitCode}`);
      const { code, message, ...details } = toPlainError(cause);
      const error = new CairnError(code, message, { cause, ...details });
      start.reject(error);
      await shared.release().catch((err) => logger.warn({ err }, "cannot remove a dead worker's temporary files"));
      return error;
    });
    return { thread, remote: channel.proxy('worker'), sockets, ready: start.promise, ended };
  }

  #add(index: number, started: WorkerThread, threadPath: string | undefined): void {
    const { clock, serving } = this.deps;
    const { thread, remote, ended } = started;
    if (this.#isStopping) {
      void thread.terminate();
      return;
    }
    const watch = new WorkerWatch({
      clock,
      ping: remote.ping,
      activity: () => threadActivity(threadPath),
      isDiskSlow: () => serving.disk !== 'ok',
      onSilent: (isStuck) => {
        if (!isStuck && clock.monotonic() < this.#drainDeadline) return;
        void thread.terminate();
        const cause = new Error(`the worker did not respond for ${stuckWorkerSeconds} seconds, so the server ended it`);
        this.#remove(
          index,
          worker,
          resultWithin(clock, workerEndMillisecondsMax, ended).then(() => cause),
        );
      },
    });
    const worker: RunningWorker = { ...started, watch, removed: new AbortController(), snapshot: [] };
    this.#workers[index] = worker;
    thread.once('exit', () =>
      this.#remove(
        index,
        worker,
        ended.then(({ cause }) => cause),
      ),
    );
    for (const { socket, address } of this.#waiting.splice(0)) if (!socket.destroyed) this.dispatch(socket, address);
  }

  /** `ended` resolves with the cause when the replacement may start. */
  #remove(index: number, { watch, removed, snapshot }: RunningWorker, ended: Promise<unknown>): void {
    if (removed.signal.aborted) return;
    removed.abort();
    watch.stop();
    this.#workers[index] = undefined;
    this.#retired = this.#retired.then((retired) => sumOfCounters([retired, snapshot]));
    Atomics.store(this.#connectionCounts, index, 0);
    if (this.#isStopping) return;
    this.deathsCount++;
    this.lastDeathAt = this.deps.clock.monotonic();
    void ended.then((cause) => this.#replace(index, cause));
  }

  /** Never rejects. */
  async #replace(index: number, cause: unknown): Promise<void> {
    const { logger, clock, onFailure } = this.deps;
    logger.error({ err: cause, worker: index + 1 }, 'a worker has died; starting another');
    for (let failures = 0; !this.#isStopping; failures++) {
      try {
        await this.#start(index);
        return;
      } catch (err) {
        // While another worker is running, the server keeps serving and keeps retrying.
        if (failures + 1 >= workerStartsCountMax && this.#running().length === 0) {
          onFailure(err as Error);
          return;
        }
        logger.error({ err, worker: index + 1 }, 'a worker failed to start; retrying');
        await sleep(clock, backoff(failures, workerStartPauseMilliseconds));
      }
    }
  }

  #running(): RunningWorker[] {
    return this.#workers.filter((worker) => worker !== undefined);
  }

  /** Passes an unread connection to a worker. `address` is the index of its listen address. */
  dispatch(socket: Socket, address: number): void {
    const connectionCounts = this.#connectionCounts;
    let chosen: number | undefined;
    let fewest = Number.POSITIVE_INFINITY;
    let all = 0;
    for (let step = 1; step <= connectionCounts.length; step++) {
      const index = (this.#last + step) % connectionCounts.length;
      const [count, worker] = [Atomics.load(connectionCounts, index), this.#workers[index]];
      all += count;
      const load = count + (worker?.watch.isLagging ? connectionLimits.connectionsCountMax : 0);
      if (load >= fewest || worker === undefined) continue;
      fewest = load;
      chosen = index;
    }
    if (all >= connectionLimits.connectionsCountMax) socket.destroy();
    else if (chosen === undefined) this.#waiting.push({ socket: socket.on('error', () => {}), address });
    else {
      this.#last = chosen;
      if (sendSocket(this.#workers[chosen]!.sockets, socket, address)) Atomics.add(connectionCounts, chosen, 1);
    }
  }

  get connectionsCount(): number {
    return this.#connectionCounts.reduce((sum, count) => sum + count, 0);
  }

  /** The workers that have not responded for some seconds, counted from 1. A stalled disk explains that, and has its own report. */
  get silentWorkers(): number[] {
    if (this.deps.serving.disk !== 'ok') return [];
    return this.#workers.flatMap((worker, index) => (worker?.watch.silence.aborted ? index + 1 : []));
  }

  /** Resolves when each worker has responded, died or become silent. */
  async #callAll(call: (worker: RunningWorker) => Promise<void>): Promise<void> {
    await Promise.allSettled(this.#running().map((worker) => unlessCanceled(call(worker), worker.watch.silence)));
  }

  /** The metrics of each worker, and the counters of dead ones. A silent worker has those that it reported last. */
  async snapshots(): Promise<Snapshot[]> {
    await this.#callAll(async (worker) => {
      if (!worker.watch.silence.aborted) worker.snapshot = await worker.remote.snapshot();
    });
    return [...this.#running().map(({ snapshot }) => snapshot), await this.#retired];
  }

  /** A worker that starts later reads the files itself. */
  reloadCertificates(): Promise<void> {
    return this.#callAll(({ remote }) => remote.reloadCertificates());
  }

  setDisk(state: DiskState): Promise<void> {
    return this.#callAll(({ remote }) => remote.setDisk(state));
  }

  /**
   * Resolves when no worker has a connection left. Ends a worker that is silent after the grace period; the other threads end with
   * the process. Do not call `dispatch` afterwards.
   */
  async drain(milliseconds: number): Promise<void> {
    this.#isStopping = true;
    for (const { socket } of this.#waiting.splice(0)) socket.destroy();
    this.#drainDeadline = this.deps.clock.monotonic() + milliseconds;
    await Promise.allSettled(
      this.#running().map(({ remote, removed }) => unlessCanceled(remote.drain(milliseconds), removed.signal)),
    );
    for (const { thread, watch } of this.#running()) {
      watch.stop();
      thread.unref();
    }
  }
}

function workerConfig({ bucket, ...config }: ServerConfig): WorkerConfig {
  return { ...config, hasBucket: bucket !== undefined };
}
