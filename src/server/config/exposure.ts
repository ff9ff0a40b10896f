// Whether the settings let other machines reach the server. Without accounts, that needs `--insecure`.

import { isLoopback } from '../../base/network/loopback.js';
import type { ServerConfig } from './config.js';

/** The setting that exposes the server, for the start of a message. Undefined if there is none, or the operator means it. */
export function exposureOf({ listen, allowedHosts, trustedProxies, insecure, requireAccounts }: ServerConfig) {
  if (insecure) return undefined;
  const exposed = listen.find(({ host }) => !isLoopback(host));
  if (exposed !== undefined) return `listening on ${exposed.host}`;
  // Such a server takes its first account only from a caller that no proxy has forwarded.
  if (requireAccounts) return undefined;
  if (allowedHosts.length > 0) return '--allow-host';
  return trustedProxies.length > 0 ? '--trusted-proxy' : undefined;
}
