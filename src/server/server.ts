// The server's lifecycle: compose, listen, drain, close. If a step of the startup fails, the earlier ones are undone.

import type { Socket } from 'node:net';
import type { Accounts } from '../api/auth/accounts.js';
import { createListener, type Listener } from '../api/listener/acceptor.js';
import { createProtocolListener, type ProtocolListener } from '../api/listener/protocol-listener.js';
import { type Clock, systemClock } from '../base/clock.js';
import { CairnError } from '../base/errors.js';
import type { Logger } from '../base/monitoring/logger.js';
import { isLoopback } from '../base/network/loopback.js';
import { commandName } from '../base/node/command-name.js';
import { listenFailure } from '../base/node/listen-failure.js';
import { systemRandom } from '../base/random.js';
import { type OpenStorage, openStorage } from './backend/open-storage.js';
import { type ClosableClock, closableClock } from './closable-clock.js';
import { type Composition, compose } from './compose/main-thread.js';
import { openTracing, type Tracing, tracedListeners } from './compose/observers.js';
import type { ListenAddress, Protocol, ServerConfig } from './config/config.js';
import { readContainerLimits } from './config/container-limits.js';
import { exposureOf } from './config/exposure.js';
import { createLogger, listenerLogFields } from './config/logger.js';
import { isUnreachableByPeers, nodeUrl } from './config/node-url.js';
import { type OpenedTls, openTls } from './config/tls.js';
import { drainListeners } from './drain.js';
import { StartupListeners } from './health/startup-listeners.js';
import { RequestWorkers } from './request-workers.js';
import { ShutdownDeadline } from './shutdown-deadline.js';
import { type ForwardingSockets, openForwardingSockets } from './threads/forwarding-sockets.js';

export interface RunningServer extends Pick<Composition, 'followIssuers'> {
  /** The bound addresses with their actual ports, in the order of the configuration. */
  readonly listeners: readonly { readonly protocol: Protocol; readonly url: string }[];
  /**
   * Shuts down gracefully: reports not serving, stops accepting requests, waits up to the drain timeout for calls in
   * flight, aborts the rest, closes the store, and cancels all timers. See `ShutdownDeadline`. Idempotent.
   */
  close(): Promise<void>;
  hasAccounts(): boolean;
  /** Reloads the TLS certificates, if there are any. Never rejects: failures are logged. */
  reloadCertificates(): Promise<void>;
  /** Resolves when the server needs a restart: no worker starts any more, its database has lost commits, or a cache its files. */
  readonly failed: Promise<Error>;
}

/** The resources that have been started so far, and that `stop` shuts down. */
interface Started {
  readonly composition: Composition;
  readonly listeners: readonly ProtocolListener[];
  readonly clock: ClosableClock;
  readonly deadline: ShutdownDeadline;
  readonly tracing: Tracing | undefined;
  workers?: RequestWorkers;
  forwardingSockets?: ForwardingSockets;
  /** With workers, these accept the connections of clients and pass them on. */
  readonly acceptors: Listener[];
}

/**
 * Resolves when every address is being served. Throws `failed_precondition` for a non-loopback address without accounts
 * or `insecure`, `unavailable` if an address cannot be bound, and any error from opening the store.
 */
