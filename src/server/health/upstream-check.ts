// Reports the state of a tier's upstream. A tier whose upstream is away stays ready, since it still serves its copies.

import { tierLimits } from '../../base/limits/tier.js';
import type { SpaceRefusals } from '../../tier/space-refusals.js';
import { type Upstream, UpstreamUnusable } from '../../tier/upstream.js';
import type { HealthCheck } from './health-monitor.js';

export function upstreamCheck(
  upstream: Pick<Upstream, 'writeFailure'>,
  refusals: Pick<SpaceRefusals, 'message'>,
): HealthCheck {
  return {
    part: 'upstream',
    everyMilliseconds: tierLimits.upstreamProbePauseMilliseconds,
    read() {
      const failure = upstream.writeFailure;
      if (failure === undefined) {
        const refusal = refusals.message;
        if (refusal === undefined) return [];
        const advice = 'run `cairn status` on the upstream, and free space there; this tier still serves reads';
        return [
          { code: 'upstream_full', state: 'failing', message: `the upstream refuses new blobs: ${refusal}`, advice },
        ];
      }
      const { message } = failure;
      if (failure instanceof UpstreamUnusable) {
        const advice = 'fix the cause; until then this tier refuses all requests';
        return [
          { code: 'upstream_unusable', state: 'failing', message, advice, refusesWrites: true, refusesReads: true },
        ];
      }
      const advice =
        'check the upstream and the network; until it returns, this tier serves its copies and refuses writes';
      return [{ code: 'upstream_away', state: 'failing', message, advice }];
    },
  };
}
