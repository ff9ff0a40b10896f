// The Node version of `connect`. It is separate from client.ts so that CLI commands load less code.

import { CairnClient } from './cairn-client.js';
import { openNodeTransport } from './node-transport.js';
import type { ConnectOptions } from './transport/connect-options.js';
import { withSharedToken } from './transport/token-source.js';

/**
 * Creates a client for `http://HOST:PORT` (or https), optionally with a path prefix. With several addresses, it fails
 * over to the next one if a server does not respond. Connects on the first call. Throws `invalid_argument` for an
 * invalid address, or a user without a password.
 */
export function connect(urls: string | readonly string[], options: ConnectOptions = {}): CairnClient {
  return new CairnClient(openNodeTransport(urls, withSharedToken(options)));
}