export async function startServer(
  config: ServerConfig,
  open: OpenStorage = openStorage,
  baseClock: Clock = systemClock,
): Promise<RunningServer> {
  refuseExposedPeers(config);
  checkS3Listener(config);
  const clock = closableClock(baseClock);
  const logger = createLogger(config.logLevel);
  const listeners: ProtocolListener[] = [];
  // Workers count the connections of clients. With workers, the main thread has only forwarded connections.
  const connections = () => (config.workers > 0 ? 0 : listeners.reduce((sum, each) => sum + each.connections(), 0));
  const workerSnapshots = async () => (await started.workers?.snapshots()) ?? [];
  const bindings: { protocol: Protocol; url: string }[] = [];
  const tracing = await openTracing({ config, logger, clock, random: systemRandom });
  const starting = new StartupListeners({ config, clock, logger });
  starting.openLater();
  const deadline = new ShutdownDeadline(clock);
  deadline.signal.addEventListener('abort', () => logger.info('the shutdown no longer waits for other services'));
  const composition = await compose({
    config,
    openStorage: open,
    shutdownDeadline: deadline.signal,
    logger,
    clock,
    random: systemRandom,
    tracer: tracing?.tracer,
    connections,
    workerSnapshots,
    workerConnections: () => started.workers?.connectionsCount ?? 0,
    workerDeaths: () => started.workers?.deathsCount ?? 0,
    silentWorkers: () => started.workers?.silentWorkers ?? [],
    lastWorkerDeathAt: () => started.workers?.lastDeathAt,
    onWaiting(peers, fault) {
      starting.awaited = peers;
      starting.fault = fault;
    },
    onDiskChange(state) {
      if (listeners.length === 0) return;
      // A call cannot be abandoned while the disk may still read its buffers, so its connection ends instead.
      if (state === 'stalled') for (const listener of listeners) listener.destroy();
      void started.workers?.setDisk(state);
    },
  }).catch(async (error: unknown) => {
    await starting.close();
    clock.close();
    throw error;
  });
  const started: Started = { composition, listeners, clock, deadline, tracing, acceptors: [] };
  const { promise: failed, resolve: fail } = Promise.withResolvers<Error>();
  void composition.failed.then((error) => {
    logger.fatal({ err: error }, 'the server must be started again');
    fail(error);
  });

  let tls: OpenedTls | undefined;
  try {
    refuseExposure(config, composition.accounts);
    if (config.workers === 0) tls = config.tls && (await openTls(config.tls, clock, logger));
    for (const address of config.listen) {
      const handlers = tracedListeners(composition.listenersFor(address), tracing?.tracer);
      listeners.push(createProtocolListener({ ...handlers, tls: tls?.end, clock, logger }));
    }
    if (config.workers > 0) {
      // The main thread has already logged invalid tracing settings, so the workers need not.
      const workersConfig = tracing === undefined ? { ...config, openTelemetry: {} } : config;
      await startWorkers(workersConfig, started, logger, (error) => {
        logger.fatal({ err: error }, 'no worker can start');
        fail(error);
      });
    }
    await starting.close();
    for (const [index, address] of config.listen.entries()) {
      const bound = await listenOn(started.acceptors[index] ?? listeners[index]!, address);
      bindings.push({ protocol: address.protocol, url: urlOf(config, address.host, bound) });
    }
    const url = nodeUrl(config, bindings);
    if (isUnreachableByPeers(config, url)) {
      logger.warn({ url }, 'other nodes cannot reach this address: change --listen, or set --advertise');
    }
    await composition.join(url);
  } catch (error) {
    tls?.files.close();
    await starting.close();
    await stop(started, 0);
    throw error;
  }
  const { workers, indexMemoryBytes, messageBudgetBytes, streamBudgetBytes } = config;
  logger.info(
    { ...readContainerLimits(), workers, indexMemoryBytes, messageBudgetBytes, streamBudgetBytes },
    'resources',
  );
  logger.info({ listeners: bindings.map(({ protocol, url }) => listenerLogFields(protocol, url)) }, 'listening');

  let closing: Promise<void> | undefined;
  return {
    listeners: bindings,
    failed,
    hasAccounts: () => composition.accounts.exist(),
    followIssuers: composition.followIssuers,
    reloadCertificates: async () => {
      await tls?.files.reload();
      await composition.reloadCertificates();
      await started.workers?.reloadCertificates();
    },
    close() {
      tls?.files.close();
      closing ??= stop(started, config.drainMilliseconds).then(() => logger.info('closed'));
      return closing;
    },
  };
}

/** Without TLS, peers are not authenticated, so a non-loopback peer listener requires `peerInsecure` or `insecure`. */
function refuseExposedPeers({ meta, raft, insecure, peerInsecure }: ServerConfig): void {
  if (meta === 'raft' && raft.tls === undefined && !insecure && !peerInsecure && !isLoopback(raft.listen.host)) {
    throw new CairnError(
      'failed_precondition',
      `${raft.listen.host} can be reached from other machines, and peers would not be authenticated: ` +
        'pass --peer-tls-cert, --peer-tls-key and --peer-tls-ca, or --peer-insecure to trust any peer',
    );
  }
}

