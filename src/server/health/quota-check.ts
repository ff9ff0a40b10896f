// The health check of the quotas of namespaces.

import type { KeyQuotas } from '../../names/namespace/key-quotas.js';
import type { HealthCheck } from './health-monitor.js';

export function quotaCheck(quotas: Pick<KeyQuotas, 'crowded'>): HealthCheck {
  return {
    part: 'server',
    read() {
      const crowded = quotas.crowded();
      if (crowded.length === 0) return [];
      const message = `files, uploads or other names fill the quota of ${crowded.join(', ')}, so cache keys there are deleted soon after their write`;
      const advice = 'find them with `cairn du` and `cairn file uploads` and remove some, or raise the quota';
      return [{ code: 'quota_crowded', state: 'degraded', message, advice }];
    },
  };
}
