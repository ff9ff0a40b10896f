// The ports of a server that takes long to start, because it waits for its peers or replays a long log. They tell a supervisor that
// the process is alive, and an operator what it waits for; every other request gets 503. A quick start never opens them, so clients
// of a restarting server see a refused connection, after which they can safely try another address.

import type { RequestListener } from '../../api/common/request-listener.js';
import { createProtocolListener, type ProtocolListener } from '../../api/listener/protocol-listener.js';
import { ByteBudget } from '../../base/async/byte-budget.js';
import type { Clock } from '../../base/clock.js';
import { errorCodeHeader } from '../../base/errors.js';
import { limits } from '../../base/limits.js';
import type { ServerConfig } from '../config/config.js';
import type { createLogger } from '../config/logger.js';
import { guardsFor } from '../config/origin-checks.js';
import { type OpenedTls, openTls } from '../config/tls.js';

export interface StartingPortsDeps {
  readonly config: Pick<ServerConfig, 'listen' | 'tls' | 'allowedHosts' | 'corsOrigins'>;
  readonly clock: Clock;
  readonly logger: ReturnType<typeof createLogger>;
}

export class StartingPorts {
  /** Names or addresses of the peers that this server waits for. */
  awaited: readonly string[] = [];
  readonly #deps: StartingPortsDeps;
  readonly #ports: ProtocolListener[] = [];
  #tls: OpenedTls | undefined;
  #opening: Promise<void> | undefined;
  #cancel = () => {};

  constructor(deps: StartingPortsDeps) {
    this.#deps = deps;
  }

  openLater(): void {
    this.#cancel = this.#deps.clock.after(limits.startingListenMilliseconds, () => {
      // The server reports a busy address or a bad certificate when it opens its real ports.
      this.#opening = this.#open().catch((err) => this.#deps.logger.warn({ err }, 'cannot listen while starting'));
    });
  }

  /** Resolves when the addresses are free again. */
  async close(): Promise<void> {
    this.#cancel();
    await this.#opening;
    this.#tls?.files.close();
    for (const port of this.#ports.splice(0)) {
      port.drain();
      port.destroy();
      await port.closed();
    }
  }

  async #open(): Promise<void> {
    const { config, clock, logger } = this.#deps;
    this.#tls = config.tls && (await openTls(config.tls, clock, logger));
    const budget = new ByteBudget(limits.streamBudgetBytes);
    // No client knows a port that the system has yet to choose.
    for (const { host, port: number } of config.listen.filter(({ port }) => port !== 0)) {
      const originCheck = guardsFor(config)(host);
      const handler: RequestListener = (request, response) => {
        const [status, body] = this.#responseTo(request.url, originCheck(request) === undefined);
        const headers = { 'content-type': 'application/json', 'cache-control': 'no-store' };
        response.writeHead(status, status === 200 ? headers : { ...headers, [errorCodeHeader]: 'unavailable' });
        response.end(JSON.stringify(body));
      };
      const port = createProtocolListener({ handler, tls: this.#tls?.end, clock, logger, budget });
      this.#ports.push(port);
      await port.listen({ host, port: number });
    }
  }

  #responseTo(url: string | undefined, isTrusted: boolean): [number, object] {
    const awaited = isTrusted ? this.awaited : [];
    const path = url?.split('?')[0];
    if (path === '/livez') return [200, { status: 'alive' }];
    if (path === '/healthz') return [503, { status: 'starting', waiting_for: awaited }];
    const waiting = awaited.length > 0 ? `, and waits for ${awaited.join(', ')}` : '';
    return [503, { code: 'unavailable', message: `the server is starting${waiting}` }];
  }
}
