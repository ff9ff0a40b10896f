// A server's life: compose, listen, drain, close. Whatever was opened is closed again when a later step fails.

import type { Socket } from 'node:net';
import type { Accounts } from '../api/auth/accounts.js';
import { createListener, type Listener } from '../api/listener/acceptor.js';
import { isLoopback } from '../api/listener/origin-check.js';
import { createProtocolListener, type ProtocolListener } from '../api/listener/protocol-listener.js';
import { deferred } from '../base/async/deferred.js';
import { type Clock, systemClock } from '../base/clock.js';
import { CairnError } from '../base/errors.js';
import type { Logger } from '../base/logger.js';
import { commandName } from '../base/node/command-name.js';
import { systemRandom } from '../base/random.js';
import { refuseGateways } from './compose/gateways.js';
import { type Composition, compose } from './compose/main-thread.js';
import type { Face, ServerConfig } from './config/config.js';
import { createLogger } from './config/logger.js';
import { isOutOfReach, nodeUrl } from './config/node-url.js';
import { type OpenedTls, openTls } from './config/tls.js';
import { drainPorts } from './drain.js';
import { StartingPorts } from './health/starting-ports.js';
import { listenOn } from './listen-on.js';
import { openTracing, type Tracing, tracedListeners } from './open/open-tracing.js';
import { FaceWorkers } from './request-workers.js';
import { listenForTunnels, type TunnelEnds } from './threads/forwarding-sockets.js';

export interface RunningServer {
  /** What it listens on, with the ports it was given, in the order of the configuration. */
  readonly listeners: readonly { readonly face: Face; readonly url: string }[];
  /**
   * Drains and stops: reports not serving, accepts nothing more, lets calls under way end up to the drain timeout, breaks
   * off the rest, closes the store. May be called again.
   */
  close(): Promise<void>;
  /** Reads the files of the certificates anew, where there are any. Never rejects: what is wrong with them is logged. */
  reloadCertificates(): Promise<void>;
  /** Resolves when the server can no longer do its work and should be ended: its workers have died, and no new one starts. */
  readonly failed: Promise<Error>;
}

/** What has to be stopped, as far as it was started. */
interface Stopping {
  readonly composition: Composition;
  readonly ports: readonly ProtocolListener[];
  readonly clock: Clock;
  readonly tracing: Tracing | undefined;
  workers?: FaceWorkers;
  tunnels?: TunnelEnds;
  /** Listeners whose connections the workers serve. */
  readonly doors: Listener[];
}

/**
 * Resolves when every address is being served. `failed_precondition` for an address that is not loopback without accounts or
 * `insecure`, `unavailable` when it cannot listen at one; otherwise fails as opening the store does.
 */
export async function startServer(config: ServerConfig): Promise<RunningServer> {
  refuseExposedPeers(config);
  refuseGateways(config);
  const clock = systemClock;
  const logger = createLogger(config.logLevel);
  const ports: ProtocolListener[] = [];
  // Workers count the connections of clients. With workers, all connections to the owner's ports come from them.
  const connections = () => (config.workers > 0 ? 0 : ports.reduce((sum, port) => sum + port.connections(), 0));
  const workerSnapshots = async () => (await stopping.workers?.snapshots()) ?? [];
  const listeners: { face: Face; url: string }[] = [];
  const tracing = await openTracing({ config, logger, clock, random: systemRandom });
  const starting = new StartingPorts({ config, clock, logger });
  starting.openLater();
  const composition = await compose({
    config,
    logger,
    clock,
    random: systemRandom,
    tracer: tracing?.tracer,
    connections,
    workerSnapshots,
    workerDeaths: () => stopping.workers?.deathsCount ?? 0,
    lastWorkerDeathAt: () => stopping.workers?.lastDeathAt,
    onWaiting(peers) {
      starting.awaited = peers;
    },
  }).catch(async (error: unknown) => {
    await starting.close();
    throw error;
  });
  const stopping: Stopping = { composition, ports, clock, tracing, doors: [] };
  const { promise: failed, resolve: fail } = deferred<Error>();

  let tls: OpenedTls | undefined;
  try {
    refuseExposure(config, composition.accounts);
    if (config.workers === 0) tls = config.tls && (await openTls(config.tls, clock, logger));
    for (const address of config.listen) {
      const answering = tracedListeners(composition.listenersFor(address), tracing?.tracer);
      ports.push(createProtocolListener({ ...answering, tls: tls?.end, clock, logger }));
    }
    if (config.workers > 0) {
      // What makes no sense was logged once.
      const told = tracing === undefined ? { ...config, openTelemetry: {} } : config;
      await startWorkers(told, stopping, logger, (error) => {
        logger.fatal({ err: error }, 'no worker can start');
        fail(error);
      });
    }
    await starting.close();
    for (const [index, address] of config.listen.entries()) {
      const bound = await listenOn(stopping.doors[index] ?? ports[index]!, address);
      listeners.push({ face: address.face, url: urlOf(config, address.host, bound) });
    }
    const url = nodeUrl(config, listeners);
    if (isOutOfReach(config, url)) {
      logger.warn({ url }, 'other nodes cannot reach this address: listen at another, or name one with --advertise');
    }
    await composition.join(url);
  } catch (error) {
    tls?.files.close();
    await starting.close();
    await stop(stopping, 0);
    throw error;
  }
  logger.info({ listeners }, 'listening');

  let closing: Promise<void> | undefined;
  return {
    listeners,
    failed,
    reloadCertificates: async () => {
      await tls?.files.reload();
      await stopping.workers?.reloadCertificates();
    },
    close() {
      tls?.files.close();
      closing ??= stop(stopping, config.drainMilliseconds).then(() => logger.info('closed'));
      return closing;
    },
  };
}

