// Chooses the guard for an address: one for loopback, another where other machines can reach the server.

import { exposedGuard, type Guard, isLoopback, loopbackGuard } from '../../api/listener/origin-check.js';
import type { ServerConfig } from './config.js';

export function guardsFor({
  allowedHosts,
  corsOrigins,
  tls,
}: Pick<ServerConfig, 'allowedHosts' | 'corsOrigins' | 'tls'>): (host: string) => Guard {
  const onLoopback = loopbackGuard({ allowedHosts, corsOrigins });
  const exposed = exposedGuard({ corsOrigins, asksForCertificates: tls?.clientCa !== undefined });
  return (host) => (isLoopback(host) ? onLoopback : exposed);
}
