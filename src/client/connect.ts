// A client that uses Node's connections. It is not in client.ts, so that commands need not load everything that client.ts does.

import { CairnClient } from './cairn-client.js';
import { openNodeTransport } from './node-transport.js';
import type { ConnectOptions } from './transport/connect-options.js';

/**
 * A client of the server at `http://HOST:PORT` (or https), perhaps below a path. If there are
 * several addresses and one does not answer, the next is asked. Connects with the first call.
 * Throws `invalid_argument` for an address that is not valid, or a user without a password.
 */
export function connect(urls: string | readonly string[], options: ConnectOptions = {}): CairnClient {
  return new CairnClient(openNodeTransport(urls, options));
}
