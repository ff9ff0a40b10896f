// grpc.health.v1.Health: SERVING unless the server is draining or read-only. Watch ends when the server drains, so that
// it does not delay the shutdown.

import type { ServiceImpl } from '@connectrpc/connect';
import { CairnError } from '../../../base/errors.js';
import { type Health, HealthCheckResponse_ServingStatus as Status } from '../../../gen/grpc/health/v1/health_pb.js';
import type { ServingState } from '../../common/serving-state.js';
import { firstAborted } from '../call/until-aborted.js';

export interface HealthDeps {
  readonly serving: ServingState;
  /** Fully qualified names. The empty name stands for the whole server. */
  readonly serviceNames: readonly string[];
}

/** The probes of bazel-remote's Kubernetes example name this service. It stands for the whole server, and is not listed. */
const bazelRemoteName = '/grpc.health.v1.Health/Check';

export function healthService({ serving, serviceNames }: HealthDeps): ServiceImpl<typeof Health> {
  const names = new Set(['', ...serviceNames]);
  const isKnown = (service: string) => names.has(service) || service === bazelRemoteName;
  const current = () => ({ status: serving.status === 'serving' ? Status.SERVING : Status.NOT_SERVING });
  return {
    check({ service }) {
      if (!isKnown(service)) throw new CairnError('not_found', `there is no service ${JSON.stringify(service)}`);
      return current();
    },

    list() {
      return { statuses: Object.fromEntries([...names].map((name) => [name, current()])) };
    },

    async *watch({ service }, { signal }) {
      const currentStatus = () => (isKnown(service) ? current() : { status: Status.SERVICE_UNKNOWN });
      let reported: Status | undefined;
      for (;;) {
        // Take `changed` before reading the status, so that no change is missed.
        const { changed, status } = serving;
        const now = currentStatus();
        if (now.status !== reported) yield now;
        reported = now.status;
        if (status === 'draining') return;
        await firstAborted([signal, changed]);
        if (signal.aborted) throw new CairnError('canceled', 'the call was canceled', { cause: signal.reason });
      }
    },
  };
}
