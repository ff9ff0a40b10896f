// Serves the recent history of this server's metrics. It covers all namespaces, so a grant does not suffice.

import { CairnError } from '../../base/errors.js';
import { protocolLimits } from '../../base/limits/protocol.js';
import type { History } from '../../base/monitoring/history.js';
import { jsonResponse } from './response.js';
import type { Route } from './router.js';

export function historyRoute(read: (minutes: number) => Promise<History>): Route {
  return {
    path: '/metrics/history',
    methods: {
      GET: {
        need: 'read',
        async handle({ query }) {
          const minutes = Number(query.get('minutes') ?? protocolLimits.historyMinutesMax);
          if (!Number.isInteger(minutes) || minutes < 1 || minutes > protocolLimits.historyMinutesMax) {
            throw new CairnError(
              'invalid_argument',
              `minutes must be an integer from 1 to ${protocolLimits.historyMinutesMax}`,
            );
          }
          return jsonResponse(200, await read(minutes), { 'cache-control': 'no-store' });
        },
      },
    },
  };
}