function checkS3Listener({ listen, upstream, s3Writes }: ServerConfig): void {
  const servesS3 = listen.some(({ protocol }) => protocol === 's3');
  if (s3Writes && !servesS3)
    throw new CairnError(
      'invalid_argument',
      'writes through S3 need a listener for S3: add --listen s3=HOST:PORT (s3Port in an embedded server)',
    );
  if (upstream === undefined || !servesS3) return;
  const message = 'a tier has no files and no named trees, so it cannot serve --listen s3=: set that on its upstream';
  throw new CairnError('invalid_argument', message);
}

/** Without accounts, any client can read and delete. */
function refuseExposure(config: ServerConfig, accounts: Pick<Accounts, 'exist'>): void {
  const exposure = exposureOf(config);
  if (exposure === undefined || accounts.exist()) return;
  const { data, meta } = config;
  const place =
    meta === 'etcd' || meta === 'postgres' ? "--config FILE, where FILE has this server's settings" : `--data ${data}`;
  throw new CairnError(
    'failed_precondition',
    `${exposure} lets other machines reach a server without accounts: create one with ` +
      `${commandName()} user add NAME --role admin ${place}, or pass --insecure to serve any client. ` +
      'If this store had accounts, check --data',
  );
}

/** Starts the workers, and creates the listeners that pass connections to them. */
async function startWorkers(
  config: ServerConfig,
  started: Started,
  logger: Logger,
  onFailure: (error: Error) => void,
): Promise<void> {
  const { sharing, serving } = started.composition;
  if (sharing === undefined) {
    throw new CairnError('failed_precondition', 'workers require a local store or a bucket: pass --workers 0');
  }
  started.forwardingSockets = await openForwardingSockets(
    config.data,
    started.listeners.map((listener) => (socket: Socket) => listener.adopt(socket)),
  );
  const { clock, forwardingSockets } = started;
  const workers = await RequestWorkers.start({
    config,
    sharing,
    serving,
    forwardingSockets: forwardingSockets.paths,
    logger,
    clock,
    onFailure,
  });
  started.workers = workers;
  // The state may have changed between the starts of the first and the last worker.
  await workers.setDisk(serving.disk);
  for (const index of config.listen.keys())
    started.acceptors.push(createListener((socket) => workers.dispatch(socket, index), true));
}

function urlOf({ tls }: Pick<ServerConfig, 'tls'>, host: string, port: number): string {
  return `${tls === undefined ? 'http' : 'https'}://${host.includes(':') ? `[${host}]` : host}:${port}`;
}

function stop(started: Started, milliseconds: number): Promise<void> {
  started.deadline.start(milliseconds);
  return drainAndClose(started, milliseconds).finally(() => started.clock.close());
}

async function drainAndClose(
  { composition, listeners, clock, deadline, tracing, acceptors, workers, forwardingSockets }: Started,
  milliseconds: number,
) {
  const { serving, shutdown, settled } = composition;
  serving.drain();
  for (const listener of acceptors) if (listener.isListening) void listener.close();
  if (workers !== undefined) {
    // Forwarded requests get the same grace period as the workers.
    const cancel = clock.after(milliseconds, () =>
      shutdown.abort(new CairnError('unavailable', 'the server is stopping')),
    );
    await workers.drain(milliseconds);
    cancel();
  }
  await forwardingSockets?.close();
  await drainListeners(listeners, shutdown, clock, workers === undefined ? milliseconds : 0);
  deadline.start(0);
  await settled();
  await composition.close();
  await tracing?.close();
}

/**
 * Binds a listener to a configured address. Returns the bound port. Throws `unavailable` if the address cannot be
 * bound.
 */
async function listenOn(listener: Pick<Listener, 'listen'>, address: ListenAddress): Promise<number> {
  try {
    return (await listener.listen({ host: address.host, port: address.port })).port;
  } catch (cause) {
    throw listenFailure(cause, address, '--listen');
  }
}
