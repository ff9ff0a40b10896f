// Temporary listeners for a server that is slow to start, because it is waiting for its peers or replaying a long log.
// They serve the liveness probe and one metric, and report what the server is waiting for; every other request gets 503. A quick start
// never opens them, so clients of a restarting server see a refused connection, after which they can safely try another
// address.

import type { RequestListener } from '../../api/common/request-listener.js';
import { createProtocolListener, type ProtocolListener } from '../../api/listener/protocol-listener.js';
import { isScrape, outageMetrics, outageMetricsType } from '../../api/metrics/outage-metrics.js';
import { describeS3Error } from '../../api/s3/s3-error.js';
import { ByteBudget } from '../../base/async/byte-budget.js';
import type { Clock } from '../../base/clock.js';
import { errorCodeHeader } from '../../base/errors.js';
import { memoryLimits } from '../../base/limits/memory.js';
import type { ServerConfig } from '../config/config.js';
import type { createLogger } from '../config/logger.js';
import { originChecksFor } from '../config/origin-checks.js';
import { type OpenedTls, openTls } from '../config/tls.js';
import type { Finding } from './health-monitor.js';

/** If startup takes longer, the server opens its ports early to report what it is waiting for. */
export const startingListenMilliseconds = 5000;

export interface StartupListenersDeps {
  readonly config: Pick<ServerConfig, 'listen' | 'tls' | 'allowedHosts' | 'corsOrigins'>;
  readonly clock: Clock;
  readonly logger: ReturnType<typeof createLogger>;
}

export class StartupListeners {
  /** The names or addresses of the peers that this server is waiting for. */
  awaited: readonly string[] = [];
  /** Set if this server itself is the cause of the wait, as with a wrong address. The peers are then not named. */
  fault: Pick<Finding, 'code' | 'message' | 'advice'> | undefined;
  readonly #listeners: ProtocolListener[] = [];
  #tls: OpenedTls | undefined;
  #opening: Promise<void> | undefined;
  #cancel = () => {};

  constructor(private readonly deps: StartupListenersDeps) {}

  openLater(): void {
    this.#cancel = this.deps.clock.after(startingListenMilliseconds, () => {
      // The server reports a busy address or a bad certificate when it opens its real listeners.
      this.#opening = this.#open().catch((error: Error) =>
        this.deps.logger.warn({ reason: error.message }, 'cannot listen while starting'),
      );
    });
  }

  /** Resolves when the addresses are free again. */
  async close(): Promise<void> {
    this.#cancel();
    await this.#opening;
    this.#tls?.files.close();
    for (const listener of this.#listeners.splice(0)) {
      listener.drain();
      listener.destroy();
      await listener.closed();
    }
  }

  async #open(): Promise<void> {
    const { config, clock, logger } = this.deps;
    this.#tls = config.tls && (await openTls(config.tls, clock, logger));
    const budget = new ByteBudget(memoryLimits.streamBudgetBytes);
    // Port 0 is skipped: no client can know a port that the system has yet to choose.
    for (const { protocol, host, port } of config.listen.filter(({ port }) => port !== 0)) {
      // Whether there are accounts is not known yet, and a proxy must reach the probes.
      const originCheck = originChecksFor({ ...config, insecure: true })(host);
      const handler: RequestListener = (request, response) => {
        if (protocol === 's3') {
          const { headers, body } = describeS3Error('unavailable', 'the server is starting', undefined);
          response.writeHead(503, { ...headers, [errorCodeHeader]: 'unavailable' });
          response.end(body);
          return;
        }
        if (isScrape(request.method, request.url, request.headers.accept)) {
          response.writeHead(200, { 'content-type': outageMetricsType, 'cache-control': 'no-store' });
          response.end(outageMetrics([{ part: 'server', code: 'starting' }]));
          return;
        }
        const [status, body] = this.#responseTo(request.url, originCheck(request) === undefined);
        const headers = { 'content-type': 'application/json', 'cache-control': 'no-store' };
        response.writeHead(status, status === 200 ? headers : { ...headers, [errorCodeHeader]: 'unavailable' });
        response.end(JSON.stringify(body));
      };
      const listener = createProtocolListener({ handler, tls: this.#tls?.end, clock, logger, budget });
      this.#listeners.push(listener);
      await listener.listen({ host, port });
    }
  }

  #responseTo(url: string | undefined, isTrusted: boolean): [number, object] {
    const fault = isTrusted ? this.fault : undefined;
    const awaited = isTrusted && fault === undefined ? this.awaited : [];
    const cause = fault && { reason: fault.code, message: fault.message, advice: fault.advice };
    const path = url?.split('?')[0];
    if (path === '/livez') return [200, { status: 'alive' }];
    if (path === '/healthz' || path === '/readyz') return [503, { status: 'starting', waiting_for: awaited, ...cause }];
    const waiting = awaited.length > 0 ? `, and waits for ${awaited.join(', ')}` : '';
    return [503, { code: 'unavailable', message: `the server is starting${waiting}` }];
  }
}