/** Without TLS, nodes do not prove who they are. Then other machines must not reach this node, unless the operator says so. */
function refuseExposedPeers({ meta, raft, insecure }: ServerConfig): void {
  if (meta === 'raft' && raft.tls === undefined && !insecure && !isLoopback(raft.listen.host)) {
    throw new CairnError(
      'failed_precondition',
      `${raft.listen.host} can be reached from other machines, and nodes would not know each other: ` +
        'give --peer-tls-cert, --peer-tls-key and --peer-tls-ca, or say --insecure to believe everybody',
    );
  }
}

/** Without accounts, everybody who can reach the server can read and delete, so the operator has to ask for that. */
function refuseExposure({ listen, insecure, data }: ServerConfig, accounts: Pick<Accounts, 'exist'>): void {
  const exposed = listen.find(({ host }) => !isLoopback(host));
  if (exposed === undefined || insecure || accounts.exist()) return;
  throw new CairnError(
    'failed_precondition',
    `${exposed.host} can be reached from other machines, and there are no accounts: make one with ` +
      `${commandName()} user add NAME --role admin --data ${data}, or listen on 127.0.0.1, or say --insecure to serve everybody`,
  );
}

/** Starts the workers, and makes the listeners (`doors`) whose connections they serve. */
async function startWorkers(
  config: ServerConfig,
  stopping: Stopping,
  logger: Logger,
  onFailure: (error: Error) => void,
): Promise<void> {
  const { sharing } = stopping.composition;
  if (sharing === undefined) {
    throw new CairnError('failed_precondition', 'workers need blobs in the data directory: say --workers 0');
  }
  stopping.tunnels = await listenForTunnels(
    config.data,
    stopping.ports.map((port) => (socket: Socket) => port.adopt(socket)),
  );
  const { clock, tunnels } = stopping;
  const workers = await FaceWorkers.start({ config, sharing, tunnels: tunnels.paths, logger, clock, onFailure });
  stopping.workers = workers;
  for (const index of config.listen.keys())
    stopping.doors.push(createListener((socket) => workers.give(socket, index), true));
}

function urlOf({ tls }: Pick<ServerConfig, 'tls'>, host: string, port: number): string {
  return `${tls === undefined ? 'http' : 'https'}://${host.includes(':') ? `[${host}]` : host}:${port}`;
}

async function stop({ composition, ports, clock, tracing, doors, workers, tunnels }: Stopping, milliseconds: number) {
  const { serving, shutdown, http } = composition;
  serving.drain();
  for (const door of doors) if (door.isListening) void door.close();
  if (workers !== undefined) {
    // Requests that the workers have forwarded may go on as long as the workers do.
    const cancel = clock.after(milliseconds, () =>
      shutdown.abort(new CairnError('unavailable', 'the server is stopping')),
    );
    await workers.drain(milliseconds);
    cancel();
  }
  await tunnels?.close();
  await drainPorts(ports, shutdown, clock, workers === undefined ? milliseconds : 0);
  await http.settled();
  await composition.close();
  await tracing?.close();
}
