// Serves file API routes on their own listener, with an injectable clock.

import type { Call } from '../../../src/api/common/call-log.js';
import { httpHandler } from '../../../src/api/http/http-handler.js';
import { type ApiRoute, routerRows } from '../../../src/api/http/v1/api-route.js';
import { createProtocolListener } from '../../../src/api/listener/protocol-listener.js';
import { createMetrics } from '../../../src/api/metrics/metrics.js';
import { type Clock, systemClock } from '../../../src/base/clock.js';
import { systemRandom } from '../../../src/base/random.js';
import { openAuthorizer } from '../access/open-authorizer.js';
import { memoryOutboards } from '../stores/memory-outboards.js';
import { MemoryStore } from '../stores/memory-store.js';
import { listenerDeps, streamMemory } from './stream-memory.js';

export interface ServedRoutes {
  readonly url: string;
  readonly port: number;
  readonly calls: readonly Call[];
  /** Errors that were logged as server faults. */
  readonly faults: readonly object[];
  close(): Promise<void>;
}

export async function serveRoutes(routes: readonly ApiRoute[], clock: Clock = systemClock): Promise<ServedRoutes> {
  const store = new MemoryStore();
  const calls: Call[] = [];
  const faults: object[] = [];
  const http = httpHandler({
    store,
    outboards: memoryOutboards(store),
    authorizer: openAuthorizer,
    ...streamMemory({ clock }),
    random: systemRandom,
    logger: { error: (fields) => faults.push(fields), warn: () => {} },
    metrics: createMetrics({ connections: () => 0 }),
    apiRoutes: routerRows(routes),
    serving: { status: 'serving' },
    nextCallId: () => 'id',
    onCall: (call) => calls.push(call),
  });
  const port = createProtocolListener({ handler: http.handler, ...listenerDeps() });
  const { port: number } = await port.listen({ host: '127.0.0.1', port: 0 });
  return {
    url: `http://127.0.0.1:${number}`,
    port: number,
    calls,
    faults,
    async close() {
      port.drain();
      port.destroy();
      await port.closed();
      await http.settled();
    },
  };
}
