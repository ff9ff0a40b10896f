// Chooses the host and origin check for a listener, depending on whether it is bound to loopback.

import { exposedOriginCheck, loopbackOriginCheck, type OriginCheck } from '../../api/listener/origin-check.js';
import { isLoopback } from '../../base/network/loopback.js';
import type { ServerConfig } from './config.js';

export function originChecksFor(
  config: Pick<ServerConfig, 'allowedHosts' | 'corsOrigins' | 'tls'>,
): (host: string) => OriginCheck {
  const { allowedHosts, corsOrigins, tls } = config;
  const onLoopback = loopbackOriginCheck({ allowedHosts, corsOrigins });
  const exposed = exposedOriginCheck({ corsOrigins, requestsClientCertificates: tls?.clientCa !== undefined });
  return (host) => (isLoopback(host) ? onLoopback : exposed);
}
