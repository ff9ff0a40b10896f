// The health check of the agreed time, without which a server removes nothing by age.

import type { AgreedClock, ClockDoubt } from '../../cluster/agreed-clock.js';
import type { Finding, HealthCheck } from './health-monitor.js';

const subject = 'old versions, unfinished uploads and deleted objects';

const explanations: Readonly<Record<ClockDoubt, Pick<Finding, 'message' | 'advice'>>> = {
  unread: {
    message: `${subject} do not expire, because this node can compare its clock with no other, by a call or through the metadata`,
    advice: 'start the other nodes, or repair the network to them',
  },
  disputed: {
    message: `${subject} expire only by the earliest clock, because the clocks of the nodes disagree, and none has a majority`,
    advice: 'synchronize the clocks, for example with NTP',
  },
};

export function clockCheck(clock: Pick<AgreedClock, 'lastingDoubt'>): HealthCheck {
  return {
    part: 'server',
    read() {
      const doubt = clock.lastingDoubt;
      return doubt === undefined ? [] : [{ code: 'expiry_suspended', state: 'degraded', ...explanations[doubt] }];
    },
  };
}
