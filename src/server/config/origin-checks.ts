// Chooses the host and origin check for a listener, depending on whether it is bound to loopback.

import {
  exposedOriginCheck,
  loopbackOriginCheck,
  type OriginCheck,
  proxyCheck,
  webSocketOriginCheck,
} from '../../api/listener/origin-check.js';
import { isLoopback } from '../../base/network/loopback.js';
import type { ServerConfig } from './config.js';

export function originChecksFor(
  config: Pick<ServerConfig, 'allowedHosts' | 'corsOrigins' | 'insecure' | 'tls'>,
  hasAccounts = () => false,
  /** The first account can be created without credentials, so a visitor of a proxy must not reach that call. */
  awaitsFirstAccount = () => false,
): (host: string) => OriginCheck {
  const { allowedHosts, corsOrigins, tls } = config;
  const requestsClientCertificates = tls?.clientCa !== undefined;
  const needsAuthorization = () => hasAccounts() && !requestsClientCertificates;
  const onLoopback = loopbackOriginCheck({ allowedHosts, corsOrigins, needsAuthorization });
  const exposed = exposedOriginCheck({ corsOrigins, requestsClientCertificates });
  const ofWebSockets = webSocketOriginCheck({ corsOrigins, requestsClientCertificates });
  const ofProxies = proxyCheck(() => !config.insecure && (!hasAccounts() || awaitsFirstAccount()), allowedHosts);
  return (host) => {
    const ofAddress = isLoopback(host) ? onLoopback : exposed;
    return (request) => ofProxies(request) ?? ofAddress(request) ?? ofWebSockets(request);
  };
}
